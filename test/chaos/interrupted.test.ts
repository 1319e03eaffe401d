import { describe, expect, it } from 'vitest';
import { fleetOf, git, repository } from '../features/runs/repositories.ts';
import {
  type Ended,
  killHard,
  leftoverProcesses,
  skein,
  type Skein,
} from '../features/runs/process.ts';
import { until } from '../support/poll.ts';

/** How long its agents take is said anew at each sitting. */
const FILES = {
  'check.sh': 'test -f check.sh\n',
  'skein.yaml':
    'checks: ["sh check.sh"]\nagents:\n  slow: { command: "sleep $PACE; touch $PACE-$SKEIN_TASK", price: 0 }\n',
  'tasks.md': ['one', 'two', 'three']
    .map((id) => `- [ ] ${id} (id: ${id}, agent: slow)\n`)
    .join(''),
};
const RUN = ['run', 'tasks.md', '-a', 'slow', '--max-agents', '2', '--pass-env', 'PACE'];
const LONG = '97';
const BUSY = /run 1 is already running/;
const UNCHANGED = { agentsMax: null, attemptsMax: null, wallTimeMs: null, costMax: null };

const startRun = (top: string, args: readonly string[], pace: string): Skein =>
  skein(top, args, { PACE: pace });
const waitForTwoAgents = async (running: Skein): Promise<void> => {
  const working = new Set<string>();
  await running.event(
    ({ type, task, state }) =>
      type === 'task' && state === 'working' && working.add(task!).size === 2,
  );
};
const states = ({ document }: Ended): string[] =>
  document.tasks.map(({ state }) => state).toSorted();

describe('a run that is interrupted repeatedly', () => {
  it('has the status live while it works, interrupted after kill -9, and complete at the end', async ({
    annotate,
  }) => {
    await annotate('six sittings of a real process');
    const top = repository('signals', FILES);
    const fleet = await fleetOf(top);

    const first = startRun(top, RUN, LONG);
    await waitForTwoAgents(first);
    const live = (await skein(top, ['status']).ended).document as unknown as {
      state: string;
      processes: { pid: number; task: string }[];
      summary: { phase: string };
    };
    expect(live.state).toBe('live');
    expect(live.summary.phase).toBe('working');
    expect(live.processes.map(({ task }) => task).toSorted()).toEqual(['one', 'two']);
    for (const { pid } of live.processes) expect(leftoverProcesses(top)).toContain(pid);
    expect(await fleet.drop('1', { force: true })).toMatchObject({
      ok: false,
      problem: { what: expect.stringMatching(BUSY) as unknown },
    });
    expect(await fleet.resume('1', UNCHANGED)).toMatchObject({
      ok: false,
      problem: { what: expect.stringMatching(BUSY) as unknown },
    });

    first.kill('SIGTERM');
    const terminated = await first.ended;
    expect(terminated.code).toBe(1);
    expect(terminated.document.phase).toBe('stopped');
    expect(terminated.document.reason).toBe('killed');
    expect(leftoverProcesses(top)).toEqual([]);

    const second = startRun(top, ['resume', '1'], LONG);
    await waitForTwoAgents(second);
    second.kill('SIGHUP');
    const hungUp = await second.ended;
    expect(hungUp.code).toBe(1);
    expect(hungUp.document.phase).toBe('stopped');
    expect(hungUp.document.sittings).toBe(2);
    expect(leftoverProcesses(top)).toEqual([]);

    const third = startRun(top, ['resume', '1'], LONG);
    await waitForTwoAgents(third);
    killHard(third.pid);
    await third.ended;
    await until(() => leftoverProcesses(top).length === 0, {
      what: 'its agents are gone',
      timeout: 60_000,
    });
    expect(await fleet.read('1')).toMatchObject({
      ok: true,
      value: { state: 'stored', processes: [] },
    });
    expect(await fleet.list()).toMatchObject([{ run: '1', phase: 'interrupted' }]);
    expect(await fleet.prune({ keep: 0, days: 0, dryRun: false })).toEqual([]);

    const fourth = startRun(top, ['resume', '1'], '0.5');
    await waitForTwoAgents(fourth);
    fourth.kill('SIGINT');
    const drained = await fourth.ended;
    expect(drained.code).toBe(1);
    expect(drained.document.phase).toBe('stopped');
    expect(drained.document.reason).toBe('drained');
    expect(states(drained)).toEqual(['landed', 'landed', 'ready']);

    const fifth = startRun(top, ['resume', '1'], LONG);
    await fifth.event(({ type, state }) => type === 'task' && state === 'working');
    fifth.kill('SIGINT');
    await fifth.event(({ type, phase }) => type === 'phase' && phase === 'draining');
    fifth.kill('SIGINT');
    const killed = await fifth.ended;
    expect(killed.code).toBe(1);
    expect(killed.document.phase).toBe('stopped');
    expect(killed.document.landed).toBe(2);
    expect(leftoverProcesses(top)).toEqual([]);

    const last = await startRun(top, ['resume', '1'], '0').ended;
    expect(last.code).toBe(0);
    expect(last.document.phase).toBe('finished');
    expect(states(last)).toEqual(['landed', 'landed', 'landed']);
    expect(git(top, 'log', '--format=%s', 'main..skein/1').split('\n').toSorted()).toEqual([
      'one',
      'three',
      'two',
    ]);
    expect(
      last.document.tasks
        .flatMap(({ attempts }) => attempts.map(({ outcome }) => outcome))
        .toSorted(),
    ).toEqual(
      [...Array.from({ length: 7 }, () => 'interrupted'), 'landed', 'landed', 'landed'].toSorted(),
    );

    git(top, 'switch', '-q', 'skein/1');
    const checkedOut = {
      ok: false,
      problem: { what: expect.stringContaining('is checked out in') as unknown },
    };
    expect(await fleet.drop('1', { force: true })).toMatchObject(checkedOut);
    git(top, 'switch', '-q', 'main');
    // Its work is in no other branch.
    expect(await fleet.prune({ keep: 0, days: 0, dryRun: false })).toEqual([]);
    expect(await fleet.prune({ keep: 0, days: 0, dryRun: true })).toEqual([]);
    const unmerged = {
      ok: false,
      problem: { what: expect.stringContaining('3 ready commits') as unknown },
    };
    expect(await fleet.drop('1', { force: false })).toMatchObject(unmerged);
    expect(await fleet.drop('1', { force: true })).toMatchObject({ ok: true });
    expect(git(top, 'for-each-ref', '--format=%(refname)')).toBe('refs/heads/main');
  });
});
