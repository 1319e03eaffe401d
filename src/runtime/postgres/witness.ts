/**
 * One cluster node's part in making a fleet's ledgers tamper-evident. The node signs checkpoints of
 * the ledgers that it owns. It also acts as a witness for all ledgers: it countersigns their
 * checkpoints, and stores them in a witness file on its own disk. It signs a ledger only if that
 * extends what the node has already seen, so the file preserves the evidence of a rewrite.
 */
import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Checkpoint, NoteSigner } from '../../core/protocol/index.ts';
import { noteKey, parseNote } from '../../core/protocol/checkpoint.ts';
import { sha256 } from '../embedded/crypto/sha256.ts';
import { signerBeside } from '../embedded/store/ledger/host-key.ts';
import { readWitness, WITNESS_NAME, WitnessFile } from '../embedded/store/ledger/witness.ts';
import type { Database, Queryable } from './database.ts';
import { type FleetStores, locatedHeads, unreachedLedgers } from './fleet-stores.ts';
import { fleetHeads, type LedgerHead, ledgerName } from './history-rows.ts';
import {
  consistencyProof,
  openCheckpoint,
  hostLedgerOrigin,
  recordedKeys,
  signHead,
} from './ledger-proofs.ts';
import { isCollapsed, keepWitnessed, WITNESS_AWAY_DAYS_MAX } from './prune-collapse.ts';

/**
 * Returns the path of a node's witness file. The key that signs checkpoints is in `signer/` beside
 * it.
 */
export function nodeWitnessPath(stateDirectory: string, fleet: string): string {
  return join(stateDirectory, 'cluster', fleet, 'witness', 'seen.db');
}

/** Returns the node's key as a signer named `name`. `path` is the node's witness file. */
export function nodeSigner(path: string, name: string): NoteSigner {
  const key = join(dirname(path), 'signer', 'host.key');
  mkdirSync(dirname(key), { recursive: true });
  return signerBeside(key, name);
}

/**
 * Makes one pass over the ledgers that the node can reach, and returns the problems found. `path`
 * is the node's witness file, and `maySign` tells whether the node owns a ledger. `unreached` lists
 * the regions whose database cannot be reached. Their ledgers are not reported as missing.
 */
export async function witnessLedgers(
  { databases, unreached }: FleetStores,
  fleet: string,
  path: string,
  maySign: (head: LedgerHead) => boolean,
): Promise<readonly string[]> {
  const unreachable = unreachedLedgers(unreached);
  // The ledgers that this node has countersigned before. `origin` is a ledger's name in
  // checkpoints, and `note` a signed checkpoint.
  const logs = (readWitness(path)?.logs ?? []).filter(({ name }) => !unreachable.has(name));
  const heads = await locatedHeads(databases, fleet, null);
  const problems = logs
    .filter(({ origin }) => !heads.some((head) => hostLedgerOrigin(head) === origin))
    .map(({ name }) => `the ledger ${name} was countersigned but is missing`);
  // Once it has entries, the file is opened only to countersign, because that costs more than the
  // rest of an idle pass.
  let opened = logs.length === 0 ? new WitnessFile(path) : null;
  const file = (): WitnessFile => (opened ??= new WitnessFile(path));
  try {
    for (const head of heads) {
      const known =
        parseNote(logs.find(({ origin }) => origin === hostLedgerOrigin(head))?.note ?? '')
          ?.checkpoint ?? null;
      const problem = await witnessLedger(head.database, head, known, {
        file,
        path,
        maySign: maySign(head),
      });
      if (problem !== null) problems.push(`the ledger ${ledgerName(head)} ${problem}`);
    }
  } finally {
    opened?.close();
  }
  return problems;
}

/**
 * Compares the ledgers with what was `seen` of them. Returns, for each partition that has lost
 * entries, at least how many.
 */
export async function countLostEntries(
  from: Queryable,
  fleet: string,
  seen: ReadonlyMap<string, Pick<Checkpoint, 'size' | 'root'>>,
): Promise<Record<string, number>> {
  const earlier = new Map(seen); // commits may be acknowledged after the heads are read
  const lost: Record<string, number> = {};
  for (const head of earlier.size === 0 ? [] : await fleetHeads(from, fleet)) {
    const known = earlier.get(head.name);
    if (
      known === undefined ||
      (await consistencyProof(from, head, known, { size: head.length, root: head.root })) !== null
    ) {
      continue;
    }
    if (!(await isCollapsed(from, head, known.size))) {
      lost[head.name] = Math.max(1, known.size - head.length);
    }
  }
  return lost;
}

/** `countLostEntries` for what the witness at `path` has countersigned. */
export async function compareWitness(
  { databases }: FleetStores,
  fleet: string,
  path: string,
): Promise<Record<string, number>> {
  const logs = readWitness(path)?.logs ?? [];
  const seen = new Map<string, Checkpoint>();
  for (const head of logs.length === 0 ? [] : await locatedHeads(databases, fleet, null)) {
    const note = parseNote(
      logs.find(({ origin }) => origin === hostLedgerOrigin(head))?.note ?? '',
    );
    if (note !== null) seen.set(head.name, note.checkpoint);
  }
  const counts = await Promise.all(
    databases.map((database) => countLostEntries(database, fleet, seen)),
  );
  return Object.fromEntries(counts.flatMap((lost) => Object.entries(lost)));
}

/** Opens the witness at `path` for one change. */
export function changeWitness(path: string, change: (file: WitnessFile) => void): void {
  const file = new WitnessFile(path);
  try {
    change(file);
  } finally {
    file.close();
  }
}

/**
 * Checks one ledger, signs a new checkpoint if `maySign` and the ledger has grown, and countersigns
 * the newest checkpoint. `known` is the last checkpoint that this node countersigned. `head` has
 * the ledger's current length and root, and in `note` its newest signed checkpoint. Returns a
 * problem, worded to follow "the ledger X", or null.
 */
async function witnessLedger(
  database: Database,
  head: LedgerHead,
  known: Checkpoint | null,
  {
    file,
    path,
    maySign,
  }: { readonly file: () => WitnessFile; readonly path: string; readonly maySign: boolean },
): Promise<string | null> {
  const current = { origin: hostLedgerOrigin(head), size: head.length, root: head.root };
  const ledgerExtends = async (earlier: Checkpoint): Promise<boolean> =>
    (await consistencyProof(database, head, earlier, current)) !== null;
  if (known !== null && !(await ledgerExtends(known))) {
    return (await isCollapsed(database, head, known.size))
      ? `was pruned past the ${known.size} entries that this node has seen, and cannot be compared with them. If the node was ` +
          `away for over ${WITNESS_AWAY_DAYS_MAX} days, delete ${path}; otherwise it may have been rewritten`
      : `does not continue the ${known.size} entries that this node has seen`;
  }
  let newest: { readonly note: string; readonly checkpoint: Checkpoint } | null = null;
  // Verifies the newest stored checkpoint, unless it has the size that this node has already
  // countersigned.
  if (head.note !== null && parseNote(head.note)?.checkpoint.size !== known?.size) {
    const opened = openCheckpoint(head.note, head, await recordedKeys(database, head));
    if (!opened.ok) return `has an invalid checkpoint: ${opened.detail}`;
    if (!(await ledgerExtends(opened.checkpoint))) {
      return `does not continue its checkpoint at ${opened.checkpoint.size}`;
    }
    newest = { note: head.note, checkpoint: opened.checkpoint };
  }
  if (maySign && head.length > Math.max(newest?.checkpoint.size ?? 0, known?.size ?? 0)) {
    newest = {
      note: await signHead(database, head, nodeSigner(path, current.origin)),
      checkpoint: current,
    };
  }
  if (newest === null || newest.checkpoint.size <= (known?.size ?? 0)) return null;
  const witness = noteKey(signerBeside(path, WITNESS_NAME), sha256);
  await keepWitnessed(database, head, witness, known?.size ?? 0, newest.checkpoint.size);
  const proof =
    known === null ? [] : await consistencyProof(database, head, known, newest.checkpoint);
  // The witness file uses `prove` to check that the new checkpoint extends its previous one, which
  // had `before` entries.
  const seen = file().countersignOffer(
    { name: ledgerName(head), ...newest, prove: (before) => ({ before, path: proof ?? [] }) },
    Date.now(),
  );
  return seen.ok ? null : `was rewritten: ${seen.detail}`;
}
