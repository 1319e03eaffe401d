/**
 * Serves `/metrics`, `/healthz` and `/readyz` for Prometheus or a service manager on the same
 * machine. It listens only on 127.0.0.1, accepts only GET, and requires a loopback Host header, so
 * a web page cannot read it through DNS rebinding.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { createGuardedServer, refuseInJson } from './http-guard.ts';

/**
 * `ready` accepts work, `degraded` accepts work despite a problem, and `not-ready` starts nothing
 * new.
 */
export interface Readiness {
  readonly status: 'ready' | 'degraded' | 'not-ready';
  readonly reasons: readonly string[];
}

export interface HealthServer {
  readonly address: string;
  close(): Promise<void>;
}

const CONNECTIONS_MAX = 32; // enough for a scraper, a service manager and a few users
const REQUEST_MS_MAX = 5_000;

/**
 * Handles a health endpoint, also within a larger server. Returns false if the request is for
 * something else.
 */
export function handleHealthRequest(
  request: IncomingMessage,
  response: ServerResponse,
  metrics: () => string,
  readiness: () => Readiness,
): boolean {
  const respond = (code: number, type: string, body: string): true => {
    response.writeHead(code, { 'content-type': type, 'cache-control': 'no-store' }).end(body);
    return true;
  };
  const json = (code: number, value: unknown): true =>
    respond(code, 'application/json', `${JSON.stringify(value)}\n`);
  if (request.method !== 'GET') return false;
  switch (request.url) {
    case '/metrics':
      return respond(200, 'text/plain; version=0.0.4; charset=utf-8', metrics());
    case '/healthz':
      return json(200, { status: 'alive' }); // a hung process fails this check by not responding
    case '/readyz': {
      const found = readiness();
      return json(found.status === 'not-ready' ? 503 : 200, found);
    }
    default:
      return false;
  }
}

/**
 * Starts the server. Port 0 picks a free port. Rejects with a readable message if the port is in
 * use.
 */
export function serveHealth(
  port: number,
  metrics: () => string,
  readiness: () => Readiness,
): Promise<HealthServer> {
  const server = createGuardedServer(
    { host: '127.0.0.1', requestMsMax: REQUEST_MS_MAX },
    (request, response) => {
      const refuse = (code: number, error: string): void => refuseInJson(response, code, error);
      if (request.method !== 'GET') return refuse(405, 'GET only');
      if (!handleHealthRequest(request, response, metrics, readiness)) {
        refuse(404, 'not found: the endpoints are /metrics, /healthz and /readyz');
      }
    },
  );
  server.maxConnections = CONNECTIONS_MAX;
  return listen(server, port, '127.0.0.1');
}

/** Starts listening. Rejects with a readable message if the port cannot be used. */
export function listen(server: Server, port: number, host: string): Promise<HealthServer> {
  return new Promise((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => {
      const problem =
        cause.code === 'EADDRINUSE'
          ? 'is in use: choose another port, or 0 for any free port'
          : `cannot be used: ${cause.message}`;
      reject(new Error(`port ${port} of ${host} ${problem}`));
    });
    server.listen(port, host, () => {
      const { port: boundPort } = server.address() as { port: number };
      resolve({
        address: `http://${host.includes(':') ? `[${host}]` : host}:${boundPort}`,
        close: () =>
          new Promise((done) => {
            server.close(() => done());
            server.closeAllConnections();
          }),
      });
    });
  });
}
