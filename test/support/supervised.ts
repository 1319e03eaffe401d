/**
 * Runs programs as Skein does. A sandbox that is started directly fails if another test's socket
 * disappears during its set-up.
 */
import { join } from 'node:path';
import { connectSupervisor } from '../../src/runtime/embedded/supervisor/client.ts';
import { atFileEnd } from '../leavings.ts';
import { temporaryDirectory } from './temporary.ts';

const LIMITS = { timeoutMs: 600_000, keepBytes: 2 ** 20, outputBytesMax: 2 ** 30 };
let supervisor = null;

/** An `Exec`, with one process supervisor for the test file. */
export async function supervised(argv, options) {
  if (supervisor === null) {
    const starting = connectSupervisor({
      run: 'test',
      record: join(temporaryDirectory('supervisor'), 'processes.jsonl'),
    });
    supervisor = starting;
    atFileEnd(async () => {
      supervisor = null;
      await (await starting).close();
    });
  }
  return (await supervisor).exec(argv, options);
}

/** Resolves with the trimmed output of a shell command, and rejects unless it succeeds. */
export async function runInSandbox(line, cwd, sandbox, env = process.env) {
  const { exitCode, error, stdout, stderr } = await supervised(['sh', '-ec', line], {
    ...LIMITS,
    cwd,
    env: { ...env },
    sandbox,
  });
  if (exitCode !== 0) throw new Error(`${line} failed: ${error}${stderr}`);
  return stdout.toString().trim();
}
