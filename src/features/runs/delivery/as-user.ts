/** Runs a program outside the sandbox on the user's behalf. */
import { direct, type ExecResult } from '../../../runtime/embedded/exec.ts';

const TIMEOUT_MS = 30 * 60_000; // a push runs the pre-push hook and uploads Git LFS objects

/**
 * Runs the program with the user's whole environment, so that their credentials and configuration
 * apply.
 */
export function asUser(
  repository: string,
  argv: readonly string[],
  stdin?: string,
  timeoutMs: number = TIMEOUT_MS,
  variables: Readonly<Record<string, string>> = {},
): Promise<ExecResult> {
  const env = Object.fromEntries(
    Object.entries(process.env).filter(
      (entry): entry is [string, string] => entry[1] !== undefined,
    ),
  );
  return direct(argv, {
    cwd: repository,
    env: { ...env, ...variables },
    timeoutMs,
    keepBytes: 1024 * 1024, // enough for a pull request's description as JSON
    outputBytesMax: 256 * 1024 * 1024,
    ...(stdin === undefined ? {} : { stdin }),
  });
}
