/**
 * Reads the CI results of a commit on GitHub. One GraphQL list, the rollup, has its commit statuses and check runs. A
 * fine-grained token may not read the check runs of a private repository. The REST routes for Actions and for statuses then
 * replace the list, and the rollup's overall state, which stays readable, accounts for the checks of other apps.
 */
import { type GitHubApi, isForbidden } from './github-api.ts';
import { type List, type Page, select } from './graphql.ts';
import type { CommitCheck } from './types.ts';

const CHECKS: List = [
  'contexts',
  'first: 100',
  `... on StatusContext { name: context state description targetUrl }
   ... on CheckRun { name databaseId conclusion title summary detailsUrl checkSuite { workflowRun { event workflow { name } } } }`,
];
/**
 * The summary of the checks of a commit or a pull request. `state` is selected apart from `contexts`, because it otherwise counts
 * superseded runs. The id of the last check lets a poll notice a rerun with the same result.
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
/** The events whose workflow runs are part of the rollup. A manual or scheduled run of the same commit is not. */
const ROLLUP_EVENTS = /^(push|pull_request(_review|_target)?|deployment(_status)?)$/;
const UNREADABLE = 'Checks that the token cannot read';
const REREAD_MS = 10 * 60_000;

export interface CheckSummary {
  readonly optionalState?: { readonly state: string } | null;
  readonly optionalCounts?: {
    readonly contexts: { readonly checkRunCountsByState: readonly ({ state: string; count: number } | null)[] | null };
  } | null;
}

export interface GitHubCheck extends CommitCheck {
  /** The id of its job, if it comes from GitHub Actions. */
  readonly job?: number;
}

/** A commit status or a check run. */
interface Context extends Partial<
  Readonly<Record<'state' | 'description' | 'targetUrl' | 'conclusion' | 'title' | 'summary' | 'detailsUrl', string | null>>
> {
  readonly name: string;
  readonly databaseId?: number;
  readonly checkSuite?: { readonly workflowRun: { readonly event: string; readonly workflow: { readonly name: string } } | null };
}

/** The newest check of each name, sorted by name. */
export async function readChecks(api: GitHubApi, head: string): Promise<GitHubCheck[]> {
  const checks = await readRollup(api, head).catch((error: unknown) => {
    if (isForbidden(error)) return readWithoutCheckRuns(api, head);
    throw error;
  });
  return checks.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * A value that changes every few minutes if the summary cannot show that one of several checks has ended, because the token may
 * read only the overall state. As part of a version, it has the pull request read again.
 */
export function rereadPeriod({ optionalState, optionalCounts }: CheckSummary, nowMs: number): number | null {
  const isCounted = optionalCounts?.contexts.checkRunCountsByState?.every((each) => each !== null) === true;
  return isCounted || (optionalState?.state ?? 'SUCCESS') === 'SUCCESS' ? null : Math.floor(nowMs / REREAD_MS);
}

async function readRollup(api: GitHubApi, head: string): Promise<GitHubCheck[]> {
  type Found = { statusCheckRollup: { id: string; contexts: Page<Context> } | null };
  const rollup = (await api.commit<Found>(head, `statusCheckRollup { id ${select(CHECKS)} }`))?.statusCheckRollup;
  const contexts = rollup ? await api.all(rollup.id, 'StatusCheckRollup', CHECKS, rollup.contexts) : [];
  const checks = contexts
    .toSorted((a, b) => (a.databaseId ?? 0) - (b.databaseId ?? 0))
    .map((check): GitHubCheck => {
      const run = check.checkSuite?.workflowRun;
      return {
        name: run ? jobName(run.workflow.name, check.name, run.event) : check.name,
        state: toState(check.state ?? check.conclusion ?? null),
        summary: [check.description, check.title, check.summary].filter(Boolean).join('\n'),
        url: check.targetUrl ?? check.detailsUrl ?? '',
        // A job has the id of its check run.
        ...(run ? { job: check.databaseId! } : {}),
      };
    });
  return lastOfEachName(checks);
}

async function readWithoutCheckRuns(api: GitHubApi, head: string): Promise<GitHubCheck[]> {
  type Status = { context: string; state: string; description: string | null; target_url: string | null };
  const summary = (await api.commit<CheckSummary>(head, CHECK_SUMMARY)) ?? {};
  const statuses = (await api.list<Status>(`/commits/${head}/status`, 'statuses')).map(
    ({ context, state, description, target_url: url }): GitHubCheck => ({
      name: context,
      state: toState(state),
      summary: description ?? '',
      url: url ?? '',
    }),
  );
  const jobs = await readJobs(api, head);
  const visible = lastOfEachName([...statuses, ...jobs]);
  return [...visible, ...describeUnreadable(summary, visible, jobs)];
}

/** The jobs of the latest attempt of each workflow run, oldest first. */
async function readJobs(api: GitHubApi, head: string): Promise<GitHubCheck[]> {
  type Run = { id: number; name?: string | null; event: string };
  type Job = { id: number; name: string; conclusion: string | null; html_url: string | null };
  const jobs: Required<GitHubCheck>[] = [];
  for (const run of await api.list<Run>('/actions/runs', 'workflow_runs', { head_sha: head })) {
    if (!ROLLUP_EVENTS.test(run.event)) continue;
    for (const { id, name, conclusion, html_url: url } of await api.list<Job>(`/actions/runs/${run.id}/jobs`, 'jobs'))
      jobs.push({
        name: jobName(run.name ?? '', name, run.event),
        state: toState(conclusion),
        summary: '',
        url: url ?? '',
        job: id,
      });
  }
  return jobs.toSorted((a, b) => a.job - b.job);
}

/**
 * One check that stands for the unreadable ones, if the visible checks do not explain the overall state. Even their failure is
 * `pending`: it blocks a merge, but an agent could do nothing with it.
 */
function describeUnreadable(summary: CheckSummary, visible: readonly CommitCheck[], jobs: readonly CommitCheck[]): CommitCheck[] {
  const has = (...states: CommitCheck['state'][]): boolean => visible.some(({ state }) => states.includes(state));
  const check = (state: CommitCheck['state'], result: string): CommitCheck[] => [
    { name: `${UNREADABLE} (${result})`, state, summary: 'A classic token or a GitHub App can read all checks.', url: '' },
  ];
  if (!summary.optionalState) return check('pending', 'result unknown');
  const overall = toState(summary.optionalState.state);
  if (overall === 'pending') return has('pending') ? [] : check('pending', 'not finished');
  if (overall !== 'passed') return has('failed', 'cancelled') ? [] : check('pending', 'at least one failed');
  if (has('passed')) return [];
  // The overall state is a success even if every check was skipped.
  const counts = summary.optionalCounts?.contexts.checkRunCountsByState?.filter((each) => each !== null) ?? [];
  const successes = counts.find(({ state }) => state === 'SUCCESS')?.count ?? 0;
  if (successes > jobs.filter(({ state }) => state === 'passed').length) return check('passed', 'passed');
  const total = counts.reduce((sum, { count }) => sum + count, 0);
  return total > 0 && total <= jobs.length ? [] : check('skipped', 'none is known to have passed');
}

/** Jobs of different workflows may share a name. */
function jobName(workflow: string, job: string, event: string): string {
  return `${workflow} / ${job} (${event})`;
}

function toState(result: string | null): CommitCheck['state'] {
  return STATES[result?.toUpperCase() ?? 'PENDING'] ?? 'failed';
}

function lastOfEachName(checks: readonly GitHubCheck[]): GitHubCheck[] {
  return [...new Map(checks.map((check) => [check.name, check])).values()];
}
