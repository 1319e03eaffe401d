/**
 * Lists the hosts of a state directory, running or stopped, under the names that `skein verify`
 * gives them. Runs are not included.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Alert } from '../core/governance/index.ts';
import { StoreError } from '../core/ports/store.ts';
import { HaltRecordError, HaltRegister } from '../runtime/embedded/halt/register.ts';
import type { MetricSample } from '../runtime/embedded/metrics.ts';
import { witnessPath } from '../runtime/embedded/places.ts';
import { readStoreStatus } from '../runtime/embedded/store/reading.ts';
import { readWitness } from '../runtime/embedded/store/ledger/witness.ts';
import { hostId } from './host-address.ts';
import { askHost } from './host-commands.ts';

export interface StoredHost {
  /** `host/<realm>/<name>`, or `host/<realm>/<id>` if its name is not recorded. */
  readonly label: string;
  readonly realm: string;
  readonly id: string;
  /** The path of its store. */
  readonly store: string;
  /** The process that has the store open, or null. */
  readonly pid: number | null;
  /** Whether the host's process exited without closing the store. */
  readonly wasKilled: boolean;
  /** The time of its last commit. */
  readonly asOf: number;
}

/**
 * Returns the hosts sorted by label. `unreadable` has one message for each store that cannot be
 * read.
 */
export function listHosts(home: string): {
  readonly hosts: readonly StoredHost[];
  readonly unreadable: readonly string[];
} {
  const unreadable: string[] = [];
  const attempt = <T>(read: () => T): T | null => {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      unreadable.push(error.message);
      return null;
    }
  };
  const directory = join(home, 'hosts');
  if (!existsSync(directory)) return { hosts: [], unreadable };
  const logs = attempt(() => readWitness(witnessPath(home)))?.logs ?? [];
  const labels = new Map([
    ...labelsFromHaltRecord(home),
    ...logs.map(({ origin, name }) => [origin.slice(origin.lastIndexOf('/') + 1), name] as const),
  ]);
  const hosts = readdirSync(directory).flatMap((id): StoredHost[] => {
    const store = join(directory, id, 'store.db');
    const info = existsSync(store) ? attempt(() => readStoreStatus(store)) : null;
    // Skip the stores that belong to no host: the policy ledger (realm `policy`) and the records of
    // `skein a2a` (realm `default`, without a label).
    if (info === null || isBareStore(info.realm, id)) return [];
    const { realm, opened, asOf } = info;
    const pid = opened?.alive === true ? opened.pid : null;
    return [
      {
        label: labels.get(id) ?? `host/${realm}/${id}`,
        realm,
        id,
        store,
        pid,
        wasKilled: opened?.alive === false,
        asOf,
      },
    ];
  });
  return { hosts: hosts.toSorted((a, b) => (a.label < b.label ? -1 : 1)), unreadable };

  function isBareStore(realm: string, id: string): boolean {
    return realm === 'policy'
      ? labels.get(id) === 'policy'
      : realm === 'default' && !labels.has(id);
  }
}

/**
 * Returns pairs of host id and label from the halt record, the shared log of halt orders in which
 * running hosts register. Labels usually come from the witness's list of ledgers, but a host
 * appears there only after its first checkpoint.
 */
function labelsFromHaltRecord(home: string): readonly (readonly [string, string])[] {
  let register: HaltRegister | null = null;
  try {
    register = new HaltRegister({ path: join(home, 'halt.db'), readOnly: true });
    return register.present().flatMap(({ who }) => {
      const [, realm, name] = /^host ([\w-]+)\/(.+)$/s.exec(who) ?? [];
      return realm === undefined ? [] : [[hostId(realm, name!), `host/${realm}/${name}`] as const];
    });
  } catch (error) {
    if (!(error instanceof HaltRecordError)) throw error;
    return []; // fall back to ids; the commands that read halts report this error
  } finally {
    register?.close();
  }
}

export interface HostHealth {
  readonly measured: readonly MetricSample[];
  readonly alerts: readonly Alert[];
  /** Why the host has stopped permanently although its process is alive, or null. */
  readonly failure: string | null;
}

/** Asks a host for its metrics and alerts. Returns null if it is not running or does not answer. */
export async function fetchHostHealth({ pid, store }: StoredHost): Promise<HostHealth | null> {
  const answer = pid === null ? null : await askHost(store, { verb: 'metrics' });
  return answer === null ||
    typeof answer === 'string' ||
    !Array.isArray((answer as Partial<HostHealth>).measured)
    ? null
    : { alerts: [], failure: null, ...(answer as unknown as Pick<HostHealth, 'measured'>) };
}
