/** Runs a program outside the sandbox on the user's behalf. */
import { direct, type ExecResult } from '../runtime/embedded/exec.ts';

/** Uses the user's whole environment, so that their credentials and configuration apply. */
export function asUser(repository: string, argv: readonly string[], stdin?: string): Promise<ExecResult> {
  const env = Object.fromEntries(
    Object.entries(process.env).filter((entry): entry is [string, string] => entry[1] !== undefined),
  );
  return direct(argv, {
    cwd: repository,
    env,
    timeoutMs: 120_000,
    keepBytes: 65_536,
    outputBytesMax: 1 << 20,
    ...(stdin === undefined ? {} : { stdin }),
  });
}
