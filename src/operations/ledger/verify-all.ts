/**
 * `skein verify --all`: verifies every ledger of a state directory against the witness. Each ledger
 * is recomputed from its file, and none that the witness has seen may be missing. A result is
 * `sound` if it passed, and a "finding" is a problem.
 *
 * - A note is a checkpoint as signed text. Its `origin` identifies its ledger. The witness keeps
 *   the latest note of each ledger in `logs`.
 * - The combined root is a Merkle root over all those notes, signed by the witness.
 * - The combined checkpoint is the combined root together with the notes. It can be saved elsewhere
 *   to detect later tampering.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { equalBytes, hex } from '../../core/kernel/index.ts';
import { StoreError } from '../../core/ports/store.ts';
import { openNote, parseNote, splitNotes } from '../../core/protocol/checkpoint.ts';
import { fleetRoot } from '../../core/protocol/witness.ts';
import type { Places, VerifyOptions } from '../../runtime/embedded/index.ts';
import { sha256 } from '../../runtime/embedded/crypto/sha256.ts';
import { keysBeside, verifySignature } from '../../runtime/embedded/store/ledger/host-key.ts';
import { verifyLedger } from '../../runtime/embedded/store/ledger/ledger-check.ts';
import { readLedgerName } from '../../runtime/embedded/store/ledger/ledger-name.ts';
import { readStoreStatus } from '../../runtime/embedded/store/reading.ts';
import { readWitness, WITNESS_NAME } from '../../runtime/embedded/store/ledger/witness.ts';
import { hostAddress } from '../../platform/host-address.ts';
import { findMeshStores } from '../../migrations/operations/ledger/mesh-stores.ts';
import { POLICY_LEDGER, policyStore } from '../../platform/policy/ledger.ts';
import { refuse } from '../../platform/problem.ts';
import { verifyRun } from '../../features/runs/history/verify-records.ts';
import type { LedgerReport } from '../../features/runs/types.ts';
import type { FleetLedgers } from './types.ts';
import type { Outcome } from '../../platform/types.ts';

/** The ending of a finding about a missing ledger. */
export const MISSING_LEDGER_TEXT = 'was countersigned but is missing';

/**
 * Verifies all ledgers. `runs` are the runs that have a store; other hosts are discovered.
 * `against` is a combined checkpoint that was saved earlier. With `isContinued`, each ledger that
 * it covers is verified only from there on.
 */
export function verifyAllLedgers(
  places: Places,
  runs: readonly string[],
  against: string | null,
  isContinued = false,
): Outcome<FleetLedgers> {
  const witnessState = readWitness(places.witness);
  const findings = [
    ...checkCombinedRoot(
      places,
      witnessState?.fleet ?? null,
      witnessState?.logs.map(({ note }) => note) ?? [],
      'the witness',
    ),
  ];
  const originByName = new Map(witnessState?.logs.map(({ name, origin }) => [name, origin]));
  // The saved checkpoints by origin; a ledger without one was created after they were saved.
  const saved = new Map<string, string>();
  if (against !== null) {
    const notes = splitNotes(against);
    const combinedRoot = notes.find((note) => note.startsWith(`${WITNESS_NAME}\n`));
    if (combinedRoot === undefined) {
      return refuse({
        kind: 'usage',
        what: `the ${isContinued ? '--since' : '--against'} file is not a checkpoint of all ledgers`,

        next: 'skein verify --all --checkpoint > checkpoint.txt',
      });
    }
    for (const note of notes) {
      if (note !== combinedRoot) saved.set(parseNote(note)?.checkpoint.origin ?? '', note);
    }
    findings.push(
      ...checkCombinedRoot(places, combinedRoot, [...saved.values()], 'the saved checkpoint'),
    );
    const witnessedOrigins = new Set(witnessState?.logs.map(({ origin }) => origin));
    for (const origin of saved.keys()) {
      if (!witnessedOrigins.has(origin)) {
        findings.push(
          `the ledger ${origin} is in the saved checkpoint but is missing here: its run was dropped or deleted`,
        );
      }
    }
  }
  const { stores, gone } = findLedgerStores(places, runs);
  findings.push(...gone.map((name) => `the ledger of ${name} ${MISSING_LEDGER_TEXT}`));
  // The witness's names for ledgers are not signed, and a name resolves to only one file. If two
  // ledgers had the same name, one of them could be missing unnoticed.
  for (const { name, origin } of witnessState?.logs ?? []) {
    if (originByName.get(name) !== origin) {
      findings.push(
        `the witness has two ledgers named ${name}: one of them ${MISSING_LEDGER_TEXT}`,
      );
    }
  }
  const ledgers = [...stores].map(([name, store]) => {
    const own = saved.get(originByName.get(name) ?? '');
    return verifyNamedLedger(
      places,
      name,
      store,
      own === undefined ? {} : { against: own, ...(isContinued && { since: 'against' }) },
    );
  });
  const { fleet: combinedRoot = null, logs = [] } = witnessState ?? {};
  const checkpoint =
    combinedRoot === null ? null : [combinedRoot, ...logs.map(({ note }) => note)].join('\n');
  const signed = combinedRoot === null ? undefined : parseNote(combinedRoot)?.checkpoint;
  const sound = findings.length === 0 && ledgers.every((one) => one.sound);
  return {
    ok: true,
    value: {
      sound,
      root: signed === undefined ? null : hex(signed.root),
      ledgers,
      findings,
      checkpoint,
    },
  };
}

/** Verifies one ledger against the witness in `places`. A store error becomes a failed result. */
export function verifyNamedLedger(
  places: Places,
  name: string,
  store: string,
  verifyOptions: VerifyOptions = {},
): FleetLedgers['ledgers'][number] {
  try {
    const verify = name.startsWith('run/') ? verifyRun : verifyLedger;
    const { sound, entries, witnessed, findings, journal, skipped }: LedgerReport = verify(store, {
      witness: places.witness,
      name,
      ...verifyOptions,
    });
    return {
      name,
      sound,
      entries,
      witnessed: witnessed?.size ?? 0,
      finding: findings[0]?.detail ?? null,
      ...(journal && { journal }),
      ...(skipped !== undefined && { skipped }),
    };
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return { name, sound: false, entries: 0, witnessed: 0, finding: error.message };
  }
}

/**
 * Maps ledger names to store files. It finds runs (`run/12`), meshes (`mesh/30000`), the ledgers
 * that the witness has seen, and any remaining hosts. A remaining host gets the name recorded in
 * its store, or else `host/<realm>/<id>`. `gone` lists the ledgers that the witness has seen but
 * that are missing.
 */
export function findLedgerStores(
  places: Places,
  runs: readonly string[],
): { readonly stores: ReadonlyMap<string, string>; readonly gone: readonly string[] } {
  const stores = new Map(runs.map((run) => [`run/${run}`, places.store(run)]));
  const gone: string[] = [];
  for (const { name, origin } of readWitness(places.witness)?.logs ?? []) {
    if (stores.has(name)) continue;
    const store = storePathForOrigin(places, origin);
    if (existsSync(store)) stores.set(name, store);
    else gone.push(name);
  }
  for (const [name, store] of findMeshStores(places.home)) stores.set(name, store);
  const knownPaths = new Set(stores.values());
  for (const id of existsSync(hostsDirectory(places)) ? readdirSync(hostsDirectory(places)) : []) {
    const store = storePathForOrigin(places, id);
    if (!knownPaths.has(store) && existsSync(store)) {
      const name = candidateNames(places, store, id).find(
        (one) => !stores.has(one) && !gone.includes(one),
      );
      if (name !== undefined) stores.set(name, store);
    }
  }
  return { stores, gone };
}

/**
 * The possible names of a host's ledger, best first. Empty if the host never finished opening its
 * store, and so has no ledger.
 */
function candidateNames(places: Places, store: string, id: string): readonly string[] {
  if (store === policyStore(places.home)) return [POLICY_LEDGER];
  try {
    const owner = readStoreStatus(store);
    if (owner === null) return [];
    const own = readLedgerName(store);
    return [
      ...(own === null || /^(?:run|mesh)\//.test(own) ? [] : [own]),
      `host/${owner.realm}/${owner.host}`,
    ];
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return [`host/?/${id}`]; // reading the ledger later reports the error
  }
}

/**
 * The store of the ledger `host/<realm>/<name>`. The path follows from the name, so this also works
 * without a witness.
 */
export function hostStore(places: Places, name: string): string | null {
  const log = readWitness(places.witness)?.logs.find((one) => one.name === name);
  if (log !== undefined) return storePathForOrigin(places, log.origin);
  const [, realm, host] = /^host\/(.+)\/([^/]+)$/.exec(name) ?? [];
  return host === undefined ? null : storePathForOrigin(places, hostAddress(realm!, host));
}

function hostsDirectory(places: Places): string {
  return join(places.home, 'hosts');
}

export function storePathForOrigin(places: Places, origin: string): string {
  return join(hostsDirectory(places), origin.slice(origin.lastIndexOf('/') + 1), 'store.db');
}

/**
 * Checks that `combinedRoot` is signed by the witness and covers exactly the checkpoints in
 * `notes`. Returns the findings, in which `source` names where the root came from.
 */
function checkCombinedRoot(
  places: Places,
  combinedRoot: string | null,
  notes: readonly string[],
  source: string,
): readonly string[] {
  if (combinedRoot === null) return [];
  const opened = openNote(combinedRoot, keysBeside(places.witness), verifySignature, sha256);
  if (!opened.ok) {
    return [`the combined root in ${source} is not signed by the witness: ${opened.detail}`];
  }
  const all = fleetRoot(
    notes.flatMap((note) => parseNote(note)?.checkpoint ?? []),
    sha256,
  );
  if (all.size === opened.checkpoint.size && equalBytes(all.root, opened.checkpoint.root)) {
    return [];
  }
  return [
    `${source} covers ${opened.checkpoint.size} ledgers with a different root: a ledger was changed, added or removed`,
  ];
}
