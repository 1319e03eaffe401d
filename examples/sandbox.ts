/**
 * Skein starts no agent without its full sandbox, unless it is told to. The demos' agents are Skein's own scripts, so on a machine
 * that lacks the sandbox, the demos turn it off. Do not do that for an agent that a model drives.
 */
import { spawnSync } from 'node:child_process';
import { tmpdir } from 'node:os';
import { fileURLToPath } from 'node:url';

/** Asks `skein doctor`. */
export function hasFullSandbox(): boolean {
  const bin = fileURLToPath(import.meta.resolve('skein/bin'));
  const { stdout } = spawnSync(process.execPath, [...process.execArgv, bin, 'doctor', '--json'], { cwd: tmpdir(), encoding: 'utf8' });
  const { findings }: { findings: readonly { about: string; state: string }[] } = JSON.parse(stdout);
  return findings.some(({ about, state }) => about === 'sandbox' && state === 'fit');
}

/** The flags that `skein run` needs on this machine. */
export function sandboxFlags(): string[] {
  return hasFullSandbox() ? [] : ['--no-sandbox'];
}
