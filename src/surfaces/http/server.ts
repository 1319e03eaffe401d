/** Starts the HTTP server of `skein console` and `skein up --listen`. */
import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http';
import { getRequestListener } from '@hono/node-server';
import {
  callHostsDirectly,
  createGuardedServer,
  type GuardOptions,
  isLoopback,
  listen,
} from '../../platform/index.ts';
import { withoutBasePath } from './access/transport.ts';
import { type AppOptions, createApp, type Mount } from './app.ts';
import { type ContextOptions, openContext } from './context.ts';
import { ApiError } from './errors.ts';
import { MemberEndpoint } from './member-endpoint.ts';
import { OpenResponses } from './open-responses.ts';
import { isCallback } from './routes/messages/callbacks.ts';
import { ROUTES } from './routes/index.ts';
import { corsHeaders, userTokenOf } from './user-tokens/requests.ts';
import { USER_TOKEN_ROUTES } from './user-tokens/routes.ts';

export type { Mount };

const BODY_BYTES_MAX = 64 * 2 ** 20; // each route has a lower limit
/**
 * The error code for each status with which `createGuardedServer` refuses a request before it
 * reaches a route.
 */
const REFUSALS: Readonly<Record<number, string>> = {
  403: 'foreign-origin',
  413: 'payload-too-large',
  421: 'unknown-host',
  429: 'rate-limited',
};
const PROBE_PATHS: ReadonlySet<string | undefined> = new Set(['/metrics', '/healthz', '/readyz']);

export interface ServeOptions
  extends ContextOptions, Pick<AppOptions, 'access'>, Partial<Omit<AppOptions, 'access'>> {
  readonly host: string;
  readonly port: number;
  /** Answers `/metrics`, `/healthz` and `/readyz`, which need no credentials. */
  readonly probes?: RequestListener;
}

export interface ApiServer {
  /** Such as `http://127.0.0.1:4100`. */
  readonly origin: string;
  /** The URL for opening the console. It may contain a secret token. */
  readonly url: string;
  readonly server: Server;
  close(): Promise<void>;
}

/** Rejects with a message for the user if the address cannot be used. */
export async function serveApi(options: ServeOptions): Promise<ApiServer> {
  const { surface, access, probes, routes = ROUTES, mounts = [] } = options;
  const context = openContext({ ...options, basePath: access.guard.basePath });
  const onError =
    options.onError ??
    ((error: unknown) =>
      surface.stderr.write(
        `skein: a request failed: ${error instanceof Error ? error.stack : String(error)}\n`,
      ));
  const app = await createApp(context, { ...options, routes, onError, mounts });
  // Do not replace the global `Request` and `Response`, because a fleet's own code runs in this
  // process.
  const handleRequest = getRequestListener((request, env) => app.fetch(request, env), {
    overrideGlobalObjects: false,
  });
  const isProbe = (url: string | undefined): boolean =>
    probes !== undefined && PROBE_PATHS.has(url);
  const members = new MemberEndpoint(options.home, access, () => server, onError);
  // The guard checks the Host and Origin headers, the body size and the request rate before any
  // route runs.
  const guard: GuardOptions = {
    ...access.guard,
    host: options.host,
    bodyBytesMax: BODY_BYTES_MAX,
    // Skip the check of the Host header for health probes from other machines, and for webhook
    // callbacks. The host names by which a metrics scraper, a kubelet or a tunnel reaches this
    // machine cannot be known here.
    anyHost: (request) =>
      (isProbe(request.url) && !isLoopback(options.host)) || isCallback(request),
    cors: (request) =>
      members.cors(request) ?? corsHeaders(request, access.origins, USER_TOKEN_ROUTES),
    upgrade: members,
    refuse,
    onError,
  };
  const responses = new OpenResponses();
  const server: Server = createGuardedServer(guard, (request, response) => {
    responses.add(response);
    if (members.hasPath(request)) return members.refusePlain(request, response);
    return (isProbe(request.url) && userTokenOf(request) === null ? probes! : handleRequest)(
      request,
      response,
    );
  });
  server.prependListener(
    'request',
    (request: IncomingMessage) => (request.url = withoutBasePath(request.url!, access.guard)),
  );
  const listening = await listen(server, options.port, options.host);
  const stopDirectCalls = callHostsDirectly();
  const origin =
    access.guard.tls === null ? listening.address : listening.address.replace('http:', 'https:');
  return {
    origin,
    url: access.url(origin.replace(/\/\/(?:0\.0\.0\.0|\[::\]):/, '//localhost:')),
    server,
    async close() {
      members.close();
      server.close(); // accepts no more connections
      context.endWaits();
      await responses.finish();
      await listening.close();
      await context.close();
      stopDirectCalls();
    },
  };
}

function refuse(response: ServerResponse, status: number, message: string): void {
  const { problem } = new ApiError(status, REFUSALS[status] ?? 'internal', message);
  response
    .writeHead(status, { 'content-type': 'application/problem+json' })
    .end(JSON.stringify(problem));
}
