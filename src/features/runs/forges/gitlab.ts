/**
 * The `ForgeClient` for GitLab: polls, reads, publishes and merges the merge requests of one
 * project. GitLab's list shows neither jobs nor reviews, so a poll adds `GitLabActivity`, and a
 * `VersionCache` rereads the merge requests that changed.
 */
import type { Connection } from './connection.ts';
import { checkAccess } from './gitlab-access.ts';
import { GitLabActivity, type WithActivity } from './gitlab-activity.ts';
import {
  ALL_PAGES,
  type GitbeakerPackage,
  GitLabApi,
  isRefusal,
  lastEvent,
  nullIfHidden,
  type Project,
  type ResourceEvent,
  unlessMissing,
  type User,
  userAccount,
} from './gitlab-api.ts';
import { GitLabBaseChecks, needsBase } from './gitlab-base-checks.ts';
import { type Check, type Pipeline, readChecks } from './gitlab-checks.ts';
import { type Note, readNotes, restId, withoutQuickActions, writeNote } from './gitlab-notes.ts';
import { GitLabReviews } from './gitlab-reviews.ts';
import { gitlabTickets } from './gitlab-tickets.ts';
import { publish, type PullRequestWriter, versionsByBranch } from './publish.ts';
import type { ForgeClient, ForgePullRequest } from './types.ts';
import { VersionCache } from './version-cache.ts';

/** A title that starts like this makes a merge request a draft. */
const DRAFT_PREFIX = /^\s*(\[draft\]|\(draft\)|draft:)/i;
const MERGE_REFUSALS = [400, 405, 406, 409, 422];
/** The messages of refusals that name no cause. */
const BARE_REFUSAL = /^(?:405 Method Not Allowed|Failed to merge|Branch cannot be merged)$/;
/** The common values of `detailed_merge_status`. */
const MERGE_BLOCKS: Readonly<Record<string, string>> = {
  ci_must_pass: 'a pipeline must succeed',
  ci_still_running: 'a pipeline is still running',
  conflict: 'it conflicts with its base',
  discussions_not_resolved: 'all threads must be resolved',
  draft_status: 'it is a draft',
  need_rebase: 'it must be rebased',
  not_approved: 'it needs more approvals',
  requested_changes: 'a reviewer has requested changes',
};

interface ListedMergeRequest extends Readonly<
  Record<
    | 'title'
    | 'web_url'
    | 'source_branch'
    | 'target_branch'
    | 'updated_at'
    | 'merge_status'
    | 'detailed_merge_status',
    string
  >
> {
  readonly iid: number;
  /** `locked` while it is being merged. */
  readonly state: 'opened' | 'locked' | 'merged' | 'closed';
  readonly description: string | null;
  readonly author: User;
  readonly sha: string | null;
  readonly draft: boolean;
  readonly source_project_id: number | null;
  readonly target_project_id: number;
  readonly user_notes_count: number;
  /**
   * Whether it is in a merge train, or set to auto-merge, which adds it to the train once its
   * checks pass.
   */
  readonly merge_when_pipeline_succeeds: boolean;
  readonly squash_on_merge: boolean;
}

interface MergeRequest extends ListedMergeRequest {
  /**
   * Absent if the token cannot read pipelines. After a push it is still that of an earlier commit.
   */
  readonly head_pipeline?: Pipeline | null;
  readonly diff_refs?: { readonly base_sha: string | null } | null;
  readonly merge_error: string | null;
  readonly user: { readonly can_merge: boolean };
}

/** A listed merge request, with what else its poll has read. */
interface PolledMergeRequest extends WithActivity<ListedMergeRequest> {
  readonly project: Project;
  readonly basePipelines: unknown;
}

export function openGitLab(
  sdk: GitbeakerPackage,
  connection: Connection,
  server: string,
  path: string,
): Omit<ForgeClient, 'gitEnvironment'> {
  const api = new GitLabApi(sdk, connection, server, path);
  const { rest } = api;
  const reviews = new GitLabReviews(api);
  const activities = new GitLabActivity(api, 'mergeRequests');
  const baseChecks = new GitLabBaseChecks(api);
  const caches = new Map<string, VersionCache<PolledMergeRequest>>();
  /** The open merge requests whose version depends on the pipelines of their base. */
  const comparedWithBase = new Set<number>();
  const get = (iid: number): Promise<MergeRequest> => rest.MergeRequests.show(path, iid);
  const list = (filter: object): Promise<ListedMergeRequest[]> =>
    rest.MergeRequests.all({ projectId: path, sort: 'asc', ...filter, ...ALL_PAGES });
  const isFromFork = (request: ListedMergeRequest): boolean =>
    request.source_project_id !== request.target_project_id;

  async function readDetails(
    request: MergeRequest,
    isRequired = false,
  ): Promise<{ notes: Note[]; checks: Check[]; lacksPipeline?: boolean }> {
    // GraphQL has a head pipeline only if it belongs to the current commit.
    type Current = { diffHeadSha: string | null; headPipeline: { id: string } | null };
    const { notes, item } = await readNotes(
      api,
      'mergeRequest',
      request.iid,
      'diffHeadSha headPipeline { id }',
    );
    const { sha, head_pipeline: pipeline } = request;
    if (sha === null || pipeline === undefined) return { notes, checks: [] };
    const { diffHeadSha, headPipeline } = item as Current;
    const isCurrent =
      diffHeadSha === sha && restId(headPipeline?.id ?? '') === String(pipeline?.id);
    const checks = await readChecks(
      api,
      request,
      sha,
      isCurrent ? { ...pipeline!, isRequired } : null,
    );
    return { notes, checks, lacksPipeline: isRequired && !isCurrent };
  }

  async function isInTrain({
    iid,
    state,
    merge_when_pipeline_succeeds: isAutomatic,
  }: MergeRequest): Promise<boolean> {
    if (!isAutomatic || state === 'merged' || state === 'closed') return false;
    const query =
      'query($path: ID!, $iid: String!) { project(fullPath: $path) { mergeRequest(iid: $iid) { autoMergeStrategy } } }';
    type Found = { project: { mergeRequest: { autoMergeStrategy: string | null } | null } | null };
    return (
      (await api.query<Found>(query, { path, iid: String(iid) })).project?.mergeRequest
        ?.autoMergeStrategy === 'merge_train'
    );
  }

  async function toPullRequest(request: MergeRequest, project: Project): Promise<ForgePullRequest> {
    const { iid, state, merge_status: status } = request;
    const { notes, checks, lacksPipeline } = await readDetails(
      request,
      project.only_allow_merge_if_pipeline_succeeds === true,
    );
    const events = await rest.MergeRequestStateEvents.all<ResourceEvent[]>(path, iid, ALL_PAGES);
    const reopened = lastEvent(events, (event) => event.state === 'reopened');
    // A merge request whose branch is missing or has no commits cannot be merged either.
    const hasConflict =
      status === 'cannot_be_merged' && request.detailed_merge_status !== 'commits_status';
    return {
      number: iid,
      url: request.web_url,
      state: state === 'merged' || state === 'closed' ? state : 'open',
      head: request.sha ?? '',
      base: request.target_branch,
      isDraft: request.draft,
      ...(reopened === undefined ? {} : { reopenedBy: userAccount(reopened.user) }),
      ...(project.merge_trains_enabled === true && {
        mergeQueue: (await isInTrain(request)) ? 'queued' : 'required',
      }),
      hasConflict: hasConflict || (status === 'can_be_merged' ? false : null),
      checks: await baseChecks.compare(
        request,
        checks.map(({ logUrl: _logUrl, ...check }) => check),
      ),
      ...(lacksPipeline === true && { missingChecks: ['pipeline'] }),
      // Squashing leaves no merge commit of the branch in the history.
      ...(['ff', 'rebase_merge'].includes(project.merge_method) &&
        !request.squash_on_merge && { mergesByRebase: true }),
      comments: await reviews.comments(iid, notes),
    };
  }

  const createCache = (): VersionCache<PolledMergeRequest> =>
    new VersionCache(
      ({ project, ...each }) => [
        [
          each.sha,
          each.target_branch,
          each.merge_status,
          each.detailed_merge_status,
          each.user_notes_count,
          each.activity,
        ],
        [
          each.merge_when_pipeline_succeeds,
          each.squash_on_merge,
          comparedWithBase.has(each.iid) && each.basePipelines,
        ],
        [
          project.merge_trains_enabled,
          project.merge_method,
          project.only_allow_merge_if_pipeline_succeeds,
        ],
      ],
      async ({ iid, project, merge_status: status }) => {
        // Fetching a single merge request also makes GitLab check it for conflicts.
        const request = await unlessMissing(get(iid));
        const content = request && (await toPullRequest(request, project));
        if (content?.checks.some(needsBase) === true) comparedWithBase.add(iid);
        else comparedWithBase.delete(iid);
        // If the base moves again before the next poll, the list shows the same unchecked status.
        return {
          content,
          isWaiting: content?.hasConflict === null || request?.merge_status !== status,
        };
      },
      // The rotation finds the rest, such as an edit of an old note or a reviewer's new role.
      { othersPerPoll: 1 },
    );

  async function toPolled(requests: readonly ListedMergeRequest[]): Promise<PolledMergeRequest[]> {
    if (requests.length === 0) return [];
    const project = await api.project();
    const bases = new Map<string, Pipeline[]>();
    for (const ref of new Set(requests.map((request) => request.target_branch))) {
      bases.set(ref, await baseChecks.pipelines({ ref }));
    }
    return (await activities.attach(requests)).map((each) => ({
      ...each,
      project,
      basePipelines: bases.get(each.target_branch),
    }));
  }

  /**
   * Merges or enqueues with `send`. Returns null if `isDone` afterwards, and otherwise the reason.
   */
  async function submit(
    iid: number,
    head: string,
    isDone: (request: MergeRequest) => Promise<boolean>,
    send: (options: object) => Promise<unknown>,
  ): Promise<string | null> {
    const before = await get(iid);
    if (before.state === 'merged') return null;
    if (before.state === 'closed') return 'the merge request is closed';
    if (before.sha !== head) return `the head of the merge request is now ${before.sha}`;
    if (await isDone(before)) return null;
    // GitLab would answer 401, as for an invalid token.
    if (!before.user.can_merge) {
      return `${await api.account()} is not allowed to merge into ${before.target_branch}`;
    }
    let refusal: string | undefined;
    try {
      await send({ sha: head, squash: before.squash_on_merge });
    } catch (error) {
      if (!isRefusal(error, MERGE_REFUSALS)) throw error;
      refusal = error.reason;
    }
    const after = await get(iid);
    if (after.state === 'merged' || (after.sha === head && (await isDone(after)))) return null;
    const status = after.detailed_merge_status;
    if (status === 'mergeable') {
      return [refusal, after.merge_error].filter(Boolean).join(': ') || 'GitLab has not merged it';
    }
    const block = MERGE_BLOCKS[status] ?? `its merge status is "${status.replaceAll('_', ' ')}"`;
    // GitLab keeps the error of an earlier attempt.
    const messages = [
      refusal?.replace(BARE_REFUSAL, ''),
      after.merge_error !== before.merge_error && after.merge_error,
    ];
    return [block, ...messages].filter(Boolean).join(': ');
  }

  // Quick actions are also removed here, because a description has parts that do not come from the
  // draft's body.
  const writer: PullRequestWriter = {
    owner: path.slice(0, path.lastIndexOf('/')),
    async find(branch) {
      const account = await api.account();
      const forkOwner = async (id: number | null): Promise<string> => {
        const fork = id === null ? null : await rest.Projects.show<Project>(id).catch(nullIfHidden);
        return fork?.namespace.full_path ?? '';
      };
      return Promise.all(
        (await list({ state: 'opened', sourceBranch: branch })).map(async (request) => ({
          number: request.iid,
          url: request.web_url,
          title: request.title,
          body: request.description ?? '',
          base: request.target_branch,
          fork: isFromFork(request) ? await forkOwner(request.source_project_id) : null,
          isOwn: userAccount(request.author) === account,
        })),
      );
    },
    async findEnded(branch, head) {
      const own = await list({ sourceBranch: branch, authorId: (await api.user()).id });
      const ended = own.findLast(({ state, sha }) => state !== 'opened' && sha === head);
      return ended && { number: ended.iid, url: ended.web_url };
    },
    async create({ head, base, title, body }) {
      const [branch, fork] = head.split(':').toReversed();
      const { id, squash_option: squash } = await api.project();
      const source = fork === undefined ? path : fork + path.slice(path.lastIndexOf('/'));
      const created = await rest.MergeRequests.create<MergeRequest>(source, branch, base, title, {
        description: withoutQuickActions(body),
        targetProjectId: id,
        squash: squash === 'always' || squash === 'default_on',
      });
      return { number: created.iid, html_url: created.web_url };
    },
    update: (iid, { title, body, base }) =>
      rest.MergeRequests.edit(path, iid, {
        title,
        description: body && withoutQuickActions(body),
        targetBranch: base,
      }),
  };

  return {
    account: () => api.account(),
    minimumIntervalMs: () => connection.minimumIntervalMs(),
    checkAccess: (needs) => checkAccess(api, needs),
    tickets: (label) => gitlabTickets(api, label),
    read: async (iid) => toPullRequest(await get(iid), await api.project()),
    comment: (iid, key, markdown, thread) =>
      writeNote(api, 'mergeRequest', iid, key, markdown, thread),
    download: (_iid, url, bytesMax) => api.download(url, bytesMax),
    publish(draft) {
      // The owner of a fork comes from the path of a remote, which may start with the server's
      // prefix.
      const prefix = `${new URL(server).pathname.slice(1)}/`;
      return publish(writer, {
        ...draft,
        ...(draft.fork?.startsWith(prefix) === true && { fork: draft.fork.slice(prefix.length) }),
        title: draft.title.replace(DRAFT_PREFIX, '"$1"'),
        body: withoutQuickActions(draft.body),
      });
    },
    versions: (prefix) =>
      api.measurePoll(`branch ${prefix}`, async () => {
        const account = await api.account();
        const open = await list({ state: 'opened' });
        const listedAtMs = connection.serverTimeMs;
        const own = open.filter(
          (each) =>
            each.source_branch.startsWith(prefix) &&
            (!isFromFork(each) || userAccount(each.author) === account),
        );
        for (const iid of comparedWithBase) {
          if (!open.some((each) => each.iid === iid)) comparedWithBase.delete(iid);
        }
        if (!caches.has(prefix)) caches.set(prefix, createCache());
        const versions = await caches.get(prefix)!.poll(await toPolled(own), listedAtMs);
        return versionsByBranch(
          versions.map(([request, version]) => [request.source_branch, version]),
        );
      }),
    async log(head, name) {
      const requests = await unlessMissing(
        rest.Commits.allMergeRequests<ListedMergeRequest[]>(path, head, ALL_PAGES),
      );
      for (const { iid } of requests?.filter(({ sha }) => sha === head) ?? []) {
        const url = (await readDetails(await get(iid))).checks.find(
          (check) => check.name === name,
        )?.logUrl;
        if (url !== undefined) return (await connection.downloadLog(url)) || null;
      }
      return null;
    },
    async merge(iid, head) {
      // This request would skip the train, and make the pipelines of those that wait in it start
      // again.
      if (
        (await api.project()).merge_trains_enabled === true &&
        (await get(iid)).state === 'opened'
      ) {
        return 'the project merges through a merge train';
      }
      const send = (options: object): Promise<unknown> =>
        rest.MergeRequests.merge(path, iid, options);
      return submit(iid, head, async () => false, send);
    },
    enqueue(iid, head) {
      const send = (options: object): Promise<unknown> =>
        rest.MergeTrains.addMergeRequest(path, iid, options);
      return submit(iid, head, isInTrain, send);
    },
    async dequeue(iid) {
      const isQueued = async (): Promise<boolean> => {
        const request = await get(iid);
        return request.state === 'opened' && isInTrain(request);
      };
      if (!(await isQueued())) return;
      await rest.MergeRequests.cancelOnPipelineSuccess(path, iid);
      // GitLab reports a failure of this request with a successful status.
      if (await isQueued()) {
        throw connection.error(
          'refused',
          `did not remove merge request ${iid} from its merge train`,
        );
      }
    },
  };
}
