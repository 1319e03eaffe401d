/**
 * Erases a user from one partition of a fleet, in three phases:
 * 1. `stop` cancels their unfinished messages.
 * 2. `erase` deletes their records, and redacts their data in the journal and the ledger.
 * 3. `finish` removes their blobs and their entries in the user index.
 *
 * The *user index* (`USER_TABLE`) has *links* from the hash of a user's id to their messages and
 * agent states. It also has *marks*, which record an erasure's progress so that an interrupted
 * erasure can be repeated.
 *
 * `UserData` finds the user's data. Data is `own` if it belongs to one of their messages, and
 * `cause` if it belongs to someone else's message that led to one of theirs. A journal *part* is
 * one input or one write of a commit. `unreached` collects notes about data that remains.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { DEAD_TABLE } from '../../../core/contracts/host.ts';
import {
  InvariantError,
  type Json,
  type AnswerTo,
  type QuestionOf,
} from '../../../core/kernel/index.ts';
import type { RecordWrite, StoredWrite } from '../../../core/ports/index.ts';
import { BLOB_FIELD } from '../../../core/protocol/stored-payload.ts';
import type { ErasableStore } from '../../../runtime/embedded/store/erasable.ts';
import {
  type JournalPartContent,
  type ErasedParts,
  journalParts,
} from '../../../runtime/embedded/store/history/journal-parts.ts';
import { blobNamesIn } from '../../../runtime/embedded/store/pruning/prune-blobs.ts';
import { dispatchRequest } from '../../../platform/ask.ts';
import {
  type ErasureRequest,
  FLOW_ACTOR,
  hashStateOwner,
  SCHEDULES_AGENT,
  STATE_TABLE,
  statePrefix,
  COLD_RETAINED_TABLE,
  USER_TABLE,
  userPrefix,
  writersPrefix,
} from '../engine/core/index.ts';
import { readState } from '../engine/storage/state-text.ts';
import { decodeValue } from '../engine/storage/values.ts';
import { parseRecordValue } from '../../../core/ports/tables.ts';
import type { StoredSchedule } from '../schedules/stored-schedules.ts';
import type { EntityState } from '../shards/entity-state.ts';
import type { Ending } from '../engine/core/handlers/steps.ts';
import {
  ERASURE_PREFIX,
  parseErasureKey,
  signalFieldKey,
  tracePrefix,
} from '../engine/core/retention/user-index.ts';
import { learnEntries } from '../../../migrations/features/fleet/users/learned.ts';
import { idsOfContent, idsOfRecord } from './ownership.ts';
import { exportPartition } from './partition-export.ts';
import { mergeTraces, NO_TRACES } from './signals.ts';
import { findMessageTable, MESSAGE_TABLES, OPEN_TABLES } from './tables.ts';
import { readTraces, searchTraces, traceKeys } from './traces.ts';
import type {
  ErasureNote,
  PartitionTask,
  Subject,
  Erased,
  Stopped,
  PartitionTasks,
} from './types.ts';
import {
  type FoundState,
  readLinks,
  scanRecords,
  storedOutline,
  UNINDEXED,
  UserData,
} from './user-data.ts';
import { findChatStates, listDeletedChats, performThreadTask } from './delete-thread.ts';

const BATCH = 1000; // the most records, rows or entries in one commit
const PARTS_PER_ENTRY = 50_000;
const BLOB_MARK = 'blob/';
const STATE_POLLS = 50;
const UNATTRIBUTED =
  'a large value of an unknown user was stored but not committed, and may be theirs: erase the user again in an hour';

/**
 * Changes a partition, either through its actor or, while no host has it open, directly in its
 * store. Each call resolves once the change is durable.
 */
export interface PartitionWriter {
  /** The tables of unfinished work from which `apply` is able to remove records. */
  readonly stops: readonly string[];
  apply(request: ErasureRequest): Promise<unknown>;
  dropLetter(key: string): Promise<unknown>;
}

export async function performTask<Name extends keyof PartitionTasks>(
  store: ErasableStore,
  writer: PartitionWriter,
  task: QuestionOf<PartitionTasks, Name, 'do'>,
): Promise<AnswerTo<PartitionTasks, Name>> {
  let outline: ReturnType<typeof storedOutline> | undefined;
  const readFields = async () => (await (outline ??= storedOutline(store)))?.users ?? {};
  const eraserFor = async (subject: Subject): Promise<PartitionEraser> =>
    new PartitionEraser(store, writer, subject, new UserData(store, subject, await readFields()));

  return dispatchRequest<PartitionTasks, Name>(task.do, task, {
    'signal-contract': ({ type, field }) =>
      writer.apply({ do: 'erase', user: '', mark: signalFieldKey(type, field) }),
    thread: (step) => performThreadTask(store, (request) => writer.apply(request), step),
    'deleted-chats': () => listDeletedChats(store),
    'chat-states': ({ chat }) => findChatStates(store, chat),
    expire: () => Promise.reject(new InvariantError('only a running flow can expire its records')),
    erasures: () =>
      Array.fromAsync(scanRecords(store, [FLOW_ACTOR, USER_TABLE], ERASURE_PREFIX), ({ key }) =>
        parseErasureKey(key),
      ),
    async links({ user, subject }) {
      const traces =
        subject === undefined
          ? readTraces(store, user)
          : searchTraces(store, subject, await readFields());
      return { traces: await traces, ...(await readLinks(store, user)) };
    },
    async export({ subject, only }) {
      const data = new UserData(store, subject, await readFields());
      return only === 'learned' ? learnEntries(data) : exportPartition(store, data);
    },
    finish: async (asked) => (await eraserFor(asked.subject)).finish(asked),
    stop: async ({ subject }) => (await eraserFor(subject)).stop(),
    async erase({ subject }) {
      const eraser = await eraserFor(subject);
      const { traces = NO_TRACES } = subject;
      if (traces.target.length === 0) return eraser.erase(0);

      // A handler may have read a buffered signal since the search. Once those are removed, a new
      // search finds all readers.
      const removed = await eraser.removeSignals();
      const found = await searchTraces(store, subject, await readFields());
      return (await eraserFor({ ...subject, traces: mergeTraces([traces, found]) })).erase(removed);
    },
  });
}

class PartitionEraser {
  readonly #store: ErasableStore;
  readonly #writer: PartitionWriter;
  readonly #subject: Subject;
  readonly #data: UserData;
  readonly #blobs = new Set<string>();
  /**
   * The readers of the user's signals that had an error or attributes, which the search index
   * copies.
   */
  readonly #indexedReaders = new Set<string>();
  readonly #unreached = new Set<string>();
  readonly #schedules: string[] = [];

  constructor(store: ErasableStore, writer: PartitionWriter, subject: Subject, data: UserData) {
    this.#store = store;
    this.#writer = writer;
    this.#subject = subject;
    this.#data = data;
  }

  async stop(): Promise<Stopped> {
    const own = (await Array.fromAsync(this.#data.records(OPEN_TABLES))).flatMap(
      ([record, relation]) => (relation === 'own' ? [record] : []),
    );
    // A running actor first reads these records back into memory, in a later commit.
    const cold = own.filter(({ table }) => table === COLD_RETAINED_TABLE);
    if (cold.length > 0) return this.#remove(cold).then(() => this.stop());
    const letters = own.filter(({ table }) => table === DEAD_TABLE);
    const open = own
      .filter((record) => findMessageTable(record)?.lifetime === 'running')
      .flatMap(idsOfRecord);
    await Promise.all(letters.map(({ key }) => this.#writer.dropLetter(key)));
    // Removing an `item` record cancels the message. The message's other records must stay until it
    // has stopped running.
    const isIdle = (record: StoredWrite): boolean =>
      record.table === 'item' || !idsOfRecord(record).some((id) => open.includes(id));
    await this.#remove(
      own.filter((record) => this.#writer.stops.includes(record.table) && isIdle(record)),
    );
    return { open, letters: letters.flatMap(idsOfRecord) };
  }

  /** Removes the user's signals that wait to be read by other messages. Returns their number. */
  async removeSignals(): Promise<number> {
    const found = await Array.fromAsync(this.#data.records([[FLOW_ACTOR, 'signal']]));
    const signals = found.flatMap(([record, relation]) => (relation === 'signal' ? [record] : []));
    await this.#remove(signals);
    return signals.length;
  }

  /** `removed` is the number of records that this erasure has already removed. */
  async erase(removed: number): Promise<Erased> {
    // What the search has found in the journal is about to be erased from it, and a repeated
    // erasure needs it.
    await this.#mark(traceKeys(this.#subject));
    for (const id of this.#subject.traces?.spreader ?? []) {
      this.#unreached.add(
        `message ${id} is not theirs and has read their signal; the state or messages that it then wrote may quote it`,
      );
    }
    let records = removed + (await this.#eraseRecords()) + (await this.#eraseStates());
    let parts = await this.#findParts();
    if (this.#data.hasUnindexed) {
      // Some of the user's messages are missing from the user index, and were found only in the
      // journal. They are about to be erased from it, so store a mark that they existed. Then
      // search again, now that their ids are known.
      await this.#writer.apply({
        do: 'erase',
        user: this.#subject.user,
        mark: this.#data.unindexedMark,
      });
      records += await this.#eraseRecords();
      parts = await this.#findParts();
    }
    const hasUnindexed = await this.#data.everHadUnindexed();
    if (hasUnindexed) this.#unreached.add(UNINDEXED);
    const erased = Array.from(await Array.fromAsync(this.#data.entries()), ({ index }) => index);
    await this.#rememberBlobs();
    // Record the erasure in the ledger before redacting the journal, so that the history verifies
    // wherever a crash interrupts this.
    for (const batch of batches(erased)) await this.#appendErasureEntry({ erased: batch });
    for (const batch of batches(parts, PARTS_PER_ENTRY, ({ length }) => length)) {
      await this.#appendErasureEntry({ parts: batch });
    }
    await this.#store.eraseParts(parts);
    // Remove the messages from the message search index.
    await this.#store.unindex([
      ...this.#data.ids,
      ...this.#subject.cause,
      ...(this.#subject.traces?.sender ?? []),
      ...this.#indexedReaders,
    ]);
    // Each element of `parts` starts with three numbers that identify a journal row. The rest are
    // the positions of its erased parts.
    const journaled = parts.reduce((sum, { length }) => sum + length - 3, 0);
    const counts = { records, journaled, entries: erased.length };
    return {
      ...counts,
      hasUnindexed,
      schedules: this.#schedules,
      blobs: [...this.#blobs],
      unreached: [...this.#unreached],
    };
  }

  /**
   * The last phase. The user's links are removed last, and only if the outcome is `erased`, because
   * a repeated erasure needs them to find what remains. The outcome `open` means that the erasure
   * must be repeated, so it is not marked as done. Returns notes about blobs that remain.
   */
  async finish({
    blobs,
    stoppedAt,
    outcome,
    by,
  }: Omit<PartitionTask<'finish'>, 'do'>): Promise<string[]> {
    const { user, message, cause, state, agent } = this.#subject;
    // A step that is still running may be about to commit one of the user's blobs.
    const unattributed = await this.#store.sweepBlobs(
      blobs,
      stoppedAt,
      outcome === 'open' ? undefined : user,
    );
    const isComplete = outcome === 'erased' && unattributed === 0;
    await this.#remove(await this.#blobMarks());
    // Purge the deleted data from the store's files.
    await this.#store.scrub();
    if (isComplete) {
      const erasedIds = new Set([...message, ...cause, ...agent]);
      const links = await Array.fromAsync(
        scanRecords(this.#store, [FLOW_ACTOR, USER_TABLE], userPrefix(user)),
      );
      // A link's key has its kind and then its id in the third and fourth segments. If the user has
      // sent a message since the erasure began, that message may have written the same state again.
      // In that case, remove only the links to what was erased, and keep those to states and to the
      // new message.
      const known = links.filter(({ key }) => erasedIds.has(key.split('/')[3]!));
      const hasNewer = links.some(
        ({ key }) => key.includes('/message/') && !erasedIds.has(key.split('/')[3]!),
      );
      const writers = state.map((owner) => ({
        table: USER_TABLE,
        key: writersPrefix(owner) + user,
      }));
      await this.#remove(hasNewer ? known : [...links, ...writers]);
      const traces = scanRecords(this.#store, [FLOW_ACTOR, USER_TABLE], tracePrefix(user));
      if (!hasNewer) await this.#remove(await Array.fromAsync(traces));
    }
    if (this.#subject.common === true) await this.#mark([`common-${erasureMark(this.#subject)}`]);
    const entry = {
      kind: 'decision',
      body: { forgot: user, messages: message.length, complete: isComplete, by },
    } as const;
    await this.#writer.apply({
      do: 'erase',
      user,
      entry,
      ...(outcome !== 'open' && { mark: erasureMark(this.#subject) }),
    });
    return unattributed === 0 ? [] : [UNATTRIBUTED];
  }

  async #eraseRecords(): Promise<number> {
    const removed: Pick<StoredWrite, 'table' | 'key'>[] = [];
    for await (const [record, relation] of this.#data.records(MESSAGE_TABLES)) {
      const { table, key, value } = record;
      const [id] = idsOfRecord(record);
      if (relation === 'signal' || relation === 'reader') {
        if (table === 'signal' || table === 'event') {
          removed.push({ table, key });
        } else if (relation === 'signal') {
          this.#unreached.add(
            `message ${id} is not theirs and needs their signal to continue: erase the user again when it has ended`,
          );
        } else if (mayQuote(record)) {
          this.#unreached.add(
            `message ${id} is not theirs and has read their signal, which its result or stream may quote: erase the user again when that has expired`,
          );
        }
      } else if (relation === 'cause') {
        if (
          ['payload', 'chunk', DEAD_TABLE].includes(table) ||
          (table === 'result' && (JSON.parse(value) as Ending).value != null)
        ) {
          this.#unreached.add(
            `message ${id} caused messages of the user but is not theirs, so its own data stays until it has ended and expired`,
          );
        }
      } else if (
        findMessageTable(record)?.lifetime === 'finished' ||
        this.#writer.stops.includes(table)
      ) {
        removed.push({ table, key });
        this.#noteBlobs(value);
      } else {
        this.#unreached.add(`message ${id} is in use again: erase the user once more`);
      }
    }
    for await (const record of this.#data.keyedRecords()) removed.push(record);
    await this.#remove(removed);
    return removed.length;
  }

  /**
   * Asks the actor to delete the agent states that belong to this user alone, and returns how many
   * were deleted. Only the actor knows whether a message is using a state. It deletes them in a
   * later commit, so this method polls. A state's `owner` is its agent and ordering key.
   */
  async #eraseStates(): Promise<number> {
    const { user } = this.#subject;
    const states = await this.#data.states();
    const isOwn = await Promise.all(states.map((state) => this.#data.isOwnState(state)));
    const own = states.filter((_, i) => isOwn[i]);
    for (const { value } of own.flatMap(({ parts }) => parts)) this.#noteBlobs(value);
    let remainingOwners = own.map(({ owner }) => owner);
    for (const batch of batches(own, 100)) {
      const entityVersions = await this.#readEntityVersions(batch);
      await this.#writer.apply({
        do: 'erase',
        user,
        states: batch.map(({ owner }) => owner),
        entityVersions,
      });
    }
    for (let polls = 0; remainingOwners.length > 0 && polls < STATE_POLLS; polls++) {
      await sleep(polls);
      const stored = await Promise.all(
        remainingOwners.map((owner) =>
          this.#store.records({
            actor: FLOW_ACTOR,
            table: STATE_TABLE,
            prefix: statePrefix(owner),
            limit: 1,
          }),
        ),
      );
      remainingOwners = remainingOwners.filter((_, i) => stored[i]!.length > 0);
    }
    for (const state of own) {
      if (stateAgent(state.owner) !== SCHEDULES_AGENT || remainingOwners.includes(state.owner)) {
        continue;
      }
      this.#schedules.push(((await this.#loadState(state)) as StoredSchedule).name);
    }
    for (const owner of remainingOwners) {
      this.#unreached.add(
        `a newer message is using a state of the agent ${stateAgent(owner)}: erase the user once more`,
      );
    }
    for (const hash of this.#subject.state) {
      if (await this.#data.isShared(hash)) {
        const { owner } = states.find((one) => hashStateOwner(one.owner) === hash) ?? {};
        const what =
          owner === undefined ? 'a deleted state' : `a state of the agent ${stateAgent(owner)}`;
        this.#unreached.add(
          `${what} was also written by messages of others, so it and their history may quote the user`,
        );
      }
    }
    for (const [index, { owner }] of states.entries()) {
      if (isOwn[index] === true || (await this.#data.isShared(hashStateOwner(owner)))) continue;
      this.#unreached.add(
        `an entity of the agent ${stateAgent(owner)} is not the user's own and stays, so it and its events may quote them`,
      );
    }
    return own.length - remainingOwners.length;
  }

  /** The versions of the entities among these states that have a value, by owner. */
  async #readEntityVersions(states: readonly FoundState[]): Promise<Record<string, number>> {
    const versions: Record<string, number> = {};
    for (const found of states) {
      if (!(await this.#data.isEntity(found.owner))) continue;
      const state = (await this.#loadState(found)) as EntityState | null;
      if (state?.fields != null) versions[found.owner] = state.version;
    }
    return versions;
  }

  async #loadState({ parts }: FoundState): Promise<unknown> {
    const stored = parts.map(({ value }) => parseRecordValue(STATE_TABLE, value));
    const { text } = await readState(this.#store.blobs, stored, 'a state of the user');
    return decodeValue(JSON.parse(text ?? 'null') as Json);
  }

  /**
   * Finds the user's parts of the journal. A write that is still the current value of its record is
   * not erased, so that the record can still be verified against the journal.
   */
  async #findParts(): Promise<ErasedParts> {
    const rows: { readonly place: [number, number, number]; readonly positions: Set<number> }[] =
      [];
    const lastWrites = new Map<
      string,
      { readonly write: RecordWrite; readonly keep: () => void }
    >();
    for await (const row of this.#data.rows()) {
      const positions = new Set<number>();
      for (const [position, { content, text }] of journalParts(row, this.#store.cipher).entries()) {
        const relation = content === null ? null : this.#data.relationToUser(content);
        if (content === null || relation === null) continue;
        if (relation === 'reader' && /"(?:error|failed|attributes)"/.test(text)) {
          for (const id of idsOfContent(content)) this.#indexedReaders.add(id);
        }
        positions.add(position);
        this.#noteBlobs(text);
        if ('write' in content) {
          lastWrites.set(recordPath(content), {
            write: content.write,
            keep: () => positions.delete(position),
          });
        }
      }
      rows.push({ place: [row.incarnation, row.sequence, row.class], positions });
    }
    for (const writes of Map.groupBy(
      lastWrites.values(),
      ({ write }) => `${write.actor}/${write.table}`,
    ).values()) {
      for (const batch of batches(writes)) {
        const { actor, table } = batch[0]!.write;
        const stored = await this.#store.records({
          actor,
          table,
          keys: batch.map(({ write }) => write.key),
        });
        const values = new Map(stored.map(({ key, value }) => [key, value]));
        for (const { write, keep } of batch) if (values.get(write.key) === write.value) keep();
      }
    }
    return rows.flatMap(({ place, positions }) =>
      positions.size === 0 ? [] : [[...place, ...positions] as const],
    );
  }

  async #remove(records: readonly Pick<StoredWrite, 'table' | 'key'>[]): Promise<void> {
    for (const batch of batches(records)) {
      await this.#writer.apply({
        do: 'erase',
        user: this.#subject.user,
        records: batch.map(({ table, key }) => [table, key]),
      });
    }
  }

  #appendErasureEntry(body: object): Promise<unknown> {
    return this.#writer.apply({
      do: 'erase',
      user: this.#subject.user,
      entry: { kind: 'erasure', body: body as Json },
    });
  }

  /**
   * Stores the hashes of the user's blobs as marks, and adds the hashes that an earlier attempt
   * stored. The journal's references to the blobs are about to be erased, and a repeated erasure
   * must still find them. The marks use base64, since a hexadecimal hash counts as a reference and
   * would keep the blob alive.
   */
  async #rememberBlobs(): Promise<void> {
    const { user } = this.#subject;
    const marks = Array.from(
      this.#blobs,
      (name) => `${BLOB_MARK}${user}/${Buffer.from(name, 'hex').toString('base64url')}`,
    );
    for (const { key } of await this.#blobMarks()) {
      this.#blobs.add(Buffer.from(key.split('/')[2]!, 'base64url').toString('hex'));
    }
    await this.#mark(marks);
  }

  async #mark(marks: readonly string[]): Promise<void> {
    const { user } = this.#subject;
    for (const batch of batches(marks, 100)) {
      await Promise.all(batch.map((mark) => this.#writer.apply({ do: 'erase', user, mark })));
    }
  }

  #blobMarks(): Promise<StoredWrite[]> {
    return Array.fromAsync(
      scanRecords(this.#store, [FLOW_ACTOR, USER_TABLE], `${BLOB_MARK}${this.#subject.user}/`),
    );
  }

  #noteBlobs(text: string): void {
    if (text.includes(BLOB_FIELD)) for (const name of blobNamesIn(text)) this.#blobs.add(name);
  }
}

/** Whether a record has text that its message's handler produced. */
function mayQuote({ table, value }: StoredWrite): boolean {
  if (table !== 'result' && table !== 'view') {
    return ['chunk', 'attribute', DEAD_TABLE].includes(table);
  }
  const {
    value: result,
    error,
    status,
  } = JSON.parse(value) as Ending & { readonly status?: unknown };
  return result != null || status != null || (error !== undefined && error.kind !== 'cancelled');
}

function erasureMark({ at, user }: ErasureNote): string {
  return `${ERASURE_PREFIX}${at}-${user}`;
}

function recordPath({ write }: Extract<JournalPartContent, { write: unknown }>): string {
  return `${write.actor}/${write.table}/${write.key}`;
}

function stateAgent(owner: string): string {
  return owner.slice(0, owner.indexOf('/'));
}

export function* batches<T>(
  all: readonly T[],
  limit: number = BATCH,
  measure: (one: T) => number = () => 1,
): Generator<T[]> {
  for (let from = 0, to = 0; from < all.length; from = to) {
    for (let size = 0; to < all.length && size < limit; to++) size += measure(all[to]!);
    yield all.slice(from, to);
  }
}
