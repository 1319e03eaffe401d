/**
 * Decides whether agents and checks may start on this machine. Work is planned for the full sandbox
 * unless the user has turned it off, and the supervisor starts no program in a weaker one than was
 * planned. This module says so before anything begins.
 */
import type { work } from '../contracts/index.ts';
import { sandboxRemedy } from '../../../runtime/embedded/supervisor/remedy.ts';
import { detectSandbox } from '../../../runtime/embedded/supervisor/sandbox.ts';
import type { Problem } from '../../../platform/types.ts';

export const SANDBOX_WAIVER =
  'pass --no-sandbox, or set `sandbox: { enabled: false }` in skein.yaml';

/**
 * Returns why work that was planned for this mode cannot start, or null if it can. `alternative`
 * follows the machine's remedy.
 */
export async function sandboxProblem(
  planned: work.RunSpec['sandbox'],
  alternative: string = `or, to let agents and checks run with all your permissions, ${SANDBOX_WAIVER}`,
): Promise<Problem | null> {
  if (planned === 'none') return null;
  const { mode, why } = await detectSandbox();
  if (mode === 'full') return null;
  return {
    kind: 'missing',
    what: 'agents and checks need the full sandbox, which is not available on this machine',
    details: [`sandbox: ${mode} (${why})`],
    next: `${sandboxRemedy(why)}; ${alternative}`,
  };
}

/**
 * Whether this machine has the full sandbox, without which agents and checks start only if it is
 * turned off.
 *
 * @example
 * if (!(await hasFullSandbox())) console.log('skein doctor prints the remedy');
 */
export async function hasFullSandbox(): Promise<boolean> {
  return (await detectSandbox()).mode === 'full';
}
