/**
 * What happens to agents on another machine when that one, this one or the line between them is
 * gone, and when somebody halts.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { Runs, LiveRun } from '../../../../src/entry/index.ts';
import { until } from '../../../support/poll.ts';
import { clone } from '../elsewhere.ts';
import { fleetOf, git, repository, request, shell } from '../repositories.ts';

/** Sleeps so long; no other program does exactly that. */
const uniqueSleepSeconds = (): string => `900.${String(Math.random()).slice(2, 12)}`;

function working(sleep: string): number {
  const lines = execFileSync('ps', ['-eo', 'args'], { encoding: 'utf8' }).split('\n');
  return lines.filter((line) => line === `sleep ${sleep}`).length;
}

interface RemoteRun {
  readonly fleet: Runs;
  readonly top: string;
  readonly far: string;
  readonly machine: string;
  readonly live: LiveRun;
  readonly mark: string;
  readonly worker: number;
}

/** One task whose first attempt sleeps on the other machine. */
async function startRemoteRun(): Promise<RemoteRun> {
  const top = repository('near', { 'a.txt': '\n' });
  const { far, machine } = clone(top, `echo $$ > ../pid &&`);
  const mark = uniqueSleepSeconds();
  const agent = shell('sh', `[ -z "$WHERE" ] || sleep ${mark}; echo done > a.txt`);
  const fleet = await fleetOf(top);
  const prepared = await fleet.prepare(
    request(top, {
      messages: ['a'],
      agents: [agent],
      agentsMax: 1,
      checks: [],
      machines: [machine],
    }),
  );
  if (!prepared.ok) throw new Error(prepared.problem.what);
  const live = await fleet.start(prepared.value);
  if (!live.ok) throw new Error(live.problem.what);
  await until(() => working(mark) === 1);
  return {
    fleet,
    top,
    far,
    machine,
    live: live.value,
    mark,
    worker: Number(readFileSync(join(far, '..', 'pid'), 'utf8')),
  };
}

describe('an agent on another machine', () => {
  it.each(['SIGKILL', 'SIGSTOP'] as const)(
    'is stopped and replaced by a local one when %s reaches that machine',
    async (signal) => {
      const { top, far, machine, live, mark, worker } = await startRemoteRun();
      process.kill(worker, signal);
      const { tasks } = await live.ended;
      expect(tasks[0]).toMatchObject({
        state: 'landed',
        attempts: [{ outcome: 'interrupted' }, { outcome: 'landed' }],
      });
      expect(git(top, 'show', `skein/${live.run}:a.txt`)).toBe('done');
      await until(() => working(mark) === 0);
      // What was left there goes with the next one who works there.
      expect(readdirSync(join(far, '.skein', 'runs'))).toHaveLength(1);
      const next = spawn('sh', ['-c', machine], { stdio: ['pipe', 'pipe', 'inherit'] });
      await once(next.stdout, 'data');
      next.stdin.end();
      await once(next, 'close');
      expect(readdirSync(join(far, '.skein', 'runs'))).toEqual([]);
    },
  );

  it('is stopped by a local halt', async () => {
    const { fleet, live, mark } = await startRemoteRun();
    const halted = await fleet.halt({
      scope: 'global',
      level: 'HALTED',
      reason: 'enough',
      key: null,
    });
    expect(halted.ok).toBe(true);
    await until(() => working(mark) === 0);
    expect((await live.ended).run.phase).toBe('stopped');
  });

  it('leaves nothing on that machine when the run ends', async () => {
    const { far, live, mark } = await startRemoteRun();
    live.kill();
    await live.ended;
    await until(() => working(mark) === 0);
    expect(git(far, 'for-each-ref', 'refs/skein')).toBe('');
    expect(existsSync(join(far, '.skein', 'runs', `1`))).toBe(false);
  });
});
