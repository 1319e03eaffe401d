/**
 * Lists and retires the shards of a state directory for `skein shards`. Running shards are queried over their command sockets,
 * and the others are read from their stores. Here a "fleet" is a group of shards, and its name is the realm of their hosts.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import * as fleet from '../../core/contracts/fleet.ts';
import { errorMessage } from '../../core/kernel/errors.ts';
import { askHost } from '../../platform/host-commands.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import { readStoreStatus, readStore, type StoreReading } from '../../runtime/embedded/store/reading.ts';
import { parseRecordValue } from '../../core/ports/tables.ts';
import type { FleetView, HealthNode } from './core/index.ts';
import { SharedState } from './shared-state.ts';

const RETIRED_MS_MAX = 60_000; // twice the sum of the default drain times
const POLL_MS = 50;

export interface ShardReading {
  /** The shard's name, or its host id if it was last opened by a release that did not store names. */
  readonly name: string;
  readonly fleet: string;
  readonly address: string;
  /** The name of the shard's ledger, by which `skein verify`, `skein dlq` and `skein halt` address it. */
  readonly ledger: string;
  readonly state: Exclude<fleet.ShardStatus, 'ended'> | fleet.Pause | 'retired' | 'stopped' | 'unresponsive';
  readonly pid: number | null;
  readonly kind: fleet.ShardKind;
  readonly scope: fleet.Scope;
  readonly role: string | null;
  readonly capabilities: readonly string[];
  readonly activeTasks: number;
  readonly openRequests: number;
  /** `load` and the three statistics after it are null unless the shard is running and answered. */
  readonly load: number | null;
  readonly completed: number | null;
  readonly failed: number | null;
  readonly averageLatencyMs: number | null;
}

export interface ShardsReading {
  /** Sorted by fleet and name. Helpers, which autoscaling adds, are left out once they have stopped. */
  readonly shards: readonly ShardReading[];
  /**
   * The health of the components that each fleet reports on (see `Shard.reportHealth`). It is read from the shard with the
   * freshest copy.
   */
  readonly health: readonly (HealthNode & { readonly fleet: string })[];
  readonly unreadable: readonly { readonly path: string; readonly detail: string }[];
}

/** Reads the shards of a state directory. With `group`, it reads only those that were opened with this `fleet` option. */
export async function readShards(home: string, group: string | null = null): Promise<ShardsReading> {
  const hosts = join(home, 'hosts');
  const tables = [fleet.SHARD_TABLE, fleet.NEED_TABLE, fleet.DUTY_TABLE, fleet.ENTITY_TABLE, fleet.ENDED_TABLE];
  const tableFilter = tables.map((table) => [fleet.FLEET_ACTOR, table] as const);
  const stores: StoreReading[] = [];
  const unreadable: { path: string; detail: string }[] = [];
  for (const id of existsSync(hosts) ? readdirSync(hosts) : []) {
    const path = join(hosts, id, 'store.db');
    try {
      if (!existsSync(path) || readStoreStatus(path) === null) continue;
      const store = readStore(path, tableFilter);
      if (store.records.length > 0 && (group === null || store.realm === group)) stores.push(store);
    } catch (error) {
      unreadable.push({ path, detail: errorMessage(error) });
    }
  }
  const shards = (await Promise.all(stores.map((store) => readShard(home, store)))).filter((shard) => shard !== null);
  const freshestByRealm = new Map(stores.toSorted(byFreshness).map((store) => [store.realm, store]));
  const health = [...freshestByRealm].flatMap(([realm, { records }]) => {
    const state = new SharedState();
    state.apply(records, true);
    return state.health().map((node) => ({ fleet: realm, ...node }));
  });
  return { shards: shards.toSorted((a, b) => (a.ledger < b.ledger ? -1 : 1)), health, unreadable };
}

/** Asks a running shard to retire, and waits until it has. */
export async function retireShard(home: string, { name, address }: ShardReading, reason: string): Promise<Outcome<null>> {
  const path = storePath(home, address.slice(address.indexOf('/') + 1));
  const answer = await askHost(path, { verb: 'shard-retire', reason });
  if (typeof answer === 'string' || !answer.ok) {
    const why = typeof answer === 'string' ? answer : answer.detail;
    return refuse({
      kind: 'refused',
      what: `${name} did not accept the command to retire`,
      details: [why],
      next: 'skein shards status',
    });
  }
  for (const until = Date.now() + RETIRED_MS_MAX; Date.now() < until; await after(POLL_MS)) {
    const { owner, records } = readStore(path, [[fleet.FLEET_ACTOR, fleet.ENDED_TABLE]]);
    // `owner` is the id of the process that has the store open. A shard that has retired leaves a record in `ENDED_TABLE`.
    if (owner !== null) continue;
    if (records.length > 0) return { ok: true, value: null };
    return refuse({
      kind: 'refused',
      what: `${name} stopped before it had handed over its work`,
      next: 'reopen it to resume its requests',
    });
  }
  return refuse({
    kind: 'refused',
    what: `${name} is still retiring after ${RETIRED_MS_MAX / 1000} s`,
    next: 'skein shards status',
  });
}

function storePath(home: string, host: string): string {
  return join(home, 'hosts', host, 'store.db');
}

/** Sorts the freshest store last: running shards after stopped ones, and then by the number of updates. */
function byFreshness(a: StoreReading, b: StoreReading): number {
  return Number(a.owner !== null) - Number(b.owner !== null) || countUpdates(a) - countUpdates(b);
}

function countUpdates({ records }: StoreReading): number {
  const entities = records.filter(({ table }) => table === fleet.ENTITY_TABLE);
  const versions = entities.flatMap(({ value }) => Object.values(parseRecordValue(fleet.ENTITY_TABLE, value).versions));
  return versions.reduce((sum, version) => sum + version, 0);
}

/**
 * Describes one shard from its store and, if it is running, from its live status. `owner` is the id of the process that has the
 * store open, or null. Returns null for a stopped helper, which is a shard with an `origin`.
 */
async function readShard(home: string, { realm, host, owner, records }: StoreReading): Promise<ShardReading | null> {
  const rows = <Table extends string>(name: Table) =>
    records.filter(({ table }) => table === name).map(({ value }) => parseRecordValue(name, value));
  const [stored] = rows(fleet.SHARD_TABLE);
  const { name = host, kind = 'domain', scope = {}, capabilities = [], role, origin }: Partial<fleet.ShardRecord> = stored ?? {};
  if (origin !== undefined && owner === null) return null;
  const answer = owner === null ? null : await askHost(storePath(home, host), { verb: 'shard-status' });
  const live = typeof answer === 'object' && answer?.ok === true ? (answer['status'] as Omit<FleetView, 'shards'>) : null;
  const stopped = rows(fleet.ENDED_TABLE).length > 0 ? 'retired' : 'stopped';
  return {
    name,
    fleet: realm,
    address: `host:${realm}/${host}`,
    ledger: stored === undefined ? `host/${host}` : `host/${realm}/${name}${origin === undefined ? '' : `-${origin.slice(-12)}`}`,
    state: live === null ? (owner === null ? stopped : 'unresponsive') : displayState(live),
    pid: owner,
    kind,
    scope,
    role: role ?? null,
    capabilities,
    activeTasks: live?.activeTasks ?? rows(fleet.DUTY_TABLE).length,
    openRequests: live?.open ?? rows(fleet.NEED_TABLE).filter(({ end }) => end === null).length,
    load: live?.load ?? null,
    completed: live?.completed ?? null,
    failed: live?.failed ?? null,
    averageLatencyMs: live?.averageLatencyMs ?? null,
  };
}

function displayState({ status, paused }: Pick<FleetView, 'status' | 'paused'>): ShardReading['state'] {
  return status === 'ended' || status === 'retiring' ? 'retiring' : (paused ?? status);
}
