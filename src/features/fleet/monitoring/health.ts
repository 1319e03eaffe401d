/** The health endpoints of a process that runs a fleet. They stay up while the fleet reloads. */
import type { RequestListener } from 'node:http';
import { handleHealthRequest, type Readiness } from '../../../runtime/embedded/health-server.ts';
import { refuseInJson } from '../../../runtime/embedded/http-guard.ts';

export type { Readiness };

const PLACEHOLDER_READINESS: Readiness = { status: 'ready', reasons: [] };

export interface Monitored {
  metrics(): Promise<string>;
  readiness(): Promise<Readiness>;
}

/**
 * Creates the listener for `/metrics`, `/healthz` and `/readyz`. Access control is left to the
 * server that mounts it.
 */
export function fleetProbes(fleet: Monitored): RequestListener {
  return (request, response) => {
    const answer = async (): Promise<void> => {
      const metrics = request.url === '/metrics' ? await fleet.metrics() : '';
      const readiness = request.url === '/readyz' ? await fleet.readiness() : PLACEHOLDER_READINESS;
      if (
        !handleHealthRequest(
          request,
          response,
          () => metrics,
          () => readiness,
        )
      ) {
        refuseInJson(
          response,
          404,
          'not found: the endpoints are GET /metrics, /healthz and /readyz',
        );
      }
    };
    // These endpoints may be unauthenticated, so the response does not reveal the cause.
    answer().catch(() => refuseInJson(response, 503, 'the fleet cannot report its state now'));
  };
}
