/** The effects of one turn, collected from the actors and held back until they are committed. */
import { assert, canonicalJson, type Id, type Json, type Millis } from '../kernel/index.ts';
import type { Envelope, Refusal } from '../protocol/index.ts';
import type { InFlight } from './in-flight.ts';
import type { Message } from './message.ts';
import type { Pending } from './pending.ts';
import type { HostTable, WritableTable } from './tables.ts';
import type {
  Activity,
  AuditEntry,
  Diagnosis,
  Draft,
  LedgerDraft,
  RecordWrite,
  StoreQuery,
  FailedAttempt,
} from '../ports/index.ts';

// A quarter of a frame, the unit of transmission between hosts, so that four records fit into one.
export const RECORD_BYTES_MAX: number = 256 * 1024;
// The largest message, written as text inside a dead letter.
const HOST_RECORD_CHARS_MAX = 48 * 1024 * 1024;
export const HOST_RECORD_VERSION = 1;
const LINEAR_SEARCH_MAX = 8; // up to this many writes are searched linearly; most turns have fewer

/** An actor's order to start (`perform`) or cancel an activity. */
export type ActivityOrder =
  | {
      readonly kind: 'perform';
      readonly actor: string;
      readonly key: string;
      /** The activity's key within the host, `<actor>/<key>`. */
      readonly at: string;
      readonly activity: Activity;
      /**
       * The canonical JSON of the activity's payload. It is serialized early, so that an error is
       * attributed to the right input.
       */
      readonly payload: string;
      readonly causation: Id | null;
    }
  | { readonly kind: 'cancel'; readonly actor: string; readonly key: string; readonly at: string };

/**
 * A message that an actor sends. `Delivery` in `delivery.ts` routes it, which means choosing its
 * destination.
 */
export interface Send {
  readonly actor: string;
  readonly draft: Draft;
  /** The canonical JSON of its data, or null if the message is not durable. */
  readonly data: string | null;
  readonly causation: Id | null;
  /** Once routed, at most one of the next three fields is set. */
  isRouted: boolean;
  /** Set if the receiver is an actor of this host. */
  local: Message | null;
  /**
   * Set for a message to another host: `ephemeral` if the message is not durable, and `pending` if
   * it is in the outbox. Both are sent once the batch is durable.
   */
  ephemeral: Envelope | null;
  pending: Pending | null;
}

/** An actor's request to read records that are not kept in memory. */
export interface ReadOrder {
  readonly key: string;
  readonly query: StoreQuery;
  readonly causation: Id | null;
}

/** Sees every write of a batch as it is made. */
export interface WriteObserver {
  wrote(write: RecordWrite): void;
}

/** A task for when a batch is durable, such as an acknowledgement. */
export interface AfterCommit {
  run(): void;
}

/**
 * This class and `Entry` are not object literals, in order to help garbage collection. V8 may
 * allocate literals directly in the old generation, where an unreachable object keeps its fields
 * alive until a full collection.
 */
class Write implements RecordWrite {
  readonly actor: string;
  readonly table: string;
  readonly key: string;
  readonly version: number;
  readonly value: string | null;

  constructor(actor: string, table: string, key: string, version: number, value: string | null) {
    this.actor = actor;
    this.table = table;
    this.key = key;
    this.version = version;
    this.value = value;
  }
}

class Entry implements LedgerDraft {
  readonly kind: LedgerDraft['kind'];
  readonly id: Id;
  readonly causation: Id | null;
  readonly time: Millis;
  readonly body: string;

  constructor(kind: LedgerDraft['kind'], id: Id, causation: Id | null, time: Millis, body: string) {
    this.kind = kind;
    this.id = id;
    this.causation = causation;
    this.time = time;
    this.body = body;
  }
}

/**
 * The writes of a batch. Only the last write of each record is kept, in the position of its first.
 */
export class Writes {
  readonly list: RecordWrite[] = [];
  /**
   * The first half of a hash index over `list`, built once it has more than `LINEAR_SEARCH_MAX`
   * writes. Maps a record key to the position of the last write with that key.
   */
  #lastIndexByKey: Map<string, number> | null = null;
  /**
   * The second half of the index, which chains writes that share a key but differ in actor or
   * table. For each position in `list`, it has the previous such position, or -1.
   */
  readonly #previousIndex: number[] = [];
  readonly #observer: WriteObserver | null;

  constructor(observer: WriteObserver | null = null) {
    this.#observer = observer;
  }

  set(actor: string, version: number, table: string, key: string, value: string | null): void {
    const { list } = this;
    // Flattens a concatenated string, whose parts would otherwise stay in memory with the record.
    value?.charCodeAt(0);
    const write = new Write(actor, table, key, version, value);
    const at =
      list.length <= LINEAR_SEARCH_MAX
        ? this.#search(actor, table, key)
        : this.#lookUp(actor, table, key);
    if (at < 0) list.push(write);
    else list[at] = write;
    this.#observer?.wrote(write);
  }

  #search(actor: string, table: string, key: string): number {
    for (let at = 0; at < this.list.length; at++) {
      const write = this.list[at]!;
      if (write.key === key && write.table === table && write.actor === actor) return at;
    }
    return -1;
  }

  /**
   * Returns the position of the record's write in `list`. If there is none, it returns -1, and adds
   * the next free position to the index, because the caller then appends the write.
   */
  #lookUp(actor: string, table: string, key: string): number {
    if (this.#lastIndexByKey === null) {
      this.#lastIndexByKey = new Map();
      for (let at = 0; at < this.list.length; at++) {
        this.#addToIndex(this.#lastIndexByKey, this.list[at]!.key, at);
      }
    }
    for (let at = this.#lastIndexByKey.get(key) ?? -1; at >= 0; at = this.#previousIndex[at]!) {
      const write = this.list[at]!;
      if (write.table === table && write.actor === actor) return at;
    }
    this.#addToIndex(this.#lastIndexByKey, key, this.list.length);
    return -1;
  }

  #addToIndex(places: Map<string, number>, key: string, at: number): void {
    this.#previousIndex[at] = places.get(key) ?? -1;
    places.set(key, at);
  }
}

/** A message that an actor has given up on, and that becomes a dead letter. */
export interface Buried {
  readonly actor: string;
  readonly envelope: Envelope;
  readonly refusal: Refusal;
  readonly tries: readonly FailedAttempt[];
  readonly diagnosis: Diagnosis | undefined;
}

export class Batch {
  readonly writes: Writes;
  readonly reads: ReadOrder[] = [];
  readonly entries: LedgerDraft[] = [];
  readonly sends: Send[] = [];
  readonly timers: { readonly key: string; readonly at: Millis | null }[] = [];
  readonly orders: ActivityOrder[] = [];
  /**
   * For each activity, the highest fencing token that this batch requests. A further request must
   * exceed it.
   */
  fences: Map<string, number> | null = null;
  /** Activities whose outcome this batch handles. */
  readonly finished: InFlight[] = [];
  readonly buried: Buried[] = [];
  /**
   * The keys of dead letters to remove, because the current actor has resumed their messages by
   * itself.
   */
  settledLetters: string[] | null = null;
  readonly measures: { readonly name: string; readonly value: number }[] = [];
  readonly after: AfterCommit[] = [];
  /** The actor's answer to the current message, as canonical JSON. */
  answer: string | null = null;
  isKeyReleased = false;

  constructor(observer: WriteObserver | null = null) {
    this.writes = new Writes(observer);
  }

  put<Actor extends string>(
    actor: Actor,
    version: number,
    table: WritableTable<Actor>,
    key: string,
    value: Json | null,
  ): void {
    const text = value === null ? null : canonicalJson(value);
    if (text !== null && text.length > RECORD_BYTES_MAX) {
      assert(
        false,
        `record ${actor}/${table}/${key} has ${text.length} characters, the limit is ${RECORD_BYTES_MAX}: store large data in a blob`,
      );
    }
    this.writes.set(actor, version, table, key, text);
  }

  /**
   * Like `put`, for the host's own records, whose canonical JSON is already known and may be
   * larger.
   */
  putText(actor: string, version: number, table: HostTable, key: string, value: string): void {
    checkHostRecordSize(actor, table, key, value);
    this.writes.set(actor, version, table, key, value);
  }

  audit(entry: AuditEntry, id: Id, causation: Id | null, time: Millis): void {
    this.auditText(entry.kind, canonicalJson(entry.body), id, causation, time);
  }

  /** An entry whose canonical JSON is known already. */
  auditText(
    kind: AuditEntry['kind'],
    body: string,
    id: Id,
    causation: Id | null,
    time: Millis,
  ): void {
    this.entries.push(new Entry(kind, id, causation, time, body));
  }
}

function checkHostRecordSize(actor: string, table: string, key: string, value: string): void {
  if (value.length > HOST_RECORD_CHARS_MAX) {
    assert(
      false,
      `record ${actor}/${table}/${key} has ${value.length} characters, the limit is ${HOST_RECORD_CHARS_MAX}`,
    );
  }
}
