/**
 * The `ForgeClient` for GitHub: polls, reads and publishes the pull requests of one repository. A
 * poll (`versions`) returns a hash for each pull request that changes when it does. The files
 * `github-*.ts` have its checks, reviews, merges and other parts.
 */
import type { Connection } from './connection.ts';
import { checkAccess } from './github-access.ts';
import { ACTOR, type Actor, actorAccount, GitHubApi, type OctokitPackage } from './github-api.ts';
import {
  BASE_FIELDS,
  type BasedPull,
  readMergeConditions,
  withBaseVersions,
} from './github-base.ts';
import { CHECK_SUMMARY, readChecks, rereadPeriod } from './github-checks.ts';
import { dequeue, enqueue, merge } from './github-merge.ts';
import { DISCUSSION, type Discussion, readComments, writeComment } from './github-reviews.ts';
import { RunPoller } from './github-runs.ts';
import { githubTickets } from './github-tickets.ts';
import { download } from './github-uploads.ts';
import { collectNodes, type Page, select } from './graphql.ts';
import { publish, type PullRequestWriter, versionsByBranch } from './publish.ts';
import type { ForgeClient, ForgePullRequest } from './types.ts';

const AUTHOR = `viewerDidAuthor author ${ACTOR}`;
const STATE_FIELDS = 'headRefOid baseRefName isDraft mergeable isMergeQueueEnabled isInMergeQueue';
/** The fields that a poll hashes to detect changes, besides `updatedAt`. */
const POLLED_FIELDS = `number headRefName isCrossRepository ${AUTHOR} ${STATE_FIELDS} totalCommentsCount reviewDecision
  ${CHECK_SUMMARY}`;
const LAST_REOPENING = `timelineItems(last: 1, itemTypes: [REOPENED_EVENT]) { nodes { ... on ReopenedEvent { actor ${ACTOR} } } }`;

/** Each query selects some of these fields. */
interface Pull extends Discussion, BasedPull {
  readonly number: number;
  readonly url: string;
  readonly title: string;
  readonly body: string;
  readonly updatedAt: string;
  readonly headRefName: string;
  readonly isCrossRepository: boolean;
  readonly viewerDidAuthor: boolean;
  readonly isDraft: boolean;
  readonly isMergeQueueEnabled: boolean;
  readonly isInMergeQueue: boolean;
  readonly state: 'OPEN' | 'MERGED' | 'CLOSED';
  readonly mergeable: 'MERGEABLE' | 'CONFLICTING' | 'UNKNOWN';
  readonly author: Actor;
  readonly headRepositoryOwner: { readonly login: string } | null;
  readonly timelineItems: { readonly nodes: readonly ({ readonly actor: Actor } | null)[] };
}

export function openGitHub(
  sdk: OctokitPackage,
  connection: Connection,
  server: string,
  repository: string,
): Omit<ForgeClient, 'gitEnvironment'> {
  const api = new GitHubApi(sdk, connection, server, repository);
  /**
   * How often Skein has enqueued each open pull request. It is part of the version, because a pull
   * request that enters and leaves the queue between two polls may otherwise look unchanged.
   */
  const enqueueCounts = new Map<number, number>();
  const runPollers = new Map<string, RunPoller>();
  const writer = pullRequestWriter(api);

  return {
    async account() {
      const { viewer } = await api.query<{ viewer: { login: string } }>('{ viewer { login } }');
      return api.installation?.account ?? viewer.login.toLowerCase();
    },
    minimumIntervalMs: () => connection.minimumIntervalMs(),
    checkAccess: (needs) => checkAccess(api, needs),
    tickets: (label) => githubTickets(api, label),
    publish: (draft) => publish(writer, draft),
    async versions(prefix) {
      const open = await api.poll<Pull>(
        `branch ${prefix}`,
        ['pullRequests', '', POLLED_FIELDS],
        (pull) => ({
          ...pull,
          enqueued: enqueueCounts.get(pull.number),
          period: rereadPeriod(pull, connection.serverTimeMs),
        }),
      );
      for (const number of enqueueCounts.keys()) {
        if (!open.some(([pull]) => pull.number === number)) enqueueCounts.delete(number);
      }

      const ownPulls = open.filter(
        ([pull]) =>
          pull.headRefName.startsWith(prefix) && (!pull.isCrossRepository || api.isOwn(pull)),
      );
      const runPoller = runPollers.get(prefix) ?? new RunPoller(api, `runs ${prefix}`);
      runPollers.set(prefix, runPoller);
      const withRuns = await runPoller.poll(ownPulls);
      const versions = await withBaseVersions(api, `bases ${prefix}`, withRuns);
      return versionsByBranch(versions.map(([pull, version]) => [pull.headRefName, version]));
    },
    async read(number) {
      const pull = await api.pull<Pull>(
        number,
        `url state ${STATE_FIELDS} ${BASE_FIELDS} ${LAST_REOPENING} ${DISCUSSION}`,
      );
      return {
        number,
        url: pull.url,
        state: pull.state.toLowerCase() as Lowercase<Pull['state']>,
        head: pull.headRefOid,
        base: pull.baseRefName,
        isDraft: pull.isDraft,
        ...lastReopening(pull),
        ...mergeQueueState(pull),
        hasConflict: pull.mergeable === 'UNKNOWN' ? null : pull.mergeable === 'CONFLICTING',
        ...(await readMergeConditions(api, pull)),
        comments: await readComments(api, pull),
      };
    },
    async log(head, name) {
      const { checks } = await readChecks(api, head);
      const job = checks.find((check) => check.name === name)?.job;
      if (job === undefined) return null;
      return connection.downloadLog(`${api.root}/repos/${repository}/actions/jobs/${job}/logs`);
    },
    comment: (number, key, markdown, thread) => writeComment(api, number, key, markdown, thread),
    download: (number, url, bytesMax) => download(api, 'pullRequest', number, url, bytesMax),
    merge: (number, head) => merge(api, number, head),
    async enqueue(number, head) {
      const reason = await enqueue(api, number, head);
      if (reason === null) enqueueCounts.set(number, (enqueueCounts.get(number) ?? 0) + 1);
      return reason;
    },
    dequeue: (number) => dequeue(api, number),
  };
}

function pullRequestWriter(api: GitHubApi): PullRequestWriter {
  return {
    owner: api.owner,
    async find(branch) {
      const filter = 'first: 100, states: [OPEN], headRefName: $branch';
      const fields = `number url title body baseRefName isCrossRepository ${AUTHOR} headRepositoryOwner { login }`;
      const list = `page: ${select(['pullRequests', filter, fields], true)}`;
      const parameters = '$branch: String!, $after: String';
      const pulls = await collectNodes<Pull>(async (after) => {
        const found = await api.repository<{ page: Page<Pull> }>(parameters, list, {
          branch,
          after,
        });
        return found.repository.page;
      });

      return pulls.map((pull) => ({
        ...pull,
        base: pull.baseRefName,
        fork: pull.isCrossRepository ? (pull.headRepositoryOwner?.login ?? '') : null,
        isOwn: api.isOwn(pull),
      }));
    },
    async findEnded(branch, head) {
      const filter =
        'first: 100, states: [CLOSED, MERGED], headRefName: $branch, orderBy: { field: CREATED_AT, direction: DESC }';
      const list = `page: pullRequests(${filter}) { nodes { number url headRefOid ${AUTHOR} } }`;
      type Found = { page: { nodes: Pull[] } };
      const { repository } = await api.repository<Found>('$branch: String!', list, { branch });
      return repository.page.nodes.find((pull) => pull.headRefOid === head && api.isOwn(pull));
    },
    async create(fields) {
      const { json } = await api.request('POST', '/pulls', fields);
      return json as { number: number; html_url: string };
    },
    update: (number, fields) => api.request('PATCH', `/pulls/${number}`, fields),
  };
}

function lastReopening(pull: Pull): Pick<ForgePullRequest, 'reopenedBy'> {
  const [reopening] = pull.timelineItems.nodes;
  if (reopening === undefined) return {};
  return { reopenedBy: actorAccount(reopening?.actor ?? null) };
}

function mergeQueueState(pull: Pull): Pick<ForgePullRequest, 'mergeQueue'> {
  if (!pull.isMergeQueueEnabled) return {};
  return { mergeQueue: pull.isInMergeQueue ? 'queued' : 'required' };
}
