/**
 * The registry of all memory scopes on this host. It finds a scope by name or by a memory's id, and stores each change in the
 * transaction of the input that caused it. One hybrid clock timestamps the writes in all scopes.
 *
 * A scope's operation logs are loaded and verified by the first call that returns it. Until then it is "lazy" (only its summary
 * is in RAM) or "dormant" (only its name is). `holderOf` and `toCreate` work without loading it. The latter appends through a
 * "tail", a small temporary replica (see `lazy-scope.ts`).
 *
 * An entry (`EngramRecord`) is the readable form of a memory, derived from its operations.
 */
import type { memory } from '../../../core/contracts/index.ts';
import { memory as contract } from '../../../core/contracts/index.ts';
import { assert, concat, equalJson, hex, type Json, type Millis, utf8 } from '../../../core/kernel/index.ts';
import { eachRecord, type Effects, type RecordSource, type StoredRecord } from '../../../core/ports/index.ts';
import type { Crypto, KeyPair } from '../../../core/protocol/index.ts';
import { HybridClock } from '../../../core/structures/index.ts';
import { ALONE, counted, isLocal, mayAuthor, maySpeakFor, type ScopeSettings, wholeOf } from './access.ts';
import { emptySummary, type ScopeSummary, SUMMARY_TABLE, withLogs } from './cold-summary.ts';
import { Watched, WATCHED_TABLE } from './cold-watched.ts';
import type { StoredScopes } from './dormant-scopes.ts';
import { prefixOf } from './durable.ts';
import { ENGRAM_FIELDS, type EngramDraft } from './engram.ts';
import { EngramScope, type Refreshed, type ScopeRules } from './engram-scope.ts';
import { GroupKeys, type KeyBoxes, readBoxed } from './group-keys.ts';
import { LazyScope } from './lazy-scope.ts';
import type { Log } from './log.ts';
import { openScope, type Quota } from './scope.ts';
import { scopeHash, type ScopeTerms } from './terms.ts';
import type { CustomFold } from './view.ts';
import { Voices } from './voices.ts';

export const AHEAD_MS_MAX = 5_000; // tolerated clock skew; operations dated further ahead are held back, never rejected

const UNIVERSAL = 'universal';
const PARTS_MAX = 1024; // partitions per scope
const SHOWN_MAX = 16; // entries derived per turn: about a millisecond if they are encrypted
const REFOLDED_MAX = 500; // operations refolded per turn: also about a millisecond
const TAILS_MAX = 1024; // about 25 kB each, and every end user has a scope
const TAG = /^[\da-f]{16}$/;
/** How often to check whether future-dated operations have become due. */
const EARLY_EVERY: Millis = 1000;
/** By scope, the recovery mark that says which operations have not been derived into entries yet. */
const UNSHOWN_TABLE = 'unshown';
const GENERATION_TABLE = 'generation';
/** Tables whose keys start with the scope's hash. Those in `PAIRED` are keyed by host and scope name. */
const KEYED: ReadonlySet<string> = new Set(['log', UNSHOWN_TABLE, GENERATION_TABLE]);
const PAIRED: ReadonlySet<string> = new Set(['peer', 'held']);
/** The relation of the entries in a federation's control scope that deliver a group key to a host. */
export const GROUP_KEY = 'federation:key';

export interface ScopesOptions {
  readonly crypto: Crypto;
  /** The key pair that signs this host's writes. */
  readonly keys: KeyPair;
  /** Salts the sync sketches. Only replicas may know it, because it would let an attacker craft collisions. */
  readonly secret: Uint8Array;
  readonly boxes: KeyBoxes;
  /** See `ScopeOptions.epochSeed`. */
  readonly epochSeed?: number | undefined;
  /** Agents that are known to run on this host. */
  readonly residents: readonly string[];
  /** Public keys of the hosts that certify universal memories. */
  readonly voters: readonly string[];
  readonly quota: Quota;
  readonly rules: Omit<ScopeRules, 'speaker'>;
  /** Custom merge functions by name. */
  readonly folds: ReadonlyMap<string, CustomFold>;
  /** Whether a scope may stay in the store until an operation needs it. */
  readonly isLazy: (name: string, settings: ScopeSettings) => boolean;
  /** Receives the effects of loading a scope, which can happen outside a turn. */
  readonly deferred: Pick<Effects, 'put' | 'measure'>;
  readonly onLoaded: (name: string, wasDormant: boolean) => void;
}

type Out = Pick<Effects, 'put'>;

interface Flushed extends Refreshed {
  readonly scope: EngramScope;
  /** Whether the scope has new operations that other replicas may lack. */
  readonly moved: boolean;
  /** Whether the scope has just finished deriving its backlog after a crash or a snapshot merge. */
  readonly whole: boolean;
}

export class Scopes {
  /** The time of the current input. It is used when a scope is loaded on demand. */
  now: Millis = 0;
  readonly #options: ScopesOptions;
  readonly #own: string;
  readonly #open: Map<string, EngramScope> = new Map();
  /** Scopes that are not loaded. `#appended` has those of them that were written since the last `flush`. */
  readonly #lazy: Map<string, LazyScope> = new Map();
  readonly #appended: Set<LazyScope> = new Set();
  /** Lazy scopes that may have a tail, least recently written first. */
  readonly #tailed: Set<LazyScope> = new Set();
  /** User scopes that have not been loaded since startup. Their summaries are read on first use. */
  readonly #dormant: Set<string> = new Set();
  /** Changes appended to a scope just before it was loaded, which the next `flush` reports. */
  readonly #unreported: Flushed[] = [];
  /** The summaries as last stored. */
  readonly #summaries: Map<string, ScopeSummary> = new Map();
  readonly #watched: Watched = new Watched();
  /** Pairs of key and agent that have already been passed to `#voices`. */
  readonly #met: Set<string> = new Set();
  #stored: RecordSource;
  readonly #settings: Map<string, ScopeSettings> = new Map();
  readonly #shared: Set<string> = new Set();
  /** The names of each partitioned scope's partitions. */
  readonly #parts: Map<string, Set<string>> = new Map();
  /** Scope names by log tag, which is the prefix of a memory's id. */
  readonly #homes: Map<string, string> = new Map();
  readonly #dirty: Set<EngramScope> = new Set();
  /** By scope hash, how often a snapshot merge has replaced the scope. The number is part of the keys of its stored logs. */
  readonly #generations: Map<string, number> = new Map();
  /** Scopes that are still deriving their backlog after a crash or a snapshot merge. */
  readonly #restored: Set<EngramScope> = new Set();
  /** Scopes with erased text that stale entries may still contain. */
  readonly #erased: Set<EngramScope> = new Set();
  /** Scopes with operations that are future-dated or wait for the next step. */
  readonly #early: Set<EngramScope> = new Set();
  /** The group keys of encrypted scopes. */
  readonly #groupKeys: Map<string, GroupKeys> = new Map();
  readonly #voices: Voices;
  readonly #clock: HybridClock = new HybridClock(AHEAD_MS_MAX);

  constructor(options: ScopesOptions, stored: RecordSource) {
    this.#stored = stored;
    this.#options = options;
    this.#own = hex(options.keys.publicKey);
    this.#voices = new Voices(options.voters);
    for (const agent of options.residents) this.#meet(agent, this.#own);
  }

  /**
   * Restores the registry from the records of all tables except `log` and `engram`, which are read from `stored`. Loads only the
   * scopes that cannot be lazy, have unfinished work or have no summary yet. Returns the watched memories, which the actor needs
   * at startup.
   */
  load(records: Iterable<StoredRecord>, stored: RecordSource, cold: StoredScopes | null = null): readonly memory.EngramRecord[] {
    this.#stored = stored;
    const marks = new Map<string, Json>();
    for (const { table, key, value } of records) {
      if (table === 'scope') this.#keep(key, value as unknown as ScopeSettings);
      else if (table === UNSHOWN_TABLE) marks.set(key, value);
      else if (table === GENERATION_TABLE) this.#generations.set(key, value as number);
      else if (table === SUMMARY_TABLE) this.#summaries.set(key, value as unknown as ScopeSummary);
      else if (table === WATCHED_TABLE) this.#watched.load(key);
    }
    // Record version 1 had neither summaries nor the list of watched memories.
    const isListed = [...this.#settings.keys()].every((name) => this.#summaries.has(name));
    const { deferred } = this.#options;
    const watched = isListed ? this.#watched.read(stored, deferred) : this.#watched.rebuild(stored, deferred);
    for (const engram of watched) if (engram.relation === GROUP_KEY) this.hearKey(engram);
    for (const { scope, authors, stamp } of this.#summaries.values()) {
      for (const key of authors) this.#meet(wholeOf(scope), key);
      this.#clock.receive(stamp, this.now);
    }
    const eager: string[] = [];
    for (const name of this.#settings.keys()) {
      const [summary, mark] = [this.#summaries.get(name), marks.get(this.#keyOf(name))];
      this.#lazy.set(name, new LazyScope(summary ?? emptySummary(name), stored, mark));
      if (summary?.isEager !== false || mark !== undefined || !this.#options.isLazy(name, this.settings(name))) eager.push(name);
    }
    for (const name of cold?.dormant ?? []) {
      this.#keep(name, ALONE);
      this.#dormant.add(name);
      const mark = marks.size === 0 ? undefined : marks.get(this.#keyOf(name));
      if (mark !== undefined) eager.push(this.#lazyOf(name, mark)!.summary.scope);
    }
    if (cold?.stamp != null) this.#clock.receive(cold.stamp, this.now);
    for (const name of eager) this.#load(name);
    this.#voices.moved = false; // the stored entries already reflect these agents and keys
    return watched;
  }

  isLoaded(name: string): boolean {
    return !this.#lazy.has(name) && !this.#dormant.has(name);
  }

  /**
   * Returns the names of the loaded scopes, for periodic work. The others have no peers to contact, no fork and no rejected log.
   */
  loaded(): readonly string[] {
    return [...this.#settings.keys()].filter((name) => this.isLoaded(name));
  }

  /** The key pair that signs this host's writes. */
  get keys(): KeyPair {
    return this.#options.keys;
  }

  /** Whether this host has the custom merge function with this name. */
  folds(name: string): boolean {
    return this.#options.folds.has(name);
  }

  names(): Iterable<string> {
    return this.#settings.keys();
  }

  /** Returns the group keys of an encrypted scope, which all its partitions share. */
  keysOf(name: string): GroupKeys {
    const whole = wholeOf(name);
    const known = this.#groupKeys.get(whole) ?? new GroupKeys(this.#options.crypto);
    this.#groupKeys.set(whole, known);
    return known;
  }

  /** Processes a control entry that delivers a group key. Returns the loaded scopes in which it makes more payloads readable. */
  hearKey({ scope, text }: memory.EngramRecord): readonly string[] {
    const id = scope.slice('control/'.length);
    const boxed = readBoxed(text);
    if (boxed === null) return [];
    for (const name of this.withParts(`collective/${id}`)) this.#load(name); // only the logs say which keys are needed
    const keys = this.keysOf(`collective/${id}`);
    keys.latest = Math.max(keys.latest, boxed.number);
    const key = this.#options.boxes.open(id, boxed);
    return key !== null && keys.learn(boxed.number, key)
      ? this.withParts(`collective/${id}`).filter((each) => this.#open.has(each))
      : [];
  }

  /** Returns the names of the scopes that belong to federations. */
  shared(): Iterable<string> {
    return this.#shared;
  }

  /** Returns the scope's name, followed by those of its partitions. */
  withParts(name: string): readonly string[] {
    return [name, ...(this.#parts.get(name) ?? [])];
  }

  settings(name: string): ScopeSettings {
    return this.#settings.get(wholeOf(name)) ?? ALONE;
  }

  configure(name: string, settings: ScopeSettings, now: Millis, out: Out): void {
    for (const each of this.withParts(name)) this.#load(each); // load under the old settings, with which its entries were derived
    const before = this.settings(name);
    this.#keep(name, settings);
    out.put('scope', name, settings as unknown as Json);
    const scope = this.#opened(name);
    this.#summarize(scope, [], out);
    if (before.former.length === 0 && settings.former.length === 0) return;
    scope.scope.relimit(now);
    this.#dirty.add(scope);
  }

  /** Returns a scope for reading, loading it if needed, or null if this host does not have it. */
  get(name: string): EngramScope | null {
    this.#load(name);
    const known = this.#open.get(name);
    const whole = wholeOf(name);
    if (known !== undefined || whole === name || !this.#settings.has(whole)) return known ?? null;
    // Another host has started a new partition of a scope that both replicate.
    const parts = this.#parts.get(whole) ?? new Set();
    if (parts.size >= PARTS_MAX) return null;
    this.#parts.set(whole, parts.add(name));
    return this.#opened(name);
  }

  /** Returns a scope for writing, creating it if needed. The next `flush` stores its changes. */
  use(name: string, out: Out): EngramScope {
    if (!this.#settings.has(name)) this.configure(name, ALONE, 0, out);
    const scope = this.#opened(name);
    this.#dirty.add(scope);
    return scope;
  }

  /** Like `use`, but only to create this memory. The scope is not loaded unless the memory depends on others in it. */
  toCreate(name: string, draft: EngramDraft, out: Out): EngramScope {
    const { type, relation = null, sources = [] } = draft;
    if (this.#dependsOnOthers({ type, relation, sources })) return this.use(name, out);
    const isNew = !this.#settings.has(name) && !this.#open.has(name);
    if (isNew && this.#options.isLazy(name, this.settings(name))) {
      this.#keep(name, ALONE);
      out.put('scope', name, ALONE as unknown as Json);
      this.#lazy.set(name, new LazyScope(emptySummary(name), this.#stored));
    }
    const lazy = this.#lazyOf(name);
    const { operations, bytes } = this.#options.quota;
    if (lazy === undefined || lazy.summary.operations >= operations || lazy.summary.bytes >= bytes) return this.use(name, out);
    this.#appended.add(lazy);
    return lazy.tail((logs) => this.#make(name, null, logs));
  }

  /** Creates an empty next generation of the scope, into which a snapshot is merged while the current one stays in use. */
  arriving(name: string): EngramScope {
    return this.#make(name, (this.#generations.get(keyOf(this.#opened(name))) ?? 0) + 1);
  }

  /** Replaces a scope with its next generation. Returns the old one, which the caller passes to `tidy`. */
  replace(name: string, scope: EngramScope, { now, out }: { readonly now: Millis; readonly out: Out }): EngramScope {
    const before = this.#opened(name);
    const key = keyOf(scope);
    const generation = (this.#generations.get(key) ?? 0) + 1;
    this.#generations.set(key, generation);
    out.put(GENERATION_TABLE, key, generation);
    this.#open.set(name, scope);
    scope.scope.relimit(now); // a member may have left during the merge
    this.#dirty.delete(before);
    this.#early.delete(before);
    this.#erased.delete(before);
    this.#restored.delete(before);
    this.#restored.add(scope); // conflicts that the snapshot resolved are closed once all entries are derived
    this.#dirty.add(scope);
    for (const log of scope.scope.logs) this.#heard(log, name);
    this.#summarize(scope, scope.scope.logs, out);
    return before;
  }

  /** Cleans up after a replaced scope, one record per step: refreshes or deletes its entries, and deletes its stored logs. */
  *tidy(before: EngramScope, put: Out['put']): Generator<void, void> {
    const now = this.#opened(before.name);
    for (const record of before.scope.fold.records()) {
      const id = before.idOf(record);
      if (!now.touch(id)) put(contract.ENGRAM_TABLE, id, null);
      yield;
    }
    yield* before.logs.forget((key) => put('log', key, null));
  }

  /** Returns the scope of the memory with this id, loading it if needed, or null if it is unknown. */
  of(id: string): EngramScope | null {
    const name = this.#homeOf(id) ?? '';
    this.#load(name);
    return this.#open.get(name) ?? null;
  }

  /** Returns the name of the scope in which a committed memory is still readable, or null. Loads no scope. */
  holderOf(id: string): string | null {
    const name = this.#homeOf(id);
    if (name === null) return null;
    return (this.#open.get(name)?.has(id) ?? this.#stored.get(contract.ENGRAM_TABLE, id) !== null) ? name : null;
  }

  /**
   * Signs and stores the operations written or received since the last call, and derives the entries of local writes. With
   * `more`, also derives a batch of the backlog.
   */
  flush(now: Millis, out: Out, more: boolean): readonly Flushed[] {
    const all: Flushed[] = [];
    for (const lazy of this.#appended) {
      this.#appended.delete(lazy);
      all.push(this.#flushTail(lazy, out));
      this.#tailed.delete(lazy);
      this.#tailed.add(lazy);
    }
    for (const lazy of this.#tailed) {
      if (this.#tailed.size <= TAILS_MAX) break;
      this.#tailed.delete(lazy);
      lazy.dropTail();
    }
    all.unshift(...this.#unreported.splice(0));
    const work = { left: more ? SHOWN_MAX : 0 };
    for (const scope of this.#early) {
      if (!more && scope.scope.refolding) continue; // a large batch arrived, which is applied in turns of its own
      scope.scope.release(now);
      this.#dirty.add(scope);
    }
    for (const scope of this.#dirty) {
      const erased = [...scope.scope.changed].some((log) => [...log.rewritten].some((each) => log.stripped.has(each)));
      scope.sign();
      const moved = scope.scope.changed.size > 0;
      for (const log of scope.scope.changed) this.#heard(log, scope.name);
      if (more && scope.scope.refold(REFOLDED_MAX)) work.left = 0;
      const refreshed = scope.refresh(work);
      // Request a scrub of the store's files now, and again once the last entry with the erased text is gone.
      if (erased) this.#erased.add(scope);
      if (erased || (this.#erased.has(scope) && !scope.behind)) out.put(contract.ERASED_TABLE, keyOf(scope), scope.name);
      if (!scope.behind) this.#erased.delete(scope);
      this.#store(refreshed, out);
      if (moved) this.#summarize(scope, scope.scope.changed, out);
      scope.logs.save((key, value) => out.put('log', key, value));
      const mark = scope.mark();
      if (mark !== undefined) out.put(UNSHOWN_TABLE, keyOf(scope), mark);
      if (!scope.behind) this.#dirty.delete(scope);
      const whole = !scope.behind && this.#restored.delete(scope);
      if (scope.scope.early().length > 0) this.#early.add(scope);
      else this.#early.delete(scope);
      all.push({ ...refreshed, scope, moved, whole });
    }
    for (const name of this.#voices.moved ? this.withParts(UNIVERSAL) : []) {
      const scope = this.#open.get(name);
      if (scope === undefined) continue;
      scope.lookAgain();
      this.#dirty.add(scope);
    }
    this.#voices.moved = false;
    return all;
  }

  /** Whether some changes are not visible to readers yet. */
  get behind(): boolean {
    return this.#dirty.size + this.#appended.size + this.#unreported.length > 0;
  }

  /** Returns when `flush` should run again even without input, or null if there is no need. */
  next(now: Millis): Millis | null {
    if (this.behind) return now + 1; // let other inputs go first
    return this.#early.size > 0 ? now + EARLY_EVERY : null;
  }

  #lazyOf(name: string, mark?: Json): LazyScope | undefined {
    if (this.#dormant.has(name) && !this.#lazy.has(name)) {
      const summary = this.#stored.get(SUMMARY_TABLE, name) as unknown as ScopeSummary | null;
      if (summary !== null) this.#summaries.set(name, summary);
      this.#lazy.set(name, new LazyScope(summary ?? emptySummary(name), this.#stored, mark));
    }
    return this.#lazy.get(name);
  }

  /** Verifies and folds the logs of a scope, unless it is loaded already. O(operations). */
  #load(name: string): void {
    const lazy = this.#lazyOf(name);
    if (lazy === undefined) return;
    const { deferred, onLoaded } = this.#options;
    if (this.#appended.delete(lazy)) this.#unreported.push(this.#flushTail(lazy, deferred));
    const scope = this.#make(name, null);
    const records = lazy.logs(keyOf(scope));
    const damaged = scope.load(records, lazy.mark, this.now);
    const isReplaced = lazy.mark === 'all' && damaged.length === 0;
    for (const engram of this.#engramsOf(scope, isReplaced)) {
      const { id, author, values } = engram;
      if (wholeOf(name) === UNIVERSAL) this.#voices.used(author);
      // Only entries that depend on others, are contested or have an unconfirmed author are derived again. The rest stay as
      // stored.
      if (!isReplaced && !this.#dependsOnOthers(engram) && values.length === 0 && !author.startsWith('key/')) continue;
      if (!scope.touch(id) && isReplaced) deferred.put(contract.ENGRAM_TABLE, id, null);
    }
    // Update the registry only now, because reading the store may throw.
    this.#lazy.delete(name);
    const wasDormant = this.#dormant.delete(name);
    this.#open.set(name, scope);
    // Delete the logs of other generations: those of a replaced scope, or of an unfinished merge.
    for (const { key } of records) if (!key.startsWith(scope.logs.prefix)) deferred.put('log', key, null);
    if (damaged.length > 0) deferred.measure('skein_memory_damaged_records_total', damaged.length);
    for (const log of scope.scope.logs) this.#heard(log, name);
    // Logs that changed while loading still hold erased text in the store, and the host may stop before it writes them again.
    const isEager = damaged.length > 0 || scope.scope.changed.size > 0;
    this.#summarize(scope, scope.scope.logs, deferred, { ...emptySummary(name), isEager });
    const isUnfinished = lazy.mark !== undefined || scope.scope.changed.size > 0 || scope.scope.early().length > 0;
    if (lazy.mark !== undefined) this.#restored.add(scope);
    else scope.refresh();
    if (isUnfinished) this.#dirty.add(scope); // `flush` finishes the work
    onLoaded(name, wasDormant);
  }

  /**
   * Yields the scope's stored entries. With `isReplaced`, includes those of logs that the scope no longer has, which takes a scan
   * of all memories.
   */
  *#engramsOf(scope: EngramScope, isReplaced: boolean): Generator<memory.EngramRecord, void> {
    for (const prefix of isReplaced ? [''] : scope.scope.logs.map(({ tag }) => tag)) {
      for (const { value } of eachRecord(this.#stored, contract.ENGRAM_TABLE, prefix)) {
        const engram = value as unknown as memory.EngramRecord;
        if (engram.scope === scope.name) yield engram;
      }
    }
  }

  /** Whether a memory's entry depends on other memories of its scope. */
  #dependsOnOthers({
    type,
    relation,
    sources,
  }: Pick<memory.EngramRecord, 'relation' | 'sources'> & { readonly type: string | undefined }): boolean {
    return type === 'procedural' || sources.length > 0 || (relation !== null && this.#options.rules.functional.has(relation));
  }

  #store({ engrams, gone }: Refreshed, out: Out): void {
    for (const engram of engrams) {
      this.#homes.set(engram.id.slice(0, 16), engram.scope);
      out.put(contract.ENGRAM_TABLE, engram.id, engram as unknown as Json);
      this.#watched.note(engram, out);
    }
    for (const id of gone) {
      out.put(contract.ENGRAM_TABLE, id, null);
      this.#watched.remove(id, out);
    }
  }

  #flushTail(lazy: LazyScope, out: Out): Flushed {
    const flushed = lazy.flush(this.#own, (key, value) => out.put('log', key, value));
    const { scope, authors } = lazy.summary;
    this.#store(flushed, out);
    this.#putSummary(lazy.summary, out);
    for (const key of authors) this.#meet(wholeOf(scope), key);
    return { ...flushed, moved: false, whole: false };
  }

  #summarize({ name, scope }: EngramScope, logs: Iterable<Log>, out: Out, from = this.#summaries.get(name)): void {
    const summary = withLogs(from ?? emptySummary(name), logs, this.#own);
    this.#putSummary(scope.forks.size > 0 ? { ...summary, isEager: true } : summary, out);
  }

  #putSummary(summary: ScopeSummary, out: Out): void {
    if (equalJson(summary, this.#summaries.get(summary.scope) ?? null)) return;
    this.#summaries.set(summary.scope, summary);
    out.put(SUMMARY_TABLE, summary.scope, summary as unknown as Json);
  }

  /**
   * Returns the name of the scope that has the log in an id. If the log has no stored entry, this takes one lookup per unloaded
   * scope.
   */
  #homeOf(id: string): string | null {
    const tag = id.slice(0, 16);
    const known = this.#homes.get(tag);
    if (known !== undefined || this.#lazy.size + this.#dormant.size === 0 || !TAG.test(tag)) return known ?? null;
    const [first] = this.#stored.scan(contract.ENGRAM_TABLE, { prefix: tag, limit: 1 });
    const holds = (name: string): boolean => {
      const key = this.#keyOf(name);
      const prefix = `${prefixOf(key, this.#generations.get(key) ?? 0)}/${tag}/`;
      return this.#stored.scan('log', { prefix, limit: 1 }).length > 0;
    };
    const name =
      (first?.value as unknown as memory.EngramRecord | undefined)?.scope ?? [...this.#lazy.keys(), ...this.#dormant].find(holds);
    if (name === undefined || this.isLoaded(name)) return null;
    this.#homes.set(tag, name);
    return name;
  }

  #keyOf(name: string): string {
    return hex(scopeHash(termsOf(name), this.#options.crypto).subarray(0, 8));
  }

  #heard({ tag, name: { author } }: Log, scope: string): void {
    this.#homes.set(tag, scope);
    if (scope.startsWith('agent/')) this.#meet(wholeOf(scope), hex(author));
  }

  /**
   * Records that an agent writes with this key. That can change the displayed author of universal memories, so those are loaded
   * first.
   */
  #meet(agent: string, key: string): void {
    const pair = `${key} ${agent.slice(agent.indexOf('/') + 1)}`;
    if (this.#met.has(pair)) return;
    this.#met.add(pair);
    for (const name of this.withParts(UNIVERSAL)) this.#load(name);
    this.#voices.met(agent, key);
  }

  #keep(name: string, settings: ScopeSettings): void {
    this.#settings.set(name, settings);
    for (const { agent, key } of settings.members ?? []) this.#meet(agent, key);
    const whole = wholeOf(name);
    if (whole !== name) this.#parts.set(whole, (this.#parts.get(whole) ?? new Set()).add(name));
    if (settings.members !== null) this.#shared.add(name);
  }

  #opened(name: string): EngramScope {
    this.#load(name);
    const known = this.#open.get(name) ?? this.#make(name, null);
    this.#open.set(name, known);
    return known;
  }

  /**
   * Creates an empty replica. A null `generation` means the stored one. For a tail, `tail` is the number of epochs that earlier
   * tails used.
   */
  #make(name: string, generation: number | null, tail?: number): EngramScope {
    const { crypto: primitives, keys, secret, rules, quota, folds, epochSeed } = this.#options;
    const { sealed } = this.settings(name);
    const terms = termsOf(name, sealed);
    const salt = new DataView(
      primitives.hash(concat(utf8('skein memory salt 1'), secret, scopeHash(terms, primitives))).slice().buffer,
    );
    const opened = openScope(terms, {
      crypto: primitives,
      clock: this.#clock,
      quota,
      salt: [salt.getInt32(0), salt.getInt32(4)],
      stepwise: true,
      epochSeed: epochSeed === undefined ? undefined : (epochSeed - (tail ?? 0)) >>> 0,
      folds,
      ...(isLocal(name) || tail !== undefined ? { cells: 1 } : {}),
      ...(sealed ? { keys: this.keysOf(name) } : {}),
      limit: ({ author, epoch }) => counted(hex(author), epoch, this.settings(name)),
      admits: ({ author }) => {
        const key = hex(author);
        return key === this.#own || mayAuthor(key, name, this.settings(name));
      },
    });
    assert(opened.ok, `cannot open a memory scope: ${opened.ok ? '' : opened.message}`);
    const texts = new WeakMap<Uint8Array, string>(); // caches the hex form of a key, which all operations of a log share
    const speaker: ScopeRules['speaker'] = (key, named) => {
      const text = texts.get(key) ?? hex(key);
      texts.set(key, text);
      if (text === this.#own || this.settings(name).isRelayed === true) return named;
      const elsewhere = wholeOf(name) === UNIVERSAL && !this.#voices.maySpeakFor(text, named);
      return !elsewhere && maySpeakFor(text, named, name, this.settings(name)) ? named : null;
    };
    const stored = this.#generations.get(hex(opened.scope.hash.subarray(0, 8))) ?? 0;
    return new EngramScope(opened.scope, keys, { ...rules, speaker }, generation ?? stored);
  }
}

/** Returns a predicate that selects the stored records of a scope and its partitions. `names` lists the host's scopes. */
export function recordsOf(scope: string, names: readonly string[], primitives: Crypto): (record: StoredRecord) => boolean {
  const parts = new Set(names.filter((each) => wholeOf(each) === scope));
  const keys = new Set([...parts].map((name) => hex(scopeHash(termsOf(name), primitives).subarray(0, 8))));
  return ({ table, key, value }) => {
    if (table === 'scope') return parts.has(key);
    if (KEYED.has(table)) return keys.has(key.slice(0, 16));
    if (PAIRED.has(table)) return parts.has(key.slice(key.indexOf(' ') + 1));
    return parts.has((value as { readonly scope?: string } | null)?.scope ?? '');
  };
}

function termsOf(name: string, sealed = false): ScopeTerms {
  // Deletes win, because a concurrent edit would otherwise restore part of a memory, without its type or subject.
  return { name, fields: ENGRAM_FIELDS, deleteWins: true, sealed };
}

/** Returns the prefix of the scope's hash by which stored records identify it. */
function keyOf({ scope }: EngramScope): string {
  return hex(scope.hash.subarray(0, 8));
}
