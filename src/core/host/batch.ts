/** What one turn of the host's loop caused, collected from its rooms before anything of it may leave. */
import { host } from '../contracts/index.ts';
import { assert, assertCanonical, canonicalJson, type Id, type Json, type Millis } from '../kernel/index.ts';
import type { Envelope, Refusal } from '../protocol/index.ts';
import { flightKey, type InFlight } from './in-flight.ts';
import type { Message } from './message.ts';
import type { Pending } from './pending.ts';
import { queryProblem } from '../ports/cold-records.ts';
import type {
  Activity,
  ActivityRequest,
  AuditEntry,
  ColdEffects,
  Diagnosis,
  Draft,
  LedgerDraft,
  RecordWrite,
  StoreQuery,
  Tried,
} from '../ports/index.ts';

export const RECORD_BYTES_MAX: number = 256 * 1024; // a quarter of a frame: four records still travel together
const OWN_RECORD_CHARS_MAX = 48 * 1024 * 1024; // the largest message, written as text inside a dead letter
export const HOST_RECORD_VERSION = 1;
const SCOPES_MAX = 16;
const FEW = 8; // writes that are looked through; most turns have fewer and need no table

/** One `perform` or `cancel`, in the order given. */
export type ActivityOrder =
  | {
      readonly kind: 'perform';
      readonly room: string;
      readonly key: string;
      /** Its `flightKey`. */
      readonly at: string;
      readonly activity: Activity;
      /** Canonical JSON of its payload: made once, checked where the input that caused it is known. */
      readonly payload: string;
      readonly causation: Id | null;
    }
  | { readonly kind: 'cancel'; readonly room: string; readonly key: string; readonly at: string };

export interface Send {
  readonly room: string;
  readonly draft: Draft;
  /** Canonical JSON of its data; null: nothing of it will be written. */
  readonly data: string | null;
  readonly causation: Id | null;
  /** It is known where it goes: to none or one of the three. */
  posted: boolean;
  /** For a room of this host. */
  local: Message | null;
  /** For the bus, and in the outbox of a peer: once the batch is durable. */
  said: Envelope | null;
  pending: Pending | null;
}

/** One `read` of a room. */
export interface ReadOrder {
  readonly key: string;
  readonly query: StoreQuery;
  readonly causation: Id | null;
}

/** Sees every write of a batch as it is made. */
export interface WriteObserver {
  wrote(write: RecordWrite): void;
}

/** What is to be done once a batch is durable: acknowledgements, answers. */
export interface Leaving {
  leave(): void;
}

/**
 * What every input leaves in a batch is of a class: of literals that once lived a while an engine takes the later ones for old from the
 * start, and dead old ones keep alive whatever they name, which V8 then copied again and again.
 */
class Write implements RecordWrite {
  readonly room: string;
  readonly table: string;
  readonly key: string;
  readonly version: number;
  readonly value: string | null;

  constructor(room: string, table: string, key: string, version: number, value: string | null) {
    this.room = room;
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

/** The writes of a batch: one for each record, the last, at the place of its first. */
export class Writes {
  readonly list: RecordWrite[] = [];
  /** Of many, by key: the last in the list. */
  #places: Map<string, number> | null = null;
  /** And for each of them the one before it with the same key, of another table; -1 = none. */
  readonly #before: number[] = [];
  readonly #observer: WriteObserver | null;

  constructor(observer: WriteObserver | null = null) {
    this.#observer = observer;
  }

  set(room: string, version: number, table: string, key: string, value: string | null): void {
    const { list } = this;
    value?.charCodeAt(0); // engines keep a text that was put together as its parts until somebody reads it; a record is kept long
    const write = new Write(room, table, key, version, value);
    const at = list.length <= FEW ? this.#search(room, table, key) : this.#lookUp(room, table, key);
    if (at < 0) list.push(write);
    else list[at] = write;
    this.#observer?.wrote(write);
  }

  #search(room: string, table: string, key: string): number {
    for (let at = 0; at < this.list.length; at++) {
      const write = this.list[at]!;
      if (write.key === key && write.table === table && write.room === room) return at;
    }
    return -1;
  }

  /** Answers where it is, or notes that it comes next. */
  #lookUp(room: string, table: string, key: string): number {
    if (this.#places === null) {
      this.#places = new Map();
      for (let at = 0; at < this.list.length; at++) this.#note(this.#places, this.list[at]!.key, at);
    }
    for (let at = this.#places.get(key) ?? -1; at >= 0; at = this.#before[at]!) {
      const write = this.list[at]!;
      if (write.table === table && write.room === room) return at;
    }
    this.#note(this.#places, key, this.list.length);
    return -1;
  }

  #note(places: Map<string, number>, key: string, at: number): void {
    this.#before[at] = places.get(key) ?? -1;
    places.set(key, at);
  }
}

/** What a room gave up on. */
export interface Buried {
  readonly room: string;
  readonly envelope: Envelope;
  readonly refusal: Refusal;
  readonly tries: readonly Tried[];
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
  /** The keys of dead letters that the actor at hand has taken up again. */
  settledLetters: string[] | null = null;
  readonly measures: { readonly name: string; readonly value: number }[] = [];
  readonly after: Leaving[] = [];
  /** What the room answered to the message at hand, as canonical JSON. */
  answer: string | null = null;

  constructor(observer: WriteObserver | null = null) {
    this.writes = new Writes(observer);
  }

  put(room: string, version: number, table: string, key: string, value: Json | null): void {
    const text = value === null ? null : canonicalJson(value);
    if (text !== null && text.length > RECORD_BYTES_MAX)
      assert(
        false,
        `record ${room}/${table}/${key} has ${text.length} characters, the limit is ${RECORD_BYTES_MAX}: store large data in a blob`,
      );
    this.writes.set(room, version, table, key, text);
  }

  /** A record whose canonical JSON is known already: the host's own. */
  putText(room: string, version: number, table: string, key: string, value: string): void {
    checkOwn(room, table, key, value);
    this.writes.set(room, version, table, key, value);
  }

  audit(entry: AuditEntry, id: Id, causation: Id | null, time: Millis): void {
    this.auditText(entry.kind, canonicalJson(entry.body), id, causation, time);
  }

  /** An entry whose canonical JSON is known already. */
  auditText(kind: AuditEntry['kind'], body: string, id: Id, causation: Id | null, time: Millis): void {
    this.entries.push(new Entry(kind, id, causation, time, body));
  }
}

function checkOwn(room: string, table: string, key: string, value: string): void {
  if (value.length > OWN_RECORD_CHARS_MAX)
    assert(false, `record ${room}/${table}/${key} has ${value.length} characters, the limit is ${OWN_RECORD_CHARS_MAX}`);
}

/** Canonical JSON of an activity's request, its payload given as canonical JSON already. */
export function canonicalRequest(request: ActivityRequest, payload: string): string {
  const r = request;
  const text = canonicalJson;
  return (
    `{"attempt":${text(r.attempt)},"causation":${text(r.causation)},"deadline":${text(r.deadline ?? null)},"fence":${text(r.fence)},` +
    `"idempotencyKey":${text(r.idempotencyKey)},"key":${text(r.key)},"kind":${text(r.kind)},"name":${text(r.name)},"payload":${payload},` +
    `${r.reduces === undefined ? '' : `"reduces":${text(r.reduces)},`}"room":${text(r.room)}` +
    `${r.scopes === undefined ? '' : `,"scopes":${text(r.scopes, 1)}`}}`
  );
}

/** Canonical JSON of a message, its data given as canonical JSON already: one expression for what a host writes most. */
export function canonicalMessage(envelope: Envelope, data: string): string {
  const e = envelope;
  const text = canonicalJson;
  return (
    `{"approvals":${e.approvals.length === 0 ? '[]' : text(e.approvals, 1)},"audience":${text(e.audience)},"causation":${text(e.causation)},` +
    `"coordination":${e.coordination === null ? 'null' : text(e.coordination, 1)},"correlation":${text(e.correlation)},"data":${data},` +
    `"dataschema":${text(e.dataschema)},"dependsOn":${text(e.dependsOn)},"haltEpoch":${text(e.haltEpoch)},"id":${text(e.id)},` +
    `"idempotencyKey":${text(e.idempotencyKey)},"keyId":${text(e.keyId)},"place":${e.place === null ? 'null' : text(e.place, 1)},"priority":${text(e.priority)},"routing":${text(e.routing)},` +
    `"sequence":${text(e.sequence)},"session":${text(e.session)},"source":${text(e.source)},"subject":${text(e.subject)},` +
    `"time":${text(e.time)},"traceparent":${text(e.traceparent)},"ttl":${text(e.ttl)},"type":${text(e.type)}}`
  );
}

/**
 * The `Effects` of one room, made once for each load of it: everything goes to the batch of the input at hand, and outside of an
 * input there is none.
 */
export class Collector {
  readonly effects: ColdEffects;
  readonly #room: string;
  #batch: Batch | null = null;
  #causation: Id | null = null;
  #now: Millis = 0;
  /** Forbids what `load` may not do. */
  #loading = false;

  constructor(room: string, version: number, nextId: () => Id) {
    this.#room = room;
    // Its own enumerable functions: who stands around a room spreads them.
    this.effects = {
      put: (table, key, value) => this.#at().put(room, version, table, key, value),
      read: (key, query) => {
        const problem = queryProblem(query);
        if (problem !== null) assert(false, `read ${key} of actor ${room}: ${problem}`);
        const copy = 'keys' in query ? { room, table: query.table, keys: [...query.keys] } : { ...query, room };
        this.#at().reads.push({ key, query: copy, causation: this.#causation });
      },
      send: (draft) => {
        const { sends } = this.#beyondLoading('send');
        // What cannot be written fails here, where the input that caused it is known; so does a payload.
        let data: string | null = null;
        if (draft.contract.durability === 'durable') data = canonicalJson(draft.data);
        else assertCanonical(draft.data);
        const causation = this.#causation;
        sends.push({ room, draft, data, causation, posted: false, local: null, said: null, pending: null });
      },
      timer: (key, when) => void this.#at().timers.push({ key: `${room}\u0000${key}`, at: when }),
      perform: (key, activity) => {
        const { orders } = this.#beyondLoading('perform');
        assert((activity.scopes?.length ?? 0) <= SCOPES_MAX, `activity ${room}/${key} names more than ${SCOPES_MAX} scopes`);
        const payload = canonicalJson(activity.payload);
        const { causation = this.#causation } = activity;
        orders.push({ kind: 'perform', room, key, at: flightKey(room, key), activity, payload, causation });
      },
      cancel: (key) => void this.#beyondLoading('cancel').orders.push({ kind: 'cancel', room, key, at: flightKey(room, key) }),
      answer: (value) => {
        const batch = this.#beyondLoading('answer');
        const text = canonicalJson(value);
        assert(
          text.length <= host.RESULT_CHARS_MAX,
          `the answer of actor ${room} has ${text.length} characters, the limit is ${host.RESULT_CHARS_MAX}: answer with a reference instead`,
        );
        batch.answer = text;
      },
      audit: (entry) => this.#beyondLoading('audit').audit(entry, nextId(), this.#causation, this.#now),
      bury: (envelope, refusal, tries, diagnosis) =>
        void this.#beyondLoading('bury').buried.push({ room, envelope, refusal, tries, diagnosis }),
      settleLetter: (key) => void (this.#beyondLoading('settleLetter').settledLetters ??= []).push(key),
      measure: (name, value) => void this.#at().measures.push({ name, value }),
    };
  }

  begin(batch: Batch, causation: Id | null, now: Millis, loading: boolean): ColdEffects {
    this.#batch = batch;
    this.#causation = causation;
    this.#now = now;
    this.#loading = loading;
    return this.effects;
  }

  end(): void {
    this.#batch = null;
  }

  #at(): Batch {
    if (this.#batch === null) assert(false, `actor ${this.#room} used its Effects object after the handler returned`);
    return this.#batch;
  }

  #beyondLoading(what: string): Batch {
    if (this.#loading)
      assert(false, `actor ${this.#room} called ${what} while loading; only timer, put, read and measure are allowed there`);
    return this.#at();
  }
}
