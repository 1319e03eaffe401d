/**
 * Finds out what the record of a run lacks if a release up to 0.7.0 began it, before the run
 * continues.
 */
import type { work } from '../../../features/runs/contracts/index.ts';
import { asUser } from '../../../features/runs/delivery/as-user.ts';
import {
  hasFullSandbox,
  SANDBOX_WAIVER,
} from '../../../features/runs/workspace/required-sandbox.ts';
import type { Problem } from '../../../platform/types.ts';

/**
 * Early releases did not record the git tree of the run's latest commit (`tip`), which the checks
 * need.
 */
export async function missingTipTree(
  repository: string,
  { tip, tipTree, spec }: work.RunRecord,
): Promise<Pick<work.Resume, 'tipTree'>> {
  if (tipTree !== undefined || tip === spec.base) return {};
  const found = await asUser(repository, [
    'git',
    'rev-parse',
    '--verify',
    '--quiet',
    `${tip}^{tree}`,
  ]);
  return found.exitCode === 0 ? { tipTree: found.stdout.toString().trim() } : {};
}

/**
 * Judges a run with a weaker sandbox and no `sandboxWaived`. Releases up to 0.7.0 did not record
 * the reason, and also fell back to a weaker sandbox unasked. On a machine that has the full
 * sandbox, they gave it up only for the flag.
 */
export async function unwaivedSandboxProblem({
  run,
  sandbox,
}: work.RunRecord['spec']): Promise<Problem | null> {
  if (sandbox === 'none' && (await hasFullSandbox())) return null;
  return {
    kind: 'missing',
    what: `an earlier release started run ${run} without the full sandbox, so its agents and checks could read and change your files`,
    details: [],
    next: `to continue it that way, ${SANDBOX_WAIVER}`,
  };
}
