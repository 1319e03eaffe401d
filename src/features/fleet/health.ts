/** The health endpoints of a process that runs a fleet. They stay up while the fleet reloads. */
import type { RequestListener } from 'node:http';
import { answerHealth, isAskedHere, type Readiness } from '../../runtime/embedded/health-server.ts';

export type { Readiness };

const UNASKED: Readiness = { status: 'ready', reasons: [] };

export interface Monitored {
  metrics(): Promise<string>;
  readiness(): Promise<Readiness>;
}

/** Answers `/metrics`, `/healthz` and `/readyz` on a server that listens on `host`. */
export function fleetProbes(host: string, fleet: Monitored): RequestListener {
  // Other machines name this one in ways that cannot be known here.
  const checksHost = host === '127.0.0.1' || host === 'localhost';
  return (request, response) => {
    const refuse = (code: number, error: string): void =>
      void response.writeHead(code, { 'content-type': 'application/json' }).end(`${JSON.stringify({ error })}\n`);
    const answer = async (): Promise<void> => {
      if (checksHost && !isAskedHere(request)) return refuse(421, 'the Host header must be 127.0.0.1 or localhost');
      const metrics = request.url === '/metrics' ? await fleet.metrics() : '';
      const readiness = request.url === '/readyz' ? await fleet.readiness() : UNASKED;
      if (
        !answerHealth(
          request,
          response,
          () => metrics,
          () => readiness,
        )
      )
        refuse(404, 'not found: the endpoints are GET /metrics, /healthz and /readyz');
    };
    answer().catch((error: Error) => refuse(503, error.message));
  };
}
