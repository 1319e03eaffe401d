/** The health endpoints of a process that runs a fleet. They stay up while the fleet reloads. */
import type { RequestListener } from 'node:http';
import { answerHealth, type Readiness } from '../../runtime/embedded/health-server.ts';
import { refuseInJson } from '../../runtime/embedded/http-guard.ts';

export type { Readiness };

const UNASKED: Readiness = { status: 'ready', reasons: [] };

export interface Monitored {
  metrics(): Promise<string>;
  readiness(): Promise<Readiness>;
}

/** Answers `/metrics`, `/healthz` and `/readyz`, behind the guard of its server. */
export function fleetProbes(fleet: Monitored): RequestListener {
  return (request, response) => {
    const answer = async (): Promise<void> => {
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
        refuseInJson(response, 404, 'not found: the endpoints are GET /metrics, /healthz and /readyz');
    };
    // Anyone may ask, so the cause stays here.
    answer().catch(() => refuseInJson(response, 503, 'the fleet cannot report its state now'));
  };
}
