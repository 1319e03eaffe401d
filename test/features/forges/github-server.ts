/**
 * A stand-in for GitHub with one repository, at the paths of GitHub Enterprise Server. It executes GraphQL against the published
 * schema, checks REST against the OpenAPI description if that is installed, and charges rate-limit points by the documented formula.
 *
 * @example
 * await using github = await startGitHub();
 * for (let i = 0; i < 500; i++) github.issue('ada', `Ticket ${i}`, '', ['skein']);
 * const forge = await openForge({ kind: 'github', remoteUrl: github.remoteUrl, env: { GITHUB_TOKEN: github.token('bot') } });
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { buildSchema, type GraphQLSchema, type SelectionSetNode } from 'graphql';
import { fieldsOf, GraphqlService, listen, sendJson, ServiceError } from './local-server.ts';
import { checkExchange, hasOpenApi } from './openapi.ts';

const REPOSITORY = 'acme/shop';
const NODES_MAX = 500_000;
const SDL = new URL('schema.graphql', import.meta.resolve('@octokit/graphql-schema'));
let published: GraphQLSchema | undefined;

/** `hasDependencies: false` removes the fields that older versions of GitHub Enterprise Server lack. */
export async function startGitHub({ hasDependencies = true } = {}): Promise<GitHubServer & AsyncDisposable> {
  const build = (): GraphQLSchema => buildSchema(readFileSync(SDL, 'utf8'), { assumeValid: true, noLocation: true });
  const schema = hasDependencies ? (published ??= build()) : build();
  if (!hasDependencies)
    for (const name of ['blockedBy', 'issueDependenciesSummary']) delete schema.getType('Issue').getFields()[name];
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
  readonly #nodes = new Map();
  readonly #checks = new Map<string, object[]>();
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

  /** An account whose name ends in `[bot]` is an app. */
  token(account: string): string {
    return `dummy-token-${account}`;
  }

  issue(by: string, title: string, body = '', labels: readonly string[] = []): number {
    const blockers = () => issue.blockedBy.filter(({ state }) => state === 'OPEN');
    const issue = this.#item('Issue', by, title, body, {
      blockedBy: [],
      issueDependenciesSummary: () => ({ blockedBy: blockers().length, totalBlockedBy: issue.blockedBy.length }),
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
      isCrossRepository: fork !== undefined,
      headRepositoryOwner: actor(fork ?? 'acme'),
      mergeable: 'MERGEABLE',
      reviewDecision: null,
      reviews: [],
      totalCommentsCount: () => pull.comments.length,
      statusCheckRollup: () => this.#rollup(pull.headRefOid()),
    });
    return pull.number;
  }

  push(branch: string): string {
    this.branches.set(
      branch,
      createHash('sha1')
        .update(String(this.#ids++))
        .digest('hex'),
    );
    return this.branches.get(branch)!;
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
    if (title !== undefined) item.events.push(this.#node('RenamedTitleEvent', { actor: actor(by) }));
    if (body !== undefined) this.editText(by, item, body);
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
    this.items.get(number).blockedBy.push(this.items.get(blocker));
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
    const comments = lines.map((each) =>
      this.#text('PullRequestReviewComment', by, each.body, { ...each, originalLine: each.line }),
    );
    const submittedAt = state === 'PENDING' ? null : this.now();
    const review = this.#text('PullRequestReview', by, body, { state, comments, submittedAt });
    this.#touch(number).reviews.push(review);
    return review;
  }

  status(commit: string, context: string, state: string, description = ''): void {
    const others = (this.#checks.get(commit) ?? []).filter((check) => check.context !== context);
    const status = this.#node('StatusContext', { context, state: state.toUpperCase(), description, targetUrl: null });
    this.#checks.set(commit, [...others, status]);
  }

  /** A job of GitHub Actions. Returns its id. */
  job(commit: string, workflow: string, name: string, conclusion: string | null): number {
    const checkSuite = { workflowRun: { event: 'push', workflow: { name: workflow } } };
    const run = this.#node('CheckRun', { name, conclusion, title: null, summary: null, detailsUrl: this.url, checkSuite });
    this.#checks.set(commit, [run, ...(this.#checks.get(commit) ?? [])]);
    return run.databaseId;
  }

  async answer(request: IncomingMessage, body: string, response: ServerResponse): Promise<void> {
    this.usage.requests += 1;
    const viewer = /^(?:token|Bearer) dummy-token-(.+)$/.exec(request.headers.authorization ?? '')?.[1];
    if (viewer === undefined) return sendJson(response, 401, { message: 'Bad credentials' });
    if (request.headers['user-agent'] === undefined)
      return sendJson(response, 403, { message: 'A User-Agent header is required' });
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
    };
    const message = 'API rate limit exceeded';
    if (isLimited && resource === 'core') return sendJson(response, 403, { message }, headers);
    if (isLimited) return sendJson(response, 200, { errors: [{ type: 'RATE_LIMITED', message }] }, headers);
    if (resource === 'graphql')
      return sendJson(response, 200, await this.#graphql.run(input.query, input.variables, this.#root(cost), viewer), headers);
    try {
      const id = Number(/\/(\d+)(\/|$)/.exec(request.url!)?.[1]);
      const path = request.url!.replace(`/api/v3/repos/${REPOSITORY}`, '');
      const [route, serve] = Object.entries(this.#routes(viewer, id, input)).find(
        ([each]) => each.replace(/\{\w+\}/, String(id)) === `${request.method} ${path}`,
      )!;
      const [status, fields] = serve();
      const output = hasOpenApi ? checkExchange(route.replace(' ', ' /repos/{owner}/{repo}'), input, status, fields) : fields;
      sendJson(response, status, output, status === 302 ? { ...headers, location: `${this.logStorageUrl}/${id}` } : headers);
    } catch (error) {
      this.violations.push(`${request.method} ${request.url}: ${String(error)}`);
      throw error;
    }
  }

  #routes(by: string, id: number, input): Record<string, () => [number, object?]> {
    const item = this.items.get(id);
    const edit = (): [number, object] => (this.edit(by, id, input), [200, { number: id }]);
    const invalid = (message: string): [number, object] => [
      422,
      { message: 'Validation Failed', errors: [{ code: 'custom', message }] },
    ];
    return {
      'POST /issues/{issue_number}/comments': () =>
        input.body.length > 65_536
          ? invalid('Body is too long (maximum is 65536 characters)')
          : [201, { id: this.comment(by, id, input.body).databaseId }],
      'PATCH /issues/comments/{comment_id}': () => (
        this.editText(by, this.#nodes.get(`IssueComment_${id}`), input.body),
        [200, { id }]
      ),
      'PATCH /issues/{issue_number}': edit,
      'PATCH /pulls/{pull_number}': edit,
      'POST /pulls': () => {
        const isSame = ({ head, baseRefName }): boolean => head === input.head && baseRefName === input.base;
        if (this.#open('PullRequest').some(isSame)) return invalid(`A pull request already exists for ${input.head}.`);
        if (!this.branches.has(input.head)) return invalid('The head is invalid');
        const number = this.pullRequest(by, input.head, input.base, input.title, input.body);
        return [201, { number, html_url: this.items.get(number).url }];
      },
      'PUT /pulls/{pull_number}/merge': () => {
        if (item.state !== 'OPEN' || item.mergeable !== 'MERGEABLE') return [405, { message: 'Pull Request is not mergeable' }];
        if (input.merge_method !== 'squash') return [405, { message: 'This merge method is not allowed' }];
        if (input.sha !== undefined && input.sha !== item.headRefOid()) return [409, { message: 'Head branch was modified' }];
        this.#touch(id).state = 'MERGED';
        return [200, { merged: true }];
      },
      'GET /actions/jobs/{job_id}/logs': () => [302],
    };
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
        this.#open('Issue', states).filter(({ labels }) => labels.some(({ name }) => name.toLowerCase() === label.toLowerCase())),
      pullRequests: ({ headRefName, states }) =>
        this.#open('PullRequest', states).filter((pull) => pull.headRefName === (headRefName ?? pull.headRefName)),
      object: ({ oid }) => ({ __typename: 'Commit', statusCheckRollup: this.#rollup(oid) }),
    };
    return {
      viewer: (_, login) => ({ login }),
      rateLimit: { cost, limit: this.hourlyLimit },
      repository: ({ owner, name }) =>
        `${owner}/${name}` === REPOSITORY ? repository : missing(`a Repository with the name ${name}`),
      node: ({ id }) => this.#nodes.get(id),
      nodes: ({ ids }) => (ids.length > 100 ? missing('more than 100 ids') : ids.map((id) => this.#nodes.get(id))),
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

  #rollup(commit: string): object | null {
    const checks = this.#checks.get(commit);
    if (checks === undefined) return null;
    const count = (type: string) =>
      Object.entries(
        Object.groupBy(
          checks.filter(({ __typename }) => __typename === type),
          (check) => check.state ?? check.conclusion ?? 'IN_PROGRESS',
        ),
      ).map(([state, members]) => ({ state, count: members.length }));
    const counts = { checkRunCountsByState: count('CheckRun'), statusContextCountsByState: count('StatusContext') };
    const rollup = { __typename: 'StatusCheckRollup', id: `Rollup_${commit}`, contexts: Object.assign([...checks], counts) };
    this.#nodes.set(rollup.id, rollup);
    return rollup;
  }

  #open(type: string, states = ['OPEN']) {
    return [...this.items.values()].filter(({ __typename, state }) => __typename === type && states.includes(state));
  }

  #touch(number: number) {
    return Object.assign(this.items.get(number), { updatedAt: this.now() });
  }

  #item(type: string, by: string, title: string, body: string, fields: object) {
    const number = this.#numbers++;
    const url = `${this.url}/${REPOSITORY}/${type === 'Issue' ? 'issues' : 'pull'}/${number}`;
    const repository = { nameWithOwner: REPOSITORY, viewerDefaultMergeMethod: 'SQUASH' };
    const timelineItems = ({ itemTypes }) => {
      const { events, comments } = this.items.get(number);
      return [...events, ...(itemTypes.includes('ISSUE_COMMENT') ? comments : [])].toSorted(
        (a, b) => a.databaseId - b.databaseId,
      );
    };
    const lists = { labels: [], events: [], timelineItems, comments: [] };
    this.items.set(number, this.#text(type, by, body, { number, title, url, state: 'OPEN', repository, ...lists, ...fields }));
    return this.items.get(number);
  }

  #text(type: string, by: string, body: string, fields = {}) {
    const times = { createdAt: this.now(), updatedAt: this.now(), lastEditedAt: null };
    const viewerDidAuthor = (_, viewer: string): boolean => viewer === by;
    return this.#node(type, { body, author: actor(by), viewerDidAuthor, userContentEdits: [], ...times, ...fields });
  }

  #node(type: string, fields: object) {
    const databaseId = this.#ids++;
    const node = { __typename: type, id: `${type}_${databaseId}`, databaseId, fullDatabaseId: String(databaseId), ...fields };
    this.#nodes.set(node.id, node);
    return node;
  }
}

/** The empty name is a deleted account. */
function actor(name: string): object | null {
  return name === '' ? null : { __typename: name.endsWith('[bot]') ? 'Bot' : 'User', login: name.replace('[bot]', '') };
}
