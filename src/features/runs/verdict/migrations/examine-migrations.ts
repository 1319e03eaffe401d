/**
 * Examines a change's database migrations: whether it rewrites one of the base, which steps apply
 * them, and whether they upgrade the base's database.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { type Examined, grepTree, inspectsFiles, type Verdict } from '../../checks/io/index.ts';
import { failureText } from '../core/failure-text.ts';
import type { TaskBase } from '../task-base.ts';
import type { TrialRuns } from '../trial-runs.ts';
import { findApplyingSteps } from './applying-steps.ts';
import { type ChangedMigrations, findChangedMigrations } from './changed-migrations.ts';
import { type DatabaseJob, groupIntoJobs } from './database-jobs.ts';
import { cached, trialKey } from './trial-cache.ts';
import { asUntested, tryUpgrade, type Upgrade } from './try-upgrade.ts';

export interface MigrationFindings
  extends Pick<Examined, 'review' | 'rejection'>, Pick<work.Measurements, 'migrations'> {}

interface Trials {
  readonly steps: readonly {
    readonly check: string;
    readonly database: string;
    readonly paths: readonly string[];
    readonly upgrade: Upgrade;
  }[];
  /** Why a job could not be observed. */
  readonly unobserved?: string;
}

/** Each costs a run of the step. */
const FILES_TRIED_MAX = 10;
const PROBLEMS_SHOWN = 10;
const DETAIL_MAX = 400;

export async function examineMigrations(
  runs: TrialRuns,
  task: TaskBase | null,
): Promise<MigrationFindings> {
  const changed = await findChangedMigrations(runs, task);
  const review = changed?.review ?? [];
  if (changed === null || changed.files.length === 0) return { review };

  const tried = { ...changed, files: changed.files.slice(0, FILES_TRIED_MAX) };
  const jobs = await jobsWithDatabases(runs);
  const { steps, unobserved } =
    jobs.length === 0 ? { steps: [] } : await cachedTrials(runs, tried, jobs);
  // A rewritten migration is expected to fail as an upgrade. A person decides, who may know that no
  // database has applied it.
  const failed = changed.rewritesBase
    ? undefined
    : steps.find(({ upgrade }) => upgrade.status === 'failed');
  if (failed?.upgrade.status === 'failed') {
    return { review, rejection: await reject(runs, failed.upgrade) };
  }

  const applied = steps.map(({ upgrade, ...step }): work.AppliedMigrations => {
    if (upgrade.status === 'passed') return { ...step, upgrade: 'passed' };
    const why = upgrade.status === 'failed' ? upgrade.problems[0]! : upgrade.why;
    return { ...step, upgrade: upgrade.status, why: truncate(why, DETAIL_MAX) };
  });
  const first = applied[0] && { check: applied[0].check, database: applied[0].database };
  // The checks may have a database that Skein cannot see: one in memory, or a server of the user's.
  const isComplete =
    unobserved === undefined &&
    !runs.checks.usesServices &&
    jobs.some(({ server }) => server !== null);
  const migrations = {
    paths: tried.files.map(({ path }) => path),
    total: changed.files.length,
    ...first,
    applied,
    ...(!isComplete && { unobserved: truncate(unobserved ?? '', DETAIL_MAX) }),
  };
  return { review, migrations };
}

/**
 * Returns the jobs with a database server or, if there are none and the project uses SQLite, all
 * jobs.
 */
async function jobsWithDatabases({ accepted, checks, io }: TrialRuns): Promise<DatabaseJob[]> {
  const verdicts = [
    ...accepted.compared.flatMap(({ after }) => after ?? []),
    ...accepted.taskChecks,
  ];
  const finished = verdicts.filter(
    ({ status, spec }) =>
      /^(?:green|red)$/.test(status) && (spec.step || !inspectsFiles(spec.command)),
  );
  const jobs = groupIntoJobs(finished.map(({ spec }) => spec));
  const withServer = jobs.filter(({ server }) => server !== null);
  // A check that may reach the user's own database is not repeated.
  if (withServer.length > 0 || checks.usesServices) return withServer;

  const mentions = await grepTree(
    io,
    accepted.payload,
    ['-l', '-iE', 'sqlite|libsql'],
    [':!*lock*', ':!*.sum', ':!*.md', ':!*ignore'],
  );
  return mentions?.length === 0 ? [] : jobs;
}

async function cachedTrials(
  runs: TrialRuns,
  changed: ChangedMigrations,
  jobs: readonly DatabaseJob[],
): Promise<Trials> {
  const key = [await trialKey(runs, runs.accepted.payload.tree, jobs), changed.baseTree];
  const isSettled = ({ upgrade }: Trials['steps'][number]): boolean =>
    upgrade.status === 'passed' || (upgrade.status === 'untested' && upgrade.mayRecover !== true);
  const isLasting = ({ steps, unobserved }: Trials): boolean =>
    unobserved === undefined && steps.every(isSettled);
  return cached(runs, key, () => runTrials(runs, changed, jobs), isLasting);
}

/** Every job is tried, because each has its own server and rows. */
async function runTrials(
  runs: TrialRuns,
  { files, baseTree }: ChangedMigrations,
  jobs: readonly DatabaseJob[],
): Promise<Trials> {
  const { compared, taskChecks } = runs.accepted;
  const baseChecks = compared.flatMap(({ before }) =>
    before !== null && /^(?:green|red)$/.test(before.status)
      ? { ...before.spec, name: before.check }
      : [],
  );
  const baseJobs = groupIntoJobs([...baseChecks, ...taskChecks.map(({ spec }) => spec)]);

  const steps: Trials['steps'][number][] = [];
  let unobserved: string | undefined;
  for (const job of jobs) {
    const baseJob = baseJobs.find(({ name }) => name === job.name);
    const applying = await findApplyingSteps(runs, job, files).catch((error: unknown) => {
      unobserved = asUntested(error).why;
      return [];
    });
    for (const step of applying) {
      const upgrade = await tryUpgrade(runs, step, baseTree, baseJob);
      steps.push({
        check: step.onEmpty.verdict.check,
        database: job.server ?? 'SQLite',
        paths: step.paths,
        upgrade,
      });
      if (upgrade.status === 'failed') {
        return { steps: steps.slice(-1), unobserved: 'the first failure ended the trials' };
      }
    }
  }
  return { steps: mostTelling(steps), ...(unobserved !== undefined && { unobserved }) };
}

/**
 * Of several steps that apply a file to one kind of database, keeps the first whose upgrade passed,
 * or else the first.
 */
function mostTelling(steps: Trials['steps']): Trials['steps'] {
  const groups = Map.groupBy(steps, ({ database, paths }) => [database, ...paths].join('\n'));
  return [...groups.values()].map(
    (group) => group.find(({ upgrade }) => upgrade.status === 'passed') ?? group[0]!,
  );
}

async function reject(
  { io }: TrialRuns,
  { problems, verdict }: { readonly problems: readonly string[]; readonly verdict: Verdict },
): Promise<NonNullable<Examined['rejection']>> {
  const more =
    problems.length > PROBLEMS_SHOWN
      ? [`and ${problems.length - PROBLEMS_SHOWN} more differences`]
      : [];
  const violations = [...problems.slice(0, PROBLEMS_SHOWN), ...more].map(
    (problem): work.Violation => ({
      rule: 'upgrade-failed',
      detail: truncate(
        `${verdict.check}, on the database that the base's job left: ${problem}`,
        DETAIL_MAX,
      ),
    }),
  );
  const outputs =
    verdict.output === null ? {} : { [verdict.check]: String(await io.blobs.get(verdict.output)) };
  return { violations, failure: failureText({ violations, verdicts: [verdict], outputs }) };
}
