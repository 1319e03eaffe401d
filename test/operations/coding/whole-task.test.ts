/**
 * A task with several rounds is judged and described as a whole, in one run and across machines.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { opened } from '../../features/fleet/running-fleets.ts';
import {
  FIX,
  INCOMPLETE_FIX,
  manifest,
  OWN_TEST,
  project,
  REPRODUCTION,
  scripted,
  TASK,
  testOf,
} from '../../features/runs/evidence/project.ts';
import { skein } from '../../features/runs/process.ts';
import { git } from '../../features/runs/repositories.ts';
import { repositoryPlaces } from '../../../src/runtime/embedded/places.ts';
import { team } from './scene.ts';

const requirements = [
  { text: 'A blank field is 0', tests: ['empty', 'spaces'] },
  { text: 'The README says so', untestable: 'it is prose' },
];
const TESTS = REPRODUCTION + manifest({ requirements });
const EXPLAINED = `${FIX}echo 'Blank text now yields 0, because \`parseInt\` gave NaN.'`;
const RENAME = "sed -i.bak s/text/field/g parse.js; rm parse.js.bak; echo 'Renamed the parameter.'";
const RESOLVE = "printf 'The parser\\nOurs\\nTheirs\\n' > README.md; echo 'Kept both lines.'";
const SLOW = 400_000;

async function started(required, ...scripts) {
  const top = project({ 'README.md': 'Parser\n' });
  const agent = scripted(top, 'agent', ...scripts);
  const origin = join(dirname(top), 'origin.git');
  const commit = (file, text) => {
    writeFileSync(join(top, file), text);
    git(top, 'add', file);
    git(top, 'commit', '-qm', `Edit ${file}`);
    git(top, 'push', '-q', 'origin', 'HEAD:main');
  };
  git(top, 'clone', '-q', '--bare', '.', origin);
  git(top, 'remote', 'add', 'origin', origin);
  commit(
    'skein.yaml',
    `checks: [node --test]\nrequire: ${required}\nagents: { script: { command: ${agent.command}, price: 0.25 } }\n`,
  );
  const { coder, definition } = team(top, {
    base: 'main',
    request: { sandbox: false, evidence: 'quick', agentsMax: 1 },
  });
  const app = await opened(definition);
  const task = {
    task: 'ticket-1',
    title: 'Blank fields',
    text: TASK,
    branch: 'work',
    isSupervised: true,
  };
  const call = (more = {}) => app.call(coder.contract, { ...task, ...more });
  return {
    call,
    commit,
    reply: () => call({ reply: { text: 'One more thing', by: 'reviewer' } }),
    loseRun: ({ run }) => rmSync(repositoryPlaces(top).runDirectory(run), { recursive: true }),
  };
}

it(
  'a task stays confirmed, with its requirements and explanation, through follow-ups, a conflict and lost runs',
  { timeout: SLOW },
  async () => {
    const { call, reply, commit, loseRun } = await started(
      'confirmed',
      TESTS,
      EXPLAINED,
      RENAME,
      'echo Ours >> README.md',
      RESOLVE,
    );
    const confirmed = {
      state: 'landed',
      confirmed: true,
      evidence: { isCumulative: true, reproduction: { total: 2 } },
    };
    expect(await call()).toMatchObject({ confirmed: true });
    const renamed = await reply();
    expect(renamed).toMatchObject(confirmed);
    loseRun(renamed);
    const documented = await reply();
    expect(documented).toMatchObject({ ...confirmed, costUsd: 1 });
    loseRun(documented);
    commit('other.js', 'export const untested = () => 1;\n');
    commit('README.md', 'The parser\nTheirs\n');
    const merged = await call({ update: true });
    expect(merged).toMatchObject(confirmed);
    expect(merged.description).toMatch(
      /^Blank text now yields 0, because `parseInt`[^]*Renamed[^]*Kept both[^]*Confirmed[^]*✓ A blank field is 0 \(2 tests\)\n- \? The README[^]*Cost: \$1\.25/,
    );
    expect(merged.description).not.toMatch(/ticket-1|returns NaN|other\.js|hunk|attempt|\|/);
  },
);

it(
  'does not confirm a follow-up that weakens, deletes or breaks the reproduction',
  { timeout: SLOW },
  async () => {
    const weaken = `awk '{ print } /spaces/ { print "  if (Date.now()) return;" }' blank.test.js > new; mv new blank.test.js`;
    const { call, reply, loseRun } = await started(
      'confirmed',
      TESTS,
      FIX,
      weaken,
      'rm blank.test.js',
      INCOMPLETE_FIX,
      'echo The reply changes no test.',
      `rm -f blank.test.js\n${INCOMPLETE_FIX}`,
    );
    const first = await call();
    loseRun(first);
    for (const reason of ['were weakened', 'were edited or removed', 'still failing: spaces']) {
      const verdict = await reply();
      expect(verdict).toMatchObject({
        state: 'held',
        commit: first.commit,
        message: expect.stringContaining(reason),
      });
      expect(verdict.evidence.label).not.toBe('confirmed');
      expect(verdict.description).toBe(first.description);
    }
  },
);

it.each([
  ['reviewer', { state: 'landed', confirmed: true }],
  ['CI', { state: 'held', message: expect.stringContaining('still failing: empty, spaces') }],
])(
  "a reply from %s may change a task's reproduction tests in a new run only if its author is human",
  { timeout: SLOW },
  async (by, expected) => {
    const tests = testOf('blank.test.js', ['empty', '', -1], ['spaces', '  ', -1]);
    const { call, loseRun } = await started(
      'confirmed',
      TESTS,
      FIX,
      FIX.replace('return 0', 'return -1') + tests,
      tests,
    );
    loseRun(await call());
    expect(await call({ reply: { text: 'Use minus one', by } })).toMatchObject(expected);
  },
);

it(
  "verifies a follow-up with the test from the task's first change, and holds a conflict resolution that deletes that test",
  { timeout: SLOW },
  async () => {
    const scripts = [
      FIX + OWN_TEST,
      RENAME,
      'echo Ours >> README.md',
      `rm empty.test.js; ${RESOLVE}`,
    ];
    const { call, reply, commit, loseRun } = await started('verified', ...scripts);
    const { completion } = await call();
    const renamed = await reply();
    expect(renamed).toMatchObject({ state: 'landed', completion });
    loseRun(renamed);
    expect(await reply()).toMatchObject({ state: 'landed', completion, costUsd: 0.75 });
    commit('README.md', 'The parser\nTheirs\n');
    expect(await call({ update: true })).toMatchObject({
      state: 'held',
      message: expect.stringContaining('not verified'),
    });
  },
);

it("does not verify a follow-up by another task's test", { timeout: SLOW }, async () => {
  const top = project({
    'tasks.yaml': '- { id: a, title: Empty text }\n- { id: b, title: Spaces, needs: [a] }\n',
  });
  const agent = scripted(
    top,
    'agent',
    INCOMPLETE_FIX + OWN_TEST,
    FIX + testOf('spaces.test.js', ['spaces', ' ', 0]),
    RENAME,
  );
  const flags = ['--agent', agent.command, '--no-sandbox', '--require=verified', '--evidence=off'];
  expect(await skein(top, ['run', 'tasks.yaml', ...flags]).ended).toMatchObject({ code: 0 });
  expect(await skein(top, ['reply', 'a', '-m', 'Rename it']).ended).toMatchObject({ code: 0 });
  const { body } = (await skein(top, ['pr', '1', 'a', '--print']).ended).document;
  expect(body).toContain(
    'Renamed the parameter.\n\n## Evidence\n\n**Verified** by npm test: empty text;',
  );
});
