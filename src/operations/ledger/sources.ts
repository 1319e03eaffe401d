/**
 * The ledgers of a state directory and of a cluster, behind one interface for reading entries.
 * Reading verifies nothing.
 */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { StoreError } from '../../core/ports/store.ts';
import type { LedgerEntry } from '../../core/ports/index.ts';
import { type Places, repositoryPlaces } from '../../runtime/embedded/places.ts';
import { readEntryRange } from '../../runtime/embedded/store/ledger/entries.ts';
import { issueProof } from '../../runtime/embedded/store/ledger/proof.ts';
import { readStoreStatus } from '../../runtime/embedded/store/reading.ts';
import { locatedHeads, unreachedLedgers } from '../../runtime/postgres/fleet-stores.ts';
import { decrypted, ledgerName } from '../../runtime/postgres/history-rows.ts';
import { issueProof as issueStoredProof } from '../../runtime/postgres/ledger-proofs.ts';
import { readLedger } from '../../runtime/postgres/records.ts';
import { cipherIfAvailable, type Cluster } from './cluster.ts';
import type { EntryProofReport } from './types.ts';
import { MISSING_LEDGER_TEXT, findLedgerStores } from './verify-all.ts';

/** One ledger. The methods throw `StoreError` if it is missing or unreadable. */
export interface LedgerSource {
  /** The ledger's name, as `skein verify --all` prints it. */
  readonly name: string;
  readonly isInCluster: boolean;
  length(): number;
  /** Oldest first. Pruned entries are left out, or have an empty header. */
  read(from: number, count: number): Promise<readonly LedgerEntry[]>;
  prove(index: number): Promise<EntryProofReport | null>;
}

/** The names of the ledgers whose host is running. */
export function runningLedgers(home: string): string[] {
  const { places, runs } = storedRuns(home);
  const { stores } = findLedgerStores(places, runs);
  return [...stores].flatMap(([name, path]) =>
    readStoreStatus(path)?.opened?.alive === true ? [name] : [],
  );
}

export function localLedgers(home: string): LedgerSource[] {
  const { places, runs } = storedRuns(home);
  const { stores, gone } = findLedgerStores(places, runs);
  return [
    ...Array.from(stores, ([name, path]): LedgerSource => ({
      name,
      isInCluster: false,
      length: () => readEntryRange(path, 0, 0).length,
      read: async (from, count) => readEntryRange(path, from, count).entries,
      prove: (index) => issueProof(path, index),
    })),
    ...gone.map((name) =>
      unreadableSource(name, false, `the ledger of ${name} ${MISSING_LEDGER_TEXT}`),
    ),
  ];
}

/** The runs of a state directory that have a store. */
export function storedRuns(home: string): {
  readonly places: Places;
  readonly runs: readonly string[];
} {
  const places = repositoryPlaces(dirname(home), process.env, home);
  const directory = join(home, 'runs');
  return {
    places,
    runs: (existsSync(directory) ? readdirSync(directory) : []).filter((run) =>
      existsSync(places.store(run)),
    ),
  };
}

/** One ledger for each partition of the fleet. Only `read` needs the key of an encrypted fleet. */
export async function clusterLedgers(cluster: Cluster): Promise<LedgerSource[]> {
  const { databases, unreached } = await cluster.stores();
  const heads = await locatedHeads(databases, cluster.fleet.name, null);
  let opened: ReturnType<Cluster['cipher']> | undefined;
  const openCipher: Cluster['cipher'] = async () => {
    const cipher = await cluster.cipher();
    await cipher?.refresh();
    return cipher;
  };
  return [
    ...heads.map((head): LedgerSource => ({
      name: ledgerName(head),
      isInCluster: true,
      length: () => head.length,
      async read(index, count) {
        const host = { ...head, cipher: await (opened ??= openCipher()) };
        const entries = await readLedger(head.database, head.id, { index, count });
        return entries.map((entry) =>
          Object.assign(entry, { body: entry.body && decrypted(host, entry.body) }),
        );
      },
      prove: async (index) =>
        issueStoredProof(
          head.database,
          { ...head, cipher: await cipherIfAvailable(cluster) },
          index,
        ),
    })),
    ...unreached.flatMap((region) =>
      Array.from(unreachedLedgers([region]), (name) =>
        unreadableSource(name, true, region.problem),
      ),
    ),
  ];
}

function unreadableSource(name: string, isInCluster: boolean, problem: string): LedgerSource {
  const fail = (): never => {
    throw new StoreError('failed', problem);
  };
  return { name, isInCluster, length: fail, read: fail, prove: fail };
}
