/**
 * The metrics and health endpoints of `skein console`. They cover the whole state directory, or the
 * cluster.
 */
import { readReadiness, scrapeMetrics } from '../../operations/index.ts';
import type { Mount } from './app.ts';

/**
 * `isLocal` says that only this machine can reach the server. Otherwise metrics need the viewer
 * role, and `/readyz` leaves out its reasons.
 */
export function monitoringMount(isLocal: boolean): Mount {
  return ({ app, context, admit }) => {
    const metrics = oneAtATime(() => scrapeMetrics(context.deployments));
    const readiness = oneAtATime(() => readReadiness(context.deployments));
    app.get('/healthz', (http) => http.json({ status: 'alive' }));
    app.get('/readyz', async (http) => {
      const { status, reasons } = await readiness();
      return http.json(
        { status, reasons: isLocal ? reasons : [] },
        status === 'not-ready' ? 503 : 200,
      );
    });
    app.get('/metrics', async (http) => {
      if (!isLocal) await admit(http, 'viewer');
      return http.text(await metrics(), 200, {
        'content-type': 'text/plain; version=0.0.4; charset=utf-8',
      });
    });
  };
}

/** Wraps `read` so that calls which arrive while one is in progress share its result. */
function oneAtATime<T>(read: () => Promise<T>): () => Promise<T> {
  let reading: Promise<T> | null = null;
  return () => (reading ??= read().finally(() => (reading = null)));
}
