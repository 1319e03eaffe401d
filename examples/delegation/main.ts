/**
 * `npm start`: runs three tasks on the source of light-my-request, then reviews and approves the
 * change that is held. The agents are scripted. The commands, the repository, the bugs and the
 * tests are real. Arguments go to `skein run`: `npm start -- --max-agents 1`.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { main, processSurface, type Terminal } from 'skein/cli';
import { hasFullSandbox } from 'skein/runs';
import { makeDemonstration } from './repository.ts';

/** The fields of `schema/run-summary.v1.json` that the demo checks. */
interface Summary {
  readonly tasks?: readonly {
    readonly id: string;
    readonly state: string;
    readonly combined?: readonly string[];
    readonly evidence?: { readonly label: string };
    readonly attempts: readonly { readonly outcome: string; readonly role?: string }[];
  }[];
}

type Tasks = NonNullable<Summary['tasks']>;

// The agents are the demo's own scripts, so they may run unconfined on a machine without the
// sandbox.
const sandboxFlags = (await hasFullSandbox()) ? [] : ['--no-sandbox'];
const top = makeDemonstration('tasks.md');
const surface = { ...processSurface(), cwd: top };
const piped: Terminal = { write: () => {}, isTTY: false, columns: 80, rows: 24, colors: 1 };
/** A piped stderr gets progress as JSON lines. The demo drops those and keeps the errors. */
const errorsOnly: Terminal = {
  ...piped,
  write: (text) => void (text.startsWith('{') || surface.stderr.write(text)),
};

/**
 * Prints a command and runs it. When piped, Skein prints JSON; the demo shows the text for people
 * either way.
 */
async function skein(...args: string[]): Promise<number> {
  console.log(`\n$ skein ${args.join(' ')}`);
  return main(args, {
    ...surface,
    stdout: { ...surface.stdout, isTTY: true },
    stderr: surface.stderr.isTTY ? surface.stderr : errorsOnly,
  });
}

async function recordedTasks(): Promise<Tasks> {
  let json = '';
  await main(['runs', 'show', '1', '--json'], {
    ...surface,
    stdout: { ...piped, write: (text) => void (json += text) },
  });
  const { tasks }: Summary = JSON.parse(json);
  assert.ok(tasks !== undefined, `the demo's run did not start: ${json}`);
  return tasks;
}

/** For each task, the outcomes of its attempts. */
function outcomes(tasks: Tasks): Record<string, string> {
  return Object.fromEntries(
    tasks.map(({ id, attempts, evidence }) => [
      id,
      [
        ...attempts.map(({ outcome }) => outcome),
        ...(evidence?.label === 'confirmed' ? ['confirmed'] : []),
      ].join(', '),
    ]),
  );
}

console.log(`Three tasks on the npm package light-my-request 6.8.1, checked by its own tests.
Both bugs are in the published package; neither was planted. The agents are scripts, not
models, and the first fix for each bug is flawed on purpose. Notice that the checks decide
what is committed, whatever an agent claims. Repository: ${top}`);

const fixes = {
  timeout: 'reproduced, sent-back, landed, confirmed',
  query: 'reproduced, refused, landed, confirmed',
};
await skein(
  'run',
  'tasks.md',
  '--agent',
  'alpha',
  '--agent',
  'beta',
  '--reproduce',
  'tester',
  ...sandboxFlags,
  ...process.argv.slice(2),
);
assert.deepEqual(outcomes(await recordedTasks()), { ...fixes, ci: 'nothing, held' });
assert.equal(await skein('review', '1', 'ci'), 0);
assert.equal(await skein('approve', '1', 'ci'), 0);
const tasks = await recordedTasks();
assert.deepEqual(outcomes(tasks), { ...fixes, ci: 'nothing, landed' });
assert.deepEqual(
  tasks.flatMap(({ combined }) => combined ?? []),
  ['CHANGELOG.md'],
);
assert.equal(await skein('runs', 'show', '1'), 0);
console.log('\n$ git show skein/1:CHANGELOG.md');
process.stdout.write(execFileSync('git', ['show', 'skein/1:CHANGELOG.md'], { cwd: top }));
assert.equal(await skein('verify', '1'), 0);

const changes = tasks
  .flatMap(({ attempts }) => attempts)
  .filter(({ role }) => role !== 'reproduction');
const stopped = changes.filter(({ outcome }) => outcome !== 'landed');
console.log(`
Success: all ${tasks.length} tasks are on the branch skein/1.
  - Two bug fixes are ready, each confirmed by an independent test that failed before it.
  - One plausible fix passed every test, including its own, but lost the timeout event.
    The reproduction caught that, and the agent completed the fix.
  - One wrong fix broke existing tests and was rejected; the agent retried with the error.
  - One change to CI was held until it was approved.
  - Two agents added a line at the same place in CHANGELOG.md, which git cannot merge.
    Skein kept both lines and ran the checks again, with no further agent call.

Report:   ${top}/.skein/runs/1/report.html
Commits:  git -C ${top} log --stat main..skein/1
Next:     docs/getting-started.md, or more demos in examples/README.md

Result: ${tasks.length} tasks took ${changes.length} attempts, ${(changes.length / tasks.length).toFixed(2)} times the minimum, and ${stopped.length} flawed changes were stopped.
The scripts set that ratio and use no tokens. npm run start:cost counts the tokens of a task.`);
