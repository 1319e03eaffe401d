/** Arranges checks as jobs whose steps share a database, and runs such a job on a tree. */
import type { work } from '../../contracts/index.ts';
import { singleQuoted } from '../../../../core/kernel/shell-quote.ts';
import {
  type Observation,
  observeJob,
  type ObserveRequest,
  serviceTitle,
  sharedServices,
  type Verdict,
  withPrerequisites,
} from '../../checks/io/index.ts';
import { findRegressions, testCounts } from '../core/landing-rule.ts';
import type { TrialRuns } from '../trial-runs.ts';

export interface DatabaseJob extends Pick<ObserveRequest, 'steps' | 'job'> {
  /** The same on both sides of a change. */
  readonly name: string;
  /** The title of its server, or null if it has none. */
  readonly server: string | null;
}

const NO_SERVICES: work.CheckJob = { services: [], env: {}, before: [] };

/**
 * A check that has services of its own is a job too, whose first steps are the commands that
 * prepare them.
 */
export function groupIntoJobs(checks: readonly work.CheckSpec[]): DatabaseJob[] {
  const groups = Map.groupBy(checks, ({ name, step, job }) => {
    if (step !== undefined) return `job ${step.job}`;
    return job === undefined ? 'other checks' : `check ${name}`;
  });
  return [...groups].map(([name, members]) => {
    const first = members[0]!;
    const { job = NO_SERVICES, ...check } = first;
    const server = (first.step ? sharedServices(members) : job).services.find(
      ({ kind }) => kind === 'postgres' || kind === 'mysql',
    );
    const identity = { name, server: server === undefined ? null : serviceTitle(server) };
    if (first.step !== undefined || first.job === undefined) {
      return { ...identity, steps: members, job: sharedServices(members) };
    }

    const preparation = job.before.map(({ command, directory, env = {} }): work.CheckSpec => {
      const exports = Object.entries(env).map(
        ([variable, value]) => `export ${variable}=${singleQuoted(value)}; `,
      );
      const { timeout, source } = check;
      return {
        name: command,
        command: exports.join('') + command,
        directory,
        kind: 'build',
        timeout,
        source,
      };
    });
    return { ...identity, steps: [...preparation, check], job: { ...job, before: [] } };
  });
}

/**
 * Returns the first `count` steps, without the linters that prepare nothing. The step called `kept`
 * stays in any case.
 */
export async function firstSteps(
  runs: TrialRuns,
  job: DatabaseJob,
  count: number,
  kept: string,
): Promise<DatabaseJob> {
  const isWanted = ({ name, kind }: work.CheckSpec): boolean =>
    name === kept || kind !== 'findings';
  return {
    ...job,
    steps: await withPrerequisites(
      job.steps.slice(0, count),
      isWanted,
      runs.accepted.payload,
      runs.io,
    ),
  };
}

/** Runs the job in a new checkout. Throws `ObservationError` if its databases cannot be read. */
export function observe(
  { checks, accepted, io }: TrialRuns,
  tree: string,
  request: ObserveRequest,
): Promise<Observation> {
  const site = { label: 'migrations', isPrivate: false };
  return checks.withEditableCheckout({ ...accepted.payload, tree }, site, io, (checkout) =>
    observeJob(request, checkout, checkout.options),
  );
}

/** Whether a step has done its work. One that runs tests may have known failures. */
export function hasWorked(verdict: Verdict): boolean {
  return (
    verdict.status === 'green' ||
    (verdict.status === 'red' && (testCounts(verdict)?.passed ?? 0) > 0)
  );
}

export function isWorse(runs: TrialRuns, before: Verdict, after: Verdict): boolean {
  return !hasWorked(after) || findRegressions([before], [after], runs.unstable).length > 0;
}
