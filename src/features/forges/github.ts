/**
 * The `ForgeClient` for GitHub: polls, reads, publishes and merges the pull requests of one repository, and fetches their CI
 * logs. A poll (`versions`) returns a hash for each pull request that changes when it does. A `List` describes a paged GraphQL
 * field, and `api.all` fetches its remaining pages. `ownKey` is defined only for comments that Skein wrote.
 */
import { type Connection, describeBody } from './connection.ts';
import { COMMENTS, GitHubApi, type GitHubText, type OctokitPackage, ownKey, TEXT, toComment } from './github-api.ts';
import { githubTickets } from './github-tickets.ts';
import { collectNodes, type List, type Page, select } from './graphql.ts';
import { publish, type PullRequestWriter, versionsByBranch } from './publish.ts';
import type { Comment, CommitCheck, ForgeClient } from './types.ts';

const LINE_COMMENTS: List = ['comments', 'first: 100', `${TEXT} path line originalLine`];
const REVIEWS: List = ['reviews', 'first: 50', `${TEXT} state submittedAt ${select(LINE_COMMENTS)}`];
const CHECKS: List = [
  'contexts',
  'first: 100',
  `... on StatusContext { name: context state description targetUrl }
   ... on CheckRun { name databaseId conclusion title summary detailsUrl checkSuite { workflowRun { event workflow { name } } } }`,
];
/**
 * The fields that a poll hashes to detect changes. The id of the last check is included, so that a rerun of a CI job counts even
 * if its result is the same.
 */
const POLLED_FIELDS = `number headRefName headRefOid isCrossRepository viewerDidAuthor mergeable totalCommentsCount reviewDecision
  statusCheckRollup { contexts(last: 1) { nodes { ... on Node { id } }
    checkRunCountsByState { state count } statusContextCountsByState { state count } } }`;
const REVIEW_STATES: Readonly<Record<string, Comment['review']>> = {
  APPROVED: 'approved',
  CHANGES_REQUESTED: 'changes-requested',
};
const CHECK_STATES: Readonly<Record<string, CommitCheck['state']>> = {
  SUCCESS: 'passed',
  NEUTRAL: 'passed',
  SKIPPED: 'passed',
  PENDING: 'pending',
  EXPECTED: 'pending',
  ACTION_REQUIRED: 'pending',
  STALE: 'pending',
};

interface Review extends GitHubText {
  readonly state: string;
  readonly submittedAt: string | null;
  readonly comments: Page<GitHubText & { path: string; line: number | null; originalLine: number | null }>;
}

/** Each query selects some of these fields. */
interface Pull extends Readonly<
  Record<'id' | 'url' | 'title' | 'body' | 'updatedAt' | 'headRefName' | 'headRefOid' | 'baseRefName', string>
> {
  readonly number: number;
  readonly state: 'OPEN' | 'MERGED' | 'CLOSED';
  readonly mergeable: 'MERGEABLE' | 'CONFLICTING' | 'UNKNOWN';
  readonly isCrossRepository: boolean;
  readonly viewerDidAuthor: boolean;
  readonly headRepositoryOwner: { readonly login: string } | null;
  readonly repository: { readonly viewerDefaultMergeMethod: string };
  readonly comments: Page<GitHubText>;
  readonly reviews: Page<Review> | null;
}

/** A commit status or a check run. */
interface Check extends Partial<
  Readonly<Record<'state' | 'description' | 'targetUrl' | 'conclusion' | 'title' | 'summary' | 'detailsUrl', string | null>>
> {
  readonly name: string;
  readonly databaseId?: number;
  readonly checkSuite?: { readonly workflowRun: { readonly event: string; readonly workflow: { readonly name: string } } | null };
}

export function openGitHub(
  sdk: OctokitPackage,
  connection: Connection,
  server: string,
  repository: string,
): Omit<ForgeClient, 'gitEnvironment'> {
  const api = new GitHubApi(sdk, connection, server, repository);

  async function getPull(number: number, selection: string): Promise<Pull> {
    const pull = await api.find<Pull>('pullRequest', number, selection);
    if (pull === null) throw connection.error('refused', `has no pull request ${number} in ${repository}`);
    return pull;
  }

  /** The newest check of each name. Jobs of different workflows may share a name, so a job's name includes its workflow. */
  async function readChecks(head: string): Promise<Map<string, Check>> {
    type Found = { object: { statusCheckRollup?: { id: string; contexts: Page<Check> } | null } | null };
    const selection = `object(oid: $head) { ... on Commit { statusCheckRollup { id ${select(CHECKS)} } } }`;
    const rollup = (await api.repository<Found>('$head: GitObjectID!', selection, { head })).repository.object?.statusCheckRollup;
    const checks = rollup ? await api.all(rollup.id, 'StatusCheckRollup', CHECKS, rollup.contexts) : [];
    return new Map(
      checks
        .toSorted((a, b) => (a.databaseId ?? 0) - (b.databaseId ?? 0))
        .map((check) => {
          const run = check.checkSuite?.workflowRun;
          return [run ? `${run.workflow.name} / ${check.name} (${run.event})` : check.name, check];
        }),
    );
  }

  async function readComments({ id, comments, reviews }: Pull): Promise<Comment[]> {
    const conversation = await api.all(id, 'PullRequest', COMMENTS, comments);
    const texts = conversation
      .filter((each) => ownKey(each) === undefined)
      .map((each): [GitHubText, Partial<Comment>] => [each, {}]);
    for (const review of await api.all(id, 'PullRequest', REVIEWS, reviews)) {
      if (review.state === 'PENDING') continue;
      const at = Date.parse(review.submittedAt ?? review.createdAt);
      for (const each of await api.all(review.id, 'PullRequestReview', LINE_COMMENTS, review.comments)) {
        const line = each.line ?? each.originalLine;
        texts.push([each, { at, path: each.path, ...(line === null ? {} : { line }) }]);
      }
      texts.push([review, { at, review: REVIEW_STATES[review.state] ?? 'commented' }]);
    }
    const authors = await api.authors(texts.map(([text]) => text));
    return texts.map(([text, fields]) => ({ ...toComment(text, authors(text)), ...fields })).toSorted((a, b) => a.at - b.at);
  }

  const writer: PullRequestWriter = {
    owner: api.owner,
    async find(branch) {
      const fields = 'number url title body baseRefName isCrossRepository viewerDidAuthor headRepositoryOwner { login }';
      const list = `page: ${select(['pullRequests', 'first: 100, states: [OPEN], headRefName: $branch', fields], true)}`;
      const readPage = async (after: string | null): Promise<Page<Pull>> =>
        (await api.repository<{ page: Page<Pull> }>('$branch: String!, $after: String', list, { branch, after })).repository.page;
      return (await collectNodes(readPage)).map((pull) => ({
        ...pull,
        base: pull.baseRefName,
        fork: pull.isCrossRepository ? (pull.headRepositoryOwner?.login ?? '') : null,
        isOwn: pull.viewerDidAuthor,
      }));
    },
    async findEnded(branch, head) {
      const filter =
        'first: 100, states: [CLOSED, MERGED], headRefName: $branch, orderBy: { field: CREATED_AT, direction: DESC }';
      const list = `page: pullRequests(${filter}) { nodes { number url headRefOid viewerDidAuthor } }`;
      const { page } = (await api.repository<{ page: { nodes: Pull[] } }>('$branch: String!', list, { branch })).repository;
      return page.nodes.find((pull) => pull.headRefOid === head && pull.viewerDidAuthor);
    },
    create: async (fields) => (await api.request('POST', '/pulls', fields)).json as { number: number; html_url: string },
    update: (number, fields) => api.request('PATCH', `/pulls/${number}`, fields),
  };

  return {
    account: async () => (await api.query<{ viewer: { login: string } }>('{ viewer { login } }')).viewer.login.toLowerCase(),
    minimumIntervalMs: () => connection.minimumIntervalMs(),
    tickets: (label) => githubTickets(api, label),
    publish: (draft) => publish(writer, draft),
    async versions(prefix) {
      const open = await api.poll<Pull>(`branch ${prefix}`, ['pullRequests', '', POLLED_FIELDS]);
      const ownPulls = open.filter(
        ([pull]) => pull.headRefName.startsWith(prefix) && (!pull.isCrossRepository || pull.viewerDidAuthor),
      );
      return versionsByBranch(ownPulls.map(([pull, version]) => [pull.headRefName, version]));
    },
    async read(number) {
      const pull = await getPull(number, `id url state headRefOid mergeable ${select(COMMENTS)} ${select(REVIEWS)}`);
      const checks = Array.from(await readChecks(pull.headRefOid), ([name, check]): CommitCheck => {
        const state = CHECK_STATES[check.state ?? check.conclusion ?? 'PENDING'] ?? 'failed';
        const summary = [check.description, check.title, check.summary].filter(Boolean).join('\n');
        return { name, state, summary, url: check.targetUrl ?? check.detailsUrl ?? '' };
      });
      return {
        number,
        url: pull.url,
        state: pull.state.toLowerCase() as Lowercase<Pull['state']>,
        head: pull.headRefOid,
        hasConflict: pull.mergeable === 'UNKNOWN' ? null : pull.mergeable === 'CONFLICTING',
        checks: checks.toSorted((a, b) => (a.name < b.name ? -1 : 1)),
        comments: await readComments(pull),
      };
    },
    async log(head, name) {
      const { databaseId, checkSuite } = (await readChecks(head)).get(name) ?? {};
      // A job of GitHub Actions has the id of its check run.
      return checkSuite?.workflowRun
        ? connection.downloadLog(`${api.root}/repos/${repository}/actions/jobs/${databaseId}/logs`)
        : null;
    },
    async merge(number, head) {
      const pull = await getPull(number, 'state repository { viewerDefaultMergeMethod }');
      if (pull.state !== 'OPEN') return pull.state === 'MERGED' ? null : 'the pull request is closed';
      const fields = { sha: head, merge_method: pull.repository.viewerDefaultMergeMethod.toLowerCase() };
      const { status, json } = await api.request('PUT', `/pulls/${number}/merge`, fields, [405, 409, 422]);
      return status < 400 || (await getPull(number, 'state')).state === 'MERGED' ? null : describeBody(json);
    },
  };
}
