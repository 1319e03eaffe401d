/**
 * A client for one project on GitLab. Gitbeaker builds the REST requests and follows their pages,
 * and the connection sends them. A request that GitLab refuses rejects with a `GitLabRefusal`.
 */
import { ForgeError } from '../../../core/ports/forge-error.ts';
import { type Connection, graphqlErrors, type Reply } from './connection.ts';
import { queryError } from './graphql.ts';
import type { Upload } from './types.ts';

/** The options of a request for a whole list. */
export const ALL_PAGES = { perPage: 100 } as const;
/** The access level of the lowest role that can push. */
export const DEVELOPER = 30;
const PAGES_MAX = 2000;
const UPLOAD_PATH = /^(.*)\/uploads\/([0-9a-f]{32})\/([^/]+)$/;

/** What Skein uses of `@gitbeaker/core`: the methods of each resource. */
interface Methods {
  Branches: 'show';
  Commits: 'allMergeRequests' | 'allStatuses' | 'show';
  IssueLabelEvents: 'all';
  IssueLinks: 'all';
  IssueNotes: 'create' | 'edit';
  Issues: 'all' | 'edit' | 'show';
  IssueStateEvents: 'all';
  Jobs: 'all' | 'allPipelineBridges';
  MergeRequestApprovals: 'showConfiguration';
  MergeRequestDiscussions: 'addNote';
  MergeRequestNotes: 'create' | 'edit';
  MergeRequests:
    | 'all'
    | 'allDiffVersions'
    | 'cancelOnPipelineSuccess'
    | 'create'
    | 'edit'
    | 'merge'
    | 'show';
  MergeRequestStateEvents: 'all';
  MergeTrains: 'addMergeRequest';
  Metadata: 'show';
  PersonalAccessTokens: 'show';
  Pipelines: 'all';
  ProjectMembers: 'show';
  Projects: 'show';
  Repositories: 'compare';
  Users: 'all' | 'showCurrentUser';
}

type Resources = {
  readonly [Name in keyof Methods]: Record<Methods[Name], <T>(...args: unknown[]) => Promise<T>>;
};

export interface GitbeakerPackage {
  readonly Gitlab: new (options: object) => Resources;
}

interface RequestOptions {
  readonly searchParams?: Readonly<Record<string, string | number | boolean>>;
  readonly body?: object;
}

export type GitLabRefusal = ForgeError & { readonly status: number; readonly reason: string };
export type User = { readonly username: string } | null;

interface CurrentUser {
  readonly id: number;
  readonly username: string;
  readonly is_admin?: boolean;
}

export interface Project {
  readonly id: number;
  readonly visibility: string;
  readonly archived: boolean;
  readonly namespace: { readonly full_path: string };
  readonly issues_access_level: string;
  readonly merge_requests_access_level: string;
  readonly squash_option: string;
  /** `rebase_merge` is the semi-linear history. */
  readonly merge_method: 'merge' | 'rebase_merge' | 'ff';
  readonly only_allow_merge_if_pipeline_succeeds: boolean | null;
  /** Absent in the Free tier. */
  readonly merge_trains_enabled?: boolean;
}

/** A change of a label or of the state. */
export interface ResourceEvent {
  readonly id: number;
  readonly user: User;
  readonly created_at: string;
  readonly state?: string;
  readonly action?: 'add' | 'remove';
  readonly label?: { readonly name: string } | null;
}

export class GitLabApi {
  readonly connection: Connection;
  readonly server: string;
  /** The project's full path, such as `group/subgroup/name`. */
  readonly path: string;
  readonly rest: Resources;
  #user: { readonly token: string; readonly value: CurrentUser } | undefined;
  #projectId: number | undefined;
  #requests = 0;
  #requestsPerMinuteMax = Infinity;

  constructor({ Gitlab }: GitbeakerPackage, connection: Connection, server: string, path: string) {
    this.connection = connection;
    this.server = server;
    this.path = path;
    const requester =
      (root: string, method: string) => (endpoint: string, options: RequestOptions) =>
        this.#request(method, root.replace(/\/?$/, '/') + endpoint, options);
    this.rest = new Gitlab({
      host: server,
      queryTimeout: null,
      requesterFn: ({ url }: { url: string }) => ({
        get: requester(url, 'GET'),
        post: requester(url, 'POST'),
        put: requester(url, 'PUT'),
      }),
    });
  }

  /** The token's user. A rotated token may belong to another one. */
  async user(): Promise<CurrentUser> {
    const token = this.connection.token();
    if (this.#user?.token !== token) {
      this.#user = { token, value: await this.rest.Users.showCurrentUser<CurrentUser>() };
    }
    return this.#user.value;
  }

  async account(): Promise<string> {
    return userAccount(await this.user());
  }

  async project(): Promise<Project> {
    const project = await this.rest.Projects.show<Project>(this.path);
    this.#projectId = project.id;
    return project;
  }

  /**
   * The user's access level in the project, also through groups. 0 for someone who is not a member.
   */
  async accessLevel(userId: number): Promise<number> {
    const member = this.rest.ProjectMembers.show<{ access_level: number }>(this.path, userId, {
      includeInherited: true,
    });
    return (await unlessMissing(member))?.access_level ?? 0;
  }

  async query<T>(query: string, variables: object): Promise<T> {
    const reply = await this.#send('POST', `${this.server}/api/graphql`, { query, variables });
    const data = (reply.json as { data?: T } | null)?.data;
    if (graphqlErrors(reply.json).length > 0 || !data) {
      throw queryError(this.connection, reply.json);
    }
    return data;
  }

  /** Runs a poll, and records which share of the rate limit it used. */
  async measurePoll<T>(list: string, poll: () => Promise<T>): Promise<T> {
    const before = this.#requests;
    const result = await poll();
    this.connection.recordPoll(list, (this.#requests - before) / (this.#requestsPerMinuteMax * 60));
    return result;
  }

  /**
   * Implements `Tracker.download`. The web route of an upload takes no token, so the file comes
   * through the API.
   */
  async download(link: string, bytesMax: number): Promise<Upload | null> {
    const url = URL.parse(link, this.server);
    const [, place, secret, name] = UPLOAD_PATH.exec(url?.pathname ?? '') ?? [];
    if (
      url?.origin !== new URL(this.server).origin ||
      place === undefined ||
      /%2f|%5c/i.test(name!)
    ) {
      return null;
    }
    const prefix = new URL(this.server).pathname.replace(/\/$/, '');
    const [, id] =
      /^\/-\/project\/(\d+)$/.exec(place.startsWith(prefix) ? place.slice(prefix.length) : place) ??
      [];
    const isOwn =
      id === undefined
        ? place === '' ||
          place.replace(/\/-$/, '').toLowerCase() === `${prefix}/${this.path}`.toLowerCase()
        : Number(id) === (this.#projectId ?? (await this.project()).id);
    return isOwn
      ? this.connection.download(this.projectUrl(this.path, `uploads/${secret}/${name}`), bytesMax)
      : null;
  }

  projectUrl(project: string | number, path: string): string {
    return `${this.server}/api/v4/projects/${encodeURIComponent(project)}/${path}`;
  }

  async #request(
    method: string,
    url: string,
    { searchParams = {}, body }: RequestOptions,
  ): Promise<object> {
    if (Number(searchParams.page) > PAGES_MAX) {
      throw new ForgeError('refused', `a list has more than ${PAGES_MAX} pages`);
    }
    const query = new URLSearchParams(snakeCase(searchParams) as Record<string, string>).toString();
    const { status, headers, json } = await this.#send(
      method,
      query === '' ? url : `${url}?${query}`,
      body && snakeCase(body),
    );
    if (json === null && method === 'GET') {
      throw this.connection.error('unavailable', `sent an empty response (${status})`);
    }
    return { status, headers: Object.fromEntries(headers), body: json };
  }

  async #send(method: string, url: string, body: object | undefined): Promise<Reply> {
    const content =
      body === undefined
        ? {}
        : { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    this.#requests++;
    const reply = await this.connection.send(url, { method, ...content });
    this.#requestsPerMinuteMax =
      Number(reply.headers.get('ratelimit-limit')) || this.#requestsPerMinuteMax;
    const { status, json } = reply;
    if (status < 400) return reply;
    const reason = describeError(json);
    const request = `${method} ${new URL(url).pathname}`;
    throw Object.assign(this.connection.refusal(request, { status, json: { message: reason } }), {
      status,
      reason,
    });
  }
}

export function isRefusal(error: unknown, statuses: readonly number[]): error is GitLabRefusal {
  return error instanceof ForgeError && statuses.includes((error as GitLabRefusal).status);
}

export function isUnknownField(error: unknown, field: string): boolean {
  return error instanceof ForgeError && error.code === 'refused' && error.message.includes(field);
}

export function nullIfHidden(error: unknown): null {
  if (isRefusal(error, [403, 404])) return null;
  throw error;
}

/**
 * Returns null if the requested item does not exist. GitLab also answers 404 for a project that the
 * token can no longer see, and for an unknown route. Neither says anything about the item, so they
 * reject.
 */
export function unlessMissing<T>(request: Promise<T>): Promise<T | null> {
  return request.catch((error: unknown) => {
    if (
      isRefusal(error, [404]) &&
      /^404 (?!Project )(?:Not found|.+ Not Found)$/.test(error.reason)
    ) {
      return null;
    }
    throw error;
  });
}

/**
 * The account name in lower case, or the empty string if it is unknown. `ghost` inherits what a
 * deleted user wrote.
 */
export function userAccount(user: User): string {
  const name = user?.username.toLowerCase() ?? '';
  return name === 'ghost' ? '' : name;
}

export function lastEvent(
  events: readonly ResourceEvent[],
  matches: (event: ResourceEvent) => boolean,
): ResourceEvent | undefined {
  return events.toSorted((a, b) => a.id - b.id).findLast(matches);
}

/**
 * A `message` is a text, a list of texts, or lists by field. Rejected parameters and scopes come as
 * `error`.
 */
function describeError(json: unknown): string {
  const {
    message,
    error,
    error_description: description,
  } = (json ?? {}) as Record<string, unknown>;
  return [message, error, description, ...graphqlErrors(json).map((each) => each.message)]
    .flat()
    .filter(Boolean)
    .map((each) => (typeof each === 'string' ? each : JSON.stringify(each)))
    .join('; ');
}

function snakeCase(fields: object): object {
  return Object.fromEntries(
    Object.entries(fields).map(([key, value]) => [
      key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
      value,
    ]),
  );
}
