/**
 * Changes that need review, through the commands that a user types, with real git and real checks.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { callHost } from '../../../src/runtime/embedded/control/host-file.ts';
import type { RunSummary } from '../../../src/surfaces/shared/schema.ts';
import { until } from '../../support/poll.ts';
import { runInProcess } from './process.ts';
import { fleetOf, git, repository, request, shell } from './repositories.ts';

const FILES = { value: 'good\n', '.github/workflows/ci.yml': 'name: ci\n' };
const CHECK = ['--check', 'grep -q good value', '--no-sandbox'];
const EDIT_CI = 'echo "# edited" >> .github/workflows/ci.yml';

async function runCommand<T = RunSummary>(
  top: string,
  ...args: string[]
): Promise<T & { code: number }> {
  const { code, stdout } = await runInProcess(top, args);
  return { ...JSON.parse(stdout), code };
}

function tasksFile(top: string, ...lines: string[]): string {
  const path = join(dirname(top), 'tasks.md');
  writeFileSync(path, lines.map((line) => `- [ ] ${line}\n`).join(''));
  return path;
}

const states = ({ tasks }: Pick<RunSummary, 'tasks'>) =>
  Object.fromEntries(tasks.map(({ id, state }) => [id, state]));

async function decisions(top: string) {
  const { ledger } = await (await fleetOf(top)).evidence('1', []);
  expect(ledger).toMatchObject({ sound: true });
  return ledger!.rows.map(({ body }) => body);
}

describe('a change that alters its own tests or checks', () => {
  it('is held until approved, then lands on the current tip and unblocks its dependents', async ({
    annotate,
  }) => {
    await annotate('a run, an approval and a resume');
    const top = repository('review', FILES);
    git(top, 'config', 'user.name', 'Dev');
    git(top, 'config', 'user.email', 'dev@example.invalid');
    const tasks = tasksFile(
      top,
      'ci (id: ci)',
      'other (id: other)',
      'after (id: after, needs: ci)',
    );
    const agent = `case "$SKEIN_TASK" in ci*) ${EDIT_CI};; *) echo x > "$SKEIN_TASK.txt";; esac`;

    const run = await runCommand(
      top,
      'run',
      tasks,
      '--agent',
      agent,
      '--max-agents',
      '1',
      ...CHECK,
    );
    expect(run.code).toBe(1);
    expect(run.exit.why).toBe('ci needs review: skein review 1');
    expect(states(run)).toEqual({ ci: 'held', other: 'landed', after: 'waiting' });
    expect(await runCommand(top, 'runs', 'drop', '1')).toMatchObject({
      code: 1,
      what: 'run 1 has 1 change that needs review',
    });

    const { held } = await runCommand<{ held: { change: string }[] }>(top, 'review');
    expect(held).toMatchObject([
      { task: 'ci', reasons: [{ kind: 'ci' }], diff: expect.stringContaining('+# edited') },
    ]);
    expect(await runCommand(top, 'approve', '1', 'ci', '--change', '0000000')).toMatchObject({
      code: 1,
      kind: 'refused',
    });
    expect(await runCommand(top, 'approve', 'other')).toMatchObject({
      code: 1,
      what: 'task other does not need review: it is finished',
    });

    const approved = await runCommand(
      top,
      'approve',
      '1',
      'ci',
      '--change',
      held[0]!.change.slice(0, 12),
    );
    expect(approved).toMatchObject({
      code: 0,
      tasks: [{ id: 'ci', state: 'landed' }],
      next: ['skein resume 1'],
    });
    expect(git(top, 'log', '--format=%s', 'main..skein/1')).toBe('ci\nother');
    expect(git(top, 'log', '-1', '--format=%B', 'skein/1')).toContain(
      'Skein-Review: approved by Dev <dev@example.invalid> (ci)',
    );
    expect(await decisions(top)).toContainEqual(
      expect.objectContaining({
        task: 'ci',
        change: held[0]!.change,
        by: 'Dev <dev@example.invalid>',
        approved: [expect.anything()],
      }),
    );

    const resumed = await runCommand(top, 'resume', '1');
    expect(resumed.code).toBe(0);
    expect(resumed.landed).toBe(3);
    expect(await runCommand(top, 'replay', '1')).toMatchObject({ code: 0 });
  });

  it('does not land after approval if it fails on the current tip', async () => {
    const top = repository('review', { ...FILES, a: '', b: '' });
    const tasks = tasksFile(top, 'ci (id: ci)', 'other (id: other)');
    const agent = `case "$SKEIN_TASK" in ci*) ${EDIT_CI}; echo x > a;; *) echo x > b;; esac`;
    const flags = [
      '--max-agents',
      '1',
      '--max-attempts',
      '1',
      '--no-sandbox',
      '--check',
      'test ! -s a -o ! -s b',
    ];
    expect(states(await runCommand(top, 'run', tasks, '--agent', agent, ...flags))).toEqual({
      ci: 'held',
      other: 'landed',
    });

    expect(await runCommand(top, 'approve')).toMatchObject({ code: 1, tasks: [{ state: 'open' }] });
    expect(git(top, 'log', '--format=%s', 'main..skein/1')).toBe('other');
  });

  it('goes back to its agent with the diff and the reason when it is rejected', async () => {
    const top = repository('review', FILES);
    const agent = `if [ -z "$SKEIN_FAILURE" ]; then ${EDIT_CI}; echo 1 > kept; else git checkout -q .github; echo "$SKEIN_FAILURE" > told; fi`;
    await runCommand(top, 'run', '-m', 'ci', '--agent', agent, '--max-attempts', '1', ...CHECK);

    expect(await runCommand(top, 'reject')).toMatchObject({
      code: 2,
      what: expect.stringContaining('needs a reason'),
    });
    expect(await runCommand(top, 'reject', '-m', 'leave the workflow alone')).toMatchObject({
      code: 0,
      landed: 1,
    });
    expect(await decisions(top)).toContainEqual(
      expect.objectContaining({
        refused: ['rejected-in-review'],
        comment: 'leave the workflow alone',
      }),
    );

    expect(git(top, 'diff', '--name-only', 'main', 'skein/1')).toBe('kept\ntold');
    expect(git(top, 'show', 'skein/1:told')).toContain('leave the workflow alone');
  });

  it('lands unattended when skein.yaml allows its kind, with the configured commit message', async () => {
    const top = repository('review', {
      ...FILES,
      'skein.yaml': 'allow: [ci]\ncommit-message: "chore({id}): {title}"\n',
    });
    const run = await runCommand(
      top,
      'run',
      '-m',
      'Tune CI (id: ci)',
      '--agent',
      EDIT_CI,
      ...CHECK,
    );
    expect(run).toMatchObject({
      code: 0,
      tasks: [{ accepted: [{ kind: 'ci' }], verified: false }],
    });
    expect(git(top, 'log', '-1', '--format=%B', 'skein/1').split('\n')).toEqual([
      'chore(ci): Tune CI',
      '',
      'Skein-Run: 1',
      'Skein-Task: ci 1',
      'Skein-Agent: echo',
      'Skein-Verdict: green (grep -q good value) when it landed',
      'Skein-Completion: no regression; completion not verified',
      'Skein-Review: allowed in advance (ci)',
    ]);
  });

  it('can be approved while the run is live, but not by someone who only reaches its socket', async () => {
    const top = repository('review', FILES);
    const go = join(dirname(top), 'go');
    const agent = shell(
      'a',
      `case "$SKEIN_TASK" in ci*) ${EDIT_CI};; *) until [ -e ${go} ]; do sleep 0.05; done; echo x > x;; esac`,
    );
    const fleet = await fleetOf(top);
    const prepared = await fleet.prepare(
      request(top, { messages: ['ci (id: ci)', 'slow'], agents: [agent], sandbox: false }),
    );
    const started = prepared.ok ? await fleet.start(prepared.value) : prepared;
    if (!started.ok) throw new Error(started.problem.what);
    const ci = () => started.value.view().tasks.find(({ spec }) => spec.id === 'ci')!;
    await until(() => ci().state === 'held', { what: 'it is held', timeout: 50_000 });

    const review = {
      run: '1',
      task: 'ci',
      change: ci().attempts[0]!.change,
      decision: 'approve',
      comment: '',
      by: 'x',
      reopen: false,
    };
    const forged = await callHost(
      join(top, '.skein/run/1.json'),
      { verb: 'review', review, proof: '0'.repeat(64) },
      30_000,
    );
    expect(ci().state).toBe('held');
    expect(forged).toMatchObject({ answer: { ok: false } });

    expect(await runCommand(top, 'approve', 'ci')).toMatchObject({
      code: 0,
      next: ['skein status 1'],
    });
    writeFileSync(go, '');
    expect((await started.value.ended).run).toMatchObject({ reason: 'done', landed: 2 });
  });
});

describe('a reviewer', () => {
  it('holds a change or lets it pass, is charged, and cannot edit what lands', async () => {
    const reviewer = [
      'touch planted',
      'case "$SKEIN_TASK" in *+fine*) echo "VERDICT: PASS";; *+wrong*) echo "VERDICT: HOLD it does something else";; *) echo hm;; esac',
    ].join('; ');
    const top = repository('review', {
      ...FILES,
      'skein.yaml': JSON.stringify({ agents: { critic: { command: reviewer, price: 0.25 } } }),
    });
    const tasks = tasksFile(top, 'fine (id: fine)', 'wrong (id: wrong)', 'unclear (id: unclear)');
    const run = await runCommand(
      top,
      'run',
      tasks,
      '--agent',
      'echo "$SKEIN_TASK" > "$SKEIN_TASK.txt"',
      '--reviewer',
      'critic',
      ...CHECK,
    );

    expect(
      Object.fromEntries(
        run.tasks.map(({ id, state, needsReview }) => [id, needsReview?.[0]?.detail ?? state]),
      ),
    ).toEqual({
      fine: 'landed',
      wrong: 'critic: it does something else (an opinion: no test shows it)',
      unclear: 'critic: it gave no verdict: hm',
    });
    expect(run.cost.spent).toBe(750_000);
    expect(await runCommand(top, 'approve')).toMatchObject({ code: 2, next: 'skein review 1' });
    expect(await runCommand(top, 'approve', '--all')).toMatchObject({
      code: 2,
      what: expect.stringContaining('needs confirmation'),
    });
    expect(await runCommand(top, 'approve', '--all', '--yes')).toMatchObject({
      code: 0,
      next: ['skein land 1'],
    });
    expect(git(top, 'diff', '--name-only', 'main', 'skein/1')).toBe(
      'fine.txt\nunclear.txt\nwrong.txt',
    );
    expect(existsSync(join(top, 'planted'))).toBe(false);
    expect(await runCommand(top, 'verify', '1')).toMatchObject({ code: 0 });
  });
});
