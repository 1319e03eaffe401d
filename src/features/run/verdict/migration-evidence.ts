/** Says what the checks show about a change's database migrations, and which of CI's jobs they leave out. */
import type { work } from '../../../core/contracts/index.ts';
import { appliesMigrations, serviceTitle, type VerdictWithSpec } from '../checks/io/index.ts';
import { isMigration } from './core/screening/file-roles.ts';
import type { TrialRuns } from './trial-runs.ts';

const PATHS_MAX = 10;

/** `parent` is the commit that the change is applied on. */
export async function describeServices(
  runs: TrialRuns,
  parent: string,
): Promise<Pick<work.Measurements, 'migrations' | 'jobsNotRun'>> {
  const { payload, compared, taskChecks } = runs.accepted;
  const { jobsNotRun = [] } = runs.checks.options.plan?.() ?? {};
  const notRun = jobsNotRun.length === 0 ? {} : { jobsNotRun };

  const trees = await runs.trees();
  const changed = await trees.changes(await trees.readTreeId(parent), payload.tree);
  const paths = changed.flatMap(({ path, after }) => (after !== null && isMigration(path) ? path : []));
  if (paths.length === 0) return notRun;

  const passing = [...compared.flatMap(({ after }) => after ?? []), ...taskChecks].filter(({ status }) => status === 'green');
  const { check, spec } = passing.find(isMigrating) ?? {};
  const database = spec?.job?.services.find(({ kind }) => kind === 'postgres' || kind === 'mysql');
  const applied = check === undefined ? {} : { check, ...(database && { database: serviceTitle(database) }) };
  return { ...notRun, migrations: { paths: paths.slice(0, PATHS_MAX), total: paths.length, ...applied } };
}

/** Django's test runner applies the migrations itself. An earlier step counts only if the check would fail with it. */
function isMigrating({ spec: { command, name, job } }: VerdictWithSpec): boolean {
  const steps = (job?.before ?? []).filter(({ isRequired }) => isRequired === true).map((step) => step.command);
  return /\bmanage\.py test\b/.test(command) || [command, name, ...steps].some(appliesMigrations);
}
