/** Turns the route table into a Hono app: authentication, validation, streams and errors. */
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import { Hono } from 'hono';
import type { ContentfulStatusCode } from 'hono/utils/http-status';
import { REQUEST_ENDED } from '../../features/fleet/client/abort.ts';
import { findAsset, PAGE_POLICY } from '../console/index.ts';
import type { Access } from './access/index.ts';
import type { Person, Role } from './person.ts';
import type { ApiContext } from './context.ts';
import { ApiError, notFound, type ProblemDetails, toProblemDetails } from './errors.ts';
import { formatEvent, type ServerEvent, toResponseStream } from './events.ts';
import { buildOpenApi } from './openapi.ts';
import { type Http, type HttpEnv, readFields, readJson, readQuery, violations } from './request.ts';
import { API_PREFIX, type ApiRequest, matchesPath, type Route } from './route.ts';
import { Snapshots } from './snapshots.ts';
import { maskFor } from './masking.ts';
import { toUserProblem, UserAdmission } from './user-tokens/admission.ts';
import { userTokenOf } from './user-tokens/requests.ts';
import { USER_TOKEN_ROUTES } from './user-tokens/routes.ts';

/** How often the credentials of an open request, such as a stream, are checked again. */
const RECHECK_MS = 30_000;
const ANONYMOUS: Person = { name: 'anonymous', roles: [], how: 'token' };
const HEADERS = new Map(
  Object.entries({
    'Content-Security-Policy': PAGE_POLICY,
    'X-Content-Type-Options': 'nosniff',
    'Referrer-Policy': 'no-referrer',
    'Cross-Origin-Opener-Policy': 'same-origin',
    'Cache-Control': 'no-store',
  }),
);

/**
 * What a `Mount` (below) receives in order to add its routes. Those routes run behind the
 * authentication middleware of `AppOptions.access`, and their errors are sent as RFC 9457 problem
 * details.
 */
export interface MountPoint {
  readonly app: Hono<HttpEnv>;
  readonly context: ApiContext;
  /** The origin that `--public-url` names. */
  readonly publicUrl: string | null;
  /** Authenticates a request and checks its role. Throws 401 or 403. */
  readonly admit: (http: Http, role: Role) => Promise<Person>;
  /**
   * Returns a signal that is aborted when the response ends, the client disconnects, or its
   * credentials expire.
   */
  readonly lifetime: (http: Http) => AbortSignal;
}

/** Adds the handlers of another protocol, outside `/api/v1`. */
export type Mount = (point: MountPoint) => void | Promise<void>;

export interface AppOptions {
  readonly access: Access;
  readonly routes: readonly Route[];
  readonly mounts: readonly Mount[];
  /** Receives the errors that clients see as 500. */
  readonly onError: (error: unknown) => void;
  /** Treats a response that violates its schema as an internal error. For tests. */
  readonly checkResponses?: boolean;
}

export async function createApp(context: ApiContext, options: AppOptions): Promise<Hono<HttpEnv>> {
  const { access, routes } = options;
  const app = new Hono<HttpEnv>();
  const point: MountPoint = {
    app,
    context,
    publicUrl: access.guard.publicUrl,
    async admit(http, role) {
      const person = await access.identify(http);
      if (person === null) {
        throw new ApiError(
          401,
          'unauthenticated',
          'the credentials are missing, invalid or expired',
          {
            next: 'send Authorization: Bearer TOKEN, or open the URL that the server printed',
            step: { action: 'sign-in' },
          },
        );
      }
      await access.authorize(person, role, http);
      return person;
    },
    lifetime: (http) => requestLifetime(http, access),
  };
  const serving: Serving = {
    ...options,
    context,
    snapshots: new Snapshots(),
    toProblem: toProblemDetails,
  };
  // A request with a user token never reaches the routes below, whatever is added to them.
  const userApp = createUserApp({ ...serving, toProblem: toUserProblem });
  app.use(async (http, next) => {
    http.env.outgoing.setHeaders(HEADERS);
    access.checkTransport(http);
    if (
      http.req.method === 'OPTIONS' &&
      http.env.outgoing.hasHeader('Access-Control-Allow-Origin')
    ) {
      return http.body(null, 204);
    }
    return userTokenOf(http.env.incoming) === null ? next() : userApp.fetch(http.req.raw, http.env);
  });
  access.install(app);
  for (const route of routes) {
    app.on(route.method, API_PREFIX + route.path, async (http) => {
      const person =
        route.role === 'anyone' ? ANONYMOUS : await point.admit(http, route.role as Role);
      return handleRoute(route, { http, person, signal: point.lifetime(http) }, serving);
    });
  }
  let document: object | undefined;
  app.get('/openapi.json', (http) =>
    http.json(
      (document ??= buildOpenApi(routes, context.surface.versions.skein, USER_TOKEN_ROUTES)),
    ),
  );
  for (const mount of options.mounts) await mount(point);
  // No route matched. Serve a static file of the console if there is one, and otherwise answer 404
  // or 405.
  app.all('*', async (http) => {
    const { method, path } = http.req;
    const asset =
      ['GET', 'HEAD'].includes(method) && !path.startsWith('/api/') ? await findAsset(path) : null;
    if (asset !== null) return http.body(asset.text, 200, { 'Content-Type': asset.type });
    await point.admit(http, 'viewer');
    const allowed = routes.filter((route) => matchesPath(route, path));
    if (allowed.length === 0) throw notFound(`there is no route ${path}; /openapi.json lists them`);
    http.header('Allow', allowed.map((route) => route.method).join(', '));
    throw new ApiError(405, 'method-not-allowed', `${path} does not accept ${method}`);
  });
  app.onError((error, http) => problemResponse(error, http, serving));
  return app;
}

interface Serving extends Pick<AppOptions, 'access' | 'onError' | 'checkResponses'> {
  readonly context: ApiContext;
  readonly snapshots: Snapshots;
  readonly toProblem: (error: unknown, report: (error: unknown) => void) => ProblemDetails;
}

/** The app for requests with a user token. It has only `USER_TOKEN_ROUTES`. */
function createUserApp(serving: Serving): Hono<HttpEnv> {
  const app = new Hono<HttpEnv>();
  const admission = new UserAdmission(serving.context);
  for (const route of USER_TOKEN_ROUTES) {
    app.on(route.method, API_PREFIX + route.path, async (http) =>
      handleRoute(route, { http, ...(await admission.admit(http)) }, serving),
    );
  }
  app.all('*', () => {
    throw new ApiError(403, 'forbidden', 'a user token cannot be used on this route');
  });
  app.onError((error, http) => problemResponse(error, http, serving));
  return app;
}

function problemResponse(error: unknown, http: Http, { toProblem, onError }: Serving): Response {
  // An error is not logged if the client has already disconnected.
  const problem = toProblem(error, http.env.outgoing.destroyed ? () => {} : onError);
  if (problem.status === 401) http.header('WWW-Authenticate', 'Bearer');
  if (problem.status === 503) http.header('Retry-After', '1');
  return http.body(JSON.stringify(problem), problem.status as ContentfulStatusCode, {
    'Content-Type': 'application/problem+json',
  });
}

/**
 * Validates an authenticated request, and calls the route's handler. The response has one of three
 * forms:
 * - If the route is `live` and the client accepts server-sent events, a stream that repeats the
 *   response whenever it changes.
 * - If the route `streams`, the handler's own events.
 * - Otherwise JSON.
 */
async function handleRoute(
  route: Route,
  { http, person, signal }: Pick<ApiRequest, 'http' | 'person' | 'signal'>,
  { context, snapshots, toProblem, ...options }: Serving,
): Promise<Response> {
  const request: ApiRequest = {
    context,
    person,
    signal,
    authorize: (role) => options.access.authorize(person, role, http),
    http,
    params: readFields(route.params, 'the path', (name) => http.req.param(name)),
    query: route.role === 'anyone' ? undefined : readQuery(http, route.query),
    headers: readFields(route.headers, 'a header', (name) => http.req.header(name)),
    body:
      route.body && route.consumes === undefined
        ? await readJson(http, route.body, route.bodyBytesMax)
        : undefined,
  };
  // For a caller who may only view, `mask` hides the encrypted fields of the response. It is null
  // for other callers.
  const mask =
    route.role === 'anyone' || route.role === 'user'
      ? null
      : maskFor(person, context, http.req.param('fleet'));
  const serialize = async (value: unknown): Promise<string> => {
    const json = JSON.stringify(mask === null ? value : await mask(value));
    const schemaViolations =
      options.checkResponses === true
        ? violations(withoutExtraFields(route.response), JSON.parse(json))
        : [];
    if (schemaViolations.length > 0) {
      throw new Error(
        `the response of ${route.id} violates its schema: ${schemaViolations.join('; ')}`,
      );
    }
    return json;
  };
  const problemEvent = (error: unknown, ended: AbortSignal): string =>
    formatEvent(
      'problem',
      JSON.stringify(toProblem(error, ended.aborted ? () => {} : options.onError)),
    );
  const stream = (chunks: AsyncIterable<string>): Response =>
    http.body(toResponseStream(chunks, ': heartbeat\n\n'), 200, {
      'Content-Type': 'text/event-stream',
      'X-Accel-Buffering': 'no',
    });

  // Clients with the same route, parameters and masking share one poll of the handler, every
  // `route.live` ms. `snapshots` sends them each change.
  if (
    route.live !== undefined &&
    http.req.header('accept')?.includes('text/event-stream') === true
  ) {
    const read = async (watched: AbortSignal): Promise<string> => {
      try {
        return formatEvent(
          'snapshot',
          await serialize(await route.handle({ ...request, signal: watched })),
        );
      } catch (error) {
        return problemEvent(error, watched);
      }
    };
    return stream(
      snapshots.watch(
        JSON.stringify([route.id, request.params, request.query, mask === null]),
        route.live,
        read,
        signal,
      ),
    );
  }
  // The token may have ended while the body was arriving.
  if (signal.reason instanceof ApiError) throw signal.reason;
  http.status(route.statuses?.[0] ?? 200);
  const result = await route.handle(request);
  if (route.streams !== true) return sendJson(http, await serialize(result));
  return stream(
    (async function* () {
      try {
        for await (const { event, id, data } of result as AsyncIterable<ServerEvent>) {
          yield formatEvent(event, data === undefined ? data : await serialize(data), id);
        }
      } catch (error) {
        // If the token has ended, the client is still there to be told.
        if (!signal.aborted || signal.reason instanceof ApiError) {
          yield problemEvent(signal.reason ?? error, signal);
        }
      }
    })(),
  );
}

/**
 * Writes JSON to Node's response, with the status and headers that the handler has set. As the body
 * of a `Response`, it would pass through a web stream, which costs more than the rest of a request.
 */
function sendJson(http: Http, json: string): Response {
  const { status, headers } = http.body(null);
  const content = { 'content-type': 'application/json', 'content-length': Buffer.byteLength(json) };
  http.env.outgoing.setHeaders(headers).writeHead(status, content).end(json);
  return RESPONSE_ALREADY_SENT;
}

/** A copy of the schema that also rejects undocumented fields. */
function withoutExtraFields(schema: object): object {
  return JSON.parse(JSON.stringify(schema), (_, part) =>
    part?.type === 'object' && part.properties !== undefined
      ? { additionalProperties: false, ...part }
      : part,
  );
}

/**
 * Returns a signal that is aborted when the response closes. Also closes the response if its
 * credentials become invalid.
 */
function requestLifetime(http: Http, access: Access): AbortSignal {
  const { outgoing } = http.env;
  if (outgoing.destroyed) return AbortSignal.abort();
  const ended = new AbortController();
  const recheck = async (): Promise<void> => {
    if ((await access.identify(http).catch(() => null)) === null) outgoing.destroy();
  };
  const timer = setInterval(() => void recheck(), RECHECK_MS);
  outgoing.once('close', () => {
    clearInterval(timer);
    ended.abort(REQUEST_ENDED);
  });
  return ended.signal;
}
