/**
 * One side of the sync protocol between two replicas of a memory, as binary messages for any
 * transport that preserves message boundaries. A session stores no operations and makes no access
 * decisions. It can be dropped at any time, because a new session continues from what the scopes
 * contain.
 *
 * Each scope is synced in an *exchange*, which starts by finding the logs that differ (see
 * `reconcile.ts`). A log's *head* identifies the log and its signed length. A *sketch* summarizes a
 * set, here the heads, as a sequence of *cells*. One cell shows whether two sets are equal, and
 * more cells reveal which elements differ. The alternative to a sketch is a *frontier*, a plain
 * list of the length of every log.
 *
 *   A ── heads: one sketch cell ─────────▶ B     if equal, B sends `ack` and the exchange ends
 *   A ◀── more ─────────────────────────── B     until B knows which logs differ; with few logs, B sends its frontier instead
 *   A ◀── request: logs and positions ──── B     with a byte credit, for flow control
 *   A ── response, response, last ───────▶ B     what B lacks, in pieces that take about a millisecond to apply
 *   A ── request ────────────────────────▶ B     B's request has shown A what it lacks itself
 *   A ◀── response, last ───────────────── B
 *   A ── heads ──▶ B ── ack ──▶ A                equal: both sides report the result
 *
 * An *audit* checks that equal logs have produced equal records. For that, some `ack` messages
 * carry a cell of a second sketch, which summarizes the *states* of the records. If that cell
 * differs, one side may have received operations without their payloads, and it requests those
 * payloads. Otherwise the affected logs are sent in full, and a remaining difference is reported.
 *
 * Sketches are salted with a shared secret, which cannot change while a memory is open. Peers with
 * different salts send a hash of their frontier instead of a cell, request by frontier, and skip
 * the audit.
 *
 *   message   u8 type · scope (its number * 2, or on first use number * 2 + 1 and its name) · body
 *
 * A peer that does not know a scope number, because it was restarted, replies `unnamed`. The sender
 * then uses names again.
 */
import {
  canonicalJson,
  concat,
  equalBytes,
  fromUtf8,
  type Json,
  type Millis,
  utf8,
} from '../../../../core/kernel/index.ts';
import { RIBLT_CELL_BYTES } from '../../../../core/structures/riblt.ts';
import { ByteReader, type ByteWriter, withWriter } from '../log/byte-codec.ts';
import {
  answerRequest,
  requestWholeLogs,
  type HeadComparison,
  compareHeads,
  compareStates,
  splitDelta,
  frontier,
  headCells,
  missingPayloads,
  applyDelta,
} from './reconcile.ts';
import { FRAGMENT_BYTES, splitIntoFragments, Reassembly } from './reconcile-fragments.ts';
import type { Scope } from '../scopes/scope.ts';

const VERSION = 3;
/** Comparing heads, sending log suffixes and auditing states. The first two are required. */
const CAPABILITIES = ['heads', 'suffix', 'states'];
/** The message types that refer to a scope. */
const SCOPE_MESSAGES = [
  'heads',
  'more',
  'request',
  'response',
  'ack',
  'states',
  'refused',
  'fragment',
] as const;
/** All message types. The index is the number on the wire, so this list is append only. */
const TYPES = ['hello', 'hello-ack', 'ping', 'pong', 'unnamed', ...SCOPE_MESSAGES] as const;

// Bytes in flight per peer and scope; encoding them takes about a millisecond.
const CREDIT_BYTES = 131_072;
const PIECE_BYTES = 12_288; // verified and applied in about a millisecond
// Limits on one received piece of a response. A segment is a signed range of one log. A stored log
// of 64 KiB is a single segment of up to 8,000 operations.
const PIECE = { segments: 64, operations: 16_384 };
const REQUESTS_MAX = 8192; // per exchange, which allows a gigabyte
const NAMES_MAX = 65_536;
const NAME_BYTES_MAX = 512; // twice the longest scope name; bounded because names are kept in RAM
const CELLS_FIRST = 16;
// The number of requested cells doubles up to this count. Beyond it, the number grows by a fifth,
// because surplus cells would cost more than another round trip.
const CELLS_DOUBLED = 512;
/** The approximate size of one log's entry in a frontier. */
const FRONTIER_ENTRY_BYTES = 14;
const STATE_CELLS = 1024; // decodes about 700 differing records; with more, all logs are requested
const AUDIT_EVERY = 8; // one in this many syncs audits the states
// An exchange that is silent for this long has lost a message, and can be restarted.
const EXCHANGE_TIMEOUT_MS: Millis = 10_000;
// An `ack` echoes this much of the heads, so that a late `ack` cannot confirm newer writes.
const ECHO_BYTES = 4;
/**
 * The flag bits of a response:
 * - `LAST`: this is the last piece of the response.
 * - `MORE`: the credit ran out, and the sender has more operations.
 * - `REQUEST_FOLLOWS`: the sender's own request comes next.
 * - `COMPACTED`: the receiver lacks operations that the sender has compacted.
 */
const LAST = 1;
const MORE = 2;
const REQUEST_FOLLOWS = 4;
const COMPACTED = 8;

export interface SyncResult {
  readonly scope: string;
  /**
   * `clean` means that at most one side had new operations, and `merged` that both had. `refused`
   * and `unequal` are explained in `detail`, and are not connection failures.
   */
  readonly outcome: 'clean' | 'merged' | 'refused' | 'unequal';
  /** A human-readable explanation. Empty if the replicas are equal. */
  readonly detail: string;
  /** The numbers of operations received and sent. */
  readonly received: number;
  readonly sent: number;
  readonly began: Millis;
  /** If the replicas are equal, the length of each of the scope's logs at that time. */
  readonly lengths: Uint32Array;
  /** Whether the peer has compacted operations that this replica lacks. */
  readonly behind: boolean;
}

/** The result of handling a message. */
export interface SessionOutput {
  /** Messages to send, in this order. */
  readonly send: readonly Uint8Array[];
  /** Scopes that received new operations. */
  readonly changed: readonly string[];
  readonly results: readonly SyncResult[];
  /** The round-trip time in milliseconds, if the message was a pong. */
  readonly roundTrip: Millis | null;
  /** Describes a protocol violation, after which the session must be discarded. Otherwise null. */
  readonly broken: string | null;
}

/** The state of one scope's sync. */
interface Exchange {
  readonly began: Millis;
  /** When the exchange began, or last transferred something. */
  heardAt: Millis;
  received: number;
  sent: number;
  /** The first bytes of the heads last sent, which the `ack` must echo. */
  head: Uint8Array | null;
  /** The cells of the peer's sketch received so far. */
  cells: Uint8Array;
  /** The first sketch cell in the peer's latest `heads` message. */
  theirs: Uint8Array | null;
  /**
   * Whether `theirs` is the same as in the previous `heads` message, which means that the peer has
   * made no progress.
   */
  still: boolean;
  /**
   * The local sketch as it was when the peer first asked for more cells. All later cells must come
   * from this same sketch.
   */
  shown: Uint8Array | null;
  /** The log lengths that the compared heads represent. */
  lengths: Uint32Array;
  /** The value of `received` when the last request was sent. */
  before: number;
  requests: number;
  /** Requests whose last response has not arrived. */
  unanswered: number;
  /** Whether the response to the last request added nothing. */
  barren: boolean;
  behind: boolean;
  /** A request for the complete logs of which a received segment failed verification. */
  whole: Uint8Array | null;
  /** Whether `whole` has been sent. It is sent only once. */
  askedWhole: boolean;
  /**
   * Whether an audit has found different record states during this exchange. If they differ again,
   * the exchange fails.
   */
  audited: boolean;
  /**
   * Whether the peer gets a turn to request data in an audit. If so, this side sends its `states`
   * once its own request is answered.
   */
  turns: boolean;
  /**
   * Whether another sync was requested during this exchange. If so, a new exchange starts when this
   * one ends.
   */
  once: boolean;
  /** Reassembles a request that does not fit in one message. */
  fragments: Reassembly | null;
  /** The running search for the logs that cause a difference of states. */
  search: Generator<number, Uint8Array> | null;
}

export class SyncSession {
  readonly #scopes: (name: string) => Scope | null;
  readonly #ordered: boolean;
  readonly #searchBudget: number;
  readonly #exchanges = new Map<string, Exchange>();
  readonly #numbers = new Map<string, number>();
  readonly #names: string[] = [];
  /** Scopes whose missing payloads this peer could not supply. */
  readonly #lacksPayloads = new Set<string>();
  /** Whether the peer supports state audits. */
  #audits = true;
  readonly #salt: string | null;
  #isSaltShared = true;
  #acks = 0;
  #now: Millis = 0;
  #out: Uint8Array[] = [];
  #results: SyncResult[] = [];
  #changed = new Set<string>();

  /**
   * `scopes` looks up a scope by name. It returns null both for an unknown scope and for a scope
   * that this peer may not have, so the peer cannot tell the two cases apart.
   *
   * - `ordered`: whether the transport is reliable and ordered. If not, every message names its
   *   scope in full.
   * - `looks`: roughly how many records one call may examine during an audit. `searching` tells
   *   when work remains.
   * - `salt`: a fingerprint of the secret that salts the sketches.
   */
  constructor(
    scopes: (name: string) => Scope | null,
    {
      ordered = true,
      looks = Infinity,
      salt = null,
    }: { readonly ordered?: boolean; readonly looks?: number; readonly salt?: string | null } = {},
  ) {
    this.#salt = salt;
    this.#scopes = scopes;
    this.#ordered = ordered;
    this.#searchBudget = looks;
  }

  /** Whether `search` has work to do. */
  get searching(): boolean {
    return [...this.#exchanges.values()].some(({ search }) => search !== null);
  }

  /** Continues the state comparisons that exceeded the budget of one call. */
  search(now: Millis): SessionOutput {
    this.#now = now;
    for (const [name, exchange] of this.#exchanges) {
      if (exchange.search !== null) this.#continueSearch(name, exchange, exchange.search);
    }
    return this.#drainOutput(null, null);
  }

  /** Returns the first message of the connecting side. */
  hello(host: string): Uint8Array {
    return encodeJsonMessage('hello', {
      version: VERSION,
      host,
      capabilities: CAPABILITIES,
      ...this.#ownSalt(),
    });
  }

  ping(now: Millis): Uint8Array {
    return withWriter((to) => {
      to.byte(TYPES.indexOf('ping'));
      to.varint(now);
      return to.toBytes();
    });
  }

  /**
   * Starts syncing a scope and returns the messages to send. If a sync is already running, returns
   * none and repeats it afterwards.
   */
  sync(name: string, now: Millis): readonly Uint8Array[] {
    const scope = this.#scopes(name);
    const known = this.#exchanges.get(name);
    if (scope === null) return [];
    if (known !== undefined && now - known.heardAt < EXCHANGE_TIMEOUT_MS) {
      known.once = true;
      return [];
    }
    const exchange = newExchange(now);
    this.#exchanges.set(name, exchange);
    this.#sendHeads(name, scope, exchange);
    return this.#drainMessages();
  }

  /** Drops a scope's exchange, because the scope has been replaced. */
  forget(name: string): void {
    this.#exchanges.delete(name);
  }

  /** Handles a message from the peer. Never throws, whatever the bytes. */
  receive(bytes: Uint8Array, now: Millis): SessionOutput {
    this.#now = now;
    const reader = new ByteReader(bytes);
    const type = TYPES[reader.byte()];
    let roundTrip: Millis | null = null;
    let broken: string | null = null;
    if (type === undefined) {
      broken = `unknown message type ${bytes[0] ?? '(empty message)'}`;
    } else if (type === 'ping') {
      this.#out.push(concat(Uint8Array.of(TYPES.indexOf('pong')), bytes.subarray(1)));
    } else if (type === 'pong') {
      roundTrip = Math.max(0, now - reader.varint());
    } else if (type === 'unnamed') {
      this.#restartWithNames(now);
    } else if (isOneOf(type, SCOPE_MESSAGES)) {
      const name = this.#readScopeName(reader);
      if (name === null) this.#out.push(Uint8Array.of(TYPES.indexOf('unnamed')));
      else broken = this.#onScopeMessage(name, type, reader, now);
    } else {
      const body = parseJsonBody(bytes.subarray(1));
      if (body === undefined) {
        broken = `a message of type ${type} has unreadable text`;
      } else if (type === 'hello') {
        broken = this.#onHello(body);
      } else {
        this.#audits =
          (body as { accepted?: readonly string[] } | null)?.accepted?.includes('states') === true;
      }
      const { salt = this.#salt } = (body ?? {}) as { salt?: Json };
      this.#isSaltShared = this.#salt === null || salt === this.#salt;
    }
    if (reader.failed) broken ??= `a message of type ${type} is truncated`;
    return this.#drainOutput(roundTrip, broken);
  }

  #drainOutput(roundTrip: Millis | null, broken: string | null): SessionOutput {
    const results = this.#results;
    const changed = [...this.#changed];
    this.#results = [];
    this.#changed.clear();
    return { send: this.#drainMessages(), changed, results, roundTrip, broken };
  }

  #ownSalt(): { readonly salt?: string } {
    return this.#salt === null ? {} : { salt: this.#salt };
  }

  #onHello(hello: Json): string | null {
    const { version = null, capabilities = null } = (hello ?? {}) as {
      version?: Json;
      capabilities?: Json;
    };
    if (version !== VERSION) {
      return `the peer uses protocol version ${JSON.stringify(version)}, but this replica uses ${VERSION}`;
    }
    const accepted = CAPABILITIES.filter(
      (each) => Array.isArray(capabilities) && capabilities.includes(each),
    );
    if (!accepted.includes('heads') || !accepted.includes('suffix')) {
      return 'the peer cannot compare heads or send suffixes';
    }
    this.#audits = accepted.includes('states');
    this.#out.push(encodeJsonMessage('hello-ack', { accepted, ...this.#ownSalt() }));
    return null;
  }

  /**
   * Restarts all exchanges with full scope names, because the peer has restarted and lost the
   * numbers.
   */
  #restartWithNames(now: Millis): void {
    const activeScopes = [...this.#exchanges.keys()];
    this.#numbers.clear();
    this.#exchanges.clear();
    this.#out = activeScopes.flatMap((name) => this.sync(name, now));
  }

  /**
   * Advances a scope's exchange by one message. Returns the description of a protocol violation, or
   * null.
   */
  #onScopeMessage(
    name: string,
    type: (typeof SCOPE_MESSAGES)[number],
    reader: ByteReader,
    now: Millis,
  ): string | null {
    const scope = this.#scopes(name);
    const known = this.#exchanges.get(name);
    if (scope === null || type === 'refused') {
      if (known !== undefined) {
        this.#end(
          name,
          known,
          'refused',
          'the peer does not have this scope, or does not share it with this host',
        );
      }
      if (type !== 'refused') this.#send('refused', name);
      return null;
    }
    const exchange = known ?? newExchange(now);
    this.#exchanges.set(name, exchange);
    // Only a transfer counts as progress, so that a peer that keeps restarting cannot keep a broken
    // exchange alive.
    if (type === 'request' || type === 'response' || type === 'fragment') exchange.heardAt = now;
    switch (type) {
      case 'heads': {
        // The message starts with the index of its first cell. Index 0 begins a new comparison.
        const before = reader.varint() * RIBLT_CELL_BYTES;
        exchange.cells = concat(exchange.cells.subarray(0, before), reader.rest());
        if (before === 0) {
          const cell = exchange.cells.slice(0, RIBLT_CELL_BYTES);
          exchange.still = exchange.theirs !== null && equalBytes(cell, exchange.theirs);
          exchange.theirs = cell;
        }
        if (exchange.cells.length > scope.heads.cells * RIBLT_CELL_BYTES) {
          return 'the peer sent more log heads than a sketch can hold';
        }
        this.#compare(name, scope, exchange);
        return null;
      }
      case 'more': {
        exchange.shown ??= scope.heads.encode(scope.heads.cells);
        const start = reader.varint();
        const to = reader.varint();
        this.#sendCells(
          name,
          start,
          exchange.shown.subarray(start * RIBLT_CELL_BYTES, to * RIBLT_CELL_BYTES),
        );
        return null;
      }
      case 'request':
        return this.#respond(
          name,
          scope,
          exchange,
          Math.min(CREDIT_BYTES, reader.varint()),
          reader.rest(),
        );
      case 'fragment': {
        const wants = (exchange.fragments ??= new Reassembly()).add(reader);
        return wants === null ? null : this.#respond(name, scope, exchange, CREDIT_BYTES, wants);
      }
      case 'response':
        return this.#onResponse(name, scope, exchange, reader, now);
      case 'ack':
        // Ignore an `ack` that does not answer the heads last sent.
        if (exchange.head === null || !equalBytes(reader.raw(ECHO_BYTES), exchange.head)) {
          if (known === undefined) this.#exchanges.delete(name);
          return null;
        }
        this.#onAck(name, scope, exchange, reader);
        return null;
      case 'states': {
        const cells = reader.rest();
        // If the states are equal, or this side is still rebuilding its state (`refolding`), go
        // back to comparing heads.
        if (
          scope.refolding ||
          equalBytes(cells.subarray(0, RIBLT_CELL_BYTES), scope.fold.sketch.encode(1))
        ) {
          this.#sendHeads(name, scope, exchange);
          return null;
        }
        const payloadRequest = this.#missingPayloadRequest(name, scope);
        // `held` lists the operations that this replica has but cannot apply yet.
        const missing = scope.held().length > 0;
        exchange.turns = !exchange.audited && missing;
        if (payloadRequest !== null) {
          this.#request(name, exchange, payloadRequest);
        } else if (exchange.audited || missing) {
          this.#continueSearch(name, exchange, compareStates(scope, cells));
        }
        // Nothing is missing here, so let the peer make the request.
        else {
          this.#sendStates(name, scope);
        }
        exchange.audited = true;
        return null;
      }
    }
  }

  /**
   * Runs the search for differing logs until this call's budget is spent. A finished search returns
   * the request to send.
   */
  #continueSearch(name: string, exchange: Exchange, search: Generator<number, Uint8Array>): void {
    exchange.search = search;
    for (let remainingBudget = this.#searchBudget; remainingBudget > 0;) {
      const { done, value } = search.next();
      if (done !== true) {
        remainingBudget -= value;
      } else {
        exchange.search = null;
        return this.#request(name, exchange, value);
      }
    }
  }

  /**
   * Compares the peer's heads with the local ones, and then acknowledges, requests operations or
   * asks for more cells.
   */
  #compare(name: string, scope: Scope, exchange: Exchange): void {
    const compared = this.#isSaltShared
      ? compareHeads(scope, exchange.cells)
      : compareUnsalted(scope, exchange.cells);
    // End the exchange if the heads are equal, or if neither side made progress in the last round.
    if ((compared.ok && compared.equal) || (exchange.barren && exchange.still)) {
      return this.#acknowledge(name, scope, exchange, compared.ok && compared.equal);
    }
    if (compared.ok) return this.#request(name, exchange, compared.wants);
    const cellCount = exchange.cells.length / RIBLT_CELL_BYTES;
    const next =
      cellCount < CELLS_FIRST
        ? CELLS_FIRST
        : cellCount < CELLS_DOUBLED
          ? cellCount * 2
          : Math.ceil(cellCount * 1.2);
    // Send the frontier if the comparison needs it, or if it is no larger than the additional cells
    // would be.
    if (
      compared.reason === 'frontier' ||
      scope.logs.length * FRONTIER_ENTRY_BYTES <= (next - cellCount) * RIBLT_CELL_BYTES
    ) {
      return this.#request(name, exchange, frontier(scope));
    }
    this.#send('more', name, (to) => {
      to.varint(cellCount);
      to.varint(Math.min(next, scope.heads.cells));
    });
  }

  #request(name: string, exchange: Exchange, wants: Uint8Array): void {
    exchange.requests += 1;
    if (exchange.requests > REQUESTS_MAX) {
      return this.#end(
        name,
        exchange,
        'unequal',
        'both replicas requested operations that neither has',
      );
    }
    exchange.before = exchange.received;
    exchange.unanswered += 1;
    if (wants.length > FRAGMENT_BYTES) {
      for (const each of splitIntoFragments(wants, exchange.requests)) {
        this.#send('fragment', name, (to) => to.raw(each));
      }
      return;
    }
    this.#send('request', name, (to) => {
      to.varint(CREDIT_BYTES);
      to.raw(wants);
    });
  }

  /**
   * Sends the operations that the encoded request `wants` asks for, up to `credit` bytes. If the
   * request shows that this side lacks operations too, its own request follows.
   */
  #respond(
    name: string,
    scope: Scope,
    exchange: Exchange,
    credit: number,
    wants: Uint8Array,
  ): string | null {
    const answered = answerRequest(scope, wants, credit);
    if (!answered.ok) return 'the request from the peer is malformed';
    const { pieces, operations } = splitDelta(answered.delta, PIECE_BYTES);
    exchange.sent += operations;
    const requestFollows = answered.wants !== null && !answered.more;
    for (const [i, piece] of pieces.entries()) {
      const flags =
        LAST |
        (answered.more ? MORE : 0) |
        (requestFollows ? REQUEST_FOLLOWS : 0) |
        (answered.needsSnapshot ? COMPACTED : 0);
      const last = i === pieces.length - 1 ? flags : 0;
      this.#send('response', name, (to) => {
        to.byte(last);
        to.raw(piece);
      });
    }
    if (requestFollows) this.#request(name, exchange, answered.wants);
    return null;
  }

  /**
   * Applies one piece of a response. After the last piece, it chooses the next step: request whole
   * logs or missing payloads, send the record states, or compare heads again.
   */
  #onResponse(
    name: string,
    scope: Scope,
    exchange: Exchange,
    reader: ByteReader,
    now: Millis,
  ): string | null {
    const flags = reader.byte();
    const applied = applyDelta(scope, reader.rest(), now, PIECE);
    exchange.received += applied.added;
    if (applied.added > 0 || applied.forked) this.#changed.add(name);
    exchange.whole = requestWholeLogs(scope, applied) ?? exchange.whole;
    if (applied.isMalformed) return 'the operations from the peer are malformed';
    if ((flags & LAST) === 0) return null;
    const isDuplicated = exchange.unanswered > 1;
    exchange.unanswered = 0; // reset instead of decremented, because a response may have been lost
    // `COMPACTED` normally means that this side needs a snapshot. It does not after a whole-log or
    // audit request, which asks for operations that this side already has. Nor does it in a late
    // response from an earlier exchange (`requests` is 0).
    exchange.behind ||=
      (flags & COMPACTED) !== 0 &&
      !exchange.askedWhole &&
      !exchange.audited &&
      exchange.requests > 0;
    if (exchange.whole !== null && !exchange.askedWhole) {
      exchange.askedWhole = true;
      this.#request(name, exchange, exchange.whole);
      return null;
    }
    exchange.barren = exchange.received === exchange.before && !applied.forked;
    // The peer could not supply the missing payloads, so do not ask it again.
    if (exchange.audited && exchange.barren) this.#lacksPayloads.add(name);
    const payloadRequest = exchange.audited ? this.#missingPayloadRequest(name, scope) : null;
    if (payloadRequest !== null) {
      this.#request(name, exchange, payloadRequest);
      return null;
    }
    if (exchange.turns) {
      exchange.turns = false;
      this.#sendStates(name, scope);
      return null;
    }
    // When both sides start at once, two requests ask for the same operations. Only the response to
    // the later request continues the exchange.
    if ((flags & MORE) !== 0 && isDuplicated) return null;
    if ((flags & MORE) !== 0 && !exchange.barren && exchange.cells.length > 0) {
      this.#compare(name, scope, exchange);
    }
    // If a request of the peer follows, the peer sends its heads once that request is answered.
    // Otherwise this side sends them.
    else if ((flags & REQUEST_FOLLOWS) === 0) {
      this.#sendHeads(name, scope, exchange);
    }
    return null;
  }

  #acknowledge(name: string, scope: Scope, exchange: Exchange, equal: boolean): void {
    this.#acks += 1;
    exchange.lengths = signedLengths(scope);
    const includesAudit =
      equal &&
      this.#audits &&
      this.#isSaltShared &&
      !scope.refolding &&
      (exchange.audited || this.#acks % AUDIT_EVERY === 0);
    this.#send('ack', name, (to) => {
      to.raw(exchange.cells.subarray(0, ECHO_BYTES));
      to.byte(equal ? 1 : 0);
      if (includesAudit) to.raw(scope.fold.sketch.encode(1));
    });
    this.#conclude(name, exchange, equal);
  }

  /**
   * Ends the exchange, unless the `ack` carries an audit cell that differs from the local one. The
   * first such difference starts a repair, and a second one ends the exchange as `unequal`.
   */
  #onAck(name: string, scope: Scope, exchange: Exchange, reader: ByteReader): void {
    const equal = reader.byte() === 1;
    const state = reader.rest();
    const statesMatch =
      state.length === 0 || scope.refolding || equalBytes(state, scope.fold.sketch.encode(1));
    if (!equal || statesMatch) return this.#conclude(name, exchange, equal);
    if (exchange.audited) {
      return this.#end(
        name,
        exchange,
        'unequal',
        'the same operations produced different states: compare the replicas with skein memory checkpoint',
      );
    }
    exchange.audited = true;
    const payloadRequest = this.#missingPayloadRequest(name, scope);
    if (payloadRequest !== null) this.#request(name, exchange, payloadRequest);
    else this.#sendStates(name, scope);
  }

  /** Returns a request for missing payloads that this peer may have, or null. */
  #missingPayloadRequest(name: string, scope: Scope): Uint8Array | null {
    return this.#lacksPayloads.has(name) ? null : missingPayloads(scope);
  }

  #sendStates(name: string, { fold: { sketch } }: Scope): void {
    this.#send('states', name, (to) => to.raw(sketch.encode(Math.min(STATE_CELLS, sketch.cells))));
  }

  #conclude(name: string, exchange: Exchange, equal: boolean): void {
    if (!equal) {
      this.#end(
        name,
        exchange,
        'unequal',
        'the replicas still differ: one changed during the sync, or rejects data from the other',
      );
    } else {
      this.#end(
        name,
        exchange,
        exchange.received > 0 && exchange.sent > 0 ? 'merged' : 'clean',
        '',
      );
    }
  }

  #end(
    name: string,
    { received, sent, began, once, lengths, behind }: Exchange,
    outcome: SyncResult['outcome'],
    detail: string,
  ): void {
    this.#exchanges.delete(name);
    this.#results.push({ scope: name, outcome, detail, received, sent, began, lengths, behind });
    const scope = once && outcome !== 'refused' ? this.#scopes(name) : null;
    if (scope === null) return;
    const next = newExchange(this.#now);
    this.#exchanges.set(name, next);
    this.#sendHeads(name, scope, next);
  }

  #sendHeads(name: string, scope: Scope, exchange: Exchange): void {
    exchange.shown = null;
    exchange.lengths = signedLengths(scope);
    const cells = this.#isSaltShared ? headCells(scope, 1) : frontierHash(scope);
    exchange.head = cells.subarray(0, ECHO_BYTES);
    this.#sendCells(name, 0, cells);
  }

  #sendCells(name: string, start: number, cells: Uint8Array): void {
    this.#send('heads', name, (to) => {
      to.varint(start);
      to.raw(cells);
    });
  }

  #send(
    type: (typeof SCOPE_MESSAGES)[number],
    name: string,
    rest?: (to: ByteWriter) => void,
  ): void {
    // On an unordered transport, always send the name. A late message could otherwise use a number
    // from before the peer's restart.
    const known = this.#ordered ? this.#numbers.get(name) : undefined;
    if (!this.#ordered) this.#numbers.clear();
    const number = known ?? this.#numbers.size;
    if (known === undefined) this.#numbers.set(name, number);
    const write = (to: ByteWriter): Uint8Array => {
      to.byte(TYPES.indexOf(type));
      to.varint(number * 2 + (known === undefined ? 1 : 0));
      if (known === undefined) {
        const bytes = utf8(name);
        to.varint(bytes.length);
        to.raw(bytes);
      }
      rest?.(to);
      return to.toBytes();
    };
    this.#out.push(withWriter(write));
  }

  #readScopeName(reader: ByteReader): string | null {
    const number = reader.varint();
    if (number % 2 === 0) return this.#names[number / 2] ?? null;
    const bytes = reader.raw(reader.varint());
    const at = (number - 1) / 2;
    if (
      reader.failed ||
      at > this.#names.length ||
      at >= NAMES_MAX ||
      bytes.length > NAME_BYTES_MAX
    ) {
      return null;
    }
    try {
      return (this.#names[at] = fromUtf8(bytes));
    } catch {
      return null;
    }
  }

  #drainMessages(): readonly Uint8Array[] {
    const out = this.#out;
    this.#out = [];
    return out;
  }
}

/** Hashes the frontier to the length of one sketch cell. */
function frontierHash(scope: Scope): Uint8Array {
  return scope.options.crypto.hash(frontier(scope)).slice(0, RIBLT_CELL_BYTES);
}

function compareUnsalted(scope: Scope, theirs: Uint8Array): HeadComparison {
  return { ok: true, equal: equalBytes(theirs, frontierHash(scope)), wants: frontier(scope) };
}

function signedLengths({ logs }: Scope): Uint32Array {
  const lengths = new Uint32Array(logs.length);
  for (let i = 0; i < logs.length; i++) lengths[i] = logs[i]!.signed;
  return lengths;
}

function newExchange(began: Millis): Exchange {
  const cells = new Uint8Array(0);
  const flags = {
    still: false,
    behind: false,
    barren: false,
    askedWhole: false,
    audited: false,
    turns: false,
    once: false,
  };
  return {
    began,
    heardAt: began,
    received: 0,
    sent: 0,
    before: 0,
    requests: 0,
    unanswered: 0,
    head: null,
    cells,
    theirs: null,
    shown: null,
    whole: null,
    search: null,
    fragments: null,
    lengths: new Uint32Array(0),
    ...flags,
  };
}

function isOneOf<T extends string>(type: string, of: readonly T[]): type is T {
  return (of as readonly string[]).includes(type);
}

function encodeJsonMessage(type: (typeof TYPES)[number], body: Json): Uint8Array {
  return concat(Uint8Array.of(TYPES.indexOf(type)), utf8(canonicalJson(body)));
}

function parseJsonBody(bytes: Uint8Array): Json | undefined {
  try {
    return JSON.parse(fromUtf8(bytes)) as Json;
  } catch {
    return undefined;
  }
}
