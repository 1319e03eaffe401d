/**
 * The backtest's stand-ins for people: a risk officer and a compliance officer, each with a key.
 * Lifting a halt takes both.
 */
import { createPublicKey, generateKeyPairSync } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Runs, openRuns, type Outcome } from 'skein/runs';
import { main, processSurface, type Terminal } from 'skein/cli';

export interface Operators {
  readonly control: Runs;
  /** The paths of their private keys. */
  readonly keys: { readonly risk: string; readonly compliance: string };
  /** Runs a `skein` command on the desk's state directory, and throws if it fails. */
  skein(...args: readonly string[]): Promise<void>;
}

export async function openOperators(directory: string, home: string): Promise<Operators> {
  const keys = { risk: join(directory, 'risk.pem'), compliance: join(directory, 'compliance.pem') };
  const signers = Object.entries(keys).map(([role, path]) => ({
    role,
    publicKey: publicKeyAt(path),
  }));
  const control = must(await openRuns(directory, { home }));
  if (must(await control.operators(null)).resumeNeeds < 2) {
    must(await control.setOperators({ signers, resumeNeeds: 2 }, null));
  }
  const surface = { ...processSurface(), cwd: directory, env: {} };
  return {
    control,
    keys,
    async skein(...args) {
      let output = '';
      const stdout: Terminal = {
        write: (text) => (output += text),
        isTTY: false,
        columns: 80,
        rows: 24,
        colors: 1,
      };
      const code = await main([...args, '--home', home], { ...surface, stdout, stderr: stdout });
      if (code !== 0) throw new Error(`skein ${args.join(' ')} failed: ${output}`);
    },
  };
}

export function must<T>(outcome: Outcome<T>): T {
  if (outcome.ok) return outcome.value;
  throw new Error([outcome.problem.what, ...outcome.problem.details].join('\n'));
}

/** Creates the key if it does not exist. */
function publicKeyAt(path: string): string {
  if (!existsSync(path)) {
    writeFileSync(
      path,
      generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }),
      { mode: 0o600 },
    );
  }
  return createPublicKey(readFileSync(path))
    .export({ type: 'spki', format: 'der' })
    .subarray(-32)
    .toString('hex');
}
