/** Deletes the old history of the hosts in a state directory, whether they are running or not. */
import { statSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { displayName, storedName } from '../../platform/host-address.ts';
import { askHost } from '../../platform/host-commands.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import { POLICY_LEDGER } from '../../platform/policy/ledger.ts';
import type { PrunePlan } from '../../core/ports/history.ts';
import { StoreError } from '../../core/ports/store.ts';
import { repositoryPlaces } from '../../runtime/embedded/places.ts';
import {
  fromHistory,
  onPruneThread,
  SqliteHistory,
} from '../../runtime/embedded/store/history/history.ts';
import type { SweptBlobs } from '../../runtime/embedded/store/pruning/prune-blobs.ts';
import { canShrink, pruneClosed } from '../../runtime/embedded/store/pruning/prune-closed.ts';
import { readStoreStatus } from '../../runtime/embedded/store/reading.ts';
import {
  awaitPruning,
  readLedgerLength,
  LIVE_BLOB_AGE_MS_MIN,
} from '../../runtime/embedded/store/pruning/retention.ts';
import { hostStore, findLedgerStores } from './verify-all.ts';
import { PolicyFiles } from '../../runtime/embedded/policy/files.ts';
import { shrinkOldFile } from '../../migrations/operations/ledger/shrink-store.ts';

export interface PruneOptions {
  readonly home: string;
  /** A ledger's name as `skein verify --all` prints it, or the name of a flow. Null: every host. */
  readonly host: string | null;
  /** History from before this time is deleted. */
  readonly before: number;
  readonly dryRun: boolean;
}

/**
 * The result for one host. `entries` and `commits` count the deleted ledger entries and journal
 * commits. `keptOpen` and `keptDamaged` count old entries that were kept: those of open messages or
 * dead letters, and those that fail verification. `live` says whether the host was running.
 */
export interface PrunedHost extends Omit<PrunePlan, 'record' | 'bytes'> {
  readonly name: string;
  readonly live: boolean;
  readonly blobs: number;
  /** By how much its files shrank. In a dry run, an estimate. */
  readonly freedBytes: number;
  /** Why its file could not be shrunk, or null. */
  readonly note: string | null;
  /** Why it was not pruned, or not completely. */
  readonly error: string | null;
}

export const NOTHING_PRUNED: Omit<PrunedHost, 'name' | 'live'> = {
  entries: 0,
  commits: 0,
  keptOpen: 0,
  keptDamaged: 0,
  blobs: 0,
  freedBytes: 0,
  note: null,
  error: null,
};

/** Prunes the selected hosts. A failure in one host does not keep the others from being pruned. */
export async function pruneHosts(options: PruneOptions): Promise<Outcome<readonly PrunedHost[]>> {
  const { home, host } = options;
  const places = repositoryPlaces(home, process.env, home);
  let stores: (readonly [name: string, path: string])[];
  try {
    // Skip the policy ledger, because it defines the active policy. Skip runs and meshes, because
    // verifying them needs all of their entries.
    stores = [...findLedgerStores(places, []).stores].filter(
      ([name]) => name !== POLICY_LEDGER && !/^(?:run|mesh)\//.test(name),
    );
    if (host !== null) {
      const paths = [storedName(host), `host/flow/${host}`].map((name) => hostStore(places, name));
      const named = stores.filter(([name, path]) => name === host || paths.includes(path));
      if (named.length === 0) return unknownHost(host, stores);
      stores = named;
    }
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return refuse({
      kind: 'missing',
      what: `nothing was pruned: ${error.message}`,
      next: 'skein verify --all',
    });
  }
  const pruned: PrunedHost[] = [];
  for (const [name, path] of stores) {
    pruned.push(await pruneHost(name, path, places.witness, options));
  }
  // Also delete old entries from the log of policy decisions: those of the selected hosts, or all
  // of them (`undefined`).
  if (!options.dryRun) {
    for (const id of host === null
      ? [undefined]
      : stores.map(([, path]) => basename(dirname(path)))) {
      new PolicyFiles(home).expireDecisions(options.before, id);
    }
  }
  return { ok: true, value: pruned };
}

function unknownHost(host: string, stores: readonly (readonly [string, string])[]): Outcome<never> {
  if (/^(?:run\/)?\d+$/.test(host)) {
    return refuse({
      kind: 'usage',
      what: 'a run is removed as a whole, not pruned',
      next: 'skein runs prune',
    });
  }
  if (host === POLICY_LEDGER || host.startsWith('mesh/')) {
    return refuse({
      kind: 'usage',
      what: `the ledger ${host} cannot be pruned: all of its entries stay in use`,
      next: 'skein prune --help',
    });
  }
  const names = stores.map(([name]) => displayName(name)).join(', ');
  return refuse({
    kind: 'missing',
    what: `this state directory has no host ${host}`,
    details: names === '' ? [] : [`hosts: ${names}`],
    next: 'skein verify --all',
  });
}

/**
 * Prunes one host. The plan's `record` says what to delete, and is applied by the host's process if
 * it is running, and otherwise directly. Then the store's file is shrunk and unused blobs are
 * deleted.
 */
async function pruneHost(
  name: string,
  path: string,
  witness: string,
  { before, dryRun }: PruneOptions,
): Promise<PrunedHost> {
  let report: PrunedHost = { name, live: false, ...NOTHING_PRUNED };
  try {
    const live = readStoreStatus(path)?.opened?.alive === true;
    report = { ...report, live };
    const size = storeBytes(path);
    const ledgerLength = readLedgerLength(path);
    const { record, bytes, ...counts } = await fromHistory<PrunePlan>((done) =>
      new SqliteHistory(path).planPrune(before, done),
    );
    const isNeeded = counts.entries + counts.commits > 0;
    if (isNeeded && !dryRun && live) {
      const answer = await askHost(path, { verb: 'prune', record });
      if (typeof answer === 'string' || !answer.ok) {
        throw new StoreError(
          'busy',
          `its process did not take the request (${typeof answer === 'string' ? answer : answer.detail})`,
        );
      }
      await awaitPruning(path, ledgerLength);
    } else if (isNeeded && !dryRun) {
      await pruneClosed(path, { path: witness, name }, record);
    }
    report = { ...report, ...counts };
    const note = dryRun || canShrink(path) ? null : shrinkOldFile(path, live);
    const isLive = live || readStoreStatus(path)?.opened?.alive === true;
    // Keep the recent blobs of a running host, which may not have committed a reference to them
    // yet.
    const blobsBefore = isLive ? Math.min(before, Date.now() - LIVE_BLOB_AGE_MS_MIN) : before;
    // A dry run has deleted nothing, so `assume` makes the sweep treat the planned pruning as done.
    const swept = await onPruneThread<SweptBlobs>({
      kind: 'blobs',
      path,
      before: blobsBefore,
      assume: dryRun ? record : null,
    });
    return {
      ...report,
      note,
      blobs: swept.blobs,
      freedBytes: Math.max(0, dryRun ? bytes : size - storeBytes(path)) + swept.bytes,
    };
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return { ...report, error: error.message };
  }
}

function storeBytes(store: string): number {
  return [store, `${store}-wal`].reduce(
    (sum, file) => sum + (statSync(file, { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
}
