/**
 * The declarative definition of an API route. The server, the OpenAPI document and the access tests
 * all derive from it.
 */
import type { Static, TObject, TSchema } from 'typebox';
import type { Person, Role } from './person.ts';
import type { ApiContext } from './context.ts';
import type { ServerEvent } from './events.ts';
import type { Http } from './request.ts';

export const API_PREFIX = '/api/v1';

export interface ApiRequest<P = unknown, Q = unknown, H = unknown, B = unknown> {
  readonly context: ApiContext;
  readonly person: Person;
  readonly params: P;
  readonly query: Q;
  readonly headers: H;
  readonly body: B;
  /** Aborted when the client leaves or the server closes. */
  readonly signal: AbortSignal;
  /** Throws unless the caller also has this role, and the passkey that it may require. */
  readonly authorize: (role: Role) => Promise<void>;
  /** For `http.status()` and `http.header()`. */
  readonly http: Http;
}

/**
 * A route without its handler. The type parameters are the schemas of its path parameters, query,
 * headers, body and response.
 */
interface Operation<P, Q, H, B, R> {
  /** The OpenAPI operation id, such as `sendMessage`. */
  readonly id: string;
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /**
   * The path below `/api/v1`, such as `/fleets/:fleet`. A client percent-encodes a slash in a
   * parameter.
   */
  readonly path: string;
  readonly summary: string;
  /**
   * The role that the caller needs. With `anyone`, which is meant for webhooks, there is no
   * authentication, and the handler must check a secret of its own. The query is then ignored,
   * because a webhook's sender may add parameters. `user` is the holder of a user token, and
   * belongs only in `USER_TOKEN_ROUTES`.
   */
  readonly role: Role | 'anyone' | 'user';
  readonly params?: P;
  /**
   * The schema of the query. Values are converted to the numbers, booleans and arrays that it asks
   * for.
   */
  readonly query?: Q;
  /** The schema of the headers, by lower-case name. */
  readonly headers?: H;
  /** The schema of the JSON body. An empty body counts as `{}`. */
  readonly body?: B;
  /** The size limit of the body. Default: 1 MiB. */
  readonly bodyBytesMax?: number;
  /** The media types of a body that the handler reads itself, with `readBody`. */
  readonly consumes?: readonly string[];
  /** The schema of the JSON response, or of each event of a stream. */
  readonly response: R;
  /**
   * The HTTP statuses of a successful response. The first is sent unless the handler sets another.
   * Default: 200.
   */
  readonly statuses?: readonly (200 | 201 | 202)[];
}

type Inferred<S> = S extends TSchema ? Static<S> : undefined;
type Frozen<T> = T extends object ? { readonly [K in keyof T]: Frozen<T[K]> } : T;
type Handler<P, Q, H, B, T> = (
  request: ApiRequest<Inferred<P>, Inferred<Q>, Inferred<H>, Inferred<B>>,
) => T | Promise<T>;
type Fields = TObject | undefined;

export interface Route extends Operation<Fields, Fields, Fields, TSchema | undefined, TSchema> {
  /** The polling interval in milliseconds, if clients can watch the response. See `route`. */
  readonly live?: number;
  /** Set if the handler returns server-sent events. See `streamRoute`. */
  readonly streams?: true;
  handle(request: ApiRequest): unknown;
}

export function matchesPath(one: Route, path: string): boolean {
  return new RegExp(`^${API_PREFIX}${one.path.replaceAll(/:\w+/g, '[^/]+')}$`).test(path);
}

/**
 * Defines a route that answers with JSON.
 *
 * With `live`, a client that accepts `text/event-stream` gets the response again whenever it
 * changes. The handler is then polled at most every `live` milliseconds. All clients of one URL
 * share that poll, so the handler must not use `person`, `headers` or `http`.
 */
export function route<
  R extends TSchema,
  P extends Fields = undefined,
  Q extends Fields = undefined,
  H extends Fields = undefined,
  B extends TSchema | undefined = undefined,
>(
  spec: Operation<P, Q, H, B, R> & {
    readonly live?: number;
    readonly handle: Handler<P, Q, H, B, Frozen<Static<R>>>;
  },
): Route {
  return spec;
}

/**
 * A route that answers with server-sent events. The next event is pulled only when the client has
 * taken the last one. An error of `handle` becomes an HTTP error, and an error of the iterable
 * becomes a last event named `problem`. The iterable must end when `signal` is aborted.
 */
export function streamRoute<
  R extends TSchema,
  P extends Fields = undefined,
  Q extends Fields = undefined,
  H extends Fields = undefined,
>(
  spec: Operation<P, Q, H, undefined, R> & {
    readonly handle: Handler<P, Q, H, undefined, AsyncIterable<ServerEvent<Frozen<Static<R>>>>>;
  },
): Route {
  return { ...spec, streams: true } as unknown as Route;
}
