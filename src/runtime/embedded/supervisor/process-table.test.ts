import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { killMarked, MARKER, markCommand } from './process-table.ts';

async function killsIt(execution: string, script: string, env: NodeJS.ProcessEnv): Promise<void> {
  const child = spawn('/bin/sh', ['-c', `${script} echo; read -r never`], { env, stdio: ['pipe', 'pipe', 'ignore'] });
  const ended = once(child, 'exit');
  await once(child.stdout, 'data');
  expect(await killMarked(new Set([execution]))).toBe(1);
  expect(await ended).toEqual([null, 'SIGKILL']);
}

it.skipIf(process.platform !== 'linux')('finds a process without an environment', async () => {
  const execution = `bare-${process.pid}`;
  await killsIt(execution, markCommand(execution), {});
});

it('finds a process by its environment where the shell may not mark it', async () => {
  const execution = `named-${process.pid}`;
  await killsIt(execution, process.platform === 'linux' ? 'ulimit -w 5 2>/dev/null || ulimit -x 5;' : '', {
    [MARKER]: execution,
  });
});
