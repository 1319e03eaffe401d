/**
 * Deletes the entries of a fleet's user index that lead to no data any more: those of messages and states that no record, no
 * journal row and no ledger entry of any partition is about. An erasure finds a user's data only through these entries, so the
 * test is the one that it uses itself (`ownership.ts`).
 *
 * This is a mark-and-sweep collection beside a running fleet. An entry is deleted only if two searches in a row found no data,
 * and the flow has not written it since the first.
 */
import { randomUUID } from 'node:crypto';
import { asBuffer } from '../../../runtime/embedded/crypto/stream-key.ts';
import type { ErasableStore } from '../../../runtime/embedded/store/erasable.ts';
import { hashIndexKey } from '../../../runtime/embedded/store/history/history-index.ts';
import { type JournalPartContent, partContents } from '../../../runtime/embedded/store/history/journal-parts.ts';
import { FLOW_ACTOR, hashStateOwner, STATE_TABLE, USER_TABLE } from '../../flow/core/index.ts';
import { idsOfContent, idsOfEntry } from '../users/ownership.ts';
import { MESSAGE_TABLES } from '../users/tables.ts';
import { scanRecords, stateRecordOwner } from '../users/user-data.ts';
import type { ExpiringPartition } from './partition.ts';

const BATCH = 500;
const MARK_BYTES = 2 ** 24;
/**
 * Captures the message id or the state's hash in the keys that can expire. The others say where data has left the fleet, or was
 * copied to (`spreader`), and such a copy outlives the message that made it.
 */
const EXPIRING = /^(?:user\/\w+\/(?:message|cause|state)|trace\/\w+\/(?:sent|reader)|writer)\/([0-9a-f]{32,40})\b/;

/** Returns false, and reads no history, if the index has nothing that can expire. */
export async function sweepUserIndex(partitions: readonly ExpiringPartition[], signal: AbortSignal): Promise<boolean> {
  if (!(await hasExpiringEntries(partitions))) return false;
  const marks = new Marks();
  /* oxlint-disable no-await-in-loop -- one partition and one batch at a time */
  for (const { store } of partitions) await markNames(store, marks, signal);
  for (const { store, expire } of partitions) {
    const batches = { unused: [] as string[], used: [] as string[], deleted: [] as string[] };
    const flush = async (become: keyof typeof batches): Promise<void> => {
      signal.throwIfAborted();
      if (batches[become].length > 0) await expire({ index: { keys: batches[become].splice(0), become } });
    };
    for await (const { key, value } of scanRecords(store, [FLOW_ACTOR, USER_TABLE])) {
      const name = EXPIRING.exec(key)?.[1];
      if (name === undefined) continue;
      const hasData = marks.has(name);
      const wasUnused = value === 'false';
      if (hasData && !wasUnused) continue;
      const become = hasData ? 'used' : wasUnused ? 'deleted' : 'unused';
      if (batches[become].push(key) === BATCH) await flush(become);
    }
    for (const become of ['unused', 'used', 'deleted'] as const) await flush(become);
  }
  /* oxlint-enable no-await-in-loop */
  return true;
}

async function hasExpiringEntries(partitions: readonly ExpiringPartition[]): Promise<boolean> {
  for (const { store } of partitions)
    for await (const { key } of scanRecords(store, [FLOW_ACTOR, USER_TABLE])) if (EXPIRING.test(key)) return true; // oxlint-disable-line no-await-in-loop -- until the first
  return false;
}

/** Marks the messages and states that a partition has data about. Records come first, since each change of one is journaled. */
async function markNames(store: ErasableStore, marks: Marks, signal: AbortSignal): Promise<void> {
  const mark = (content: JournalPartContent): void => {
    signal.throwIfAborted();
    if ('write' in content && content.write.table === STATE_TABLE) marks.add(hashStateOwner(stateRecordOwner(content.write)));
    else for (const id of idsOfContent(content)) marks.add(id);
  };
  for (const table of [...MESSAGE_TABLES, [FLOW_ACTOR, STATE_TABLE] as const])
    for await (const write of scanRecords(store, table)) mark({ write, index: 0 }); // oxlint-disable-line no-await-in-loop -- one table at a time
  for await (const page of store.journal()) for (const row of page) partContents(row, store.cipher).forEach(mark);
  for await (const page of store.entries(() => true)) {
    signal.throwIfAborted();
    for (const { body } of page)
      for (const id of idsOfEntry(Object(JSON.parse(asBuffer(body!).toString())) as Record<string, unknown>)) marks.add(id);
  }
}

/** A set of names in fixed memory. It may contain a name by mistake, which delays its deletion until a search with another salt. */
class Marks {
  readonly #bits = new Uint8Array(MARK_BYTES);
  readonly #salt = randomUUID().slice(0, 8);

  add(name: string): void {
    const hash = hashIndexKey(this.#salt + name);
    this.#bits[(hash >>> 3) % MARK_BYTES]! |= 1 << (hash & 7);
  }

  has(name: string): boolean {
    const hash = hashIndexKey(this.#salt + name);
    return (this.#bits[(hash >>> 3) % MARK_BYTES]! & (1 << (hash & 7))) !== 0;
  }
}
