/**
 * A client for one repository on GitHub, with the logic that its issues and pull requests share.
 * Reads use GraphQL, and writes use REST. A version is a hash that changes whenever an issue or
 * pull request does, so that a poller knows what to read again. A `List` describes a paged GraphQL
 * field as `[field, arguments, selection]`, and `select` turns it into query text.
 */
import { collectPages, type Connection, graphqlErrors, type Reply } from './connection.ts';
import { AppConnection, type Installation } from './github-app.ts';
import {
  collectNodes,
  connectionError,
  type List,
  type Page,
  queryError,
  select,
} from './graphql.ts';
import { commentKey, digest, normalize } from './markers.ts';
import type { Comment } from './types.ts';
import { TIMESTAMP_RESOLUTION_MS } from './version-cache.ts';

const PAGE_SIZE = 100;
/** GitHub ends a query after 10 s, so polls use smaller pages for a while after a failure. */
const SMALL_PAGE_SIZE = 25;
const SMALL_PAGES_MS = 15 * 60_000;
/**
 * Matches the path of a GraphQL error in an optional field, or in a blocker from another
 * repository.
 */
const OPTIONAL_PATH = /\.(optional[A-Z]|blockedBy\.nodes)/;

/** What Skein uses of `@octokit/rest`. */
export interface OctokitPackage {
  readonly Octokit: new (options: object) => {
    request(route: string, parameters: object): Promise<RestResponse>;
    graphql(query: string, variables: object): Promise<unknown>;
  };
}

type RestResponse = { status: number; data: unknown; headers: Record<string, string | undefined> };
/** A query's result, with the fraction of the hourly rate limit that it cost. */
type QueryResultWithCost<T> = { readonly repository: T; readonly share: number };
export type Actor = { readonly __typename: string; readonly login: string } | null;

export interface GitHubText {
  readonly id: string;
  readonly body: string;
  readonly author: Actor;
  readonly createdAt: string;
  readonly lastEditedAt: string | null;
  readonly viewerDidAuthor: boolean;
}

export interface GitHubComment extends GitHubText {
  readonly fullDatabaseId: string;
}

export const ACTOR = '{ __typename login }';
export const TEXT: string = `id body author ${ACTOR} createdAt lastEditedAt viewerDidAuthor`;
export const COMMENTS: List = ['comments', 'first: 100', `${TEXT} fullDatabaseId`];
const EDITS: List = ['userContentEdits', 'first: 100', `editor ${ACTOR}`];

export class GitHubApi {
  readonly connection: Connection;
  readonly owner: string;
  readonly name: string;
  /** The address of the web pages. */
  readonly server: string;
  /** The address of the REST API. */
  readonly root: string;
  /** The fraction of the hourly rate limit that one REST request costs, as of the latest one. */
  requestShare = 0;
  readonly #octokit: InstanceType<OctokitPackage['Octokit']>;
  #smallPagesUntil = 0;

  constructor(
    { Octokit }: OctokitPackage,
    connection: Connection,
    server: string,
    repository: string,
  ) {
    this.connection = connection;
    [this.owner, this.name] = repository.split('/') as [string, string];
    this.server = server;
    this.root = apiRoot(server);
    const ignore = (): void => {};
    const log = { debug: ignore, info: ignore, warn: ignore, error: ignore };
    this.#octokit = new Octokit({
      baseUrl: this.root,
      userAgent: 'skein',
      log,
      request: { fetch: connection.fetch, log },
    });
  }

  /** Defined if Skein is a GitHub App, after the first request. */
  get installation(): Installation | undefined {
    return this.connection instanceof AppConnection ? this.connection.installation : undefined;
  }

  /**
   * Sends a REST request. `path` is relative to the repository, and `data` is the body or, for
   * `GET`, the query. Rejects for an error status, unless it is `expected`. Only a classic token
   * has `scopes`: other tokens get a blank header or none.
   */
  async request(
    method: string,
    path: string,
    data: object,
    expected: readonly number[] = [],
  ): Promise<Pick<Reply, 'status' | 'json'> & { readonly scopes: string | undefined }> {
    const route = `${method} /repos/${this.owner}/${this.name}${path}`;
    const response = await this.#octokit
      .request(route, method === 'GET' ? data : { data })
      .catch((error: unknown) => {
        const refusal = (error as { response?: RestResponse }).response;
        if (refusal === undefined) throw connectionError(error) ?? error;
        return refusal;
      });
    this.requestShare = 1 / (Number(response.headers['x-ratelimit-limit']) || Infinity);
    const reply = {
      status: response.status,
      json: response.data,
      scopes: response.headers['x-oauth-scopes'] || undefined,
    };
    if (reply.status < 400 || expected.includes(reply.status)) return reply;
    throw this.connection.refusal(route, reply);
  }

  /**
   * Reads every page of a REST list, which is the response's `field` or else the response itself.
   * The list is empty if the token or the repository's plan gives no access to it.
   */
  list<Item>(path: string, field: string | null, query: object = {}): Promise<Item[]> {
    return collectPages<Item, number>(async (cursor) => {
      const page = cursor ?? 1;
      const { status, json } = await this.request(
        'GET',
        path,
        { ...query, per_page: PAGE_SIZE, page },
        [403, 404],
      );
      const items =
        status >= 400
          ? []
          : field === null
            ? (json as Item[])
            : (json as Record<string, Item[]>)[field]!;
      return [items, items.length < PAGE_SIZE ? null : page + 1];
    });
  }

  /**
   * Runs a GraphQL query. A field directly below `repository` that does not exist is null. So is a
   * forbidden field whose path matches `OPTIONAL_PATH`. Every other error rejects, even with
   * partial data.
   */
  async query<T>(query: string, variables: object = {}): Promise<T> {
    const data = await this.#octokit.graphql(query, variables).catch((error: unknown) => {
      const { response, errors } = error as { response?: { data?: unknown }; errors?: unknown };
      if (errors === undefined) {
        if (response === undefined) throw connectionError(error) ?? error;
        throw this.connection.refusal('a query', {
          status: (error as { status: number }).status,
          json: response.data,
        });
      }
      const isUsable = graphqlErrors(response).every(
        ({ kind, path }) =>
          (/NOT_FOUND/.test(kind) && /^repository\.\w+$/.test(path)) ||
          (/FORBIDDEN/.test(kind) && OPTIONAL_PATH.test(path)),
      );
      if (isUsable) return response?.data;
      throw queryError(this.connection, response);
    });
    if (typeof data !== 'object' || data === null) throw queryError(this.connection, null);
    return data as T;
  }

  /** Selects from the repository. `parameters` declares further variables. */
  async repository<T>(
    parameters: string,
    selection: string,
    variables: object,
  ): Promise<QueryResultWithCost<T>> {
    const { repository, rateLimit } = await this.query<{
      repository: T;
      rateLimit: { cost: number; limit: number } | null;
    }>(
      `query($owner: String!, $name: String!, ${parameters}) {
        repository(owner: $owner, name: $name) { ${selection} } rateLimit { cost limit } }`,
      { owner: this.owner, name: this.name, ...variables },
    );
    return { repository, share: rateLimit === null ? 0 : rateLimit.cost / rateLimit.limit };
  }

  /** An issue or a pull request, or null if there is none with this number. */
  async find<T>(
    field: 'issue' | 'pullRequest' | 'issueOrPullRequest',
    number: number | string,
    selection: string,
  ): Promise<T | null> {
    if (!/^[1-9]\d{0,8}$/.test(String(number))) return null;
    const query = `found: ${field}(number: $number) { ${selection} }`;
    return (
      await this.repository<{ found: T | null }>('$number: Int!', query, { number: Number(number) })
    ).repository.found;
  }

  /** Rejects if there is no pull request with this number. */
  async pull<T>(number: number, selection: string): Promise<T> {
    const pull = await this.find<T>('pullRequest', number, selection);
    if (pull === null) {
      throw this.connection.error(
        'refused',
        `has no pull request ${number} in ${this.owner}/${this.name}`,
      );
    }
    return pull;
  }

  async commit<T>(oid: string, selection: string): Promise<T | null> {
    const query = `object(oid: $oid) { ... on Commit { ${selection} } }`;
    return (await this.repository<{ object: T | null }>('$oid: GitObjectID!', query, { oid }))
      .repository.object;
  }

  /**
   * Reads a paged list of the object with this id and type. `first` is its first page, if an
   * earlier query had it.
   */
  all<Node>(id: string, type: string, list: List, first?: Page<Node> | null): Promise<Node[]> {
    if (first === null) return Promise.resolve([]);
    const query = `query($id: ID!, $after: String) { node(id: $id) { ... on ${type} { page: ${select(list, true)} } } }`;
    return collectNodes(
      async (after) =>
        (await this.query<{ node: { page: Page<Node> } }>(query, { id, after })).node.page,
      first,
    );
  }

  /**
   * Lists the open issues or pull requests, each with its version. A page costs one rate limit
   * point as long as `selection` has at most one nested list.
   * - `key` names this poll in the accounting of the rate limit.
   * - `relevant` reduces a node to the fields that its version covers. Their `updatedAt` must be
   *   the time of their latest change.
   */
  async poll<Node extends { readonly updatedAt: string }>(
    key: string,
    [field, filter, selection]: List,
    relevant: (node: Node) => { readonly updatedAt: string } = (node) => node,
  ): Promise<(readonly [Node, string])[]> {
    const size = Date.now() < this.#smallPagesUntil ? SMALL_PAGE_SIZE : PAGE_SIZE;
    const list = select(
      [field, `first: ${size}, states: [OPEN] ${filter}`, `updatedAt ${selection}`],
      true,
    );
    let total = 0;
    let listedAtMs: number | undefined;
    const nodes = await collectNodes(async (after) => {
      const { repository, share } = await this.repository<{ page: Page<Node> }>(
        '$after: String',
        `page: ${list}`,
        { after },
      );
      total += share;
      listedAtMs ??= this.connection.serverTimeMs;
      return repository.page;
    }).catch((error: unknown) => {
      if (connectionError(error)?.code === 'unavailable') {
        this.#smallPagesUntil = Date.now() + SMALL_PAGES_MS;
      }
      throw error;
    });
    this.connection.recordPoll(key, total);
    // Timestamps have whole seconds, so a second change within the same second could go unnoticed.
    // The version therefore includes whether the change is very recent, which makes it change once
    // more at a later poll.
    return nodes.map((node) => {
      const content = relevant(node);
      return [
        node,
        digest([content, listedAtMs! - Date.parse(content.updatedAt) < TIMESTAMP_RESOLUTION_MS]),
      ];
    });
  }

  /**
   * Fetches the edit history of these texts, and returns a function that gives the author and the
   * editors of each.
   */
  async authors(texts: readonly GitHubText[]): Promise<(text: GitHubText) => string[]> {
    const editors = new Map<string, string[]>();
    const edited = texts.filter(({ lastEditedAt }) => lastEditedAt !== null).map(({ id }) => id);
    const query = `query($ids: [ID!]!) { nodes(ids: $ids) { id ... on Comment { ${select(EDITS)} } } }`;
    while (edited.length > 0) {
      type Edited = { id: string; userContentEdits: Page<{ editor: Actor }> | null };
      for (const node of (
        await this.query<{ nodes: Edited[] }>(query, { ids: edited.splice(0, PAGE_SIZE) })
      ).nodes) {
        const edits = await this.all(node.id, 'Comment', EDITS, node.userContentEdits);
        editors.set(
          node.id,
          edits.length === 0 ? [''] : edits.map(({ editor }) => actorAccount(editor)),
        );
      }
    }
    return ({ id, author }) => [...new Set([actorAccount(author), ...(editors.get(id) ?? [])])];
  }

  /**
   * Whether Skein's account wrote it. GitHub does not document `viewerDidAuthor` for apps, so an
   * app also compares names.
   */
  isOwn({ viewerDidAuthor, author }: Pick<GitHubText, 'viewerDidAuthor' | 'author'>): boolean {
    return viewerDidAuthor || actorAccount(author) === this.installation?.account;
  }

  /**
   * Updates the one of `comments` that has the key of `body`, below `updatePath`, or else posts a
   * new one to `createPath`.
   */
  async writeComment(
    comments: readonly GitHubComment[],
    body: string,
    createPath: string,
    updatePath = '/issues/comments',
  ): Promise<void> {
    const existing = comments.find(
      (each) => this.isOwn(each) && commentKey(each.body) === commentKey(body),
    );
    if (existing === undefined) {
      await this.request('POST', createPath, { body });
    } else if (normalize(existing.body) !== normalize(body)) {
      await this.request('PATCH', `${updatePath}/${existing.fullDatabaseId}`, { body });
    }
  }
}

/** The address of the REST API of the server with these web pages. */
export function apiRoot(server: string): string {
  return /^https:\/\/(github\.com|[^./]+\.ghe\.com)$/.test(server)
    ? server.replace('//', '//api.')
    : `${server}/api/v3`;
}

/** Whether a query failed because the token lacks a permission. */
export function isForbidden(error: unknown): boolean {
  return (
    connectionError(error)?.code === 'refused' &&
    /Resource not accessible/.test((error as Error).message)
  );
}

/**
 * The account name of an actor, or the empty string if it is unknown. GraphQL omits the `[bot]`
 * suffix that tells an app from a user, so it is added. A mannequin is a placeholder for an
 * imported account.
 */
export function actorAccount(actor: Actor): string {
  if (actor === null || actor.__typename === 'Mannequin') return '';
  const login = actor.login.toLowerCase();
  return actor.__typename === 'Bot' && !login.endsWith('[bot]') ? `${login}[bot]` : login;
}

export function toComment(text: GitHubText, authors: readonly string[]): Comment {
  return { id: text.id, text: text.body, authors, at: Date.parse(text.createdAt) };
}
