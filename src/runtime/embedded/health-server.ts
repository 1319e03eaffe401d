/**
 * `/metrics`, `/healthz` and `/readyz` for a Prometheus or a supervisor on the same machine. Listens on 127.0.0.1 alone, answers GET,
 * and only to who asked for this machine by a name of its own, so that no page in a browser can read it. Holds no state.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { createGuardedServer, refuseInJson } from './http-guard.ts';

/** ready: takes work. degraded: it does, and something is wrong. not-ready: nothing new starts. */
export interface Readiness {
  readonly status: 'ready' | 'degraded' | 'not-ready';
  readonly reasons: readonly string[];
}

export interface HealthServer {
  readonly address: string;
  close(): Promise<void>;
}

const CONNECTIONS_MAX = 32; // a scraper, a supervisor and some curious people
const REQUEST_MS_MAX = 5_000;

/** For a server that has more to do: false where something else was asked for. */
export function answerHealth(
  request: IncomingMessage,
  response: ServerResponse,
  metrics: () => string,
  readiness: () => Readiness,
): boolean {
  const answer = (code: number, type: string, body: string): true => {
    response.writeHead(code, { 'content-type': type, 'cache-control': 'no-store' }).end(body);
    return true;
  };
  const json = (code: number, value: unknown): true => answer(code, 'application/json', `${JSON.stringify(value)}\n`);
  if (request.method !== 'GET') return false;
  switch (request.url) {
    case '/metrics':
      return answer(200, 'text/plain; version=0.0.4; charset=utf-8', metrics());
    case '/healthz':
      return json(200, { status: 'alive' }); // who hangs does not answer
    case '/readyz': {
      const found = readiness();
      return json(found.status === 'not-ready' ? 503 : 200, found);
    }
    default:
      return false;
  }
}

/** Port 0 takes any that is free. Rejects with words for a person where the port is taken. */
export function serveHealth(port: number, metrics: () => string, readiness: () => Readiness): Promise<HealthServer> {
  const server = createGuardedServer({ host: '127.0.0.1', requestMsMax: REQUEST_MS_MAX }, (request, response) => {
    const refuse = (code: number, error: string): void => refuseInJson(response, code, error);
    if (request.method !== 'GET') return refuse(405, 'GET only');
    if (!answerHealth(request, response, metrics, readiness))
      refuse(404, 'not found: the endpoints are /metrics, /healthz and /readyz');
  });
  server.maxConnections = CONNECTIONS_MAX;
  return listen(server, port, '127.0.0.1');
}

/** Rejects with words for a person. */
export function listen(server: Server, port: number, host: string): Promise<HealthServer> {
  return new Promise((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => {
      const words =
        cause.code === 'EADDRINUSE'
          ? 'is in use: choose another port, or 0 for any free port'
          : `cannot be used: ${cause.message}`;
      reject(new Error(`port ${port} of ${host} ${words}`));
    });
    server.listen(port, host, () => {
      const { port: taken } = server.address() as { port: number };
      resolve({
        address: `http://${host.includes(':') ? `[${host}]` : host}:${taken}`,
        close: () =>
          new Promise((done) => {
            server.close(() => done());
            server.closeAllConnections();
          }),
      });
    });
  });
}
