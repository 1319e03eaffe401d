/** The listening server of `skein console` and `skein up --listen`. */
import { createServer, type RequestListener, type Server } from 'node:http';
import { getRequestListener } from '@hono/node-server';
import { listen } from '../../platform/index.ts';
import { type AppOptions, createApp, type Mount } from './app.ts';
import { mountConsoleRoutes } from './console-routes.ts';
import { type ContextOptions, openContext } from './context.ts';
import { ROUTES } from './routes/index.ts';

export type { Mount };

const REQUEST_MS_MAX = 30_000; // for receiving a request, not for answering it
const PROBES: ReadonlySet<string | undefined> = new Set(['/metrics', '/healthz', '/readyz']);

export interface ServeOptions extends ContextOptions, Pick<AppOptions, 'access'>, Partial<Omit<AppOptions, 'access'>> {
  readonly host: string;
  readonly port: number;
  /** Answers `/metrics`, `/healthz` and `/readyz`, which need no credentials. */
  readonly probes?: RequestListener;
}

export interface ApiServer {
  /** Such as `http://127.0.0.1:4100`. */
  readonly origin: string;
  /** The console's address, with a secret. */
  readonly url: string;
  readonly server: Server;
  close(): Promise<void>;
}

/** Rejects with a message for the user if the address cannot be used. */
export async function serveApi(options: ServeOptions): Promise<ApiServer> {
  const { surface, access, probes, routes = ROUTES, mounts = [] } = options;
  const context = openContext(options);
  const onError =
    options.onError ??
    ((error: unknown) =>
      surface.stderr.write(`skein: a request failed: ${error instanceof Error ? error.stack : String(error)}\n`));
  const app = await createApp(context, { ...options, routes, onError, mounts: [mountConsoleRoutes, ...mounts] });
  // A fleet's own code runs in this process, and must keep the standard Request and Response.
  const answer = getRequestListener((request, env) => app.fetch(request, env), { overrideGlobalObjects: false });
  const server = createServer({ requestTimeout: REQUEST_MS_MAX }, (request, response) => {
    if (probes !== undefined && PROBES.has(request.url)) probes(request, response);
    else answer(request, response).catch(() => response.destroy());
  });
  const listening = await listen(server, options.port, options.host);
  return {
    origin: listening.address,
    url: access.url(listening.address.replace(/\/\/(?:0\.0\.0\.0|\[::\]):/, '//localhost:')),
    server,
    async close() {
      await listening.close();
      await context.close();
    },
  };
}
