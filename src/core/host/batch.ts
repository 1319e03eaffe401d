/** The effects of one turn, collected from the actors and held back until they are committed. */
import { assert, canonicalJson, type Id, type Json, type Millis } from '../kernel/index.ts';
import type { Envelope, Refusal } from '../protocol/index.ts';
import type { InFlight } from './in-flight.ts';
import type { Message } from './message.ts';
import type { Pending } from './pending.ts';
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

export const RECORD_BYTES_MAX: number = 256 * 1024; // a quarter of a frame: four records still travel together
const OWN_RECORD_CHARS_MAX = 48 * 1024 * 1024; // the largest message, written as text inside a dead letter
export const HOST_RECORD_VERSION = 1;
const LINEAR_SEARCH_MAX = 8; // up to this many writes are searched linearly; most turns have fewer

/** One `perform` or `cancel`, in the order given. */
export type ActivityOrder =
  | {
      readonly kind: 'perform';
      readonly room: string;
      readonly key: string;
      /** Its `flightKey`. */
      readonly at: string;
      readonly activity: Activity;
      /** The canonical JSON of its payload, made while the input that caused it is known. */
      readonly payload: string;
      readonly causation: Id | null;
    }
  | { readonly kind: 'cancel'; readonly room: string; readonly key: string; readonly at: string };

export interface Send {
  readonly room: string;
  readonly draft: Draft;
  /** The canonical JSON of its data, or null if the message is not durable. */
  readonly data: string | null;
  readonly causation: Id | null;
  /** Once routed, at most one of the next three fields is set. */
  isRouted: boolean;
  /** For an actor of this host. */
  local: Message | null;
  /** This and `pending` are sent to another host once the batch is durable. */
  ephemeral: Envelope | null;
  pending: Pending | null;
}

/** One `read` of an actor. */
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
 * A class, because V8 may decide to allocate an object literal in the old generation, where a dead object keeps what it refers to
 * alive. The same holds for `Entry`.
 */
class Write implements RecordWrite {
  readonly room: string;
  readonly table: string;
  readonly key: string;
  readonly version: number;
  readonly value: string | null;

  constructor(actor: string, table: string, key: string, version: number, value: string | null) {
    this.room = actor;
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

/** The writes of a batch. Only the last write of each record is kept, in the position of its first. */
export class Writes {
  readonly list: RecordWrite[] = [];
  /** By key: the index of the last write with that key. Built once there are more than `LINEAR_SEARCH_MAX`. */
  #places: Map<string, number> | null = null;
  /** By index: the previous write with the same key in another table, or -1. */
  readonly #before: number[] = [];
  readonly #observer: WriteObserver | null;

  constructor(observer: WriteObserver | null = null) {
    this.#observer = observer;
  }

  set(actor: string, version: number, table: string, key: string, value: string | null): void {
    const { list } = this;
    value?.charCodeAt(0); // flattens a concatenated string, whose parts would otherwise stay in memory with the record
    const write = new Write(actor, table, key, version, value);
    const at = list.length <= LINEAR_SEARCH_MAX ? this.#search(actor, table, key) : this.#lookUp(actor, table, key);
    if (at < 0) list.push(write);
    else list[at] = write;
    this.#observer?.wrote(write);
  }

  #search(actor: string, table: string, key: string): number {
    for (let at = 0; at < this.list.length; at++) {
      const write = this.list[at]!;
      if (write.key === key && write.table === table && write.room === actor) return at;
    }
    return -1;
  }

  /** Returns the index of the record's write, or -1 after noting that it is appended next. */
  #lookUp(actor: string, table: string, key: string): number {
    if (this.#places === null) {
      this.#places = new Map();
      for (let at = 0; at < this.list.length; at++) this.#note(this.#places, this.list[at]!.key, at);
    }
    for (let at = this.#places.get(key) ?? -1; at >= 0; at = this.#before[at]!) {
      const write = this.list[at]!;
      if (write.table === table && write.room === actor) return at;
    }
    this.#note(this.#places, key, this.list.length);
    return -1;
  }

  #note(places: Map<string, number>, key: string, at: number): void {
    this.#before[at] = places.get(key) ?? -1;
    places.set(key, at);
  }
}

/** A message that an actor has given up on. */
export interface Buried {
  readonly room: string;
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
  /** The highest fence that this batch asks for, by activity. */
  fences: Map<string, number> | null = null;
  /** Activities whose outcome this batch handles. */
  readonly finished: InFlight[] = [];
  readonly buried: Buried[] = [];
  /** The keys of the dead letters that the current actor has resumed. */
  settledLetters: string[] | null = null;
  readonly measures: { readonly name: string; readonly value: number }[] = [];
  readonly after: AfterCommit[] = [];
  /** The actor's answer to the current message, as canonical JSON. */
  answer: string | null = null;

  constructor(observer: WriteObserver | null = null) {
    this.writes = new Writes(observer);
  }

  put(actor: string, version: number, table: string, key: string, value: Json | null): void {
    const text = value === null ? null : canonicalJson(value);
    if (text !== null && text.length > RECORD_BYTES_MAX)
      assert(
        false,
        `record ${actor}/${table}/${key} has ${text.length} characters, the limit is ${RECORD_BYTES_MAX}: store large data in a blob`,
      );
    this.writes.set(actor, version, table, key, text);
  }

  /** A record whose canonical JSON is known already: the host's own. */
  putText(actor: string, version: number, table: string, key: string, value: string): void {
    checkOwn(actor, table, key, value);
    this.writes.set(actor, version, table, key, value);
  }

  audit(entry: AuditEntry, id: Id, causation: Id | null, time: Millis): void {
    this.auditText(entry.kind, canonicalJson(entry.body), id, causation, time);
  }

  /** An entry whose canonical JSON is known already. */
  auditText(kind: AuditEntry['kind'], body: string, id: Id, causation: Id | null, time: Millis): void {
    this.entries.push(new Entry(kind, id, causation, time, body));
  }
}

function checkOwn(actor: string, table: string, key: string, value: string): void {
  if (value.length > OWN_RECORD_CHARS_MAX)
    assert(false, `record ${actor}/${table}/${key} has ${value.length} characters, the limit is ${OWN_RECORD_CHARS_MAX}`);
}
