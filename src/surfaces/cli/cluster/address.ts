/**
 * Reads the command-line flags and environment variables that locate a cluster. Error messages
 * never quote a URL, because it may contain a password.
 */
import type { ClusterOptions } from '../../../features/fleet/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import type { Pair } from '../../shared/flag-types.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { Surface } from '../../shared/surface.ts';
import { readSecurityOptions, findClusterOnlyVariable } from './security-variables.ts';

const HELP = 'skein help up';

/**
 * Reads `--store` and `--nats`, or their environment variables. Returns null if no store is given.
 */
export function readClusterAddress(
  flags: Parsed,
  surface: Surface,
): Outcome<
  | ({ readonly store: string; readonly nats?: string } & Pick<
      ClusterOptions,
      'security' | 'regionStores'
    >)
  | null
> {
  const store = flags.text('store') ?? variable(surface, 'SKEIN_STORE');
  const nats = flags.text('nats') ?? variable(surface, 'SKEIN_NATS');
  const security = readSecurityOptions(surface);
  const regions = readRegionStores(flags, surface);
  if (!regions.ok) return regions;
  const regionStores = regions.value === null ? {} : { regionStores: regions.value };
  if (store !== null) {
    return {
      ok: true,
      value: {
        store,
        ...regionStores,
        ...(nats === null ? {} : { nats }),
        ...(security === null ? {} : { security }),
      },
    };
  }
  if (flags.text('nats') === null) return { ok: true, value: null };
  return usage('--nats requires --store', 'pass --store postgres://..., or set SKEIN_STORE');
}

/**
 * Reads the database URL of each region from `--region-store`, or else from the space-separated
 * `SKEIN_REGION_STORES`. Returns null if neither is set.
 */
export function readRegionStores(
  flags: Parsed,
  surface: Surface,
): Outcome<Readonly<Record<string, string>> | null> {
  const given = flags.all('region-store');
  const source = given.length > 0 ? '--region-store' : 'SKEIN_REGION_STORES';
  const urls = new Map<string, string>();
  for (const pair of given.length > 0 ? given : (variable(surface, source)?.match(/\S+/g) ?? [])) {
    const [, region, url] = /^([A-Za-z0-9][\w-]{0,63})=(.+)$/s.exec(pair) ?? [];
    if (region === undefined) {
      return usage(`${source} takes REGION=URL, such as eu=postgres://db.eu/skein`, HELP);
    }
    if (urls.has(region)) return usage(`${source} names the region ${region} twice`, HELP);
    urls.set(region, url!);
  }
  return { ok: true, value: urls.size === 0 ? null : Object.fromEntries(urls) };
}

/**
 * Reads the options of `skein up` that make the process a cluster node. Without `--store` or
 * `SKEIN_STORE`, the fleet is not clustered, and each of these options is an error. The exception
 * is the encryption key source, which applies either way.
 */
export function nodeOptions(flags: Parsed, surface: Surface): Outcome<ClusterOptions> {
  const address = readClusterAddress(flags, surface);
  if (!address.ok) return address;
  if (address.value === null) {
    const flag = ['node', 'lease-seconds', 'partitions'].find((name) => flags.text(name) !== null);
    const list = ['label', 'region-store'].find((name) => flags.all(name).length > 0);
    const set = ['SKEIN_NATS', 'SKEIN_REGION_STORES'].find(
      (name) => variable(surface, name) !== null,
    );
    const clusterOnlySetting =
      (flag ?? list) !== undefined
        ? `--${flag ?? list}`
        : (findClusterOnlyVariable(surface) ?? set);
    const { keySource } = readSecurityOptions(surface) ?? {};
    if (clusterOnlySetting === undefined) {
      return { ok: true, value: keySource === undefined ? {} : { security: { keySource } } };
    }
    return usage(
      `${clusterOnlySetting} is for a cluster, and requires --store`,
      'pass --store postgres://..., or set SKEIN_STORE',
    );
  }
  const node = flags.text('node') ?? variable(surface, 'SKEIN_NODE');
  const seconds = flags.number('lease-seconds');
  const partitions = flags.number('partitions');
  const value = {
    ...address.value,
    labels: Object.fromEntries(flags.values<Pair>('label')),
    ...(node === null ? {} : { node }),
    ...(seconds === null ? {} : { leaseMs: Math.round(seconds * 1000) }),
    ...(partitions === null ? {} : { partitions }),
  };
  return { ok: true, value };
}

function variable({ env }: Surface, name: string): string | null {
  return env[name] === '' ? null : (env[name] ?? null);
}
