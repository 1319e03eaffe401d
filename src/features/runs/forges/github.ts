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
import type { ForgeClient } from './types.ts';

const AUTHOR = `viewerDidAuthor author ${ACTOR}`;
const STATE_FIELDS = 'headRefOid baseRefName isDraft mergeable isMergeQueueEnabled isInMergeQueue';
/** The fields that a poll hashes to detect changes, besides `updatedAt`. */
const POLLED_FIELDS = `number headRefName isCrossRepository ${AUTHOR} ${STATE_FIELDS} totalCommentsCount reviewDecision
  ${CHECK_SUMMARY}`;
const LAST_REOPENING = `timelineItems(last: 1, itemTypes: [REOPENED_EVENT]) { nodes { ... on ReopenedEvent { actor ${ACTOR} } } }`;

/** Each query selects some of these fields. */
interface Pull
  extends
    Discussion,
    BasedPull,
    Readonly<Record<'url' | 'title' | 'body' | 'updatedAt' | 'headRefName', string>>,
    Readonly<
      Record<
        | 'isCrossRepository'
        | 'viewerDidAuthor'
        | 'isDraft'
        | 'isMergeQueueEnabled'
        | 'isInMergeQueue',
        boolean
      >
    > {
  readonly number: number;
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

  const writer: PullRequestWriter = {
    owner: api.owner,
    async find(branch) {
      const fields = `number url title body baseRefName isCrossRepository ${AUTHOR} headRepositoryOwner { login }`;
      const list = `page: ${select(['pullRequests', 'first: 100, states: [OPEN], headRefName: $branch', fields], true)}`;
      const readPage = async (after: string | null): Promise<Page<Pull>> =>
        (
          await api.repository<{ page: Page<Pull> }>('$branch: String!, $after: String', list, {
            branch,
            after,
          })
        ).repository.page;
      return (await collectNodes(readPage)).map((pull) => ({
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
      const { page } = (
        await api.repository<{ page: { nodes: Pull[] } }>('$branch: String!', list, { branch })
      ).repository;
      return page.nodes.find((pull) => pull.headRefOid === head && api.isOwn(pull));
    },
    create: async (fields) =>
      (await api.request('POST', '/pulls', fields)).json as { number: number; html_url: string },
    update: (number, fields) => api.request('PATCH', `/pulls/${number}`, fields),
  };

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
      if (!runPollers.has(prefix)) runPollers.set(prefix, new RunPoller(api, `runs ${prefix}`));
      const versions = await withBaseVersions(
        api,
        `bases ${prefix}`,
        await runPollers.get(prefix)!.poll(ownPulls),
      );
      return versionsByBranch(versions.map(([pull, version]) => [pull.headRefName, version]));
    },
    async read(number) {
      const pull = await api.pull<Pull>(
        number,
        `url state ${STATE_FIELDS} ${BASE_FIELDS} ${LAST_REOPENING} ${DISCUSSION}`,
      );
      const [reopening] = pull.timelineItems.nodes;
      return {
        number,
        url: pull.url,
        state: pull.state.toLowerCase() as Lowercase<Pull['state']>,
        head: pull.headRefOid,
        base: pull.baseRefName,
        isDraft: pull.isDraft,
        ...(reopening === undefined ? {} : { reopenedBy: actorAccount(reopening?.actor ?? null) }),
        ...(pull.isMergeQueueEnabled
          ? { mergeQueue: pull.isInMergeQueue ? 'queued' : 'required' }
          : {}),
        hasConflict: pull.mergeable === 'UNKNOWN' ? null : pull.mergeable === 'CONFLICTING',
        ...(await readMergeConditions(api, pull)),
        comments: await readComments(api, pull),
      };
    },
    async log(head, name) {
      const job = (await readChecks(api, head)).checks.find((check) => check.name === name)?.job;
      return job === undefined
        ? null
        : connection.downloadLog(`${api.root}/repos/${repository}/actions/jobs/${job}/logs`);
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
