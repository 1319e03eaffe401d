/** Decides whether a stored run may start further agents and checks on this machine. */
import type { work } from '../../features/runs/contracts/index.ts';
import { skeinFile } from '../../features/runs/config/read.ts';
import { hasFullSandbox, sandboxProblem } from '../../features/runs/workspace/required-sandbox.ts';
import type { Problem } from '../../platform/types.ts';
import type { Site } from './run-records.ts';
import { unwaivedSandboxProblem } from '../../migrations/operations/repo/stored-runs.ts';

type StoredSpec = work.RunRecord['spec'];

/**
 * Returns why not, or null if it may. A run keeps its sandbox, because its jobs were chosen for it
 * and its ledger names it.
 */
export async function storedSandboxProblem(site: Site, spec: StoredSpec): Promise<Problem | null> {
  if (spec.sandbox === 'full') {
    const exception = hasJobs(spec) ? 'a new run' : 'a new run or skein land';
    return sandboxProblem(
      'full',
      `run ${spec.run} was planned for it, so only ${exception} can do without, with --no-sandbox`,
    );
  }
  if (spec.sandboxWaived === true || (await isSandboxWaived(site))) return null;
  return unwaivedSandboxProblem(spec);
}

/**
 * Returns the spec with which `skein land` checks a run's finished work. That is no session of the
 * run, so the user may do without a sandbox that the machine has lost. The steps of CI's jobs are
 * the exception: they assume a disposable machine.
 */
export async function specForLanding(site: Site, spec: StoredSpec): Promise<StoredSpec> {
  if (spec.sandbox !== 'full' || hasJobs(spec) || !(await isSandboxWaived(site))) return spec;
  return (await hasFullSandbox()) ? spec : { ...spec, sandbox: 'none', sandboxWaived: true };
}

function hasJobs({ checks }: StoredSpec): boolean {
  return checks.some(({ step, job }) => step !== undefined || job !== undefined);
}

/** Reads the user's own working tree, never a commit of the run. */
async function isSandboxWaived({ repository, sandbox }: Site): Promise<boolean> {
  if (sandbox !== undefined) return !sandbox;
  const file = await skeinFile(repository);
  return file.ok && file.value.sandbox?.enabled === false;
}
