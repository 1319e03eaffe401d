/**
 * A project whose tasks all start from the same commit, and reach the landing queue in the order in
 * which they are listed.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFailed } from 'vitest';
import { openRuns } from '../../../src/entry/runs.ts';
import { project } from './moving-main.ts';
import { git } from './repositories.ts';

/** As in Python, a later test replaces an earlier one of the same name. */
const RUNNER = `const tests = {};
new Function('tests', 'lib', require('fs').readFileSync('test/all.js', 'utf8'))(tests, require('./lib.js'));
console.log('TAP version 13');
Object.entries(tests).forEach(([name, test], at) => {
  if (!test()) process.exitCode = 1;
  console.log((test() ? 'ok ' : 'not ok ') + (at + 1) + ' - ' + name);
});
console.log('1..' + Object.keys(tests).length);
`;
const FILES = {
  'run-tests.cjs': RUNNER,
  'lib.js': 'exports.names = [];\n',
  'test/all.js': 'tests.loads = () => true;\ntests.broken = () => false;\n',
  'CHANGES.md': '# Changes\n',
  setting: 'none\n',
};

export const TIMEOUT = { timeout: 240_000 };
export const entry = (id) => `echo '- ${id}' >> CHANGES.md`;
export const untested = (id) => `echo "exports.names.push('${id}');" >> lib.js`;
export const tested = (id, name = id) =>
  `${untested(id)}; echo "tests.${name} = () => lib.names.includes('${id}');" >> test/all.js`;

export function overlapping(name, files = {}) {
  const site = project(name, { ...FILES, ...files });
  const { top, outside } = site;
  const after = (id) =>
    `until git -C '${top}' for-each-ref refs/skein | grep -q '/${id}/1$'; do sleep 0.1; done; until [ "$(git -C '${top}' rev-list --count --all --grep 'Skein-Task: ')" != 0 ]; do sleep 0.1; done`;
  const tasks = async () =>
    Object.fromEntries(
      (await (await openRuns(top)).value.read('1')).value.view.tasks.map((task) => [
        task.spec.id,
        task,
      ]),
    );
  return {
    ...site,
    tasks,
    together: async (scripts, ...flags) => {
      const ids = Object.keys(scripts).map((key) => key.split(',')[0]);
      const ordered = Object.entries(scripts).map(([key, text], at) => [
        key,
        at === 0 ? text : `${after(ids[at - 1])}\n${String(text)}`,
      ]);
      const check = flags.includes('--check') ? [] : ['--check', 'node run-tests.cjs'];
      const evidence = flags.includes('--evidence') ? [] : ['--evidence', 'off'];
      // If the first task never lands, the others wait until the test times out, and a timeout
      // alone names no cause.
      onTestFailed(async () =>
        console.error(`the tasks of the failed test: ${JSON.stringify(await tasks())}`),
      );
      await site.run(
        Object.fromEntries(ordered),
        '--max-agents',
        '8',
        ...evidence,
        ...check,
        ...flags,
      );
      return tasks();
    },
    resolutions: () => site.calls().filter((call) => call === 'merge').length,
    prompt: () => readFileSync(join(outside, 'prompt'), 'utf8'),
    show: (revision) => git(top, 'show', revision),
  };
}

export const outcomes = ({ attempts }) => attempts.map(({ outcome }) => outcome);
