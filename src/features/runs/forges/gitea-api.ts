/**
 * A client for one repository on Gitea's REST API, with the logic that its issues and pull requests
 * share. It reports the authors and possible editors of each text, so that the caller can decide
 * whether to trust it; the empty string is an unknown account.
 */
import { collectPages, type Connection, type Reply } from './connection.ts';
import { commentKey, isMarked, normalize } from './markers.ts';
import type { Comment } from './types.ts';

const PAGE_SIZE = 50;
const ACTIONS_USER_ID = -2;

export interface GiteaText {
  readonly id: number;
  readonly body: string;
  readonly user: { readonly id: number; readonly login: string } | null;
  /** Set for text that was migrated from another service. `user` is then not its author. */
  readonly original_author?: string;
  readonly created_at: string;
  readonly updated_at: string;
}

export interface TimelineEvent extends GiteaText {
  readonly type: string;
  readonly label: { readonly name: string } | null;
}

/**
 * The ids of an issue's edited comments, with 0 for its description. Null if that is unknown,
 * because Gitea shows it only for a public repository.
 */
type Edits = ReadonlySet<number> | null;

export class GiteaApi {
  readonly connection: Connection;
  /** `owner/name` */
  readonly repository: string;
  /** The address of the web pages. */
  readonly server: string;
  readonly #root: string;
  #pageSize: number | undefined;
  #identity: { readonly token: string; readonly account: string } | undefined;

  constructor(connection: Connection, server: string, repository: string) {
    this.connection = connection;
    this.repository = repository;
    this.server = server;
    this.#root = `${server}/api/v1`;
  }

  url(path: string): string {
    return `${this.#root}/repos/${this.repository}${path}`;
  }

  /** Sends a request. Rejects for an error status, unless it is `expected`. */
  request(
    method: string,
    path: string,
    body?: object,
    expected: readonly number[] = [],
  ): Promise<Reply> {
    return this.#send(method, this.url(path), body, expected);
  }

  async get<T>(path: string): Promise<T> {
    return this.#content(await this.request('GET', path)) as T;
  }

  async post<T>(path: string, body: object): Promise<T> {
    return this.#content(await this.request('POST', path, body)) as T;
  }

  /**
   * Reads a resource, or returns null if it does not exist. Gitea also answers 404 when the token
   * cannot see the repository, so a second request rules that out.
   */
  async find<T>(path: string): Promise<T | null> {
    const reply = await this.request('GET', path, undefined, [404]);
    if (reply.status !== 404) return this.#content(reply) as T;
    await this.get('/issues?limit=1');
    return null;
  }

  /**
   * Reads every item of a paged list. Gitea removes hidden items after paging, so a short page need
   * not be the last. The total in the header `x-total-count` shows whether more follow.
   * - `field`: the name of the array, if the response is an object.
   * - `hasGaps`: the list has no usable total, so it is read until a page is empty.
   * - `isOptional`: a 404 counts as an empty list.
   * - `endsAfter`: whether the pages after this item are of no interest.
   */
  async list<T>(
    path: string,
    options: {
      field?: string;
      hasGaps?: boolean;
      isOptional?: boolean;
      endsAfter?: (item: T) => Promise<boolean>;
    } = {},
  ): Promise<T[]> {
    const size = (this.#pageSize ??= await this.#readPageSize());
    const { field, hasGaps = false, isOptional = false } = options;
    const separator = path.includes('?') ? '&' : '?';
    const expected = isOptional ? [404] : [];

    return collectPages<T, number>(async (cursor) => {
      const page = cursor ?? 1;
      const pagePath = `${path}${separator}limit=${size}&page=${page}`;
      const reply = await this.request('GET', pagePath, undefined, expected);
      if (reply.status === 404) return [[], null];

      let json = reply.json;
      if (field !== undefined) json = (this.#content(reply) as Record<string, unknown>)[field];
      const items = (json ?? []) as T[];
      if (reply.text === '' || !Array.isArray(items)) {
        throw this.connection.error('unavailable', `sent no list for ${path}`);
      }

      // Gitea returns null in place of an item that it fails to load.
      const loaded = items.filter((item) => item !== null);
      const total = Number(reply.headers.get('x-total-count'));
      const hasMore = hasGaps ? items.length > 0 : items.length >= size || page * size < total;
      if (!hasMore) return [loaded, null];

      const last = loaded.at(-1);
      const endsHere = last !== undefined && (await options.endsAfter?.(last)) === true;
      return [loaded, endsHere ? null : page + 1];
    });
  }

  async account(): Promise<string> {
    const token = this.connection.token();
    if (this.#identity?.token === token) return this.#identity.account;
    const user = this.#content(await this.#send('GET', `${this.#root}/user`)) as GiteaText['user'];
    this.#identity = { token, account: authorAccount({ user }) };
    return this.#identity.account;
  }

  /** The events of an issue or a pull request, oldest first. */
  async timeline(number: number | string): Promise<TimelineEvent[]> {
    // A page can consist of hidden events, such as line comments, and then looks like the end.
    // Without a page number, Gitea ignores the limit and sends everything. A single event leaves
    // open whether this server does so.
    const path = `/issues/${number}/timeline`;
    const { json } = await this.request('GET', `${path}?limit=1`);
    const listed: (TimelineEvent | null)[] = Array.isArray(json) ? json : [];
    const events = listed.filter((event) => event !== null);
    if (events.length > 1) return events;

    const paged = await this.list<TimelineEvent>(path, { hasGaps: true });
    return paged.length > events.length ? paged : events;
  }

  /**
   * The accounts with write access. In an organisation, Gitea also lists the teams that can only
   * read pull requests.
   */
  async writers(): Promise<string[]> {
    const assignees = await this.get<GiteaText['user'][]>('/assignees');
    return assignees.map((user) => authorAccount({ user }));
  }

  /**
   * A comment that Skein wrote starts with a hidden marker, and `key` is the name in that marker.
   * It is undefined for others.
   */
  async withKeys<T extends GiteaText>(
    comments: readonly T[],
  ): Promise<(T & { readonly key: string | undefined })[]> {
    const account = await this.account();
    return comments.map((comment) => ({
      ...comment,
      key: authorAccount(comment) === account ? commentKey(comment.body) : undefined,
    }));
  }

  /** The conversation of an issue or a pull request. This list is not paged. */
  async comments(
    number: number | string,
  ): Promise<(GiteaText & { readonly key: string | undefined })[]> {
    return this.withKeys(await this.get<GiteaText[]>(`/issues/${number}/comments`));
  }

  /**
   * Adds a comment to the conversation, or updates `existing`, which may also be a line comment.
   */
  async writeComment(
    number: number | string,
    existing: GiteaText | undefined,
    body: string,
  ): Promise<void> {
    if (existing === undefined) {
      await this.post(`/issues/${number}/comments`, { body });
    } else if (normalize(existing.body) !== normalize(body)) {
      await this.request('PATCH', `/issues/comments/${existing.id}`, { body });
    }
  }

  async othersComments(number: number): Promise<GiteaText[]> {
    return (await this.comments(number)).filter((comment) => !isMarked(comment));
  }

  /**
   * Reads which of an issue's description and comments were edited. Only a route of the web
   * interface shows this, and it accepts no token. Call this after reading the texts, so that no
   * edit is missed.
   */
  async edits(number: number): Promise<Edits> {
    const url = `${this.server}/${this.repository}/issues/${number}/content-history/overview`;
    const overview = (await this.connection.readPublic(url)) as {
      editedHistoryCountMap?: object | null;
    } | null;
    const counts = overview?.editedHistoryCountMap ?? null;
    return counts === null ? null : new Set(Object.keys(counts).map(Number));
  }

  /**
   * The accounts that may have edited an issue's description.
   * - If `edits` is known: nobody, or one unknown account, because Gitea does not name the editor.
   * - Otherwise: every account with write access except the token's own, because any of them could
   *   have.
   */
  async descriptionEditors(edits: Edits): Promise<string[]> {
    if (edits !== null) return edits.has(0) ? [''] : [];
    const account = await this.account();
    return (await this.writers()).filter((writer) => writer !== account);
  }

  async #readPageSize(): Promise<number> {
    const settings = this.#content(await this.#send('GET', `${this.#root}/settings/api`)) as {
      max_response_items: number;
    };
    return Math.min(PAGE_SIZE, settings.max_response_items);
  }

  async #send(
    method: string,
    url: string,
    body?: object,
    expected: readonly number[] = [],
  ): Promise<Reply> {
    const headers = { accept: 'application/json', 'content-type': 'application/json' };
    const reply = await this.connection.send(url, {
      method,
      headers,
      body: body === undefined ? null : JSON.stringify(body),
    });
    if (reply.status < 400 || expected.includes(reply.status)) return reply;
    throw this.connection.refusal(`${method} ${new URL(url).pathname}`, reply);
  }

  #content({ json, status }: Reply): unknown {
    if (json === null) {
      throw this.connection.error('unavailable', `sent an empty response (${status})`);
    }
    return json;
  }
}

export function authorAccount({
  user,
  original_author = '',
}: Pick<GiteaText, 'user' | 'original_author'>): string {
  if (user?.id === ACTIONS_USER_ID) return `${user.login.toLowerCase()}[bot]`;
  const isUnknown = user === null || user.id <= 0 || original_author !== '';
  return isUnknown ? '' : user.login.toLowerCase();
}

/** The account that last reopened an issue or a pull request, if any of these events did. */
export function lastReopening(events: readonly TimelineEvent[]): { reopenedBy?: string } {
  const event = events.findLast(({ type }) => type === 'reopen');
  return event === undefined ? {} : { reopenedBy: authorAccount(event) };
}

/**
 * Converts a comment. An edited comment also gets an unknown author, because anyone with write
 * access can edit it and Gitea does not reveal who did.
 */
export function toComment(text: GiteaText, edits: Edits): Comment {
  const isEdited = edits?.has(text.id) ?? text.updated_at !== text.created_at;
  const editors = isEdited ? [''] : [];
  return {
    id: `comment-${text.id}`,
    text: text.body,
    authors: [authorAccount(text), ...editors],
    at: Date.parse(text.created_at),
  };
}
