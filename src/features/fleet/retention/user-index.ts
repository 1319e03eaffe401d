/**
 * Deletes the entries of a fleet's user index whose *subject*, a message or a key's state, no
 * longer occurs in the records, journal or ledger of any partition. An erasure finds a user's data
 * only through these entries, so subjects are recognized with the erasure's own functions
 * (`ownership.ts`).
 *
 * This is a mark-and-sweep collection beside a running fleet. An entry is deleted only if two
 * searches in a row found no data, and the flow has not written it since the first.
 */
import { randomUUID } from 'node:crypto';
import { asBuffer } from '../../../runtime/embedded/crypto/stream-key.ts';
import type { ErasableStore } from '../../../runtime/embedded/store/erasable.ts';
import { hashIndexKey } from '../../../runtime/embedded/store/history/history-index.ts';
import {
  type JournalPartContent,
  partContents,
} from '../../../runtime/embedded/store/history/journal-parts.ts';
import { FLOW_ACTOR, hashStateOwner, STATE_TABLE, USER_TABLE } from '../engine/core/index.ts';
import { idsOfContent, idsOfEntry } from '../users/ownership.ts';
import { MESSAGE_TABLES } from '../users/tables.ts';
import { scanRecords, stateRecordOwner } from '../users/user-data.ts';
import type { ExpiringPartition } from './partition.ts';

const BATCH = 500;
const FILTER_BYTES = 2 ** 24;
/**
 * The keys that can expire; `src/features/fleet/engine/core/retention/user-index.ts` lists all. The
 * others say where data has left the fleet or was copied to, and such a copy outlives the message
 * that made it.
 */
const EXPIRING_KEY =
  /^(?:user\/\w+\/(?:message|cause|state)|trace\/\w+\/(?:sent|reader)|writer)\/(?<subject>[0-9a-f]{32,40})\b/;
const UNUSED_VALUE = 'false';

type EntryState = 'unused' | 'used' | 'deleted';

/** Returns false, and reads no history, if the index has nothing that can expire. */
export async function sweepUserIndex(
  partitions: readonly ExpiringPartition[],
  signal: AbortSignal,
): Promise<boolean> {
  if (!(await hasExpiringEntries(partitions))) return false;
  const liveSubjects = new BloomFilter();
  for (const { store } of partitions) await markLiveSubjects(store, liveSubjects, signal);
  for (const partition of partitions) await sweepPartition(partition, liveSubjects, signal);
  return true;
}

async function sweepPartition(
  { store, expire }: ExpiringPartition,
  liveSubjects: BloomFilter,
  signal: AbortSignal,
): Promise<void> {
  const batches: Record<EntryState, string[]> = { unused: [], used: [], deleted: [] };
  const flush = async (state: EntryState): Promise<void> => {
    signal.throwIfAborted();
    const keys = batches[state].splice(0);
    if (keys.length > 0) await expire({ index: { keys, become: state } });
  };
  for await (const { key, value } of scanRecords(store, [FLOW_ACTOR, USER_TABLE])) {
    const subject = EXPIRING_KEY.exec(key)?.groups?.['subject'];
    if (subject === undefined) continue;
    const current = value === UNUSED_VALUE ? 'unused' : 'used';
    const next = nextState(current, liveSubjects.mayContain(subject));
    if (next === current) continue;
    batches[next].push(key);
    if (batches[next].length === BATCH) await flush(next);
  }
  await flush('unused');
  await flush('used');
  await flush('deleted');
}

function nextState(current: EntryState, hasData: boolean): EntryState {
  if (hasData) return 'used';
  return current === 'used' ? 'unused' : 'deleted';
}

async function hasExpiringEntries(partitions: readonly ExpiringPartition[]): Promise<boolean> {
  for (const { store } of partitions) {
    for await (const { key } of scanRecords(store, [FLOW_ACTOR, USER_TABLE])) {
      if (EXPIRING_KEY.test(key)) return true;
    }
  }
  return false;
}

/** Records come first: a change to one during the scan is then found in the journal. */
async function markLiveSubjects(
  store: ErasableStore,
  liveSubjects: BloomFilter,
  signal: AbortSignal,
): Promise<void> {
  const mark = (content: JournalPartContent): void => {
    signal.throwIfAborted();
    if ('write' in content && content.write.table === STATE_TABLE) {
      liveSubjects.add(hashStateOwner(stateRecordOwner(content.write)));
    } else {
      for (const id of idsOfContent(content)) liveSubjects.add(id);
    }
  };
  for (const table of [...MESSAGE_TABLES, [FLOW_ACTOR, STATE_TABLE] as const]) {
    for await (const write of scanRecords(store, table)) mark({ write, index: 0 });
  }
  for await (const page of store.journal()) {
    for (const row of page) partContents(row, store.cipher).forEach(mark);
  }
  for await (const page of store.entries(() => true)) {
    signal.throwIfAborted();
    for (const { body } of page) {
      const ledgerEntry = Object(JSON.parse(asBuffer(body!).toString())) as Record<string, unknown>;
      for (const id of idsOfEntry(ledgerEntry)) liveSubjects.add(id);
    }
  }
}

/** A false positive only delays a deletion until a search with another salt. */
class BloomFilter {
  readonly #bits = new Uint8Array(FILTER_BYTES);
  readonly #salt = randomUUID().slice(0, 8);

  add(subject: string): void {
    const hash = hashIndexKey(this.#salt + subject);
    this.#bits[(hash >>> 3) % FILTER_BYTES]! |= 1 << (hash & 7);
  }

  mayContain(subject: string): boolean {
    const hash = hashIndexKey(this.#salt + subject);
    return (this.#bits[(hash >>> 3) % FILTER_BYTES]! & (1 << (hash & 7))) !== 0;
  }
}
