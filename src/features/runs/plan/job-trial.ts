/**
 * Tries the jobs of a prepared run on its base commit, as the run's baseline would, and records no
 * run.
 */
import { randomBytes } from 'node:crypto';
import type { work } from '../contracts/index.ts';
import { canonicalJson } from '../../../core/kernel/index.ts';
import type { Outcome } from '../../../platform/types.ts';
import { readVerdicts } from '../checks/io/index.ts';
import { type SupervisedRun, withSupervisedRun } from '../workspace/supervised-run.ts';
import type { Prepared } from '../types.ts';

export interface JobTrial {
  readonly name: string;
  /** A job that has `failed` can still judge changes. One that is `unusable` stops a run. */
  readonly result: 'passed' | 'failed' | 'unusable';
  readonly steps: readonly work.VerdictSummary[];
  readonly unusable: readonly work.UnusableCheck[];
  /** The end of the output of each step that did not pass. */
  readonly output: string;
  /** The checks that were tried, as JSON. */
  readonly key: string;
}

export interface TrialOptions {
  /** Earlier results. A job whose checks are still the same is not tried again. */
  readonly known: readonly JobTrial[];
  readonly signal: AbortSignal;
}

/** Returns a result for each job with a step that runs. */
export async function tryJobs(
  spec: Prepared['spec'],
  { known, signal }: TrialOptions,
): Promise<Outcome<JobTrial[]>> {
  const jobs = [...Map.groupBy(spec.checks, ({ step }) => step?.job)].flatMap(([name, checks]) =>
    name === undefined ? [] : { name, checks, key: canonicalJson(checks) },
  );
  const untried = jobs.filter(({ key }) => !known.some((trial) => trial.key === key));
  const checks = untried.flatMap((job) => job.checks);
  const {
    repository,
    base: commit,
    baseTree: tree,
    setup,
    sandbox,
    limits,
    passEnv,
    access,
    scopes = [],
  } = spec;
  const run = `trial-${randomBytes(4).toString('hex')}`;

  const measure = async ({ table, io, stopReason }: SupervisedRun) => {
    const payload = {
      run,
      repository,
      commit,
      tree,
      checks,
      setup,
      sandbox,
      budget: limits.wallTime,
    };
    const baseline = await table['work.baseline'](payload, io);
    if (io.signal.aborted) return stopReason()!; // a program that was stopped looks like a failure
    const verdicts = await readVerdicts(io.blobs, baseline.blob);
    return untried.map((job) => describeTrial(job, baseline, verdicts));
  };
  const options = {
    activity: 'the trial',
    signal,
    limits,
    passEnv,
    access,
    scopes,
    plan: () => ({ ...spec, checks }),
  };
  const fresh =
    checks.length === 0 ? [] : await withSupervisedRun(repository, run, options, measure);
  if ('kind' in fresh) return { ok: false, problem: fresh };
  return {
    ok: true,
    value: jobs.flatMap(({ key }) => [...known, ...fresh].find((trial) => trial.key === key) ?? []),
  };
}

function describeTrial(
  {
    name,
    checks,
    key,
  }: Pick<JobTrial, 'name' | 'key'> & { readonly checks: readonly work.CheckSpec[] },
  baseline: work.BaselineResult,
  verdicts: readonly work.CheckVerdict[],
): JobTrial {
  const isOwn = ({ check }: { readonly check: string }): boolean =>
    checks.some((spec) => spec.name === check);
  const steps = baseline.verdicts.filter(isOwn);
  // The logs are removed with the run.
  const unusable = (baseline.unusable ?? [])
    .filter(isOwn)
    .map(({ log: _log, ...problem }) => problem);
  const output = verdicts
    .filter((verdict) => isOwn(verdict) && verdict.status !== 'green')
    .map(({ check, cause, tail }) => `${check}: ${cause}\n${tail}`)
    .join('\n\n');
  const hasPassed =
    steps.length === checks.length &&
    steps.every(({ status, failed }) => status === 'green' && failed === 0);
  return {
    name,
    result: unusable.length > 0 ? 'unusable' : hasPassed ? 'passed' : 'failed',
    steps,
    unusable,
    output,
    key,
  };
}
