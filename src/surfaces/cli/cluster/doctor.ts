/**
 * The checks of `skein doctor` for a cluster. They change no data. A finding's state is `fit`
 * (passed), `less` (warning) or `missing` (failed).
 */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import {
  checkCluster,
  type CheckClusterOptions,
  type ClusterCheck,
} from '../../../features/fleet/cluster/checks.ts';
import { openDatabase } from '../../../features/fleet/cluster/client.ts';
import type { Finding } from '../../../operations/repo/index.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import { examineRegions } from './doctor-regions.ts';
import { examineEncryption } from './doctor-encryption.ts';
import { examineDatabase } from './doctor-database.ts';

const HOUR_MS = 3_600_000;
const NOTICE_MS_MAX = 14 * 24 * HOUR_MS;
const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
/**
 * Renames checks for the `about` field of a finding. In the released JSON document, `node` already
 * means Node.js and `settings` means skein.yaml.
 */
const ABOUT: Partial<Record<ClusterCheck['name'], string>> = {
  node: 'node name',
  settings: 'fleet',
  roster: 'nodes',
};

export async function examineCluster(
  options: CheckClusterOptions,
  now: number,
): Promise<Finding[]> {
  const checks = await checkCluster(options);
  const passed = (name: ClusterCheck['name']): boolean =>
    checks.some((one) => one.name === name && one.ok);
  const encrypted = checks.flatMap(({ encryptedFleet }) => encryptedFleet ?? []);
  const { tlsCa, tlsCert } = options.security ?? {};
  return [
    ...checks.map(({ name, ok, detail, advice }): Finding => ({
      about: ABOUT[name] ?? name,
      state: !ok ? 'missing' : advice === undefined ? 'fit' : 'less',
      what: detail,
      next: advice ?? '',
    })),
    ...(await Promise.all(encrypted.map((fleet) => examineEncryption(options, fleet)))).flat(),
    ...(passed('certificate')
      ? [...expiryWarning(tlsCert, 'first', now), ...expiryWarning(tlsCa, 'last', now)]
      : []),
    ...(passed('postgres')
      ? [...(await examineStore(options)), ...(await examineRegions(options))]
      : []),
  ];
}

async function examineStore({ store, security = {} }: CheckClusterOptions): Promise<Finding[]> {
  try {
    const database = await openDatabase(store, security, { connections: 1 });
    // oxlint-disable-next-line typescript/no-misused-promises -- `finally` awaits it
    return await examineDatabase(database).finally(() => database.close());
  } catch (error) {
    return [{ about: 'durability', state: 'missing', what: errorMessage(error), next: '' }];
  }
}

/**
 * Warns about a PEM file that expires soon. `endsWith` says which of its certificates counts: a
 * chain is unusable once the first one expires, and a CA bundle once the last one does. Issuers
 * renew short-lived certificates at half or two thirds of their lifetime, so the warning comes only
 * in the last quarter, and at most 14 days ahead.
 */
function expiryWarning(
  path: string | undefined,
  endsWith: 'first' | 'last',
  now: number,
): Finding[] {
  if (path === undefined) return [];
  const byExpiry = (readFileSync(path, 'utf8').match(PEM) ?? [])
    .map((pem) => new X509Certificate(pem))
    .map(({ validFromDate, validToDate }) => ({
      from: validFromDate.getTime(),
      to: validToDate.getTime(),
    }))
    .toSorted((a, b) => a.to - b.to);
  const ending = byExpiry.at(endsWith === 'first' ? 0 : -1);
  if (
    ending === undefined ||
    ending.to - now > Math.min(NOTICE_MS_MAX, (ending.to - ending.from) / 4)
  ) {
    return [];
  }
  const what = `the certificate ${path} expires soon, on ${new Date(ending.to).toISOString()}`;
  return [
    {
      about: 'certificate',
      state: 'less',
      what,
      next: 'replace the file; running nodes read it again',
    },
  ];
}
