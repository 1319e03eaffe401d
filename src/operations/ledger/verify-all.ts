/**
 * The ledgers of all runs at once, against their witness: each recomputed from its file, and none of those missing that it has
 * seen. One text speaks for all of them, so that it can be kept where nobody here can change it.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { equalBytes, hex } from '../../core/kernel/index.ts';
import { StoreError } from '../../core/ports/store.ts';
import { openNote, parseNote, splitNotes } from '../../core/protocol/checkpoint.ts';
import { fleetRoot } from '../../core/protocol/witness.ts';
import type { Places, VerifyOptions } from '../../runtime/embedded/index.ts';
import { sha256 } from '../../runtime/embedded/crypto/sha256.ts';
import { keysBeside, verifySignature } from '../../runtime/embedded/store/host-key.ts';
import { verifyLedger } from '../../runtime/embedded/store/ledger-check.ts';
import { readLedgerName } from '../../runtime/embedded/store/ledger-name.ts';
import { lookAtStore } from '../../runtime/embedded/store/reading.ts';
import { readWitness, WITNESS_NAME } from '../../runtime/embedded/store/witness.ts';
import { hostAddress } from '../../platform/host-address.ts';
import { storePath as meshStore } from '../../platform/mesh-store-path.ts';
import { POLICY_LEDGER, policyStore } from '../../platform/policy/ledger.ts';
import { refuse } from '../../platform/problem.ts';
import { verifyRun } from '../../features/run/evidence/receipts.ts';
import type { LedgerReport } from '../../features/run/types.ts';
import type { FleetLedgers } from './types.ts';
import type { Outcome } from '../../platform/types.ts';

/** Ends a finding about a ledger that is not there. */
export const GONE = 'was countersigned but is missing';

/** `runs`: those that have a store; other hosts of this directory are known by their witness. `against`: such a text, kept elsewhere. */
export function verifyFleet(places: Places, runs: readonly string[], against: string | null): Outcome<FleetLedgers> {
  const reading = readWitness(places.witness);
  const findings = [...wrongFleet(places, reading?.fleet ?? null, reading?.logs.map(({ note }) => note) ?? [], 'the witness')];
  const known = new Map(reading?.logs.map(({ name, origin }) => [name, origin]));
  const kept = new Map<string, string>(); // by origin; what it does not name is newer than the text
  if (against !== null) {
    const notes = splitNotes(against);
    const fleet = notes.find((note) => note.startsWith(`${WITNESS_NAME}\n`));
    if (fleet === undefined)
      return refuse(
        'usage',
        'the --against file is not a checkpoint of all ledgers',
        [],
        'skein verify --all --checkpoint > checkpoint.txt',
      );
    for (const note of notes) if (note !== fleet) kept.set(parseNote(note)?.checkpoint.origin ?? '', note);
    findings.push(...wrongFleet(places, fleet, [...kept.values()], 'the saved checkpoint'));
    const there = new Set(reading?.logs.map(({ origin }) => origin));
    for (const origin of kept.keys())
      if (!there.has(origin))
        findings.push(`the ledger ${origin} is in the saved checkpoint but is missing here: its run was dropped or deleted`);
  }
  const { stores, gone } = storesOf(places, runs);
  findings.push(...gone.map((name) => `the ledger of ${name} ${GONE}`));
  // Nobody signs the names, and one name leads to one file.
  for (const { name, origin } of reading?.logs ?? [])
    if (known.get(name) !== origin) findings.push(`the witness has two ledgers named ${name}: one of them ${GONE}`);
  const ledgers = [...stores].map(([name, store]) => {
    const own = kept.get(known.get(name) ?? '');
    return judged(places, name, store, own === undefined ? {} : { against: own });
  });
  const { fleet = null, logs = [] } = reading ?? {};
  const checkpoint = fleet === null ? null : [fleet, ...logs.map(({ note }) => note)].join('\n');
  const signed = fleet === null ? undefined : parseNote(fleet)?.checkpoint;
  const sound = findings.length === 0 && ledgers.every((one) => one.sound);
  return { ok: true, value: { sound, root: signed === undefined ? null : hex(signed.root), ledgers, findings, checkpoint } };
}

/** One of them. `places`: of the home that it lies in, with its witness. */
export function judged(places: Places, name: string, store: string, kept: VerifyOptions = {}): FleetLedgers['ledgers'][number] {
  try {
    const verify = name.startsWith('run/') ? verifyRun : verifyLedger;
    const { sound, entries, witnessed, findings, journal }: LedgerReport = verify(store, {
      witness: places.witness,
      name,
      ...kept,
    });
    return {
      name,
      sound,
      entries,
      witnessed: witnessed?.size ?? 0,
      finding: findings[0]?.detail ?? null,
      ...(journal && { journal }),
    };
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return { name, sound: false, entries: 0, witnessed: 0, finding: error.message };
  }
}

/**
 * Files of ledgers by name: `run/12`, `mesh/30000`, those that the witness has seen, and those of hosts that it never saw, or whose witness is gone:
 * by the name in their store, or `host/<realm>/<id>`. `gone`: it has seen them, and they are not there.
 */
export function storesOf(
  places: Places,
  runs: readonly string[],
): { readonly stores: ReadonlyMap<string, string>; readonly gone: readonly string[] } {
  const stores = new Map(runs.map((run) => [`run/${run}`, places.store(run)]));
  const gone: string[] = [];
  for (const { name, origin } of readWitness(places.witness)?.logs ?? []) {
    if (stores.has(name)) continue;
    const store = storeOf(places, origin);
    if (existsSync(store)) stores.set(name, store);
    else gone.push(name);
  }
  for (const started of existsSync(join(places.home, 'mesh')) ? readdirSync(join(places.home, 'mesh')) : [])
    if (existsSync(meshStore(places.home, started))) stores.set(`mesh/${started}`, meshStore(places.home, started));
  const known = new Set(stores.values());
  for (const id of existsSync(hostsIn(places)) ? readdirSync(hostsIn(places)) : []) {
    const store = storeOf(places, id);
    if (!known.has(store) && existsSync(store)) {
      const name = namesOf(places, store, id).find((one) => !stores.has(one) && !gone.includes(one));
      if (name !== undefined) stores.set(name, store);
    }
  }
  return { stores, gone };
}

/** The better name first. Nothing where its host never finished opening it: there is no ledger yet. */
function namesOf(places: Places, store: string, id: string): readonly string[] {
  if (store === policyStore(places.home)) return [POLICY_LEDGER];
  try {
    const owner = lookAtStore(store);
    if (owner === null) return [];
    const own = readLedgerName(store);
    return [...(own === null || /^(?:run|mesh)\//.test(own) ? [] : [own]), `host/${owner.realm}/${owner.host}`];
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return [`host/?/${id}`]; // whoever reads it says what is wrong
  }
}

/** The ledger of a host that is no run: `host/<realm>/<name>`. Where it lies follows from its name, also without a witness. */
export function hostStore(places: Places, name: string): string | null {
  const log = readWitness(places.witness)?.logs.find((one) => one.name === name);
  if (log !== undefined) return storeOf(places, log.origin);
  const [, realm, host] = /^host\/(.+)\/([^/]+)$/.exec(name) ?? [];
  return host === undefined ? null : storeOf(places, hostAddress(realm!, host));
}

function hostsIn(places: Places): string {
  return join(places.home, 'hosts');
}

function storeOf(places: Places, origin: string): string {
  return join(hostsIn(places), origin.slice(origin.lastIndexOf('/') + 1), 'store.db');
}

/** Whether one signature of the witness speaks for exactly these checkpoints. */
function wrongFleet(places: Places, fleet: string | null, notes: readonly string[], whose: string): readonly string[] {
  if (fleet === null) return [];
  const opened = openNote(fleet, keysBeside(places.witness), verifySignature, sha256);
  if (!opened.ok) return [`the combined root in ${whose} is not signed by the witness: ${opened.detail}`];
  const all = fleetRoot(
    notes.flatMap((note) => parseNote(note)?.checkpoint ?? []),
    sha256,
  );
  if (all.size === opened.checkpoint.size && equalBytes(all.root, opened.checkpoint.root)) return [];
  return [`${whose} covers ${opened.checkpoint.size} ledgers with a different root: a ledger was changed, added or removed`];
}
