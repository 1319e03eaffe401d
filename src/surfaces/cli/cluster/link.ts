/** Connects a command to a cluster: the one that the flags name, else the one whose node has this home. */
import type { ClusterClient, ConnectClusterOptions } from '../../../features/fleet/cluster/client.ts';
import { readRecord } from '../../../features/fleet/cluster/home.ts';
import { messageOf, SkeinError } from '../../../core/kernel/index.ts';
import type { Outcome, Problem } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { homeOf } from '../../shared/home.ts';
import { type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { givenAddress, regionStoresOf } from './address.ts';
import { securityOf } from './security-variables.ts';

/** Null if the command is not about a cluster. Connects to nothing. */
export function clusterAddress(flags: Parsed, surface: Surface): Outcome<ConnectClusterOptions | null> {
  const found = homeOf(flags, surface);
  const [home, fleet] = [found.ok ? found.value : undefined, flags.text('fleet') ?? undefined];
  const given = givenAddress(flags, surface);
  if (!given.ok) return given;
  if (given.value !== null) return { ok: true, value: { ...given.value, fleet, home } };
  const regions = regionStoresOf(flags, surface);
  if (!regions.ok) return regions;
  try {
    const record = home === undefined ? null : readRecord(home, fleet);
    const security = { ...record?.security, ...securityOf(surface) };
    const regionStores = { ...record?.regionStores, ...regions.value };
    return {
      ok: true,
      value: record && { store: record.store, regionStores, nats: record.nats, security, fleet: record.fleet, home },
    };
  } catch (error) {
    return usage(messageOf(error), 'pass --fleet NAME');
  }
}

/** Runs `action` on the cluster. Null if there is none. A `Problem` or a `SkeinError` becomes the command's failure. */
export async function withCluster(
  flags: Parsed,
  surface: Surface,
  action: (link: ClusterClient, json: boolean) => Promise<ExitCode | Problem>,
): Promise<ExitCode | null> {
  const json = wantsJson(surface, flags.on('json'));
  const address = clusterAddress(flags, surface);
  if (!address.ok) return fail(surface, json, address.problem);
  if (address.value === null) return null;
  const { connectCluster } = await import('../../../features/fleet/cluster/client.ts');
  let link: ClusterClient | null = null;
  try {
    link = await connectCluster(address.value);
    const done = await action(link, json);
    return typeof done === 'number' ? done : fail(surface, json, done);
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    const kind = error.code === 'invalid-option' ? 'usage' : link === null ? 'missing' : 'refused';
    return fail(surface, json, { kind, what: error.message, details: [], next: kind === 'missing' ? 'skein doctor' : '' });
  } finally {
    await link?.close();
  }
}
