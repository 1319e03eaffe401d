/** The dead letters of the hosts and runs of a state directory. */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { DEAD_TABLE } from '../../core/contracts/host.ts';
import { StoreError } from '../../core/ports/store.ts';
import { queryHostRecords, retryOrDropLetters } from '../../platform/dead-letters.ts';
import { haltsIn } from '../../platform/halt/halts.ts';
import { listHosts } from '../../platform/stored-hosts.ts';
import { unwrap } from '../../platform/problem.ts';
import { repositoryPlaces } from '../../runtime/embedded/places.ts';
import { readOldestLetters, tallyLetters } from '../../runtime/embedded/store/letter-order.ts';
import { withSnapshot } from '../../runtime/embedded/store/reading.ts';
import type { LetterQuery, LetterStore, LetterStores } from '../dead-letters.ts';
import { FLOW_HOST, requireHost } from '../host-names.ts';
import { hostStore } from '../ledger/verify-all.ts';
import { chosenRun } from '../run-names.ts';
import type { Directory } from './directory.ts';

/**
 * Reads the dead letters that the query selects:
 * - If `isWord` is true, `host` is a name that the user typed, and its store is returned as `main`.
 * - Otherwise `host` is an exact name.
 * - A null `host` selects every host and the newest run.
 *
 * The old stores of fleets that have `moved` to a cluster are skipped.
 */
export async function openLetters(
  directory: Directory,
  { host, isWord }: LetterQuery,
): Promise<LetterStores> {
  const { home, moved } = directory;
  const listed = listHosts(home);
  const main = isWord ? await openMain(directory, host, listed) : null;
  if (isWord && host !== null) return { place: home, main, hosts: [], unreadable: [] };
  const unreadable = [...listed.unreadable];
  const hosts = [...listed.hosts, ...(isWord ? [] : runStore(home, host))].flatMap(
    ({ label, store }) => {
      if (label !== (host ?? label) || moved.some((name) => label === FLOW_HOST + name)) return [];
      try {
        return [letterStore(home, label, store)];
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        unreadable.push(`the dead letters of ${label} cannot be read: ${error.message}`);
        return [];
      }
    },
  );
  return { place: home, main, hosts, unreadable };
}

/**
 * Opens the dead letters of the run or host that the user named, or else of the newest run. Returns
 * null if nothing was named and there are hosts but no runs.
 */
async function openMain(
  directory: Directory,
  typedName: string | null,
  listed: ReturnType<typeof listHosts>,
): Promise<LetterStore | null> {
  const { home } = directory;
  const runs = await directory.runs();
  const chosen =
    typedName?.startsWith('host/') === true
      ? ({ ok: true, value: typedName } as const)
      : await chosenRun(runs, typedName);
  // A name that is not a run is taken for a host, if there are any.
  const isHost = !chosen.ok && listed.hosts.length + listed.unreadable.length > 0;
  if (isHost && typedName === null) return null;
  const name = isHost ? requireHost(listed.hosts, typedName!, home).label : unwrap(chosen);
  const places = repositoryPlaces(dirname(home), process.env, home);
  try {
    return letterStore(home, name, hostStore(places, name) ?? places.store(name));
  } catch (error) {
    // Throws a problem that says why the store is missing or unreadable.
    unwrap(await runs.deadLetters(name));
    throw error;
  }
}

/**
 * Returns the store of the run `named`, or else of the newest run, as a list of at most one. It
 * avoids git, because a server calls this every second.
 */
function runStore(
  home: string,
  named: string | null,
): { readonly label: string; readonly store: string }[] {
  const runs =
    named !== null
      ? [named]
      : existsSync(join(home, 'runs'))
        ? readdirSync(join(home, 'runs'))
        : [];
  const [label] = runs
    .filter((run) => /^[1-9]\d{0,8}$/.test(run))
    .toSorted((a, b) => Number(b) - Number(a));
  if (label === undefined) return [];
  const store = join(home, 'runs', label, 'store.db');
  return existsSync(store) ? [{ label, store }] : [];
}

/** The halt scopes, besides `global`, that stop all of a run or a host. */
function haltScopes(host: string, fleet: string | null): string[] {
  if (fleet !== null) return [host, `agent/${fleet}`];
  return [host.startsWith('host/') ? host : `run/${host}`];
}

/** Throws `StoreError` if the letters cannot be read. */
function letterStore(home: string, host: string, store: string): LetterStore {
  queryHostRecords(store, { table: DEAD_TABLE, prefix: '', limit: 1 });
  const fleet = host.startsWith(FLOW_HOST) ? host.slice(FLOW_HOST.length) : null;
  return {
    host,
    fleet,
    // The read blocks, so a server handles other requests between two pages.
    read: (query) => nextTurn().then(() => queryHostRecords(store, query)),
    oldest: async (after, limit) =>
      withSnapshot(store, (database) => readOldestLetters(database, after, limit)),
    tally: async () => withSnapshot(store, tallyLetters),
    load: async (stored) =>
      (await import('../../features/fleet/engine/storage/payloads.ts')).readPayloadSync(
        join(dirname(store), 'blobs'),
        stored,
      ),
    source: async () =>
      fleet === null
        ? null
        : (await import('../../features/fleet/inspect/source.ts')).embeddedSource(home, fleet),
    async settle(keys, action, how) {
      // A running host checks halts itself, but a stopped one would only have the retry noted.
      const halt = action === 'retry' ? await haltsIn(home).refusal(haltScopes(host, fleet)) : null;
      if (halt !== null) {
        return keys.map(() => ({ ok: false, problem: { ...halt, kind: 'refused' } }));
      }
      return retryOrDropLetters({ run: host, store }, keys, { action, ...how });
    },
  };
}
