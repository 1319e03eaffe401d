import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { NewPids, pidsBetween } from './new-pids.ts';
import { killMarked, MARKER, markCommand, measureUsage } from './process-table.ts';

async function expectKilled(
  execution: string,
  script: string,
  env: NodeJS.ProcessEnv,
): Promise<void> {
  const child = spawn('/bin/sh', ['-c', `${script} echo; read -r never`], {
    env,
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  const ended = once(child, 'exit');
  await once(child.stdout, 'data');
  expect(await killMarked(new Set([execution]))).toBe(1);
  expect(await ended).toEqual([null, 'SIGKILL']);
}

it.skipIf(process.platform !== 'linux')(
  'finds a supervised process even if it has cleared its environment variables',
  async () => {
    const execution = `bare-${process.pid}`;
    await expectKilled(execution, markCommand(execution), {});
  },
);

it('finds a supervised process by an environment variable if it cannot be tagged through ulimit', async () => {
  const execution = `named-${process.pid}`;
  await expectKilled(
    execution,
    process.platform === 'linux' ? 'ulimit -w 5 2>/dev/null || ulimit -x 5;' : '',
    {
      [MARKER]: execution,
    },
  );
});

it.skipIf(!existsSync('/proc/sys/kernel/ns_last_pid'))(
  "samples a daemon and no threads when it counts a program's processes, and skips older processes (needs Linux)",
  async () => {
    const execution = `sampled-${process.pid}`;
    onTestFinished(() => killMarked(new Set([execution])));
    const start = async (script: string) => {
      const child = spawn(
        '/bin/sh',
        ['-c', `${markCommand(execution)} echo; read -r go; ${script}`],
        { detached: true },
      );
      await once(child.stdout, 'data');
      return child;
    };
    // It has the mark, so a sample that read the whole table would count it.
    await start('');
    const threaded = `${process.execPath} -e 'console.log(); setInterval(() => {}, 1e3)'`;
    const leader = await start(`(setsid env -i ${threaded} &); read -r never`);
    const newPids = new NewPids(0);
    const programs = [{ pid: leader.pid!, execution }];
    const count = async (nowMs: number) =>
      (await measureUsage(programs, false, newPids.take(nowMs))).get(leader.pid!)!.processes;
    expect(await count(0)).toBe(1);
    leader.stdin.write('\n');
    await once(leader.stdout, 'data');
    expect(await count(250)).toBe(2);
    expect(await count(500)).toBe(2);
    expect(await count(750)).toBe(2);
    expect(await count(1000)).toBe(2);
    // After a pause, the whole table is read.
    expect(await count(60_000)).toBe(3);
  },
);

it('lists the pids allocated between two samples, also across a wrap-around, or null if unknown or too many', () => {
  expect(pidsBetween(7, 7, Infinity)).toEqual([]);
  expect(pidsBetween(7, 9, Infinity)).toEqual([8, 9]);
  expect(pidsBetween(32_765, 2, 32_768)).toEqual([32_766, 32_767, 1, 2]);
  expect(pidsBetween(NaN, NaN, Infinity)).toBeNull();
  expect(pidsBetween(9, 2, NaN)).toBeNull();
  expect(pidsBetween(1, 1e6, Infinity)).toBeNull();
});
