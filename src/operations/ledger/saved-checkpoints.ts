/** Tells the stores of a state directory which of their checkpoints a user saves. */
import { UNCOMPARABLE_TEXT } from '../../runtime/embedded/store/ledger/checkpoint-check.ts';
import type { FleetLedgers } from './types.ts';
import { existsSync } from 'node:fs';
import { parseNote, splitNotes } from '../../core/protocol/checkpoint.ts';
import { policyStore } from '../../platform/policy/ledger.ts';
import { repositoryPlaces } from '../../runtime/embedded/places.ts';
import {
  keepCheckpoint,
  withKeptCheckpoint,
} from '../../runtime/embedded/store/ledger/saved-checkpoints.ts';
import { storePathForOrigin } from './verify-all.ts';

/**
 * Skips the ledgers that are never pruned: those of runs and meshes, which are stored elsewhere,
 * and the policy's.
 */
export function keepLocalCheckpoints(home: string, text: string): void {
  const places = repositoryPlaces(home, process.env, home);
  for (const { origin, size } of splitNotes(text).flatMap(
    (note) => parseNote(note)?.checkpoint ?? [],
  )) {
    const store = storePathForOrigin(places, origin);
    if (existsSync(store) && store !== policyStore(home)) keepCheckpoint(store, size);
  }
}

/**
 * Records the checkpoint in the report on all ledgers. After a sign of damage it writes nothing,
 * since the stores are evidence.
 */
export async function keepReported<T extends FleetLedgers>(
  report: T,
  keep: (text: string) => Promise<void> | void,
): Promise<T> {
  return report.ledgers.every(isUndamaged) ? withKeptCheckpoint(report, keep) : report;
}

/** Whether a ledger passed, or failed only because a saved checkpoint lies in its pruned part. */
export function isUndamaged({ sound, finding }: FleetLedgers['ledgers'][number]): boolean {
  return sound || finding?.endsWith(UNCOMPARABLE_TEXT) === true;
}
