/** The CI job of docs/guides/check.md. Its Stop hook is tested in test/real/stop-hook.test.ts. */
import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/guides/check.md');
const testFile = (name: string, assertion: string) =>
  `import assert from 'node:assert';\nimport test from 'node:test';\nimport { add } from '../add.mjs';\ntest('${name}', () => assert.equal(${assertion}));\n`;
const add = (expression: string) => ({
  'add.mjs': `export function add(a, b) {\n  return ${expression};\n}\n`,
});
const FILES = {
  ...add('a - b'),
  'test/zero.test.mjs': testFile('adds zero', 'add(2, 0), 2'),
  'skein.yaml': 'checks: [node --test]\n',
};
const FIX = { ...add('a + b'), 'test/sum.test.mjs': testFile('sums', 'add(2, 3), 5') };

describe('the documented CI job for skein check', () => {
  const workflow = blockOf(page, { heading: 'In CI', language: 'yaml' }).text;

  it.skipIf(spawnSync('actionlint', ['-version']).status !== 0)(
    'is a valid workflow (needs actionlint)',
    () => {
      expect(spawnSync('actionlint', ['-'], { input: workflow, encoding: 'utf8' })).toMatchObject({
        status: 0,
        stdout: '',
      });
    },
  );

  // The other steps install programs and change the machine's settings.
  it.each([
    ['passed, verified', FIX, 0],
    ['rejected', add('a + b + 1'), 1],
  ])('writes "%s" to the job summary', { timeout: 300_000 }, async (result, change, code) => {
    const { steps } = parse(workflow).jobs.check;
    const project = scratchProject({ git: true, files: FILES });
    await project.run('git switch -qc topic');
    project.write(change);
    project.commit();
    const checkout = await project.run(
      `git switch -q main; echo later > later.md; git add -A; git commit -qm later
       git switch -qc merged; git merge -q --no-ff -m merge topic
       git init -q ../ci; git -C ../ci fetch -q --depth ${steps[0].with['fetch-depth']} "file://$PWD" merged
       git -C ../ci switch -q --detach FETCH_HEAD`,
    );
    expect(checkout.code, checkout.stderr).toBe(0);
    const env = {
      TITLE: '--help "$(exit 9)"',
      GITHUB_STEP_SUMMARY: `${project.directory}/summary.md`,
    };
    expect(await project.run(steps.at(-1).run, { cwd: '../ci', env })).toMatchObject({ code });
    expect(project.read('summary.md')).toContain(`## skein check: ${result}`);
    expect(project.read('summary.md')).toContain(code === 0 ? ', 2 files' : ', 1 file');
  });
});
