/**
 * All scopes that this host holds: stored in the transaction of the input that changed them, and found again by the ids of their
 * engrams. A scope's logs are loaded and verified by the first call that returns it; `holderOf` and `toCreate` do without them.
 * One clock stamps what is written in any scope.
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

export const AHEAD_MS_MAX = 5_000; // clocks of hosts agree within a second; what is further ahead is held, never refused

const UNIVERSAL = 'universal';
const PARTS_MAX = 1024; // of one scope
const SHOWN_MAX = 16; // engrams that are derived in one turn: a millisecond where they are sealed
const REFOLDED_MAX = 500; // operations: as long
const TAILS_MAX = 1024; // about 25 kB each, and every end user has a scope
const TAG = /^[\da-f]{16}$/;
const EARLY_EVERY: Millis = 1000;
/** By scope: what of its operations readers do not know yet. */
const UNSHOWN_TABLE = 'unshown';
const GENERATION_TABLE = 'generation';
/** Records under the scope as its hash names it, and under a host with the scope. */
const KEYED: ReadonlySet<string> = new Set(['log', UNSHOWN_TABLE, GENERATION_TABLE]);
const PAIRED: ReadonlySet<string> = new Set(['peer', 'held']);
/** Relation of the lines of a control scope that give a key to a host. */
export const GROUP_KEY = 'federation:key';

export interface ScopesOptions {
  readonly crypto: Crypto;
  /** Signs what is written on this host. */
  readonly keys: KeyPair;
  /** Known to all replicas and to nobody else: whoever knows it can make sketches lie. */
  readonly secret: Uint8Array;
  readonly boxes: KeyBoxes;
  /** See `ScopeOptions.epochSeed`. */
  readonly epochSeed?: number | undefined;
  /** Agents that are known to live on this host. */
  readonly residents: readonly string[];
  /** Keys of hosts that certify what is universal. */
  readonly voters: readonly string[];
  readonly quota: Quota;
  readonly rules: Omit<ScopeRules, 'speaker'>;
  /** Custom folds by their names. */
  readonly folds: ReadonlyMap<string, CustomFold>;
  /** Whether a scope may stay in the store until an operation needs it. */
  readonly isLazy: (name: string, settings: ScopeSettings) => boolean;
  /** Takes the effects of loading a scope. */
  readonly deferred: Pick<Effects, 'put' | 'measure'>;
  readonly onLoaded: (name: string, wasDormant: boolean) => void;
}

type Out = Pick<Effects, 'put'>;

interface Flushed extends Refreshed {
  readonly scope: EngramScope;
  /** There is something that other replicas may not have. */
  readonly moved: boolean;
  /** A host that died has looked again at all that it had not shown. */
  readonly whole: boolean;
}

export class Scopes {
  /** The time of the current input, at which a scope is loaded. */
  now: Millis = 0;
  readonly #options: ScopesOptions;
  readonly #own: string;
  readonly #open: Map<string, EngramScope> = new Map();
  /** Scopes that are not loaded, and those of them that were appended to since the last `flush`. */
  readonly #lazy: Map<string, LazyScope> = new Map();
  readonly #appended: Set<LazyScope> = new Set();
  /** Those that may have a tail, the least recently written first. */
  readonly #tailed: Set<LazyScope> = new Set();
  /** Not loaded since the opening. Their summaries are read when they are first used. */
  readonly #dormant: Set<string> = new Set();
  /** What was appended to a scope just before it was loaded. */
  readonly #unreported: Flushed[] = [];
  /** As they are stored. */
  readonly #summaries: Map<string, ScopeSummary> = new Map();
  readonly #watched: Watched = new Watched();
  /** Agents and keys that `#voices` has been told of. */
  readonly #met: Set<string> = new Set();
  #stored: RecordSource;
  readonly #settings: Map<string, ScopeSettings> = new Map();
  readonly #shared: Set<string> = new Set();
  /** By the scope that they are parts of. */
  readonly #parts: Map<string, Set<string>> = new Map();
  /** Names of scopes by their logs, as ids of engrams name them. */
  readonly #homes: Map<string, string> = new Map();
  readonly #dirty: Set<EngramScope> = new Set();
  /** How often another replica took the place of a scope here; its logs are stored under keys that say it. */
  readonly #generations: Map<string, number> = new Map();
  /** Of which this host had not shown everything when it died. */
  readonly #restored: Set<EngramScope> = new Set();
  /** Of which something was erased that readers may still see. */
  readonly #erased: Set<EngramScope> = new Set();
  /** With operations whose time has not come. */
  readonly #early: Set<EngramScope> = new Set();
  /** Of sealed scopes. */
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
   * Takes the records of all tables but `log` and `engram`, which are read from `stored`. Loads only the scopes that are not lazy, have
   * unfinished work or have no summary yet. Returns the watched memories.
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
    // Version 1 had neither summaries nor the list of watched memories.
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
    this.#voices.moved = false; // what is stored was shown by all this
    return watched;
  }

  isLoaded(name: string): boolean {
    return !this.#lazy.has(name) && !this.#dormant.has(name);
  }

  /** For periodic work. A scope that is not loaded has no peers to reach, no fork and no rejected log. */
  loaded(): readonly string[] {
    return [...this.#settings.keys()].filter((name) => this.isLoaded(name));
  }

  /** Signs what is written on this host. */
  get keys(): KeyPair {
    return this.#options.keys;
  }

  /** Whether this host can merge what several write in a field of this fold. */
  folds(name: string): boolean {
    return this.#options.folds.has(name);
  }

  names(): Iterable<string> {
    return this.#settings.keys();
  }

  /** The keys of a sealed scope, for all of its parts. */
  keysOf(name: string): GroupKeys {
    const whole = wholeOf(name);
    const known = this.#groupKeys.get(whole) ?? new GroupKeys(this.#options.crypto);
    this.#groupKeys.set(whole, known);
    return known;
  }

  /** A line of a control scope that gives a key to somebody. Answers with the open scopes of which more can be read now. */
  hearKey({ scope, text }: memory.EngramRecord): readonly string[] {
    const id = scope.slice('control/'.length);
    const boxed = readBoxed(text);
    if (boxed === null) return [];
    for (const name of this.withParts(`collective/${id}`)) this.#load(name); // only its logs say which keys they need
    const keys = this.keysOf(`collective/${id}`);
    keys.latest = Math.max(keys.latest, boxed.number);
    const key = this.#options.boxes.open(id, boxed);
    return key !== null && keys.learn(boxed.number, key)
      ? this.withParts(`collective/${id}`).filter((each) => this.#open.has(each))
      : [];
  }

  /** Of federations: whoever is in one reads it beside his own. */
  shared(): Iterable<string> {
    return this.#shared;
  }

  /** The scope with its parts. */
  withParts(name: string): readonly string[] {
    return [name, ...(this.#parts.get(name) ?? [])];
  }

  settings(name: string): ScopeSettings {
    return this.#settings.get(wholeOf(name)) ?? ALONE;
  }

  configure(name: string, settings: ScopeSettings, now: Millis, out: Out): void {
    for (const each of this.withParts(name)) this.#load(each); // under the settings that its records were derived with
    const before = this.settings(name);
    this.#keep(name, settings);
    out.put('scope', name, settings as unknown as Json);
    const scope = this.#opened(name);
    this.#summarize(scope, [], out);
    if (before.former.length === 0 && settings.former.length === 0) return;
    scope.scope.relimit(now);
    this.#dirty.add(scope);
  }

  get(name: string): EngramScope | null {
    this.#load(name);
    const known = this.#open.get(name);
    const whole = wholeOf(name);
    if (known !== undefined || whole === name || !this.#settings.has(whole)) return known ?? null;
    // Another host began a part of what both hold.
    const parts = this.#parts.get(whole) ?? new Set();
    if (parts.size >= PARTS_MAX) return null;
    this.#parts.set(whole, parts.add(name));
    return this.#opened(name);
  }

  /** To write into it: it is stored with what changes. */
  use(name: string, out: Out): EngramScope {
    if (!this.#settings.has(name)) this.configure(name, ALONE, 0, out);
    const scope = this.#opened(name);
    this.#dirty.add(scope);
    return scope;
  }

  /** Like `use`, but only to create this memory: the scope is not loaded if the memory does not depend on what it holds. */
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

  /** For a snapshot of this scope, beside the one that is read. */
  arriving(name: string): EngramScope {
    return this.#make(name, (this.#generations.get(keyOf(this.#opened(name))) ?? 0) + 1);
  }

  /** What arrived is the scope from now on. Answers with the one that it was, for `tidy`. */
  replace(name: string, scope: EngramScope, { now, out }: { readonly now: Millis; readonly out: Out }): EngramScope {
    const before = this.#opened(name);
    const key = keyOf(scope);
    const generation = (this.#generations.get(key) ?? 0) + 1;
    this.#generations.set(key, generation);
    out.put(GENERATION_TABLE, key, generation);
    this.#open.set(name, scope);
    scope.scope.relimit(now); // somebody may have left since
    this.#dirty.delete(before);
    this.#early.delete(before);
    this.#erased.delete(before);
    this.#restored.delete(before);
    this.#restored.add(scope); // conflicts that the snapshot ended are closed once all of it is shown
    this.#dirty.add(scope);
    for (const log of scope.scope.logs) this.#heard(log, name);
    this.#summarize(scope, scope.scope.logs, out);
    return before;
  }

  /** Takes back what was stored of a scope that was replaced, a record at a time. */
  *tidy(before: EngramScope, put: Out['put']): Generator<void, void> {
    const now = this.#opened(before.name);
    for (const record of before.scope.fold.records()) {
      const id = before.idOf(record);
      if (!now.touch(id)) put(contract.ENGRAM_TABLE, id, null);
      yield;
    }
    yield* before.logs.forget((key) => put('log', key, null));
  }

  /** The scope that holds this engram. */
  of(id: string): EngramScope | null {
    const name = this.#homeOf(id) ?? '';
    this.#load(name);
    return this.#open.get(name) ?? null;
  }

  /** The name of the scope in which a committed memory can still be read, or null. Loads nothing. */
  holderOf(id: string): string | null {
    const name = this.#homeOf(id);
    if (name === null) return null;
    return (this.#open.get(name)?.has(id) ?? this.#stored.get(contract.ENGRAM_TABLE, id) !== null) ? name : null;
  }

  /** Signs and stores what was written or taken since the last call, and shows what was written here; with `more` also a portion of the
   *  rest that readers do not know yet. */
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
      if (!more && scope.scope.refolding) continue; // it came at once, and goes on in turns of its own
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
      // Once more when the last engram that had the words is gone: then the file is cleaned for good.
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

  /** Readers do not know everything yet. */
  get behind(): boolean {
    return this.#dirty.size + this.#appended.size + this.#unreported.length > 0;
  }

  /** When there is more to do for `flush`, whatever else happens. */
  next(now: Millis): Millis | null {
    if (this.behind) return now + 1; // somebody else comes first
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
      // The others are as their records say.
      if (!isReplaced && !this.#dependsOnOthers(engram) && values.length === 0 && !author.startsWith('key/')) continue;
      if (!scope.touch(id) && isReplaced) deferred.put(contract.ENGRAM_TABLE, id, null);
    }
    // Only now, because reading the store may throw.
    this.#lazy.delete(name);
    const wasDormant = this.#dormant.delete(name);
    this.#open.set(name, scope);
    // What another generation of the scope left, or had not finished.
    for (const { key } of records) if (!key.startsWith(scope.logs.prefix)) deferred.put('log', key, null);
    if (damaged.length > 0) deferred.measure('skein_memory_damaged_records_total', damaged.length);
    for (const log of scope.scope.logs) this.#heard(log, name);
    // Logs that changed while loading still hold erased text in the store, and the host may stop before it writes them again.
    const isEager = damaged.length > 0 || scope.scope.changed.size > 0;
    this.#summarize(scope, scope.scope.logs, deferred, { ...emptySummary(name), isEager });
    const isUnfinished = lazy.mark !== undefined || scope.scope.changed.size > 0 || scope.scope.early().length > 0;
    if (lazy.mark !== undefined) this.#restored.add(scope);
    else scope.refresh();
    if (isUnfinished) this.#dirty.add(scope); // what readers do not know yet they hear as always
    onLoaded(name, wasDormant);
  }

  /** `isReplaced`: also those of logs that the scope no longer has, which takes a scan of all memories. */
  *#engramsOf(scope: EngramScope, isReplaced: boolean): Generator<memory.EngramRecord, void> {
    for (const prefix of isReplaced ? [''] : scope.scope.logs.map(({ tag }) => tag)) {
      for (const { value } of eachRecord(this.#stored, contract.ENGRAM_TABLE, prefix)) {
        const engram = value as unknown as memory.EngramRecord;
        if (engram.scope === scope.name) yield engram;
      }
    }
  }

  /** Whether what is shown of a memory depends on other memories of its scope. */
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

  /** The scope of the log that an id names. A log without a readable memory takes one lookup for each scope that is not loaded. */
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

  /** A new host of an agent can change who is shown as the author of universal memories, so these are loaded first. */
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

  /** `generation`: null for the one that is stored. `tail`: for a tail, the number of epochs that earlier tails have used. */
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
    const texts = new WeakMap<Uint8Array, string>(); // the same bytes with every operation of a log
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

/** Which records of a host are about a scope, its parts included. `names`: scopes that the host has. */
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
  // What is taken back stays so: a concurrent edit would bring back half a memory, without its type or subject.
  return { name, fields: ENGRAM_FIELDS, deleteWins: true, sealed };
}

/** As records name it. */
function keyOf({ scope }: EngramScope): string {
  return hex(scope.hash.subarray(0, 8));
}
