/** Finds the checks that the user's branch has now, and that the run did not have. */
import { decodeText } from '../../../core/kernel/decode-text.ts';
import type { work } from '../contracts/index.ts';
import { userPath } from '../workspace/io/environment/env.ts';
import { readTree } from '../workspace/io/repository/read-tree.ts';
import { checksConfig } from '../checks/checks-config.ts';
import { detectChecks } from '../checks/io/index.ts';
import type { LocalLandSite } from './land-site.ts';

/**
 * Returns the checks of `head`: those of its `skein.yaml`, or else the detected ones. A detected
 * check that the run's base had too was replaced on purpose, and stays so. Throws `ProblemError` if
 * `skein.yaml` is invalid.
 */
export async function addedChecks(
  { io, repository, parseChecks }: LocalLandSite,
  spec: work.RunRecord['spec'],
  head: string,
): Promise<work.CheckSpec[]> {
  const { access, sandbox } = spec;
  const path = userPath(process.env);
  const tree = await readTree(io, repository, head);
  const text = await tree.readFile('skein.yaml', decodeText);
  const { checks: configured, jobs = spec.jobs } =
    text === null ? { checks: null } : await parseChecks(text);
  if (configured === null && head === spec.base) return [];

  let added = without(
    (
      await detectChecks(
        repository,
        tree,
        { ...checksConfig(configured), jobs, access, sandbox },
        path,
      )
    ).checks,
    spec.checks,
  );
  if (added.length === 0) return [];

  const base = await readTree(io, repository, spec.base);
  if (configured === null) {
    added = without(
      added,
      (await detectChecks(repository, base, { jobs: spec.jobs, access, sandbox }, path)).checks,
    );
  } else if ((await base.readFile('skein.yaml', decodeText).catch(() => null)) === text) {
    // The run may have replaced these checks because they cannot work on this machine.
    added = added.map((check) => ({ ...check, optional: true }));
  }

  // Verdicts are compared by the check's name.
  const renamed = added.map((check) =>
    check.step ? { ...check, step: { ...check.step, job: `${check.step.job} (current)` } } : check,
  );
  return renamed.map((check) =>
    spec.checks.some(({ name }) => name === check.name)
      ? { ...check, name: `${check.name} (current)` }
      : check,
  );
}

/** A step needs those before it, so a job with a new step stays whole. */
function without(
  checks: readonly work.CheckSpec[],
  known: readonly work.CheckSpec[],
): work.CheckSpec[] {
  const added = checks.filter(
    ({ command, directory }) =>
      !known.some((other) => other.command === command && other.directory === directory),
  );
  return checks.filter((check) =>
    added.some((other) => other === check || (other.step && other.step.job === check.step?.job)),
  );
}
