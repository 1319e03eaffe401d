/**
 * A stand-in for GitLab on loopback, under a path prefix: the REST routes and GraphQL fields that
 * Skein uses, for one project. With the files that `gitlab-schemas.ts` names, each exchange is
 * checked against GitLab's OpenAPI description.
 */
import { buildSchema, type GraphQLSchema } from 'graphql';
import {
  FORK_ID,
  GitLabProject,
  latestAttempts,
  PATH,
  PROJECT_ID,
  user,
} from './gitlab-project.ts';
import { checkExchange, hasGitLabSchemas } from './gitlab-schemas.ts';
import { fieldsOf, GraphqlService, listen, type LocalServer, sendJson } from './local-server.ts';

export const PREFIX = '/tools/gitlab';
export const SCHEMA: GraphQLSchema = buildSchema(`
  scalar Time scalar NoteID scalar UserID scalar DiscussionID
  type Query { project(fullPath: ID!): Project }
  scalar JobID scalar PipelineStatusEnum scalar CiJobStatus
  type Project {
    issue(iid: String): Issue, issues(iids: [String!], first: Int): IssueConnection
    mergeRequest(iid: String!): MergeRequest, mergeRequests(iids: [String!], first: Int): MergeRequestConnection
  }
  type IssueConnection { nodes: [Issue] }
  type MergeRequestConnection { nodes: [MergeRequest] }
  type Issue { iid: String!, blockedByCount: Int, notes(first: Int, last: Int, after: String): NoteConnection! }
  type MergeRequest {
    iid: String!, approvedBy(first: Int): UserCoreConnection, pipelines(first: Int): PipelineConnection
    notes(first: Int, last: Int, after: String): NoteConnection!, diffHeadSha: String, headPipeline: Pipeline, autoMergeStrategy: String
    changeRequesters(first: Int, after: String): UserCoreConnection
  }
  type UserCoreConnection { nodes: [UserCore], pageInfo: PageInfo! }
  type Pipeline { id: ID!, status: PipelineStatusEnum!, jobs(first: Int): CiJobConnection, downstream(first: Int): PipelineConnection }
  type PipelineConnection { nodes: [Pipeline] }
  type CiJobConnection { nodes: [CiJob] }
  type CiJob { id: JobID, status: CiJobStatus }
  type NoteConnection { nodes: [Note], pageInfo: PageInfo! }
  type PageInfo { hasNextPage: Boolean!, endCursor: String }
  type Note {
    id: NoteID!, body: String!, system: Boolean!, internal: Boolean, imported: Boolean, createdAt: Time!, resolvable: Boolean!
    author: UserCore, lastEditedBy: UserCore, systemNoteMetadata: SystemNoteMetadata, discussion: Discussion, position: DiffPosition
  }
  type UserCore { id: UserID!, username: String! }
  type SystemNoteMetadata { action: String }
  type Discussion { id: DiscussionID! }
  type DiffPosition { oldPath: String, newPath: String, oldLine: Int, newLine: Int, diffRefs: DiffRefs! }
  type DiffRefs { baseSha: String, headSha: String! }`);

export interface GitLabServer extends LocalServer {
  readonly project: GitLabProject;
  /** What the client or the stand-in did against GitLab's schemas. */
  readonly violations: string[];
  /** The route of each request so far. */
  readonly requested: string[];
  readonly instance: {
    version: string;
    edition: 'paid' | 'free' | 'community';
    scopes: string[];
    requestsPerMinute: number;
  };
  token(person: string): string;
}

class HttpError extends Error {
  readonly status: number;
  readonly body: object;

  constructor(status: number, message: unknown) {
    super(String(status));
    [this.status, this.body] = [status, { message }];
  }
}

function fail(status: number, message: unknown): never {
  throw new HttpError(status, message);
}

/**
 * GitLab's complexity score, as if every list had a resolver: 1 a field, and 1 % more for each
 * node, or 5 % with `iids`.
 */
function complexity(selections): number {
  return fieldsOf(selections).reduce((sum, { field, size = 0 }) => {
    const share = field.arguments.some(({ name }) => name.value === 'iids') ? 0.05 : 0.01;
    return sum + Math.floor((1 + complexity(field.selectionSet)) * (1 + size * share));
  }, 0);
}

export async function startGitLab(files?: Record<string, string>): Promise<GitLabServer> {
  const project = new GitLabProject(files);
  const [violations, requested]: string[][] = [[], []];
  const instance = { version: '18.9.0', edition: 'paid', scopes: ['api'], requestsPerMinute: 2000 };
  const graphql = new GraphqlService(SCHEMA, 100, violations);
  const token = (person: string) => `glpat-${person}-0123456789`;
  const web = (path: string) => `${server.url}${PREFIX}/${PATH}/-/${path}`;
  const issue = (iid: string) => project.issues.get(Number(iid)) ?? fail(404, '404 Not found');
  const request = (iid: string) => project.requests.get(Number(iid)) ?? fail(404, '404 Not found');
  const pipeline = (id: string) =>
    project.pipelines.find((each) => each.id === Number(id)) ?? fail(404, '404 Not found');
  const branchName = ({ source }) => source.replace(/^eve:/, '');
  const canMerge = (by: string) => project.accessLevels[by] >= 40;
  const isSquashed = (item) =>
    ({ always: true, never: false })[project.settings.squash_option] ?? item.squash === true;

  const common = (item) => ({
    iid: item.iid,
    project_id: PROJECT_ID,
    title: item.title,
    description: item.body || null,
    state: item.state,
    author: user(item.by),
    imported: item.imported ?? false,
    updated_at: item.updatedAt,
    user_notes_count: item.notes.filter(({ action }) => action === undefined).length,
  });
  const showIssue = (item) => ({
    ...common(item),
    web_url: web(`issues/${item.iid}`),
    labels: item.labels,
    confidential: item.confidential ?? false,
    references: { full: `${PATH}#${item.iid}` },
  });
  const showPipeline = ({ id, sha, ref, source, status, updated_at }) => ({
    id,
    updated_at,
    project_id: PROJECT_ID,
    sha,
    ref,
    source,
    status,
    web_url: web(`pipelines/${id}`),
  });
  const attempts = (all: unknown, jobs) => (String(all) === 'true' ? jobs : latestAttempts(jobs));
  const showJob = ({
    id,
    name,
    status,
    allow_failure,
    failure_reason,
    downstream_pipeline: child,
  }) => ({
    id,
    name,
    status,
    allow_failure,
    failure_reason,
    web_url: web(`jobs/${id}`),
    ...(child !== undefined && { downstream_pipeline: child && showPipeline(child) }),
  });
  const mergeStatus = (item): string => {
    if (item.state !== 'opened') return 'not_open';
    return (
      item.block ??
      (project.isDraft(item)
        ? 'draft_status'
        : project.mergeResult(item) === null
          ? 'conflict'
          : 'mergeable')
    );
  };
  /** Only fetching a single merge request checks it again after one of its branches has moved. */
  const listRequest = (item) => {
    const isChecked = item.checked === item.sha + item.baseSha;
    return {
      ...common(item),
      web_url: web(`merge_requests/${item.iid}`),
      source_branch: branchName(item),
      target_branch: item.base,
      source_project_id: item.source.startsWith('eve:') ? FORK_ID : PROJECT_ID,
      target_project_id: PROJECT_ID,
      sha: item.sha,
      draft: project.isDraft(item),
      merge_status: !isChecked
        ? 'unchecked'
        : project.mergeResult(item) === null
          ? 'cannot_be_merged'
          : 'can_be_merged',
      detailed_merge_status: isChecked ? mergeStatus(item) : 'unchecked',
      merge_when_pipeline_succeeds: item.autoMerge !== null,
      squash_on_merge: isSquashed(item),
    };
  };
  const showRequest = (item, by: string) => ({
    ...listRequest(Object.assign(item, { checked: item.sha + item.baseSha })),
    head_pipeline: item.pipeline
      ? { ...showPipeline(item.pipeline), yaml_errors: item.pipeline.yaml_errors ?? null }
      : null,
    diff_refs: {
      base_sha: item.pipeline ? project.git(['merge-base', item.baseSha, item.sha]) : null,
    },
    merge_error: null,
    user: { can_merge: canMerge(by) },
  });
  const noteRoutes = (kind: string, find) => ({
    [`POST /projects/{id}/${kind}/{noteable_id}/notes`]: ([, iid], { body }, by) => ({
      id: project.note(by, find(iid), body).id,
    }),
    [`PUT /projects/{id}/${kind}/{noteable_id}/notes/{note_id}`]: ([, iid, id], { body }, by) => {
      project.editNote(
        by,
        find(iid).notes.find((note) => note.id === Number(id)) ?? fail(404, '404 Not found'),
        body,
      );
      return { id: Number(id) };
    },
    [`GET /projects/{id}/${kind}/{eventable_id}/resource_state_events`]: ([, iid]) =>
      find(iid).stateEvents,
  });
  const expectMergeable = (item, sha: string, by: string, status: number): void => {
    if (!canMerge(by)) fail(401, '401 Unauthorized');
    if (mergeStatus(item) !== 'mergeable') {
      fail(status, item.refusal ?? (status === 405 ? '405 Method Not Allowed' : 'Failed to merge'));
    }
    if (sha !== item.sha) fail(409, `SHA does not match HEAD of source branch: ${item.sha}`);
  };

  /**
   * By the path in the OpenAPI description. Each gets the path's values, the parameters and the
   * token's user.
   */
  const routes = {
    'GET /user': (_, __, by) => user(by),
    'GET /users': (_, { username }) =>
      Object.keys(project.accessLevels)
        .filter((each) => each.toLowerCase() === username)
        .map(user),
    'GET /metadata': () => ({ version: instance.version }),
    'GET /personal_access_tokens/self': () => ({ scopes: instance.scopes }),
    'GET /projects/{id}': ([id]) =>
      id === String(FORK_ID)
        ? { id: FORK_ID, namespace: { full_path: 'eve' } }
        : {
            id: PROJECT_ID,
            namespace: { full_path: 'acme/web' },
            archived: false,
            ...project.settings,
          },
    'GET /projects/{id}/members/all/{user_id}': ([, id]) => ({
      access_level:
        Object.entries(project.accessLevels).find(([name]) => user(name).id === Number(id))?.[1] ??
        fail(404, '404 Not found'),
    }),
    'GET /projects/{id}/uploads/{secret}/{filename}': ([, secret, name]) =>
      project.uploads.get(`/uploads/${secret}/${name}`) ?? fail(404, '404 Not found'),
    'GET /projects/{id}/repository/branches/{branch}': ([, name], _, by) => ({
      protected: name === 'main',
      can_push: canMerge(by),
      developers_can_merge: false,
    }),
    'GET /projects/{id}/repository/compare': (_, { from, to }) => ({
      diffs: (project.git(['diff', `${from}...${to}`]) ?? fail(404, '404 Ref Not Found'))
        .split(/^diff --git a\//m)
        .slice(1)
        .map((text) => ({
          old_path: text.split(' ')[0],
          new_path: text.split(' ')[0],
          diff: `${text.slice(text.indexOf('@@')).trimEnd()}\n`,
        })),
    }),

    'GET /projects/{id}/issues': (_, { state, labels }) =>
      [...project.issues.values()]
        .filter((each) => each.state === state && (!labels || each.labels.includes(labels)))
        .map(showIssue),
    'GET /projects/{id}/issues/{issue_iid}': ([, iid]) => showIssue(issue(iid)),
    'PUT /projects/{id}/issues/{issue_iid}': ([, iid], { state_event }, by) => {
      project.edit(by, issue(iid), { state: state_event === 'close' ? 'closed' : 'open' });
      return showIssue(issue(iid));
    },
    'GET /projects/{id}/issues/{issue_iid}/links': ([, iid]) => [
      ...issue(iid).blockers.map((each) => ({ ...showIssue(each), link_type: 'is_blocked_by' })),
      ...[...project.issues.values()]
        .filter(({ blockers }) => blockers.includes(issue(iid)))
        .map((each) => ({ ...showIssue(each), link_type: 'blocks' })),
    ],
    'GET /projects/{id}/issues/{eventable_id}/resource_label_events': ([, iid]) =>
      issue(iid).labelEvents,
    ...noteRoutes('issues', issue),

    'GET /projects/{id}/merge_requests': (_, { state, source_branch, author_id }) =>
      [...project.requests.values()]
        .filter(
          (each) =>
            (state ?? each.state) === each.state &&
            (source_branch ?? branchName(each)) === branchName(each),
        )
        .filter((each) => author_id === undefined || user(each.by).id === Number(author_id))
        .map(listRequest),
    'POST /projects/{id}/merge_requests': (
      [id],
      { source_branch, target_branch, title, description, squash },
      by,
    ) => {
      const source = id === 'eve/shop' ? `eve:${source_branch}` : source_branch;
      if (!project.branches().has(source)) fail(400, { source_branch: ['does not exist'] });
      if (
        [...project.requests.values()].some(
          (each) => each.source === source && each.state === 'opened',
        )
      ) {
        fail(409, ['Another open merge request already exists for this source branch']);
      }
      return showRequest(
        Object.assign(project.mergeRequest(by, source, target_branch, title, description), {
          squash,
        }),
        by,
      );
    },
    'GET /projects/{id}/merge_requests/{merge_request_iid}': ([, iid], _, by) =>
      showRequest(request(iid), by),
    'PUT /projects/{id}/merge_requests/{merge_request_iid}': (
      [, iid],
      { title, description, target_branch },
      by,
    ) => {
      project.edit(by, request(iid), { title, body: description, base: target_branch });
      return showRequest(request(iid), by);
    },
    'GET /projects/{id}/merge_requests/{merge_request_iid}/approvals': ([, iid]) => ({
      approved_by: request(iid).approvals,
    }),
    'GET /projects/{id}/merge_requests/{merge_request_iid}/versions': ([, iid]) =>
      request(iid).versions,
    'PUT /projects/{id}/merge_requests/{merge_request_iid}/merge': (
      [, iid],
      { sha, squash },
      by,
    ) => {
      expectMergeable(request(iid), sha, by, 405);
      if (project.settings.squash_option === 'always' && !squash) {
        fail(422, 'Branch cannot be merged');
      }
      project.merge(by, request(iid), squash);
      return showRequest(request(iid), by);
    },
    'POST /projects/{id}/merge_trains/merge_requests/{merge_request_iid}': (
      [, iid],
      { sha },
      by,
    ) => {
      if (request(iid).autoMerge !== null) fail(409, 'Merge request is already set to Auto-Merge');
      expectMergeable(request(iid), sha, by, 400);
      request(iid).autoMerge = 'merge_train';
      return [];
    },
    'POST /projects/{id}/merge_requests/{merge_request_iid}/cancel_merge_when_pipeline_succeeds': ([
      ,
      iid,
    ]) => {
      request(iid).autoMerge = null;
      return {};
    },
    'POST /projects/{id}/merge_requests/{noteable_id}/discussions/{discussion_id}/notes': (
      [, iid, id],
      { body },
      by,
    ) => {
      const first =
        request(iid).notes.find(({ discussion }) => discussion === id) ??
        fail(404, '404 Discussion Not Found');
      return { id: project.reply(by, request(iid), first, body).id };
    },
    ...noteRoutes('merge_requests', request),

    'GET /projects/{id}/repository/commits/{sha}/merge_requests': ([, sha]) =>
      [...project.requests.values()].filter((each) => each.sha === sha).map(listRequest),
    'GET /projects/{id}/repository/commits/{sha}/statuses': (_, { pipeline_id, all }) =>
      attempts(all, [
        ...pipeline(pipeline_id).jobs.map(({ id, name, status, allow_failure }) => ({
          id,
          name,
          status,
          allow_failure,
        })),
        ...pipeline(pipeline_id).statuses,
      ]),
    'GET /projects/{id}/repository/commits/{sha}': ([, sha]) => ({
      parent_ids: (
        project.git(['log', '-1', '--format=%P', sha]) ?? fail(404, '404 Commit Not Found')
      ).split(' '),
    }),
    'GET /projects/{id}/pipelines': (_, { sha, ref }) =>
      project.pipelines
        .filter(
          (each) =>
            each.sha === (sha ?? each.sha) &&
            each.ref === (ref ?? each.ref) &&
            each.source !== 'parent_pipeline',
        )
        .map(showPipeline)
        .toReversed(),
    'GET /projects/{id}/pipelines/{pipeline_id}/jobs': ([, id], { include_retried }) =>
      attempts(include_retried, pipeline(id).jobs)
        .filter((job) => !('downstream_pipeline' in job))
        .map(showJob),
    'GET /projects/{id}/pipelines/{pipeline_id}/bridges': ([, id]) =>
      latestAttempts(pipeline(id).jobs)
        .filter((job) => 'downstream_pipeline' in job)
        .map(showJob),
    'GET /projects/{id}/jobs/{job_id}/trace': ([, id]) =>
      Buffer.from(
        project.pipelines.flatMap(({ jobs }) => jobs).find((job) => job.id === Number(id)).log ??
          '',
      ),
  };
  const patterns = Object.keys(routes).map(
    (route) => [route, new RegExp(`^${route.replaceAll(/\{\w+\}/g, '([^/]+)')}$`)] as const,
  );

  const graphqlUser = (name?: string) =>
    name === undefined ? null : { ...user(name), id: `gid://gitlab/User/${user(name).id}` };
  const graphqlPipeline = ({ id, status, jobs = [], statuses = [] }) => ({
    id: `gid://gitlab/Ci::Pipeline/${id}`,
    status,
    jobs: [...jobs, ...statuses].toSorted((a, b) => b.id - a.id),
    downstream: jobs.flatMap((job) => job.downstream_pipeline ?? []).map(graphqlPipeline),
  });
  const graphqlItem = (item) =>
    item === undefined
      ? null
      : {
          iid: String(item.iid),
          blockedByCount: () => item.blockers.filter(({ state }) => state === 'opened').length,
          approvedBy: () => item.approvals.map((approval) => approval.user),
          pipelines: () =>
            project.pipelines
              .filter(
                ({ ref }) =>
                  ref === item.source || ref.startsWith(`refs/merge-requests/${item.iid}/`),
              )
              .map(graphqlPipeline)
              .toReversed(),
          diffHeadSha: item.sha ?? null,
          autoMergeStrategy: item.autoMerge ?? null,
          changeRequesters:
            instance.edition === 'paid' ? Array.from(item.requesters ?? [], graphqlUser) : null,
          headPipeline:
            item.pipeline && (item.pipeline.sourceSha ?? item.pipeline.sha) === item.sha
              ? graphqlPipeline(item.pipeline)
              : null,
          notes: item.notes.map((note) => ({
            id: `gid://gitlab/${note.position ? 'DiffNote' : 'Note'}/${note.id}`,
            body: note.body,
            system: note.action !== undefined,
            internal: note.internal ?? false,
            imported: note.imported ?? false,
            createdAt: note.createdAt.replace(/\.\d+/, ''),
            author: graphqlUser(note.by),
            lastEditedBy: graphqlUser(note.editor),
            systemNoteMetadata: note.action === undefined ? null : { action: note.action },
            resolvable: note.isThread ?? false,
            discussion: { id: `gid://gitlab/Discussion/${note.discussion}` },
            position: note.position ?? null,
          })),
        };
  const items = {
    issues: ({ iids }) => iids.flatMap((iid) => items.issue({ iid }) ?? []),
    mergeRequests: ({ iids }) => iids.flatMap((iid) => items.mergeRequest({ iid }) ?? []),
    issue: ({ iid }) => graphqlItem(project.issues.get(Number(iid))),
    mergeRequest: ({ iid }) => graphqlItem(project.requests.get(Number(iid))),
  };

  const server = await listen(async ({ method, url: target, headers }, text, response) => {
    const url = new URL(target!, server.url);
    const by = ['bot', 'bob', 'reader'].find(
      (person) => headers.authorization === `Bearer ${token(person)}`,
    );
    if (by === undefined) return sendJson(response, 401, { message: '401 Unauthorized' });
    const parameters = text === '' ? Object.fromEntries(url.searchParams) : JSON.parse(text);
    if (url.pathname === `${PREFIX}/api/graphql`) {
      requested.push('graphql');
      if (complexity(graphql.check(parameters.query)) > 250) {
        violations.push(`too complex: ${parameters.query}`);
      }
      const [paidField] = /changeRequesters|blockedByCount/.exec(parameters.query) ?? [];
      if (instance.edition === 'community' && paidField !== undefined) {
        return sendJson(response, 200, {
          errors: [{ message: `Field '${paidField}' doesn't exist on this type` }],
        });
      }
      const root = { project: ({ fullPath }) => (fullPath === PATH ? items : null) };
      return sendJson(
        response,
        200,
        await graphql.run(parameters.query, parameters.variables, root, by),
      );
    }
    const line = `${method} ${url.pathname.replace(`${PREFIX}/api/v4`, '')}`;
    const [route, pattern] = patterns.find(([, each]) => each.test(line)) ?? [];
    if (route === undefined) return sendJson(response, 404, { error: '404 Not Found' });
    requested.push(route);
    const values = pattern!.exec(line)!.slice(1).map(decodeURIComponent);
    try {
      if (
        route.includes('/projects/') &&
        ![PATH, 'eve/shop', String(PROJECT_ID), String(FORK_ID)].includes(values[0])
      ) {
        fail(404, '404 Project Not Found');
      }
      // Others push to the repository directly.
      if (/\/merge_requests(\/\{merge_request_iid\}(\/merge)?)?$/.test(route)) project.refresh();
      let result = routes[route](values, parameters, by);
      if (hasGitLabSchemas) {
        violations.push(
          ...checkExchange(route, parameters, result instanceof Uint8Array ? null : result),
        );
      }
      if (result instanceof Uint8Array) {
        return response.writeHead(200, { 'content-type': 'application/octet-stream' }).end(result);
      }
      const extra = { 'ratelimit-limit': instance.requestsPerMinute };
      if (Array.isArray(result) && !route.endsWith('/links')) {
        const [page, size] = [
          Number(parameters.page ?? 1),
          Math.min(Number(parameters.per_page ?? 20), 100),
        ];
        url.searchParams.set('page', String(page + 1));
        if (result.length > page * size) extra.link = `<${url.href}>; rel="next"`;
        result = result.slice((page - 1) * size, page * size);
      }
      sendJson(response, method === 'POST' ? 201 : 200, result, extra);
    } catch (error) {
      if (!(error instanceof HttpError)) throw error;
      sendJson(response, error.status, error.body);
    }
  });
  return { ...server, project, violations, requested, instance, token };
}
