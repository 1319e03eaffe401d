/**
 * A run that an earlier version recorded: its ledger names no rules, and its actor wrote other
 * records.
 */
import { beforeAll, expect, it, vi } from 'vitest';
import type { Runs, Outcome } from '../../src/entry/index.ts';
import { parseEntryBody, readRunLogs } from '../../src/features/runs/history/run-logs.ts';
import { WorkActor } from '../../src/features/runs/core/index.ts';
import { runInProcess } from '../features/runs/process.ts';
import { git, repository, request, runToEnd, shell } from '../features/runs/repositories.ts';

let top = '';
let fleet: Runs;

function value<T>(outcome: Outcome<T>): T {
  if (!outcome.ok) throw new Error(outcome.problem.what);
  return outcome.value;
}

beforeAll(async () => {
  top = repository('earlier', { readme: 'text\n' });
  const { handle } = Object.getOwnPropertyDescriptors(WorkActor.prototype);
  const earlier = vi.spyOn(WorkActor.prototype, 'handle').mockImplementation(function (
    this: WorkActor,
    input,
    context,
    out,
  ) {
    handle.value!.call(this, input, context, {
      ...out,
      audit: ({ kind, body }) =>
        out.audit({ kind, body: { ...(body as object), rules: undefined as never } }),
      put: (table, key, record) => {
        const unfinished = table === 'task' && (record as { state: string }).state !== 'landed';
        out.put(
          table,
          key,
          unfinished ? { ...(record as object), detail: 'not in the ledger' } : record,
        );
      },
    });
  });
  const agents = [shell('writer', 'echo line >> "$SKEIN_TASK.txt"')];
  const checks = [
    {
      command: 'test -e readme',
      name: null,
      directory: '',
      kind: null,
      timeoutMs: null,
      source: '--check',
    },
  ];
  const messages = ['a (id: a)', 'b (id: b, needs: a)'];
  ({ fleet } = await runToEnd(
    top,
    request(top, { messages, agents, checks, sandbox: false }),
  ).finally(() => earlier.mockRestore()));
}, 60_000);

it('replay attributes a difference to the earlier version of a run, not to tampering', async () => {
  const { code, stdout } = await runInProcess(top, ['replay', '1']);
  expect(code).toBe(1);
  expect(JSON.parse(stdout)).toMatchObject({ same: false, earlierVersion: true });
  expect(value(await fleet.verify('1')).sound).toBe(true);
});

it('a run of an earlier version is forked in mid-session with only the state that its ledger proves', async ({
  annotate,
}) => {
  await annotate('resumes the fork');
  const checking = readRunLogs(`${top}/.skein/runs/1/store.db`).entries.find(
    (entry) => parseEntryBody(entry)['key'] === 'check/b',
  )!;
  const { run } = value(await fleet.fork('1', checking.index));
  const [a, b] = value(await fleet.read(run)).view.tasks;
  expect(a).toMatchObject({
    state: 'landed',
    commit: git(top, 'rev-parse', 'skein/1^'),
    verdicts: [{ status: 'green' }],
  });
  expect(b).toMatchObject({ state: 'waiting', detail: '', landing: null });
  expect(git(top, 'rev-parse', `refs/skein/${run}/b/1`)).toBe(b!.attempts[0]!.change);

  const resumed = await runInProcess(top, ['resume', run]);
  expect(resumed.code).toBe(0);
  expect(git(top, 'show', `skein/${run}:b.txt`)).toBe('line\nline');
  expect(value(await fleet.verify(run)).sound).toBe(true);
  expect(value(await fleet.replay(run)).same).toBe(true);
});
