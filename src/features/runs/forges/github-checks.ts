/**
 * Reads the CI results of a commit on GitHub. One GraphQL list, the rollup, has its commit statuses
 * and check runs. A fine-grained token may not read the check runs of a private repository. The
 * REST routes for Actions and for statuses then replace the list, and the rollup's overall state,
 * which stays readable, accounts for the checks of other apps.
 */
import { lastOfEachName } from './checks.ts';
import { type GitHubApi, isForbidden } from './github-api.ts';
import { isUnfinished, readRuns, type WorkflowRun } from './github-runs.ts';
import { type List, type Page, select } from './graphql.ts';
import type { CommitCheck } from './types.ts';

const CHECKS: List = [
  'contexts',
  'first: 100',
  `... on StatusContext { name: context state description targetUrl }
   ... on CheckRun { name databaseId conclusion title summary detailsUrl
     checkSuite { workflowRun { databaseId event workflow { name } } } }`,
];
/**
 * The summary of the checks of a commit or a pull request. `state` is selected apart from
 * `contexts`, because it otherwise counts superseded runs. The id of the last check lets a poll
 * notice a rerun with the same result.
 */
export const CHECK_SUMMARY = `optionalState: statusCheckRollup { state }
  optionalCounts: statusCheckRollup { contexts(last: 1) { nodes { ... on Node { id } }
    checkRunCountsByState { state count } statusContextCountsByState { state count } } }`;
/** Every other result is a failure. */
const STATES: Readonly<Record<string, CommitCheck['state']>> = {
  SUCCESS: 'passed',
  NEUTRAL: 'skipped',
  SKIPPED: 'skipped',
  CANCELLED: 'cancelled',
  STALE: 'cancelled',
  PENDING: 'pending',
  EXPECTED: 'pending',
  ACTION_REQUIRED: 'pending',
};
const UNREADABLE = 'Checks that the token cannot read';
const REREAD_MS = 10 * 60_000;

type Counts = readonly ({ readonly state: string; readonly count: number } | null)[];

export interface CheckSummary {
  readonly optionalState?: { readonly state: string } | null;
  readonly optionalCounts?: {
    readonly contexts: Readonly<
      Record<'checkRunCountsByState' | 'statusContextCountsByState', Counts | null>
    >;
  } | null;
}

export interface GitHubCheck extends CommitCheck {
  /** The id of its check run, if it comes from an app other than GitHub Actions. */
  readonly checkRun?: number;
  /** The ids of its job and its workflow run, if it comes from GitHub Actions. */
  readonly job?: number;
  readonly run?: number;
  /** The name of its job alone, by which a rule requires it. */
  readonly context?: string;
}

/** A commit status or a check run. */
interface Context extends Partial<
  Readonly<
    Record<
      'state' | 'description' | 'targetUrl' | 'conclusion' | 'title' | 'summary' | 'detailsUrl',
      string | null
    >
  >
> {
  readonly name: string;
  readonly databaseId?: number;
  readonly checkSuite?: {
    readonly workflowRun: {
      readonly databaseId: number;
      readonly event: string;
      readonly workflow: { readonly name: string };
    } | null;
  };
}

/** A job or a check run in the REST API. */
interface Attempt {
  readonly id: number;
  readonly name: string;
  readonly conclusion: string | null;
  readonly html_url: string | null;
  readonly check_suite?: { readonly id: number } | null;
}

/**
 * The newest check of each name, sorted by name. `isComplete` is false if the token may not read
 * every kind of check.
 */
export async function readChecks(
  api: GitHubApi,
  head: string,
): Promise<{ checks: GitHubCheck[]; isComplete: boolean }> {
  // The runs are read first, so that a job which fails meanwhile is not taken for a run that failed
  // without one.
  const runs = await readRuns(api, head);
  const rollup = await readRollup(api, head, runs).catch((error: unknown) => {
    if (isForbidden(error)) return null;
    throw error;
  });
  const found = rollup ?? (await readWithoutCheckRuns(api, head, runs));
  const checks = [...found, ...describeRuns(runs, found)].toSorted((a, b) =>
    a.name < b.name ? -1 : 1,
  );
  return { checks, isComplete: rollup !== null };
}

/**
 * A value that changes every few minutes if the summary cannot show that one of several checks has
 * ended, because the token may read only the overall state. As part of a version, it has the pull
 * request read again.
 */
export function rereadPeriod(
  { optionalState, optionalCounts }: CheckSummary,
  nowMs: number,
): number | null {
  const isCounted =
    optionalCounts?.contexts.checkRunCountsByState?.every((each) => each !== null) === true;
  return isCounted || (optionalState?.state ?? 'SUCCESS') === 'SUCCESS'
    ? null
    : Math.floor(nowMs / REREAD_MS);
}

async function readRollup(
  api: GitHubApi,
  head: string,
  runs: readonly WorkflowRun[],
): Promise<GitHubCheck[]> {
  type Found = { statusCheckRollup: { id: string; contexts: Page<Context> } | null };
  const rollup = (await api.commit<Found>(head, `statusCheckRollup { id ${select(CHECKS)} }`))
    ?.statusCheckRollup;
  const contexts = rollup
    ? await api.all(rollup.id, 'StatusCheckRollup', CHECKS, rollup.contexts)
    : [];
  const checks = contexts.map((check): GitHubCheck => {
    const run = check.checkSuite?.workflowRun;
    return {
      // A job has the id of its check run.
      ...(run
        ? {
            ...identifyJob(run.workflow.name, check.name, run.event),
            job: check.databaseId!,
            run: run.databaseId,
          }
        : {
            name: check.name,
            ...(check.databaseId !== undefined && { checkRun: check.databaseId }),
          }),
      state: toState(check.state ?? check.conclusion ?? null),
      summary: [check.description, check.title, check.summary].filter(Boolean).join('\n'),
      url: check.targetUrl ?? check.detailsUrl ?? '',
    };
  });
  return lastOfEachName(await restoreEarlierResults(api, head, runs, checks));
}

async function readWithoutCheckRuns(
  api: GitHubApi,
  head: string,
  runs: readonly WorkflowRun[],
): Promise<GitHubCheck[]> {
  type Status = {
    context: string;
    state: string;
    description: string | null;
    target_url: string | null;
  };
  const summary = (await api.commit<CheckSummary>(head, CHECK_SUMMARY)) ?? {};
  const statuses = (await api.list<Status>(`/commits/${head}/status`, 'statuses')).map(
    ({ context, state, description, target_url: url }): GitHubCheck => ({
      name: context,
      state: toState(state),
      summary: description ?? '',
      url: url ?? '',
    }),
  );
  const jobs = await readJobs(api, runs);
  const visible = lastOfEachName([
    ...statuses,
    ...(await restoreEarlierResults(api, head, runs, jobs)),
  ]);
  return [...visible, ...describeUnreadable(summary, visible, jobs)];
}

/** The jobs of the latest attempt of each workflow run. */
async function readJobs(api: GitHubApi, runs: readonly WorkflowRun[]): Promise<GitHubCheck[]> {
  const jobs: GitHubCheck[] = [];
  for (const run of runs) {
    for (const { id, name, conclusion, html_url: url } of await api.list<Attempt>(
      `/actions/runs/${run.id}/jobs`,
      'jobs',
    )) {
      jobs.push({
        ...identifyJob(run.name ?? '', name, run.event),
        state: toState(conclusion),
        summary: '',
        url: url ?? '',
        job: id,
        run: run.id,
      });
    }
  }
  return jobs;
}

/**
 * A check for each run that has not ended, or is the last of its workflow and did not pass, unless
 * one of its jobs shows that.
 */
function describeRuns(runs: readonly WorkflowRun[], checks: readonly GitHubCheck[]): CommitCheck[] {
  const isSuperseded = ({ id, workflow_id, event }: WorkflowRun): boolean =>
    runs.some(
      (run) =>
        run.id > id &&
        run.workflow_id === workflow_id &&
        run.event === event &&
        toState(run.conclusion) !== 'skipped',
    );
  return runs.flatMap((run): CommitCheck[] => {
    const state = isUnfinished(run) ? 'pending' : toState(run.conclusion);
    if (state === 'passed' || state === 'skipped' || (!isUnfinished(run) && isSuperseded(run))) {
      return [];
    }
    const causes = state === 'pending' ? ['pending'] : ['pending', 'failed', 'cancelled'];
    if (checks.some((check) => check.run === run.id && causes.includes(check.state))) return [];
    const summary = `Workflow run: ${(run.conclusion ?? run.status ?? 'queued').replaceAll('_', ' ')}`;
    return [
      {
        name: `${run.name ?? 'Workflow'} (${run.event})`,
        state,
        summary,
        url: run.html_url,
        isTransient: true,
      },
    ];
  });
}

/**
 * One check that stands for the unreadable ones, if the visible checks do not explain the overall
 * state. Even their failure is `pending`: it blocks a merge, but an agent could do nothing with it.
 */
function describeUnreadable(
  summary: CheckSummary,
  visible: readonly CommitCheck[],
  jobs: readonly CommitCheck[],
): CommitCheck[] {
  const has = (...states: CommitCheck['state'][]): boolean =>
    visible.some(({ state }) => states.includes(state));
  const remedy = 'A classic token or a GitHub App can read all checks.';
  // A pass is not transient: it is the only sign that the next commit has CI to wait for.
  const check = (state: CommitCheck['state'], result: string): CommitCheck[] => [
    {
      name: `${UNREADABLE} (${result})`,
      state,
      summary: remedy,
      url: '',
      ...(state !== 'passed' && { isTransient: true }),
    },
  ];
  if (!summary.optionalState) return check('pending', 'result unknown');
  const overall = toState(summary.optionalState.state);
  if (overall === 'pending') return has('pending') ? [] : check('pending', 'not finished');
  if (overall !== 'passed') {
    return has('failed', 'cancelled') ? [] : check('pending', 'at least one failed');
  }
  if (has('passed')) return [];
  // The overall state is a success even if every check was skipped.
  const counts =
    summary.optionalCounts?.contexts.checkRunCountsByState?.filter((each) => each !== null) ?? [];
  const successes = counts.find(({ state }) => state === 'SUCCESS')?.count ?? 0;
  if (successes > jobs.filter(({ state }) => state === 'passed').length) {
    return check('passed', 'passed');
  }
  const total = counts.reduce((sum, { count }) => sum + count, 0);
  return total > 0 && total <= jobs.length ? [] : check('skipped', 'none is known to have passed');
}

/**
 * Jobs of different workflows may share a name. A job that a review started does not run for the
 * next commit.
 */
function identifyJob(
  workflow: string,
  job: string,
  event: string,
): Pick<GitHubCheck, 'name' | 'context' | 'isTransient'> {
  return {
    name: `${workflow} / ${job} (${event})`,
    context: job,
    ...(event === 'pull_request_review' && { isTransient: true }),
  };
}

function toState(result: string | null): CommitCheck['state'] {
  return STATES[result?.toUpperCase() ?? 'PENDING'] ?? 'failed';
}

/**
 * GitHub shows only the latest attempt of a check. If that was skipped, the last attempt that
 * passed or failed takes its place. Returns the checks oldest first.
 */
async function restoreEarlierResults(
  api: GitHubApi,
  head: string,
  runs: readonly WorkflowRun[],
  checks: readonly GitHubCheck[],
): Promise<GitHubCheck[]> {
  const lists = new Map<string, Attempt[]>();
  const readAttempts = async (path: string, field: string): Promise<Attempt[]> => {
    if (!lists.has(path)) lists.set(path, await api.list<Attempt>(path, field, { filter: 'all' }));
    return lists.get(path)!.toSorted((a, b) => a.id - b.id);
  };
  const restore = async (check: GitHubCheck): Promise<GitHubCheck> => {
    const { job, run, checkRun } = check;
    const id = job ?? checkRun;
    if (check.state !== 'skipped' || id === undefined) return check;
    if (runs.some((each) => each.id === run && each.run_attempt === 1)) return check;
    const attempts = await (run === undefined
      ? readAttempts(`/commits/${head}/check-runs`, 'check_runs')
      : readAttempts(`/actions/runs/${run}/jobs`, 'jobs'));
    const latest = attempts.find((each) => each.id === id);
    const earlier = attempts
      .filter(
        ({ name, check_suite }) =>
          name === latest?.name && check_suite?.id === latest.check_suite?.id,
      )
      .findLast(({ conclusion }) => ['passed', 'failed'].includes(toState(conclusion)));
    if (earlier === undefined) return check;
    const result = {
      state: toState(earlier.conclusion),
      summary: 'The result of an earlier attempt',
      url: earlier.html_url ?? '',
    };
    return {
      ...check,
      ...result,
      ...(job === undefined ? { checkRun: earlier.id } : { job: earlier.id }),
    };
  };
  const restored: GitHubCheck[] = [];
  for (const check of checks) restored.push(await restore(check));
  return restored.toSorted((a, b) => (a.job ?? a.checkRun ?? 0) - (b.job ?? b.checkRun ?? 0));
}
