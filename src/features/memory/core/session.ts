/**
 * What two replicas say to each other, from Hello to Pong, as messages of bytes for any transport that keeps them whole and in
 * order. A session is one side of one connection. It holds no operation, decides nothing about who may have which scope, and is
 * cut without loss: whoever comes again goes on from what the scope holds by then.
 *
 *   A ── heads: a cell of their sketch ──▶ B     equal? B says `ack`, and that was all
 *   A ◀── more ─────────────────────────── B     until B knows in which logs they differ; with few logs a frontier is shorter
 *   A ◀── request: these, from there ───── B     with a credit: nothing comes that was not asked for
 *   A ── response, response, last ───────▶ B     what B misses, in pieces that are taken in a millisecond
 *   A ── request ────────────────────────▶ B     and now A knows what it misses itself
 *   A ◀── response, last ───────────────── B
 *   A ── heads ──▶ B ── ack ──▶ A                equal: both know what came and went
 *
 * Now and then an `ack` brings a cell of the sketch of states. Where these differ, equal operations were folded to different
 * states. Who misses single payloads that somebody withheld asks for them; else the logs concerned are sent whole, and if the
 * states still differ it is said.
 *
 * Sketches are salted with a shared secret, which an open memory cannot change. Peers whose salts differ send a hash of their
 * frontiers in place of a cell, request by frontier, and compare no states.
 *
 *   message   u8 type · scope: its number * 2, or number * 2 + 1 and its name the first time · the rest
 *             `unnamed` answers a number that is not known: the peer was started again, and names everything anew
 */
import { canonicalJson, concat, equalBytes, fromUtf8, type Json, type Millis, utf8 } from '../../../core/kernel/index.ts';
import { RIBLT_CELL_BYTES } from '../../../core/structures/index.ts';
import { ByteReader, type ByteWriter, withWriter } from './lanes.ts';
import {
  answer,
  askAgain,
  type Compared,
  compareHeads,
  compareStates,
  cutDelta,
  frontier,
  headCells,
  missingPayloads,
  takeDelta,
} from './reconcile.ts';
import { FRAGMENT_BYTES, fragmentsOf, Reassembly } from './reconcile-fragments.ts';
import type { Scope } from './scope.ts';

const VERSION = 3;
/** The three tiers. Without the first two nothing can be compared or sent. */
const CAPABILITIES = ['heads', 'suffix', 'states'];
const ABOUT = ['heads', 'more', 'request', 'response', 'ack', 'states', 'refused', 'fragment'] as const;
/** The place is the number on the wire, append only. */
const TYPES = ['hello', 'hello-ack', 'ping', 'pong', 'unnamed', ...ABOUT] as const;

const CREDIT_BYTES = 131_072; // under way from one peer and scope: cut and sent in a millisecond
const PIECE_BYTES = 12_288; // what is verified and folded in a millisecond
const PIECE = { segments: 64, operations: 16_384 }; // a stored log of 64 KiB is one segment of up to 8,000 operations
const REQUESTS_MAX = 8192; // of one exchange; a gigabyte
const NAMES_MAX = 65_536;
const NAME_BYTES_MAX = 512; // twice what the name of a scope may have: they are kept
const CELLS_FIRST = 16;
const CELLS_DOUBLED = 512; // beyond it a step of a fifth wastes less than one more journey costs
const FRONTIER_ENTRY_BYTES = 14;
const STATE_CELLS = 1024; // tells of 700 records; beyond it all logs are looked at
const AUDIT_EVERY = 8; // syncs
const LOST: Millis = 10_000; // no answer for so long: something went missing on the way
const ECHO_BYTES = 4; // of the heads that an `ack` is about: one that is late says nothing about what was written since
const [LAST, MORE, IN_TURN, CUT] = [1, 2, 4, 8];

export interface SyncResult {
  readonly scope: string;
  /** clean: one side at most had something new; merged: both had. The others are no failure of the connection: see `detail`. */
  readonly outcome: 'clean' | 'merged' | 'refused' | 'unequal';
  /** For people; empty where the two are equal. */
  readonly detail: string;
  /** Operations. */
  readonly received: number;
  readonly sent: number;
  readonly began: Millis;
  /** Where they are equal: how long each log of the scope was then. */
  readonly lengths: Uint32Array;
  /** The peer has compacted operations that this replica lacks. */
  readonly behind: boolean;
}

export interface Heard {
  /** To be sent, in this order. */
  readonly send: readonly Uint8Array[];
  /** Scopes that hold operations that they did not hold before. */
  readonly changed: readonly string[];
  readonly results: readonly SyncResult[];
  /** Of a ping that came back, ms. */
  readonly roundTrip: Millis | null;
  /** Why this is no message of the protocol: the connection is worth nothing. */
  readonly broken: string | null;
}

/** What goes on about one scope until the two are equal. */
interface Exchange {
  readonly began: Millis;
  /** When it began, or last transferred something. */
  heardAt: Millis;
  received: number;
  sent: number;
  /** How the heads began that were shown last. */
  head: Uint8Array | null;
  /** The peer's heads, as far as they came. */
  cells: Uint8Array;
  /** How they began, and whether that is as it was the last time: nothing came there either. */
  theirs: Uint8Array | null;
  still: boolean;
  /** One's own, as they were when more of them were asked for: what follows has to fit. */
  shown: Uint8Array | null;
  /** Of the logs that the heads stand for. */
  lengths: Uint32Array;
  /** Received before the last request: where nothing is added, there is nothing more to be had. */
  before: number;
  requests: number;
  /** Requests whose last response has not arrived. */
  unanswered: number;
  barren: boolean;
  behind: boolean;
  /** Logs that did not continue what is here: their whole is asked for once. */
  whole: Uint8Array | null;
  askedWhole: boolean;
  audited: boolean;
  /** States differ, and the peer asks for what it misses when this side has what it lacks. */
  turns: boolean;
  /** Somebody wanted a sync while this one was under way. */
  once: boolean;
  /** Of a request that does not fit one message. */
  fragments: Reassembly | null;
  /** For the logs behind a difference of states. */
  search: Generator<number, Uint8Array> | null;
}

export class SyncSession {
  readonly #scopes: (name: string) => Scope | null;
  readonly #ordered: boolean;
  readonly #looks: number;
  readonly #exchanges = new Map<string, Exchange>();
  readonly #numbers = new Map<string, number>();
  readonly #names: string[] = [];
  /** Scopes of which this peer lacks the words that are missing here. */
  readonly #wordless = new Set<string>();
  /** The peer compares states too. */
  #audits = true;
  readonly #salt: string | null;
  #isSaltShared = true;
  #acks = 0;
  #now: Millis = 0;
  #out: Uint8Array[] = [];
  #results: SyncResult[] = [];
  #changed = new Set<string>();

  /** `scopes` answers null for what is not here and for what this peer may not have: it cannot tell one from the other. `looks`: so many
   *  records are looked at in one call, about; with a limit `searching` tells that there is more to do. `salt`: a fingerprint of
   *  the secret that salts the sketches. */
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
    this.#looks = looks;
  }

  /** `search` has something to do. */
  get searching(): boolean {
    return [...this.#exchanges.values()].some(({ search }) => search !== null);
  }

  /** Goes on where a message asked for more than one call may do. */
  search(now: Millis): Heard {
    this.#now = now;
    for (const [name, it] of this.#exchanges) if (it.search !== null) this.#look(name, it, it.search);
    return this.#heard(null, null);
  }

  /** What the side that connects says first. */
  hello(host: string): Uint8Array {
    return text('hello', { version: VERSION, host, capabilities: CAPABILITIES, ...this.#ownSalt() });
  }

  ping(now: Millis): Uint8Array {
    return withWriter((to) => {
      to.byte(TYPES.indexOf('ping'));
      to.whole(now);
      return to.taken();
    });
  }

  /** Compares a scope with the peer's and makes both equal. Where that is going on, it is done once more afterwards: then there is
   *  nothing to send. */
  sync(name: string, now: Millis): readonly Uint8Array[] {
    const scope = this.#scopes(name);
    const known = this.#exchanges.get(name);
    if (scope === null) return [];
    if (known !== undefined && now - known.heardAt < LOST) {
      known.once = true;
      return [];
    }
    const it = newExchange(now);
    this.#exchanges.set(name, it);
    this.#showHeads(name, scope, it);
    return this.#taken();
  }

  /** Another scope took the place of this one: what was said about it is worth nothing. */
  forget(name: string): void {
    this.#exchanges.delete(name);
  }

  /** Never throws, whatever the bytes. */
  hear(bytes: Uint8Array, now: Millis): Heard {
    this.#now = now;
    const from = new ByteReader(bytes);
    const type = TYPES[from.byte()];
    let roundTrip: Millis | null = null;
    let broken: string | null = null;
    if (type === undefined) broken = `unknown message type ${bytes[0] ?? '(empty message)'}`;
    else if (type === 'ping') this.#out.push(concat(Uint8Array.of(TYPES.indexOf('pong')), bytes.subarray(1)));
    else if (type === 'pong') roundTrip = Math.max(0, now - from.whole());
    else if (type === 'unnamed') this.#nameAgain(now);
    else if (isOne(type, ABOUT)) {
      const name = this.#heardName(from);
      if (name === null) this.#out.push(Uint8Array.of(TYPES.indexOf('unnamed')));
      else broken = this.#about(name, type, from, now);
    } else {
      const body = parsed(bytes.subarray(1));
      if (body === undefined) broken = `a message of type ${type} has unreadable text`;
      else if (type === 'hello') broken = this.#welcome(body);
      else this.#audits = (body as { accepted?: readonly string[] } | null)?.accepted?.includes('states') === true;
      const { salt = this.#salt } = (body ?? {}) as { salt?: Json };
      this.#isSaltShared = this.#salt === null || salt === this.#salt;
    }
    if (from.bad) broken ??= `a message of type ${type} is truncated`;
    return this.#heard(roundTrip, broken);
  }

  #heard(roundTrip: Millis | null, broken: string | null): Heard {
    const [results, changed] = [this.#results, [...this.#changed]];
    this.#results = [];
    this.#changed.clear();
    return { send: this.#taken(), changed, results, roundTrip, broken };
  }

  #ownSalt(): { readonly salt?: string } {
    return this.#salt === null ? {} : { salt: this.#salt };
  }

  #welcome(hello: Json): string | null {
    const { version = null, capabilities = null } = (hello ?? {}) as { version?: Json; capabilities?: Json };
    if (version !== VERSION) return `the peer uses protocol version ${JSON.stringify(version)}, but this replica uses ${VERSION}`;
    const accepted = CAPABILITIES.filter((each) => Array.isArray(capabilities) && capabilities.includes(each));
    if (!accepted.includes('heads') || !accepted.includes('suffix')) return 'the peer cannot compare heads or send suffixes';
    this.#audits = accepted.includes('states');
    this.#out.push(text('hello-ack', { accepted, ...this.#ownSalt() }));
    return null;
  }

  /** The peer began anew and does not know our numbers: what was going on begins again, with names. */
  #nameAgain(now: Millis): void {
    const begun = [...this.#exchanges.keys()];
    this.#numbers.clear();
    this.#exchanges.clear();
    this.#out = begun.flatMap((name) => this.sync(name, now));
  }

  #about(name: string, type: (typeof ABOUT)[number], from: ByteReader, now: Millis): string | null {
    const scope = this.#scopes(name);
    const known = this.#exchanges.get(name);
    if (scope === null || type === 'refused') {
      if (known !== undefined)
        this.#end(name, known, 'refused', 'the peer does not have this scope, or does not share it with this host');
      if (type !== 'refused') this.#send('refused', name);
      return null;
    }
    const it = known ?? newExchange(now);
    this.#exchanges.set(name, it);
    // Only a transfer counts: a peer that keeps starting over must not keep a broken exchange alive.
    if (type === 'request' || type === 'response' || type === 'fragment') it.heardAt = now;
    switch (type) {
      case 'heads': {
        const before = from.whole() * RIBLT_CELL_BYTES;
        it.cells = concat(it.cells.subarray(0, before), from.rest());
        if (before === 0) {
          const cell = it.cells.slice(0, RIBLT_CELL_BYTES);
          it.still = it.theirs !== null && equalBytes(cell, it.theirs);
          it.theirs = cell;
        }
        if (it.cells.length > scope.heads.cells * RIBLT_CELL_BYTES) return 'the peer sent more log heads than a sketch can hold';
        this.#compare(name, scope, it);
        return null;
      }
      case 'more': {
        it.shown ??= scope.heads.encode(scope.heads.cells);
        const [start, to] = [from.whole(), from.whole()];
        this.#showCells(name, start, it.shown.subarray(start * RIBLT_CELL_BYTES, to * RIBLT_CELL_BYTES));
        return null;
      }
      case 'request':
        return this.#respond(name, scope, it, Math.min(CREDIT_BYTES, from.whole()), from.rest());
      case 'fragment': {
        const wants = (it.fragments ??= new Reassembly()).take(from);
        return wants === null ? null : this.#respond(name, scope, it, CREDIT_BYTES, wants);
      }
      case 'response':
        return this.#take(name, scope, it, from, now);
      case 'ack':
        if (it.head === null || !equalBytes(from.raw(ECHO_BYTES), it.head)) {
          if (known === undefined) this.#exchanges.delete(name);
          return null;
        }
        this.#acknowledged(name, scope, it, from);
        return null;
      case 'states': {
        const cells = from.rest();
        if (scope.refolding || equalBytes(cells.subarray(0, RIBLT_CELL_BYTES), scope.fold.sketch.encode(1))) {
          this.#showHeads(name, scope, it);
          return null;
        }
        const lost = this.#lost(name, scope);
        const missing = scope.held().length > 0;
        it.turns = !it.audited && missing;
        if (lost !== null) this.#request(name, it, lost);
        else if (it.audited || missing) this.#look(name, it, compareStates(scope, cells));
        else this.#showStates(name, scope); // here nothing is missing: the other one is to ask
        it.audited = true;
        return null;
      }
    }
  }

  #look(name: string, it: Exchange, search: Generator<number, Uint8Array>): void {
    it.search = search;
    for (let left = this.#looks; left > 0;) {
      const { done, value } = search.next();
      if (done !== true) left -= value;
      else {
        it.search = null;
        return this.#request(name, it, value);
      }
    }
  }

  /** By the peer's heads: equal, or what to ask for, or not to be told yet. */
  #compare(name: string, scope: Scope, it: Exchange): void {
    const compared = this.#isSaltShared ? compareHeads(scope, it.cells) : compareUnsalted(scope, it.cells);
    if ((compared.ok && compared.equal) || (it.barren && it.still))
      return this.#acknowledge(name, scope, it, compared.ok && compared.equal);
    if (compared.ok) return this.#request(name, it, compared.wants);
    const has = it.cells.length / RIBLT_CELL_BYTES;
    const next = has < CELLS_FIRST ? CELLS_FIRST : has < CELLS_DOUBLED ? has * 2 : Math.ceil(has * 1.2);
    if (compared.reason === 'frontier' || scope.logs.length * FRONTIER_ENTRY_BYTES <= (next - has) * RIBLT_CELL_BYTES) {
      return this.#request(name, it, frontier(scope));
    }
    this.#send('more', name, (to) => {
      to.whole(has);
      to.whole(Math.min(next, scope.heads.cells));
    });
  }

  #request(name: string, it: Exchange, wants: Uint8Array): void {
    it.requests += 1;
    if (it.requests > REQUESTS_MAX) return this.#end(name, it, 'unequal', 'both replicas requested operations that neither has');
    it.before = it.received;
    it.unanswered += 1;
    if (wants.length > FRAGMENT_BYTES) {
      for (const each of fragmentsOf(wants, it.requests)) this.#send('fragment', name, (to) => to.raw(each));
      return;
    }
    this.#send('request', name, (to) => {
      to.whole(CREDIT_BYTES);
      to.raw(wants);
    });
  }

  #respond(name: string, scope: Scope, it: Exchange, credit: number, wants: Uint8Array): string | null {
    const answered = answer(scope, wants, credit);
    if (!answered.ok) return 'the request from the peer is malformed';
    const { pieces, operations } = cutDelta(answered.delta, PIECE_BYTES);
    it.sent += operations;
    const inTurn = answered.wants !== null && !answered.more;
    for (const [i, piece] of pieces.entries()) {
      const flags = LAST | (answered.more ? MORE : 0) | (inTurn ? IN_TURN : 0) | (answered.cut ? CUT : 0);
      const last = i === pieces.length - 1 ? flags : 0;
      this.#send('response', name, (to) => {
        to.byte(last);
        to.raw(piece);
      });
    }
    if (inTurn) this.#request(name, it, answered.wants);
    return null;
  }

  #take(name: string, scope: Scope, it: Exchange, from: ByteReader, now: Millis): string | null {
    const flags = from.byte();
    const taken = takeDelta(scope, from.rest(), now, PIECE);
    it.received += taken.added;
    if (taken.added > 0 || taken.forked) this.#changed.add(name);
    it.whole = askAgain(scope, taken) ?? it.whole;
    if (taken.bytes) return 'the operations from the peer are malformed';
    if ((flags & LAST) === 0) return null;
    const isDuplicated = it.unanswered > 1;
    it.unanswered = 0; // not one less, because a response may have been lost
    // Those that ask for the whole, or compare states, ask for what they have; and one that comes late is about another scope.
    it.behind ||= (flags & CUT) !== 0 && !it.askedWhole && !it.audited && it.requests > 0;
    if (it.whole !== null && !it.askedWhole) {
      it.askedWhole = true;
      this.#request(name, it, it.whole);
      return null;
    }
    it.barren = it.received === it.before && !taken.forked;
    if (it.audited && it.barren) this.#wordless.add(name);
    const lost = it.audited ? this.#lost(name, scope) : null;
    if (lost !== null) {
      this.#request(name, it, lost);
      return null;
    }
    if (it.turns) {
      it.turns = false;
      this.#showStates(name, scope);
      return null;
    }
    // When both sides start at once, two requests ask for the same operations. Only the later one goes on.
    if ((flags & MORE) !== 0 && isDuplicated) return null;
    if ((flags & MORE) !== 0 && !it.barren && it.cells.length > 0) this.#compare(name, scope, it);
    else if ((flags & IN_TURN) === 0) this.#showHeads(name, scope, it); // else the peer does, when it has what it misses
    return null;
  }

  #acknowledge(name: string, scope: Scope, it: Exchange, equal: boolean): void {
    this.#acks += 1;
    it.lengths = lengthsOf(scope);
    const withState =
      equal && this.#audits && this.#isSaltShared && !scope.refolding && (it.audited || this.#acks % AUDIT_EVERY === 0);
    this.#send('ack', name, (to) => {
      to.raw(it.cells.subarray(0, ECHO_BYTES));
      to.byte(equal ? 1 : 0);
      if (withState) to.raw(scope.fold.sketch.encode(1));
    });
    this.#conclude(name, it, equal);
  }

  #acknowledged(name: string, scope: Scope, it: Exchange, from: ByteReader): void {
    const equal = from.byte() === 1;
    const state = from.rest();
    const alike = state.length === 0 || scope.refolding || equalBytes(state, scope.fold.sketch.encode(1));
    if (!equal || alike) return this.#conclude(name, it, equal);
    if (it.audited)
      return this.#end(
        name,
        it,
        'unequal',
        'the same operations produced different states: compare the replicas with skein memory checkpoint',
      );
    it.audited = true;
    const lost = this.#lost(name, scope);
    if (lost !== null) this.#request(name, it, lost);
    else this.#showStates(name, scope);
  }

  /** What to ask for where single payloads are missing here that this peer may have. */
  #lost(name: string, scope: Scope): Uint8Array | null {
    return this.#wordless.has(name) ? null : missingPayloads(scope);
  }

  #showStates(name: string, { fold: { sketch } }: Scope): void {
    this.#send('states', name, (to) => to.raw(sketch.encode(Math.min(STATE_CELLS, sketch.cells))));
  }

  #conclude(name: string, it: Exchange, equal: boolean): void {
    if (!equal)
      this.#end(name, it, 'unequal', 'the replicas still differ: one changed during the sync, or rejects data from the other');
    else this.#end(name, it, it.received > 0 && it.sent > 0 ? 'merged' : 'clean', '');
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
    this.#showHeads(name, scope, next);
  }

  #showHeads(name: string, scope: Scope, it: Exchange): void {
    it.shown = null;
    it.lengths = lengthsOf(scope);
    const cells = this.#isSaltShared ? headCells(scope, 1) : frontierHash(scope);
    it.head = cells.subarray(0, ECHO_BYTES);
    this.#showCells(name, 0, cells);
  }

  #showCells(name: string, start: number, cells: Uint8Array): void {
    this.#send('heads', name, (to) => {
      to.whole(start);
      to.raw(cells);
    });
  }

  #send(type: (typeof ABOUT)[number], name: string, rest?: (to: ByteWriter) => void): void {
    // Where a message may be lost or late, a number could mean what it meant before its peer was started again.
    const known = this.#ordered ? this.#numbers.get(name) : undefined;
    if (!this.#ordered) this.#numbers.clear();
    const number = known ?? this.#numbers.size;
    if (known === undefined) this.#numbers.set(name, number);
    const write = (to: ByteWriter): Uint8Array => {
      to.byte(TYPES.indexOf(type));
      to.whole(number * 2 + (known === undefined ? 1 : 0));
      if (known === undefined) {
        const bytes = utf8(name);
        to.whole(bytes.length);
        to.raw(bytes);
      }
      rest?.(to);
      return to.taken();
    };
    this.#out.push(withWriter(write));
  }

  #heardName(from: ByteReader): string | null {
    const number = from.whole();
    if (number % 2 === 0) return this.#names[number / 2] ?? null;
    const bytes = from.raw(from.whole());
    const at = (number - 1) / 2;
    if (from.bad || at > this.#names.length || at >= NAMES_MAX || bytes.length > NAME_BYTES_MAX) return null;
    try {
      return (this.#names[at] = fromUtf8(bytes));
    } catch {
      return null;
    }
  }

  #taken(): readonly Uint8Array[] {
    const out = this.#out;
    this.#out = [];
    return out;
  }
}

/** As long as a cell. */
function frontierHash(scope: Scope): Uint8Array {
  return scope.options.crypto.hash(frontier(scope)).slice(0, RIBLT_CELL_BYTES);
}

function compareUnsalted(scope: Scope, theirs: Uint8Array): Compared {
  return { ok: true, equal: equalBytes(theirs, frontierHash(scope)), wants: frontier(scope) };
}

function lengthsOf({ logs }: Scope): Uint32Array {
  const lengths = new Uint32Array(logs.length);
  for (let i = 0; i < logs.length; i++) lengths[i] = logs[i]!.signed;
  return lengths;
}

function newExchange(began: Millis): Exchange {
  const cells = new Uint8Array(0);
  const not = { still: false, behind: false, barren: false, askedWhole: false, audited: false, turns: false, once: false };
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
    ...not,
  };
}

function isOne<T extends string>(type: string, of: readonly T[]): type is T {
  return (of as readonly string[]).includes(type);
}

function text(type: (typeof TYPES)[number], body: Json): Uint8Array {
  return concat(Uint8Array.of(TYPES.indexOf(type)), utf8(canonicalJson(body)));
}

function parsed(bytes: Uint8Array): Json | undefined {
  try {
    return JSON.parse(fromUtf8(bytes)) as Json;
  } catch {
    return undefined;
  }
}
