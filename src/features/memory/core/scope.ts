/**
 * One replica of one scope: the logs it holds and the state they fold to. Takes what others signed and refuses the rest as a value;
 * the same set of operations gives the same state on every replica, in whatever order and portions it came. An operation from the
 * future is held with all that follows it in its log, never refused. An author who signed two histories is frozen where they part.
 * Keeps no time, stores nothing and sends nothing: bytes to store and send are what `reconcile` makes of the logs.
 */
import { assert, equalBytes, hex } from '../../../core/kernel/index.ts';
import type { Crypto } from '../../../core/protocol/index.ts';
import { type HybridClock, RibltSketch } from '../../../core/structures/index.ts';
import { DOT_LOG, dotOf, type LocalDot } from './live-record.ts';
import { Fold, mixed } from './fold.ts';
import { checkFork, claimedFork, proveFork } from './fork.ts';
import { GroupKeys } from './group-keys.ts';
import { firstOf, Log, type LogRefusal, type Segment, segmentOffsets, tagOf, type Usage, use } from './log.ts';
import { type LogName, OperationReader } from './operation.ts';
import { scopeHash, type ScopeTerms, termsProblem } from './terms.ts';
import { type CustomFold, EVERY_FIELD, liveItems, type RecordView, viewOf } from './view.ts';

export const LOGS_MAX = 1_000_000; // 30,000 agents for a month of daily restarts; sealed logs fold into checkpoints
const DECLINED_MAX = 4096; // logs that are remembered as refused: whoever invents authors is not to fill memory
const SETTLED_MAX = 128; // operations that are folded at once where a scope goes by steps: half a millisecond
const CELLS = 8192; // 5,900 heads that moved: beyond that a frontier is as short

export interface Dot extends LogName {
  readonly sequence: number;
}

export interface ScopeOptions {
  readonly crypto: Crypto;
  /** The host's own: one for all its scopes. */
  readonly clock: HybridClock;
  /** Of the scope and its epoch, the same on all replicas and secret from others: digests are no signatures. */
  readonly salt: readonly [number, number];
  /** Custom folds by the hash of their source. */
  readonly folds?: ReadonlyMap<string, CustomFold>;
  /** Size of the sketches by which replicas compare; 1 where a scope has none. */
  readonly cells?: number;
  /** How many operations of a log count at most: who left keeps what others had by then. By default all. */
  readonly limit?: (name: LogName) => number;
  /** Of a sealed scope; without them it is held and not read. */
  readonly keys?: GroupKeys;
  /** What one author may have here, over all of his epochs; by default anything. The same on every replica. */
  readonly quota?: Quota;
  /** What counts no longer is taken out of the state by `refold`, and much that counts at last by `release`; by default at once. */
  readonly stepwise?: boolean;
  /** Random bits, drawn anew at each opening. They keep the epochs of a replica apart from those of its copies. */
  readonly epochSeed?: number | undefined;
  /** Whether this author may have a log here; asked once a log. By default everybody may. */
  readonly admits?: (name: LogName) => boolean;
}

export interface Quota {
  readonly operations: number;
  readonly bytes: number;
}
const EVERYTHING: Quota = { operations: Infinity, bytes: Infinity };
const LOG_BYTES = 4096; // what an empty one takes in memory
const SPARE = 1.25; // who stops writing at his quota can still erase and delete, and be heard

export type Taken =
  | { readonly ok: true; readonly added: number; readonly forked: boolean }
  | { readonly ok: false; readonly reason: LogRefusal | 'not-admitted'; readonly log: LogName };

/** Operations that are here and do not count yet. */
export interface Held {
  readonly log: LogName;
  readonly count: number;
  /** `early`: from a time to come; `withheld`: without the payload, and nobody who may do so erased it. */
  readonly reason: 'early' | 'withheld';
}

export type OpenedScope =
  | { readonly ok: true; readonly scope: Scope }
  | { readonly ok: false; readonly reason: 'terms'; readonly message: string };

export function openScope(terms: ScopeTerms, options: ScopeOptions): OpenedScope {
  const message = termsProblem(terms);
  return message === null ? { ok: true, scope: new Scope(terms, options) } : { ok: false, reason: 'terms', message };
}

export class Scope {
  readonly terms: ScopeTerms;
  readonly hash: Uint8Array;
  readonly logs: Log[] = [];
  readonly fold: Fold;
  readonly heads: RibltSketch;
  /** Proofs of equivocation by log, of the earliest fork that is known. */
  readonly forks: Map<Log, Uint8Array> = new Map();
  readonly options: ScopeOptions;
  /** Null where the scope is not sealed. */
  readonly keys: GroupKeys | null;
  /** Logs of which there is more to store: `ScopeLogs` takes them out. */
  readonly changed: Set<Log> = new Set();
  /** Logs that are not taken, by the sixteen digits of their name, and why. */
  readonly declined: Map<string, { readonly log: LogName; readonly reason: 'quota' | 'not-admitted' }> = new Map();
  /** How many erase operations came or were written since the scope was loaded. */
  erasures = 0;
  readonly #erasers: ReadonlySet<string>;
  readonly #named: Map<string, Log> = new Map();
  readonly #tagged: Map<number, Log[]> = new Map();
  readonly #waiting: Map<Log, Held['reason']> = new Map();
  /** By author, over all of his logs. */
  readonly #usage: Map<string, Usage> = new Map();
  readonly #operation = new OperationReader();
  #again: Generator<void, void> | null = null;
  /** More is to be folded than was in one step. */
  #isSettling = false;

  constructor(terms: ScopeTerms, options: ScopeOptions) {
    this.terms = terms;
    this.options = options;
    this.keys = terms.sealed === true ? (options.keys ?? new GroupKeys(options.crypto)) : null;
    this.hash = scopeHash(terms, options.crypto);
    this.#erasers = new Set((terms.erasers ?? []).map(hex));
    const mayErase = (author: Uint8Array, target: Uint8Array): boolean => this.mayErase(author, target);
    this.fold = new Fold({ logs: this.logs, mayErase, salt: options.salt, cells: options.cells ?? CELLS }, this.logs);
    this.heads = new RibltSketch(options.cells ?? CELLS);
  }

  /** Null where nothing of the record is live, or it is deleted. `wanted`: a mask of fields; what others say is not looked at. */
  read(record: LocalDot, wanted: number = EVERY_FIELD): RecordView | null {
    const live = this.fold.record(record);
    return live === null ? null : viewOf(liveItems(live, this.logs, wanted), this.terms, this.options.folds ?? new Map());
  }

  mayErase(author: Uint8Array, target: Uint8Array): boolean {
    return this.terms.erasers === undefined || equalBytes(author, target) || this.#erasers.has(hex(author));
  }

  dotOf(local: LocalDot): Dot {
    return { ...this.logs[Math.floor(local / DOT_LOG)]!.name, sequence: local % DOT_LOG };
  }

  /** The replica's own number for a dot, or null where it does not know the log. */
  localOf({ author, epoch, sequence }: Dot): LocalDot | null {
    const log = this.log({ author, epoch });
    return log === null ? null : dotOf(log.index, sequence);
  }

  log(name: LogName): Log | null {
    return this.#named.get(keyOf(name)) ?? null;
  }

  /** The log that ids name by these sixteen digits. */
  logOf(tag: string): Log | null {
    return this.logsTagged(Number.parseInt(tag.slice(0, 8), 16) | 0).find((log) => log.tag === tag) ?? null;
  }

  /** Logs whose eight bytes begin with these four; almost always one. */
  logsTagged(low: number): readonly Log[] {
    return this.#tagged.get(low) ?? [];
  }

  held(): readonly Held[] {
    return [...this.#waiting].map(([log, reason]) => ({ log: log.name, count: log.foldable - log.folded, reason }));
  }

  /** Logs with operations from a time to come. */
  early(): readonly Log[] {
    if (this.#waiting.size === 0) return [];
    return [...this.#waiting].flatMap(([log, reason]) => (reason === 'early' && log.folded < log.foldable ? [log] : []));
  }

  /** Takes a part of a log, whole or not at all. What is known already is compared; a contradiction freezes the log. `stored`: this
   *  replica had it already, whoever may write here by now. */
  take(segment: Segment, now: number, stored = false): Taken {
    const known = this.log(segment.name);
    const most = stored ? Infinity : this.#step;
    const refused = (reason: LogRefusal | 'not-admitted'): Taken => ({ ok: false, reason, log: segment.name });
    if (known === null) {
      const { admits = () => true } = this.options;
      if (this.logs.length >= LOGS_MAX) return refused('full');
      if (!stored && !admits(segment.name)) return this.#decline(segment.name, 'not-admitted');
    }
    const log = known ?? this.#log(segment.name);
    if (segment.from > log.length) return refused('gap');
    if (segment.from < log.base) return this.#takeBehind(segment, log, now, stored) ?? refused('bytes');
    const overlap = Math.min(segment.count, log.length - segment.from);
    if (overlap > 0) {
      const parted = this.#compare(log, segment, overlap);
      if (parted === 'bytes') return refused('bytes');
      if (parted !== null) return this.#dispute(log, segment, parted, now) ?? refused('signature');
      if (overlap === segment.count) {
        this.#settle(now, most);
        return { ok: true, added: 0, forked: false };
      }
    }
    if (!stored && this.isOver(log, SPARE)) return this.#decline(segment.name, 'quota');
    const appended = log.append(segment, overlap);
    if ('refused' in appended) {
      this.#settle(now, most); // what overlapped may have brought words that were missing
      return refused(appended.refused);
    }
    this.declined.delete(log.tag);
    use(log.usage, segment.count - overlap, segment.bytes.length);
    if (known === null) this.#keep(log);
    for (const name of appended.names) {
      // A name of 33 bytes makes a log of four thousand: who invents them pays for it.
      if (this.log(name) === null) log.usage.invented += 1;
      const { index } = this.ensure(name);
      const number = log.logs.push(index) - 1;
      if (!log.numbers.has(index)) log.numbers.set(index, number);
    }
    for (const sequence of appended.erases) this.#foresee(log, sequence);
    this.erasures += appended.erases.length;
    this.headMoved(log);
    this.#waiting.set(log, 'early');
    this.#settle(now, most);
    return { ok: true, added: segment.count - overlap, forked: false };
  }

  /** Whether the author of a log has all that he may have, or so many times as much. */
  isOver({ usage }: Log, times = 1): boolean {
    const { quota = EVERYTHING } = this.options;
    const bytes = usage.bytes + usage.invented * LOG_BYTES;
    return usage.operations >= quota.operations * times || bytes >= quota.bytes * times;
  }

  #decline(log: LogName, reason: 'quota' | 'not-admitted'): Taken {
    const tag = tagOf(firstOf(log, this.hash, this.options.crypto));
    if (this.declined.size < DECLINED_MAX) this.declined.set(tag, { log, reason });
    return { ok: false, reason, log };
  }

  /** Of a segment that begins where the log was cut: what follows the cut. What was cut is settled. */
  #takeBehind(segment: Segment, log: Log, now: number, stored: boolean): Taken | null {
    const cut = log.base - segment.from;
    if (cut >= segment.count) return { ok: true, added: 0, forked: false };
    const offsets = segmentOffsets(segment, { ms: 0, count: -1 }, cut);
    if (offsets === null) return null;
    const { count, bytes } = segment;
    return this.take({ ...segment, from: log.base, count: count - cut, bytes: bytes.subarray(offsets.at(-1)) }, now, stored);
  }

  /** `limit` answers differently from now on. O(logs), and where something no longer counts, see `refold`. */
  relimit(now: number): void {
    let less = false;
    for (const log of this.logs) {
      log.limit = Math.max(log.base, this.options.limit?.(log.name) ?? Infinity);
      less ||= log.folded > log.foldable;
      this.#waiting.set(log, 'early');
    }
    if (less) this.foldAgain();
    this.#settle(now);
  }

  /** The state does not show all that counts, or shows what no longer does: `release` and `refold` go on. */
  get refolding(): boolean {
    return this.#again !== null || this.#isSettling;
  }

  /** Looks at so many operations and records more. False where there was nothing to do. */
  refold(steps: number): boolean {
    if (this.#again === null) return false;
    for (let left = steps; left > 0 && this.#again !== null; left--) if (this.#again.next().done === true) this.#again = null;
    return true;
  }

  /** From the beginning of each log. */
  foldAgain(): void {
    this.#again = this.fold.again();
    this.fold.backlog?.noteAll([]);
    if (this.options.stepwise !== true) this.refold(Infinity);
  }

  /** Takes a proof that an author signed two histories. False where it proves nothing that is not known. */
  takeFork(proof: Uint8Array, now: number): boolean {
    const claimed = claimedFork(proof);
    const known = this.log(claimed.name);
    if (known !== null && known.frozenAt !== null && known.frozenAt <= Math.max(claimed.at, known.settled)) return false; // nothing new
    const fork = checkFork(proof, this.hash, this.options.crypto);
    if (fork === null || (this.log(fork.name) === null && this.options.admits?.(fork.name) === false)) return false;
    this.#freeze(this.ensure(fork.name), fork.at, proof);
    this.#settle(now);
    return true;
  }

  /** Lets what was held count whose time has come. */
  release(now: number): void {
    this.#settle(now, this.#step);
  }

  get #step(): number {
    return this.options.stepwise === true ? SETTLED_MAX : Infinity;
  }

  /** The log of this name, an empty one where there is none. For what was verified, or is one's own. */
  ensure(name: LogName): Log {
    const known = this.log(name);
    if (known !== null) return known;
    const log = this.#log(name);
    this.#keep(log);
    return log;
  }

  #log(name: LogName): Log {
    const log = new Log(name, this.logs.length, this.hash, this.options.crypto, this.changed, this.keys);
    const author = hex(name.author);
    log.usage = this.#usage.get(author) ?? log.usage;
    this.#usage.set(author, log.usage);
    return log;
  }

  /** The sketch of heads shows the log as it can be sent now. */
  headMoved(log: Log): void {
    if (log.headKnown) this.heads.remove(log.headLow, log.headHigh);
    const { salt } = this.options;
    const signed = log.signed;
    const frozen = log.frozenAt !== null && signed >= log.frozenAt;
    log.headKnown = signed > 0 || log.frozenAt !== null;
    if (!log.headKnown) return;
    // Two replicas that hold different branches of a frozen log have nothing to tell each other about it.
    const what = frozen ? ~log.frozenAt! : signed === 0 ? 0 : log.highAt(signed - 1);
    log.headLow = log.low;
    log.headHigh = mixed(what ^ salt[0], mixed(signed === 0 || frozen ? log.high : log.lowAt(signed - 1), salt[1]));
    if (!frozen && log.frozenAt !== null) log.headHigh = mixed(log.headHigh, ~log.frozenAt);
    this.heads.add(log.headLow, log.headHigh);
  }

  #keep(log: Log): void {
    assert(log.index === this.logs.length, 'a log is kept under the number that it was made with');
    log.limit = this.options.limit?.(log.name) ?? Infinity;
    this.logs.push(log);
    this.#named.set(keyOf(log.name), log);
    const tagged = this.#tagged.get(log.low);
    if (tagged === undefined) this.#tagged.set(log.low, [log]);
    else tagged.push(log);
  }

  /** An erase unlocks what came stripped, even what its own log holds before it. */
  #foresee(log: Log, sequence: number): void {
    const operation = this.#operation;
    log.read(sequence, operation);
    const unlock = (target: Log, at: number): void => {
      const counts = sequence < log.limit || equalBytes(log.name.author, target.name.author); // not after a revocation
      if (counts && this.mayErase(log.name.author, target.name.author)) target.erasing.add(at);
    };
    if (operation.creationMask !== 0) unlock(this.logs[log.logs[operation.recordLog]!]!, operation.recordSeq);
    for (let i = 0; i < operation.supersedes.length; i += 3) {
      unlock(this.logs[log.logs[operation.supersedes[i]!]!]!, operation.supersedes[i + 1]!);
    }
  }

  /** Folds what may count, until nothing more does: an erase in one log may unlock another. */
  #settle(now: number, most = Infinity): void {
    let left = most;
    for (let moved = true; moved && left > 0;) {
      moved = false;
      for (const log of this.#waiting.keys()) {
        const before = log.folded;
        const reason = this.#advance(log, now, left);
        left -= log.folded - before;
        moved ||= log.folded > before;
        if (reason === null) this.#waiting.delete(log);
        else this.#waiting.set(log, reason);
      }
    }
    this.#isSettling = left <= 0 && this.early().length > 0;
  }

  #advance(log: Log, now: number, most: number): Held['reason'] | null {
    const { clock } = this.options;
    const end = log.foldable;
    const due = log.folded < end && clock.receive(log.stamp(end - 1), now) === 0; // stamps of a log grow
    for (const until = log.folded + most; log.folded < end;) {
      const sequence = log.folded;
      if (sequence >= until) return 'early';
      if (!due && clock.receive(log.stamp(sequence), now) > 0) return 'early';
      if (log.stripped.has(sequence) && !log.erasing.has(sequence)) return 'withheld';
      this.fold.next(log);
    }
    return null;
  }

  /** The first sequence in which they differ, null where they agree. Payloads that are missing here are taken from there. */
  #compare(log: Log, segment: Segment, overlap: number): number | 'bytes' | null {
    const own = log.bytes.subarray(log.startOf(segment.from), log.startOf(segment.from + overlap));
    if (segment.stripped.length === 0 && equalBytes(own, segment.bytes.subarray(0, own.length))) {
      if (![...log.stripped].some((each) => each >= segment.from && each < segment.from + overlap)) return null;
    }
    const offsets = segmentOffsets(segment, log.stamp(segment.from - 1), overlap);
    if (offsets === null) return 'bytes';
    const stripped = new Set(segment.stripped);
    const operation = this.#operation;
    for (let i = 0; i < overlap; i++) {
      const sequence = segment.from + i;
      log.read(sequence, operation);
      const header = operation.payload - operation.start;
      const theirs = segment.bytes.subarray(offsets[i], offsets[i + 1]);
      const ours = log.bytes.subarray(operation.start, operation.payload);
      if (!equalBytes(ours, theirs.subarray(0, header))) return sequence;
      const payload = theirs.subarray(header);
      const hash = stripped.has(sequence) ? payload : this.options.crypto.hash(payload);
      if (!equalBytes(hash, log.payloadHash(sequence))) return sequence;
      if (!stripped.has(sequence) && !log.erasing.has(sequence)) log.fill(sequence, payload);
    }
    return null;
  }

  #dispute(log: Log, segment: Segment, at: number, now: number): Taken | null {
    const proof = proveFork(log, segment, at, this.options.crypto);
    if (proof === null) return null;
    this.#freeze(log, at, proof);
    this.#settle(now);
    return { ok: true, added: 0, forked: true };
  }

  #freeze(log: Log, parted: number, proof: Uint8Array): void {
    const at = Math.max(parted, log.settled);
    if (log.frozenAt !== null && log.frozenAt <= at) return;
    log.frozenAt = at;
    this.forks.set(log, proof);
    this.changed.add(log);
    this.headMoved(log);
    if (log.folded > at) this.foldAgain();
  }
}

function keyOf({ author, epoch }: LogName): string {
  return `${hex(author)}/${epoch}`;
}
