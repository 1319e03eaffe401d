/**
 * A stand-in for GitHub with one repository, at the paths of GitHub Enterprise Server. It executes
 * GraphQL against the published schema, checks REST against the OpenAPI description if that is
 * installed, and charges rate-limit points by the documented formula. The repository is private,
 * and each kind of token is refused what its permissions do not cover.
 *
 * @example
 * await using github = await startGitHub();
 * for (let i = 0; i < 500; i++) github.issue('ada', `Ticket ${i}`, '', ['skein']);
 * const forge = await openForge({ kind: 'github', remoteUrl: github.remoteUrl, env: { GITHUB_TOKEN: github.token('bot') } });
 */
import { createHash, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { buildSchema, type GraphQLSchema, type SelectionSetNode } from 'graphql';
import { type Credential, Credentials, forbiddenMessage } from './github-credentials.ts';
import { restRoutes } from './github-routes.ts';
import { fieldsOf, GraphqlService, listen, sendJson, ServiceError } from './local-server.ts';
import { checkExchange, hasOpenApi, rejectsEmptyBody } from './openapi.ts';

const REPOSITORY = 'acme/shop';
const NODES_MAX = 500_000;
const SDL = new URL('schema.graphql', import.meta.resolve('@octokit/graphql-schema'));
let published: GraphQLSchema | undefined;

/**
 * `hasDependencies: false` removes the fields that older versions of GitHub Enterprise Server lack.
 */
export async function startGitHub({ hasDependencies = true } = {}): Promise<
  GitHubServer & AsyncDisposable
> {
  const build = (): GraphQLSchema =>
    buildSchema(readFileSync(SDL, 'utf8'), { assumeValid: true, noLocation: true });
  const schema = hasDependencies ? (published ??= build()) : build();
  if (!hasDependencies) {
    for (const name of ['blockedBy', 'issueDependenciesSummary']) {
      delete schema.getType('Issue').getFields()[name];
    }
  }
  const github = new GitHubServer(schema);
  return Object.assign(github, await listen((...exchange) => github.answer(...exchange)));
}

export class GitHubServer {
  url = '';
  /** Everything that broke a published schema. */
  readonly violations: string[] = [];
  /** Requests, and the points that they cost of each hourly limit. */
  readonly usage = { requests: 0, graphql: 0, core: 0 };
  hourlyLimit = 5000;
  /** The commit of each branch; `owner:branch` for a fork's. */
  readonly branches = new Map<string, string>();
  /** Issues and pull requests by number. Tests may change their fields. */
  readonly items = new Map();
  /** Each change is a second after the one before, starting long ago. */
  now = (): string => new Date(Date.UTC(2020, 0) + this.#ids++ * 1000).toISOString();
  /** Where the download of a log is redirected. */
  logStorageUrl = '';
  /** GitHub does not document whether a token that may not read check runs can count them. */
  hidesCheckCounts = false;
  /** As for the token of a codespace. */
  sendsBlankScopes = false;
  readonly credentials = new Credentials();
  /** `linearHistory` is a branch protection, which a token may be unable to see. */
  readonly settings = {
    methods: ['squash'],
    defaultMethod: 'MERGE',
    linearHistory: 'no' as 'no' | 'visible' | 'hidden',
    isArchived: false,
    hasIssues: true,
  };
  /** The rules of rulesets, by branch. */
  readonly rules = new Map<string, object[]>();
  /** The checks that each branch's protection requires. */
  readonly protections = new Map<string, string[] | 'hidden'>();
  /** The branches that require the merge queue. */
  readonly queues = new Set<string>();
  /** The objects of GraphQL by id, and the checks of each commit. */
  readonly nodes = new Map();
  readonly checks = new Map();
  /** The workflow runs of each commit, oldest first. */
  readonly runs = new Map();
  readonly #commits = new Map();
  readonly #uploads = new Map<string, Uint8Array>();
  readonly #graphql: GraphqlService;
  readonly #resetAt = Math.floor(Date.now() / 1000) + 3600;
  #ids = 1;
  #numbers = 1;

  constructor(schema: GraphQLSchema) {
    this.#graphql = new GraphqlService(schema, 100, this.violations);
  }

  get remoteUrl(): string {
    return `${this.url}/${REPOSITORY}.git`;
  }

  /** A classic token with all scopes. `credentials` has the other kinds. */
  token(account: string): string {
    return `dummy-token-${account}`;
  }

  issue(by: string, title: string, body = '', labels: readonly string[] = []): number {
    const blockers = () => issue.blockers.filter(({ state }) => state === 'OPEN');
    const issue = this.#item('Issue', by, title, body, {
      blockers: [],
      // Only a classic token reaches other repositories.
      blockedBy: (_, viewer: Credential) =>
        issue.blockers.map((each) =>
          each.repository.nameWithOwner === REPOSITORY || viewer.scopes ? each : forbidden(viewer),
        ),
      issueDependenciesSummary: () => ({
        blockedBy: blockers().length,
        totalBlockedBy: issue.blockers.length,
      }),
    });
    for (const name of labels) this.label(by, issue.number, name);
    return issue.number;
  }

  /** `head` is a branch, or `owner:branch`. */
  pullRequest(by: string, head: string, base: string, title: string, body = ''): number {
    if (!this.branches.has(head)) this.push(head);
    const [branch, fork] = head.split(':').toReversed();
    const pull = this.#item('PullRequest', by, title, body, {
      head,
      headRefName: branch,
      headRefOid: () => this.branches.get(head),
      baseRefName: base,
      baseRefOid: this.#tip(base).oid,
      baseRef: () => ({ target: this.#tip(pull.baseRefName) }),
      isCrossRepository: fork !== undefined,
      headRepositoryOwner: actor(fork ?? 'acme'),
      mergeable: 'MERGEABLE',
      reviewDecision: null,
      isDraft: false,
      isMergeQueueEnabled: () => this.queues.has(pull.baseRefName),
      isInMergeQueue: false,
      reviews: [],
      reviewThreads: [],
      totalCommentsCount: () => pull.comments.length,
      statusCheckRollup: (_, viewer: Credential) => this.#rollup(pull.headRefOid(), viewer),
    });
    return pull.number;
  }

  /** Adds a commit. With `merged`, it is a merge of that commit. */
  push(branch: string, merged?: string): string {
    const oid = createHash('sha1')
      .update(String(this.#ids++))
      .digest('hex');
    const parents = [this.branches.get(branch), merged].flatMap((each) =>
      each === undefined ? [] : this.commit(each),
    );
    Object.assign(this.commit(oid), { committedDate: this.now(), parents });
    this.branches.set(branch, oid);
    return oid;
  }

  /** A commit that was not made by `push` is older than everything else. */
  commit(oid: string) {
    const statusCheckRollup = (_, viewer: Credential) => this.#rollup(oid, viewer);
    if (!this.#commits.has(oid)) {
      this.#commits.set(oid, {
        __typename: 'Commit',
        oid,
        committedDate: '2019-01-01T00:00:00Z',
        parents: [],
        statusCheckRollup,
      });
    }
    return this.#commits.get(oid);
  }

  /** Returns the address by which a text links to the file. */
  upload(bytes: Uint8Array): string {
    const id = randomUUID();
    this.#uploads.set(id, bytes);
    return `${this.url}/user-attachments/assets/${id}`;
  }

  label(by: string, number: number, name: string): void {
    const item = this.#touch(number);
    item.labels.push({ name });
    item.events.push(this.#node('LabeledEvent', { actor: actor(by), label: { name } }));
  }

  unlabel(number: number, name: string): void {
    const item = this.#touch(number);
    item.labels = item.labels.filter((label) => label.name !== name);
  }

  edit(
    by: string,
    number: number,
    { title, body, state, base }: Partial<Record<'title' | 'body' | 'state' | 'base', string>>,
  ): void {
    const item = this.#touch(number);
    if (title !== undefined) {
      item.events.push(this.#node('RenamedTitleEvent', { actor: actor(by) }));
    }
    if (body !== undefined) this.editText(by, item, body);
    if (state === 'open' && item.state === 'CLOSED') {
      item.events.push(this.#node('ReopenedEvent', { actor: actor(by) }));
    }
    Object.assign(item, {
      title: title ?? item.title,
      state: state?.toUpperCase() ?? item.state,
      baseRefName: base ?? item.baseRefName,
    });
  }

  editText(by: string, text, body: string): void {
    if (text.lastEditedAt === null) text.userContentEdits.push({ editor: text.author });
    text.userContentEdits.unshift({ editor: actor(by) });
    Object.assign(text, { body, lastEditedAt: this.now(), updatedAt: this.now() });
  }

  block(number: number, blocker: number): void {
    this.items.get(number).blockers.push(this.items.get(blocker));
  }

  comment(by: string, number: number, body: string) {
    const comment = this.#text('IssueComment', by, body);
    this.#touch(number).comments.push(comment);
    return comment;
  }

  review(
    by: string,
    number: number,
    state: string,
    body: string,
    lines: readonly { path: string; line: number; body: string }[] = [],
  ) {
    const pull = this.#touch(number);
    const comments = lines.map((each) => {
      const position = {
        ...each,
        originalLine: each.line,
        diffHunk: `@@ -0,0 +${each.line} @@\n+code`,
      };
      const comment = this.#text('PullRequestReviewComment', by, each.body, position);
      if (state !== 'PENDING') {
        pull.reviewThreads.push(this.#node('PullRequestReviewThread', { comments: [comment] }));
      }
      return comment;
    });
    const review = this.#text('PullRequestReview', by, body, {
      state,
      comments,
      submittedAt: state === 'PENDING' ? null : this.now(),
      commit: this.commit(pull.headRefOid()),
      authorCanPushToRepository: !this.credentials.readers.has(by),
    });
    pull.reviews.push(review);
    return review;
  }

  /** A reply comes in a review of its own. */
  reply(by: string, number: number, thread, body: string) {
    const { path, line, originalLine, diffHunk } = thread.comments[0];
    const reply = this.#text('PullRequestReviewComment', by, body, {
      path,
      line,
      originalLine,
      diffHunk,
    });
    this.review(by, number, 'COMMENTED', '').comments.push(reply);
    thread.comments.push(reply);
    return reply;
  }

  status(commit: string, context: string, state: string, description = ''): void {
    const others = (this.checks.get(commit) ?? []).filter((check) => check.context !== context);
    const status = this.#node('StatusContext', {
      context,
      state: state.toUpperCase(),
      description,
      targetUrl: null,
    });
    this.checks.set(commit, [...others, status]);
  }

  /**
   * Starts a workflow run, which gets the workflow's later jobs. Without a `status`, its state
   * follows from its jobs.
   */
  run(
    commit: string,
    workflow: string,
    fields: { event?: string; status?: string; conclusion?: string } = {},
  ) {
    const run = this.#node('WorkflowRun', {
      event: 'push',
      workflow: { name: workflow },
      ...fields,
    });
    this.runs.set(commit, [...(this.runs.get(commit) ?? []), run]);
    return run;
  }

  /** A job of GitHub Actions or, without a workflow, a check run of another app. Returns its id. */
  job(
    commit: string,
    workflow: string | null,
    name: string,
    conclusion: string | null,
    event = 'push',
  ): number {
    const checks = this.checks.get(commit) ?? [];
    const workflowRun =
      workflow === null
        ? null
        : (this.runs
            .get(commit)
            ?.findLast((run) => run.workflow.name === workflow && run.event === event) ??
          this.run(commit, workflow, { event }));
    const fields = {
      name,
      conclusion,
      title: null,
      summary: null,
      detailsUrl: this.url,
      checkSuite: { workflowRun },
    };
    // GitHub lists earlier attempts only with `filter=all`.
    for (const check of checks) {
      if (check.name === name && check.checkSuite.workflowRun === workflowRun) {
        check.isRepeated = true;
      }
    }
    const run = this.#node('CheckRun', fields);
    this.checks.set(commit, [run, ...checks]);
    return run.databaseId;
  }

  async answer(request: IncomingMessage, body: string, response: ServerResponse): Promise<void> {
    this.usage.requests += 1;
    response.setHeader('date', new Date(this.credentials.nowMs).toUTCString());
    if (!request.url!.startsWith('/api/')) return this.#serveUpload(request, response);
    const { authorization } = request.headers;
    const viewer = this.credentials.isApp(authorization)
      ? { account: '', isJwt: true }
      : this.credentials.find(authorization);
    if (viewer === undefined) return sendJson(response, 401, { message: 'Bad credentials' });
    if (request.headers['user-agent'] === undefined) {
      return sendJson(response, 403, { message: 'A User-Agent header is required' });
    }
    const input = body === '' ? undefined : JSON.parse(body);
    const resource = request.url === '/api/graphql' ? 'graphql' : 'core';
    const cost = resource === 'core' ? 1 : this.#cost(this.#graphql.check(input.query));
    const isLimited = this.usage[resource] + cost > this.hourlyLimit;
    if (!isLimited) this.usage[resource] += cost;
    const headers = {
      'x-ratelimit-limit': this.hourlyLimit,
      'x-ratelimit-remaining': isLimited ? 0 : this.hourlyLimit - this.usage[resource],
      'x-ratelimit-used': this.usage[resource],
      'x-ratelimit-reset': this.#resetAt,
      'x-ratelimit-resource': resource,
      ...((viewer.scopes || this.sendsBlankScopes) && {
        'x-oauth-scopes': viewer.scopes?.join(', ') ?? '',
      }),
    };
    const message = 'API rate limit exceeded';
    if (isLimited && resource === 'core') return sendJson(response, 403, { message }, headers);
    if (isLimited) {
      return sendJson(response, 200, { errors: [{ type: 'RATE_LIMITED', message }] }, headers);
    }
    if (resource === 'graphql') {
      return sendJson(
        response,
        200,
        await this.#graphql.run(input.query, input.variables, this.#root(cost), viewer),
        headers,
      );
    }
    try {
      const [status, output] = this.#rest(
        request.method!,
        new URL(request.url!, this.url),
        viewer,
        input,
      );
      const location = `${this.logStorageUrl}/${request.url!.split('/').at(-2)}`;
      sendJson(response, status, output, status === 302 ? { ...headers, location } : headers);
    } catch (error) {
      this.violations.push(`${request.method} ${request.url}: ${String(error)}`);
      throw error;
    }
  }

  #rest(method: string, url: URL, viewer, body): readonly [number, unknown] {
    const input = method === 'GET' ? Object.fromEntries(url.searchParams) : body;
    if (
      url.pathname.startsWith('/api/v3/repos/') &&
      !`${url.pathname}/`.startsWith(`/api/v3/repos/${REPOSITORY}/`)
    ) {
      return [404, { message: 'Not Found' }];
    }
    for (const [route, [needs, serve]] of Object.entries(restRoutes(this, viewer.account, input))) {
      const pattern = route.replace('{owner}/{repo}', REPOSITORY).replaceAll(/\{\w+\}/g, '([^/]+)');
      const match = new RegExp(`^${pattern}$`).exec(
        `${method} ${url.pathname.replace('/api/v3', '')}`,
      );
      if (match === null) continue;
      if ((needs === 'jwt') !== (viewer.isJwt === true)) {
        return [401, { message: 'Bad credentials' }];
      }
      if (
        needs !== 'jwt' &&
        !needs.split(' ').some((need) => this.credentials.allows(viewer, need))
      ) {
        return viewer.scopes
          ? [404, { message: 'Not Found' }]
          : [403, { message: forbiddenMessage(viewer) }];
      }
      if (
        method === 'POST' &&
        Object.keys(input ?? {}).length === 0 &&
        (!hasOpenApi || rejectsEmptyBody(route))
      ) {
        return [422, { message: 'Invalid request.' }];
      }
      const [status, fields] = serve(...match.slice(1).map(decodeURIComponent));
      return [status, hasOpenApi ? checkExchange(route, input, status, fields) : fields];
    }
    throw new Error('the test server lacks this route');
  }

  /**
   * The address in a text needs a browser's session if the repository is private. The signed one
   * needs nothing.
   */
  #serveUpload({ url, headers }: IncomingMessage, response: ServerResponse): void {
    if (headers.authorization !== undefined) this.violations.push(`${url} got a token`);
    const id = /^\/storage\/1-([\w-]+)\.png\?jwt=signed&v=1$/.exec(url!)?.[1];
    const bytes = this.#uploads.get(
      id ?? (this.credentials.isPrivate ? '' : url!.split('/').at(-1)!),
    );
    response.writeHead(bytes === undefined ? 404 : 200, { 'content-type': 'image/png' }).end(bytes);
  }

  #root(cost: number): object {
    const missing = (what: string): never => {
      throw new ServiceError(`Could not resolve to ${what}.`, { type: 'NOT_FOUND' });
    };
    const find =
      (...types: string[]) =>
      ({ number }) =>
        types.includes(this.items.get(number)?.__typename)
          ? this.items.get(number)
          : missing(`an item with the number ${number}`);
    const repository = {
      issue: find('Issue'),
      pullRequest: find('PullRequest'),
      issueOrPullRequest: find('Issue', 'PullRequest'),
      issues: ({ labels: [label], states }) =>
        this.#open('Issue', states).filter(({ labels }) =>
          labels.some(({ name }) => name.toLowerCase() === label.toLowerCase()),
        ),
      pullRequests: ({ headRefName, states }) =>
        this.#open('PullRequest', states).filter(
          (pull) => pull.headRefName === (headRefName ?? pull.headRefName),
        ),
      object: ({ oid }) => this.commit(oid),
      viewerDefaultMergeMethod: this.settings.defaultMethod,
      mergeCommitAllowed: this.settings.methods.includes('merge'),
      squashMergeAllowed: this.settings.methods.includes('squash'),
      rebaseMergeAllowed: this.settings.methods.includes('rebase'),
      ref: ({ qualifiedName }) => ({
        target: this.#tip(qualifiedName.replace('refs/heads/', '')),
        refUpdateRule:
          this.settings.linearHistory === 'visible' ? { requiresLinearHistory: true } : null,
      }),
    };
    const setQueued = (id: string, isInMergeQueue: boolean, viewer: Credential, head?: string) => {
      const pull = this.nodes.get(id);
      const refuse = (message: string) => new ServiceError(message, { type: 'UNPROCESSABLE' });
      if (!this.credentials.allows(viewer, 'contents=write')) throw forbidden(viewer);
      if (!pull.isMergeQueueEnabled()) throw refuse('No merge queue found for the base branch');
      if (pull.isInMergeQueue === isInMergeQueue) {
        throw refuse(isInMergeQueue ? 'Already in the queue' : 'Failed to remove PR');
      }
      if (isInMergeQueue && pull.isDraft) throw refuse('Pull request is in draft');
      if (head !== undefined && head !== pull.headRefOid()) {
        throw refuse('The head does not match the expected one');
      }
      pull.isInMergeQueue = isInMergeQueue;
      return { clientMutationId: null };
    };
    return {
      enqueuePullRequest: ({ input }, viewer) =>
        setQueued(input.pullRequestId, true, viewer, input.expectedHeadOid),
      dequeuePullRequest: ({ input }, viewer) => setQueued(input.id, false, viewer),
      viewer: (_, { account }) => ({ login: account }),
      rateLimit: { cost, limit: this.hourlyLimit },
      repository: ({ owner, name }, viewer) =>
        `${owner}/${name}` === REPOSITORY && this.credentials.allows(viewer, 'metadata=read')
          ? repository
          : missing(`a Repository with the name ${name}`),
      node: ({ id }) => this.nodes.get(id),
      nodes: ({ ids }) =>
        ids.length > 100 ? missing('more than 100 ids') : ids.map((id) => this.nodes.get(id)),
    };
  }

  /** A hundredth of the requests that fill every connection, assuming full pages. */
  #cost(query: SelectionSetNode): number {
    let [requests, nodes] = [0, 0];
    const walk = (selections: SelectionSetNode | undefined, parents: number): void => {
      for (const { field, size } of fieldsOf(selections)) {
        if (size !== undefined) [requests, nodes] = [requests + parents, nodes + parents * size];
        walk(field.selectionSet, parents * (size ?? 1));
      }
    };
    walk(query, 1);
    if (nodes > NODES_MAX) this.violations.push(`a query may return ${nodes} nodes`);
    return Math.max(1, Math.round(requests / 100));
  }

  /** A token that may not read a check still sees that it exists, and the overall state. */
  #rollup(commit: string, viewer: Credential): object | null {
    const checks = this.checks
      .get(commit)
      ?.filter(
        ({ checkSuite, isRepeated }) =>
          !isRepeated && checkSuite?.workflowRun?.event !== 'workflow_dispatch',
      );
    if (checks === undefined) return null;
    const allows = (name: string): boolean => this.credentials.allows(viewer, `${name}=read`);
    if (!allows('statuses') && !allows('checks')) throw forbidden(viewer);
    const contexts = checks.map((check) => {
      if (!allows(check.__typename === 'CheckRun' ? 'checks' : 'statuses')) {
        return forbidden(viewer);
      }
      return check.checkSuite?.workflowRun && !allows('actions')
        ? { ...check, checkSuite: { workflowRun: forbidden(viewer) } }
        : check;
    });
    const results = checks.map((check) => check.state ?? check.conclusion ?? 'PENDING');
    const isFailed = results.some(
      (result) => !['SUCCESS', 'NEUTRAL', 'SKIPPED', 'PENDING'].includes(result),
    );
    const count = (type: string) =>
      Object.entries(
        Object.groupBy(
          checks.filter(({ __typename }) => __typename === type),
          (check) => check.state ?? check.conclusion ?? 'IN_PROGRESS',
        ),
      ).map(([state, members]) => ({ state, count: members.length }));
    const counts = {
      checkRunCountsByState: count('CheckRun'),
      statusContextCountsByState: count('StatusContext'),
    };
    if (this.hidesCheckCounts && !allows('checks')) {
      counts.checkRunCountsByState = forbidden(viewer);
    }
    const rollup = {
      __typename: 'StatusCheckRollup',
      id: `Rollup_${commit}`,
      state: isFailed ? 'FAILURE' : results.includes('PENDING') ? 'PENDING' : 'SUCCESS',
      contexts: Object.assign(contexts, counts),
    };
    this.nodes.set(rollup.id, rollup);
    return rollup;
  }

  #tip(branch: string) {
    return this.commit(this.branches.get(branch) ?? '1'.repeat(40));
  }

  #open(type: string, states = ['OPEN']) {
    return [...this.items.values()].filter(
      ({ __typename, state }) => __typename === type && states.includes(state),
    );
  }

  #touch(number: number) {
    return Object.assign(this.items.get(number), { updatedAt: this.now() });
  }

  #item(type: string, by: string, title: string, body: string, fields: object) {
    const number = this.#numbers++;
    const url = `${this.url}/${REPOSITORY}/${type === 'Issue' ? 'issues' : 'pull'}/${number}`;
    const repository = { nameWithOwner: REPOSITORY };
    const timelineItems = ({ itemTypes }) => {
      const { events, comments } = this.items.get(number);
      return [...events, ...comments]
        .filter(({ __typename }) =>
          itemTypes.includes(__typename.replaceAll(/\B[A-Z]/g, '_$&').toUpperCase()),
        )
        .toSorted((a, b) => a.databaseId - b.databaseId);
    };
    const lists = { labels: [], events: [], timelineItems, comments: [] };
    this.items.set(
      number,
      this.#text(type, by, body, {
        number,
        title,
        url,
        state: 'OPEN',
        repository,
        ...lists,
        ...fields,
      }),
    );
    return this.items.get(number);
  }

  #text(type: string, by: string, body: string, fields = {}) {
    const times = { createdAt: this.now(), updatedAt: this.now(), lastEditedAt: null };
    // GitHub does not document this field for apps, so the client must not rely on it for them.
    const viewerDidAuthor = (_, { account }: Credential): boolean =>
      account === by && !by.endsWith('[bot]');
    const bodyHTML = () =>
      text.body.replaceAll(
        /!\[[^\]]*\]\(\S+\/user-attachments\/assets\/([\w-]+)\)/g,
        `<img src="${this.url}/storage/1-$1.png?jwt=signed&amp;v=1">`,
      );
    const text = this.#node(type, {
      body,
      bodyHTML,
      author: actor(by),
      viewerDidAuthor,
      userContentEdits: [],
      ...times,
      ...fields,
    });
    return text;
  }

  #node(type: string, fields: object) {
    const databaseId = this.#ids++;
    const node = {
      __typename: type,
      id: `${type}_${databaseId}`,
      databaseId,
      fullDatabaseId: String(databaseId),
      ...fields,
    };
    this.nodes.set(node.id, node);
    return node;
  }
}

function forbidden(viewer: Credential): ServiceError {
  return new ServiceError(forbiddenMessage(viewer), { type: 'FORBIDDEN' });
}

/** The empty name is a deleted account, and one that ends in `[bot]` is an app. */
function actor(name: string): object | null {
  return name === ''
    ? null
    : { __typename: name.endsWith('[bot]') ? 'Bot' : 'User', login: name.replace('[bot]', '') };
}
