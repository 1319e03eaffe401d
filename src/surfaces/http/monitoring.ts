/** The metrics and health endpoints of `skein console`. They cover the whole state directory, or the cluster. */
import { messageOf } from '../../core/kernel/index.ts';
import { healthOf, listHosts } from '../../platform/home-hosts.ts';
import type { Mount } from './app.ts';
import type { ApiContext } from './context.ts';
import { ApiError } from './errors.ts';
import type { Person } from './person.ts';

const SCRAPER: Person = { name: 'prometheus', roles: ['viewer'], how: 'token' };

interface Readiness {
  readonly status: 'ready' | 'degraded' | 'not-ready';
  readonly reasons: readonly string[];
}

/** `isLocal`: only this machine can reach the server. Otherwise metrics and reasons are for viewers only. */
export function monitoringMount(isLocal: boolean): Mount {
  return ({ app, context, admit }) => {
    const [metrics, readiness] = [oneAtATime(() => metricsOf(context)), oneAtATime(() => readinessOf(context))];
    app.get('/healthz', (http) => http.json({ status: 'alive' }));
    app.get('/readyz', async (http) => {
      const { status, reasons } = await readiness();
      return http.json({ status, reasons: isLocal ? reasons : [] }, status === 'not-ready' ? 503 : 200);
    });
    app.get('/metrics', async (http) => {
      if (!isLocal) await admit(http, 'viewer');
      return http.text(await metrics(), 200, { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' });
    });
  };
}

async function metricsOf(context: ApiContext): Promise<string> {
  const isEmpty = async (): Promise<boolean> =>
    listHosts(context.home).hosts.length === 0 &&
    (await context.clusterFleets()).length === 0 &&
    ((await (await context.repository())?.list()) ?? []).length === 0;
  try {
    return (await context.command<{ readonly text: string }>(SCRAPER, ['metrics', '--json'])).text;
  } catch (error) {
    if (error instanceof ApiError && (await isEmpty())) return '';
    throw error;
  }
}

async function readinessOf(context: ApiContext): Promise<Readiness> {
  const { hosts, unreadable } = listHosts(context.home);
  try {
    await (await context.cluster())?.nodes();
  } catch (error) {
    return { status: 'not-ready', reasons: [messageOf(error)] };
  }
  const ofHosts = hosts
    .filter(({ pid }) => pid !== null)
    .map(async (host) => {
      const health = await healthOf(host);
      if (health === null) return [`${host.label} does not answer`];
      const alerts = health.alerts.map(({ rule, detail }) => `${host.label}: ${rule}: ${detail}`);
      return health.failure === null ? alerts : [`${host.label} has failed: ${health.failure}`];
    });
  const reasons = [...unreadable, ...(await Promise.all(ofHosts)).flat()];
  return { status: reasons.length === 0 ? 'ready' : 'degraded', reasons };
}

/** Requests that arrive while one is being answered share its answer. */
function oneAtATime<T>(read: () => Promise<T>): () => Promise<T> {
  let reading: Promise<T> | null = null;
  return () => (reading ??= read().finally(() => (reading = null)));
}
