/**
 * The registry of all memory scopes on this host. It finds a scope by name or by a memory's id, and
 * stores each change in the transaction of the input that caused it. One hybrid clock timestamps
 * the writes in all scopes.
 *
 * A scope's operation logs are loaded and verified by the first call that returns the scope. Until
 * then the scope is "lazy" (only a small summary is in RAM) or "dormant" (only its name is).
 * `findScopeName` and `getForCreate` work without loading a scope. `getForCreate` appends through a
 * "tail", a small temporary replica (see `lazy-scope.ts`).
 *
 * - An entry (`EngramRecord`) is the readable form of a memory, derived from its operations.
 *   Entries that are out of date wait in the scope's backlog. A stored recovery mark says where the
 *   backlog starts, and the mark `all` covers every entry.
 * - A partition is a scope named `<name>|<part>` that shares the settings of its base scope.
 * - Merging a peer's snapshot builds a new copy of a scope, its next generation, which then
 *   replaces the current one.
 * - Watched memories are those that the actor needs at startup, such as a federation's membership
 *   and encryption keys.
 * - `EntryScope` wraps the replicated `Scope`, hence `scope.scope`.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import { memory as contract } from '../../../../core/contracts/index.ts';
import {
  assert,
  concat,
  equalJson,
  hex,
  type Json,
  type Millis,
  utf8,
} from '../../../../core/kernel/index.ts';
import type { Effects, StoredRecord } from '../../../../core/ports/index.ts';
import { type TableOf, type TableEffects, isRecordOf } from '../../../../core/ports/tables.ts';
import { eachRecord, type RecordSource, getRecord } from '../../../../core/ports/record-source.ts';
import type { Crypto, KeyPair } from '../../../../core/protocol/index.ts';
import { HybridClock } from '../../../../core/structures/hybrid-clock.ts';
import {
  DEFAULT_SCOPE_SETTINGS,
  validOperationCount,
  isInstanceScope,
  mayAuthor,
  mayWriteAs,
  type ScopeSettings,
  baseScopeName,
  SCOPE_TABLE,
} from '../sharing/access.ts';
import {
  emptySummary,
  type ScopeSummary,
  SUMMARY_TABLE,
  summaryWithLogs,
} from './scope-summary.ts';
import { WatchedEntries, WATCHED_TABLE } from '../entries/watched-entries.ts';
import type { StoredScopes } from './dormant-scopes.ts';
import { scopeKeyPrefix } from '../log/log-storage.ts';
import { ENTRY_FIELDS, type EntryDraft } from '../entries/entry-derivation.ts';
import { EntryScope, type EntryChanges, type ScopeRules } from '../entries/entry-scope.ts';
import { GroupKeys, type KeyBoxes, readBoxed } from '../sharing/group-keys.ts';
import { hasValue, replacedIds } from '../entries/fact-fields.ts';
import { LazyScope } from './lazy-scope.ts';
import type { Log } from '../log/log.ts';
import { openScope, type Quota } from './scope.ts';
import { scopeHash, type ScopeTerms } from './scope-terms.ts';
import type { CustomFold } from '../log/record-view.ts';
import { AgentKeys } from '../sharing/agent-keys.ts';
import {
  correctEntries,
  needsCorrection,
} from '../../../../migrations/features/memory/core/scopes/outdated-entries.ts';

// Tolerated clock skew; operations dated further ahead are held back, never rejected.
export const AHEAD_MS_MAX = 5_000;

const UNIVERSAL = 'universal';
const PARTITIONS_MAX = 1024; // partitions per scope
const ENTRIES_PER_TURN = 16; // entries derived per turn: about a millisecond if they are encrypted
// Operations applied per turn while a scope's state is being rebuilt (refolded): also about a
// millisecond.
const REFOLDED_MAX = 500;
const TAILS_MAX = 1024; // tails kept in RAM; each takes about 25 kB, and every end user has a scope
const TAG = /^[\da-f]{16}$/;
/** How often to check whether future-dated operations have become due. */
const FUTURE_CHECK_MS: Millis = 1000;
/**
 * By scope, the recovery mark that says which operations have not been derived into entries yet.
 */
export const BACKLOG_MARK_TABLE = 'unshown';
export const GENERATION_TABLE: TableOf<'generation', number> = 'generation';
/**
 * Tables whose keys start with the scope's hash. Those in `PEER_KEYED_TABLES` are keyed by host and
 * scope name.
 */
const HASH_KEYED_TABLES: ReadonlySet<string> = new Set([
  'log',
  BACKLOG_MARK_TABLE,
  GENERATION_TABLE,
]);
const PEER_KEYED_TABLES: ReadonlySet<string> = new Set(['peer', 'held']);
/**
 * The relation of the entries that deliver a federation's encryption key (group key) to a host.
 * They are in the scope `control/<id>`, while the federation's memories are in `collective/<id>`.
 */
export const GROUP_KEY = 'federation:key';

export interface ScopesOptions {
  readonly crypto: Crypto;
  /** The key pair that signs this host's writes. */
  readonly keys: KeyPair;
  /**
   * Salts the digests that replicas compare in a sync. Only replicas may know it, because it would
   * let an attacker craft collisions.
   */
  readonly secret: Uint8Array;
  /** Decrypts the group keys that are addressed to this host. */
  readonly boxes: KeyBoxes;
  /** Random bits that make the names of new logs unique. See `ScopeOptions.epochSeed`. */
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

type Out = Pick<TableEffects, 'put'>;

interface Flushed extends EntryChanges {
  readonly scope: EntryScope;
  /** Whether the scope has new operations that other replicas may lack. */
  readonly moved: boolean;
  /** Whether the scope has just finished deriving its backlog after a crash or a snapshot merge. */
  readonly whole: boolean;
}

export class ScopeRegistry {
  /** The time of the current input. It is used when a scope is loaded on demand. */
  now: Millis = 0;
  readonly #options: ScopesOptions;
  readonly #ownKey: string;
  readonly #loadedScopes: Map<string, EntryScope> = new Map();
  /**
   * Scopes that are not loaded. `#appended` has those of them that were written since the last
   * `flush`.
   */
  readonly #lazy: Map<string, LazyScope> = new Map();
  readonly #appended: Set<LazyScope> = new Set();
  /** Lazy scopes that may have a tail, least recently written first. */
  readonly #scopesWithTails: Set<LazyScope> = new Set();
  /** User scopes that have not been loaded since startup. Their summaries are read on first use. */
  readonly #dormant: Set<string> = new Set();
  /** Changes appended to a scope just before it was loaded, which the next `flush` reports. */
  readonly #unreported: Flushed[] = [];
  /** The summaries as last stored. */
  readonly #summaries: Map<string, ScopeSummary> = new Map();
  readonly #watched: WatchedEntries = new WatchedEntries();
  /**
   * The pairs of signing key and agent that `#agentKeys` already has. `#agentKeys` tracks which
   * keys each agent writes with, so that another host cannot write under that agent's name in the
   * `universal` scope.
   */
  readonly #knownAgentKeys: Set<string> = new Set();
  #stored: RecordSource;
  readonly #settings: Map<string, ScopeSettings> = new Map();
  readonly #federated: Set<string> = new Set();
  /** The names of each partitioned scope's partitions. */
  readonly #partitions: Map<string, Set<string>> = new Map();
  /** Scope names by log tag, which is the prefix of a memory's id. */
  readonly #scopeByTag: Map<string, string> = new Map();
  readonly #dirty: Set<EntryScope> = new Set();
  /**
   * By scope hash, how often a snapshot merge has replaced the scope. The number is part of the
   * keys of its stored logs.
   */
  readonly #generations: Map<string, number> = new Map();
  /** Scopes that are still deriving their backlog after a crash or a snapshot merge. */
  readonly #recovering: Set<EntryScope> = new Set();
  /** Scopes with erased text that stale entries may still contain. */
  readonly #erased: Set<EntryScope> = new Set();
  /**
   * Scopes with received operations that are not applied yet, because they are future-dated or did
   * not fit in one turn.
   */
  readonly #withHeldOperations: Set<EntryScope> = new Set();
  /** The group keys of encrypted scopes. */
  readonly #groupKeys: Map<string, GroupKeys> = new Map();
  readonly #agentKeys: AgentKeys;
  readonly #clock: HybridClock = new HybridClock(AHEAD_MS_MAX);

  constructor(options: ScopesOptions, stored: RecordSource) {
    this.#stored = stored;
    this.#options = options;
    this.#ownKey = hex(options.keys.publicKey);
    this.#agentKeys = new AgentKeys(options.voters);
    for (const agent of options.residents) this.#addAgentKey(agent, this.#ownKey);
  }

  /**
   * Restores the registry, and returns the watched memories. `records` has all tables except `log`
   * and `engram`, which are read from `stored`. `cold` lists the dormant scopes.
   *
   * A scope is loaded now only if it cannot be lazy, has a recovery mark, or has a summary that is
   * missing or says `isEager`.
   */
  load(
    records: Iterable<StoredRecord>,
    stored: RecordSource,
    cold: StoredScopes | null = null,
  ): readonly memory.EngramRecord[] {
    this.#stored = stored;
    const marks = new Map<string, Json>();
    for (const record of records) {
      if (isRecordOf(SCOPE_TABLE, record)) {
        this.#setSettings(record.key, record.value);
      } else if (record.table === BACKLOG_MARK_TABLE) {
        marks.set(record.key, record.value);
      } else if (isRecordOf(GENERATION_TABLE, record)) {
        this.#generations.set(record.key, record.value);
      } else if (isRecordOf(SUMMARY_TABLE, record)) {
        this.#summaries.set(record.key, record.value);
      } else if (record.table === WATCHED_TABLE) {
        this.#watched.load(record.key);
      }
    }
    // Record version 1 had neither summaries nor the list of watched memories.
    const hasAllSummaries = [...this.#settings.keys()].every((name) => this.#summaries.has(name));
    const { deferred } = this.#options;
    const watched = hasAllSummaries
      ? this.#watched.read(stored, deferred)
      : this.#watched.rebuild(stored, deferred);
    for (const entry of watched) if (entry.relation === GROUP_KEY) this.receiveKey(entry);
    for (const { scope, authors, stamp } of this.#summaries.values()) {
      for (const key of authors) this.#addAgentKey(baseScopeName(scope), key);
      this.#clock.receive(stamp, this.now);
    }
    const eager: string[] = [];
    for (const name of this.#settings.keys()) {
      const summary = this.#summaries.get(name);
      const mark = marks.get(this.#keyForName(name));
      this.#lazy.set(name, new LazyScope(summary ?? emptySummary(name), stored, mark));
      const settings = this.settings(name);
      const isOutdated = needsCorrection(summary, settings);
      if (
        summary?.isEager !== false ||
        mark !== undefined ||
        isOutdated ||
        !this.#options.isLazy(name, settings)
      ) {
        eager.push(name);
      }
    }
    for (const name of cold?.dormant ?? []) {
      this.#setSettings(name, DEFAULT_SCOPE_SETTINGS);
      this.#dormant.add(name);
      const mark = marks.size === 0 ? undefined : marks.get(this.#keyForName(name));
      if (mark !== undefined) eager.push(this.#lazyScope(name, mark)!.summary.scope);
    }
    if (cold?.stamp != null) this.#clock.receive(cold.stamp, this.now);
    for (const name of eager) this.#load(name);
    // The stored entries already reflect these agents and keys.
    this.#agentKeys.needsRecheck = false;
    return watched;
  }

  isLoaded(name: string): boolean {
    return !this.#lazy.has(name) && !this.#dormant.has(name);
  }

  /**
   * Returns the names of the loaded scopes, for periodic work. The others have no peers to contact,
   * no fork and no rejected log.
   */
  loaded(): readonly string[] {
    return [...this.#settings.keys()].filter((name) => this.isLoaded(name));
  }

  /** The key pair that signs this host's writes. */
  get keys(): KeyPair {
    return this.#options.keys;
  }

  /** Whether this host has the custom merge function with this name. */
  hasFold(name: string): boolean {
    return this.#options.folds.has(name);
  }

  names(): Iterable<string> {
    return this.#settings.keys();
  }

  /** Returns the group keys of an encrypted scope, which all its partitions share. */
  groupKeysFor(name: string): GroupKeys {
    const baseName = baseScopeName(name);
    const known = this.#groupKeys.get(baseName) ?? new GroupKeys(this.#options.crypto);
    this.#groupKeys.set(baseName, known);
    return known;
  }

  /**
   * Processes a control entry that delivers a group key. Returns the loaded scopes in which it
   * makes more payloads readable.
   */
  receiveKey({ scope, text }: memory.EngramRecord): readonly string[] {
    const id = scope.slice('control/'.length);
    const boxed = readBoxed(text);
    if (boxed === null) return [];
    // Only the logs say which keys are needed.
    for (const name of this.withPartitions(`collective/${id}`)) this.#load(name);
    const keys = this.groupKeysFor(`collective/${id}`);
    keys.latest = Math.max(keys.latest, boxed.number);
    const key = this.#options.boxes.open(id, boxed);
    return key !== null && keys.addKey(boxed.number, key)
      ? this.withPartitions(`collective/${id}`).filter((each) => this.#loadedScopes.has(each))
      : [];
  }

  /** Returns the names of the scopes that belong to federations. */
  federatedNames(): Iterable<string> {
    return this.#federated;
  }

  /** Returns the scope's name, followed by those of its partitions. */
  withPartitions(name: string): readonly string[] {
    return [name, ...(this.#partitions.get(name) ?? [])];
  }

  settings(name: string): ScopeSettings {
    return this.#settings.get(baseScopeName(name)) ?? DEFAULT_SCOPE_SETTINGS;
  }

  configure(name: string, settings: ScopeSettings, now: Millis, out: Out): void {
    // Load before the change, because the stored entries were derived under the old settings.
    for (const each of this.withPartitions(name)) this.#load(each);
    const before = this.settings(name);
    this.#setSettings(name, settings);
    out.put(SCOPE_TABLE, name, settings);
    const scope = this.#getOrCreate(name);
    this.#summarize(scope, [], out);
    if (before.former.length === 0 && settings.former.length === 0) return;
    // The later operations of former members are invalid, so recompute which operations count.
    scope.scope.relimit(now);
    this.#dirty.add(scope);
  }

  /** Returns a scope for reading, loading it if needed, or null if this host does not have it. */
  get(name: string): EntryScope | null {
    this.#load(name);
    const known = this.#loadedScopes.get(name);
    const baseName = baseScopeName(name);
    if (known !== undefined || baseName === name || !this.#settings.has(baseName)) {
      return known ?? null;
    }
    // Another host has started a new partition of a scope that both replicate.
    const parts = this.#partitions.get(baseName) ?? new Set();
    if (parts.size >= PARTITIONS_MAX) return null;
    this.#partitions.set(baseName, parts.add(name));
    return this.#getOrCreate(name);
  }

  /** Returns a scope for writing, creating it if needed. The next `flush` stores its changes. */
  getForWrite(name: string, out: Out): EntryScope {
    if (!this.#settings.has(name)) this.configure(name, DEFAULT_SCOPE_SETTINGS, 0, out);
    const scope = this.#getOrCreate(name);
    this.#dirty.add(scope);
    return scope;
  }

  /**
   * Like `getForWrite`, but only to create this memory. The scope is not loaded unless the memory
   * depends on others in it.
   */
  getForCreate(name: string, draft: EntryDraft, out: Out): EntryScope {
    if (this.#dependsOnOthers(draft)) return this.getForWrite(name, out);
    const isNew = !this.#settings.has(name) && !this.#loadedScopes.has(name);
    if (isNew && this.#options.isLazy(name, this.settings(name))) {
      this.#setSettings(name, DEFAULT_SCOPE_SETTINGS);
      out.put(SCOPE_TABLE, name, DEFAULT_SCOPE_SETTINGS);
      this.#lazy.set(name, new LazyScope(emptySummary(name), this.#stored));
    }
    const lazy = this.#lazyScope(name);
    const { operations, bytes } = this.#options.quota;
    // Use the whole scope if it is already loaded, or if this host has used up its quota there.
    if (
      lazy === undefined ||
      lazy.summary.operations >= operations ||
      lazy.summary.bytes >= bytes
    ) {
      return this.getForWrite(name, out);
    }
    this.#appended.add(lazy);
    return lazy.tail((logs) => this.#createReplica(name, null, logs));
  }

  /**
   * Creates an empty next generation of the scope, into which a snapshot is merged while the
   * current one stays in use.
   */
  createNextGeneration(name: string): EntryScope {
    return this.#createReplica(
      name,
      (this.#generations.get(scopeStorageKey(this.#getOrCreate(name))) ?? 0) + 1,
    );
  }

  /**
   * Replaces a scope with its next generation. Returns the old one, which the caller passes to
   * `cleanUpReplaced`.
   */
  replace(
    name: string,
    scope: EntryScope,
    { now, out }: { readonly now: Millis; readonly out: Out },
  ): EntryScope {
    const before = this.#getOrCreate(name);
    const key = scopeStorageKey(scope);
    const generation = (this.#generations.get(key) ?? 0) + 1;
    this.#generations.set(key, generation);
    out.put(GENERATION_TABLE, key, generation);
    this.#loadedScopes.set(name, scope);
    scope.scope.relimit(now); // a member may have left during the merge
    this.#dirty.delete(before);
    this.#withHeldOperations.delete(before);
    this.#erased.delete(before);
    this.#recovering.delete(before);
    // Conflicts that the snapshot resolved are closed once all entries are derived.
    this.#recovering.add(scope);
    this.#dirty.add(scope);
    for (const log of scope.scope.logs) this.#indexLog(log, name);
    this.#summarize(scope, scope.scope.logs, out);
    return before;
  }

  /**
   * Cleans up after a replaced scope, one record per step: refreshes or deletes its entries, and
   * deletes its stored logs.
   */
  *cleanUpReplaced(before: EntryScope, put: Effects['put']): Generator<void, void> {
    const current = this.#getOrCreate(before.name);
    for (const record of before.scope.fold.records()) {
      const id = before.entryId(record);
      if (!current.invalidate(id)) put(contract.ENGRAM_TABLE, id, null);
      yield;
    }
    yield* before.logs.dropAll((key) => put('log', key, null));
  }

  /**
   * Returns the scope of the memory with this id, loading it if needed, or null if it is unknown.
   */
  findByEntryId(id: string): EntryScope | null {
    const name = this.#scopeNameForId(id) ?? '';
    this.#load(name);
    return this.#loadedScopes.get(name) ?? null;
  }

  /**
   * Returns the name of the scope in which a committed memory is still readable, or null. Loads no
   * scope.
   */
  findScopeName(id: string): string | null {
    const name = this.#scopeNameForId(id);
    if (name === null) return null;
    return (this.#loadedScopes.get(name)?.has(id) ??
      this.#stored.get(contract.ENGRAM_TABLE, id) !== null)
      ? name
      : null;
  }

  /**
   * Signs and stores the operations written or received since the last call, and derives the
   * entries of local writes. With `deriveBacklog`, also derives a batch of the backlog.
   */
  flush(now: Millis, out: Out, deriveBacklog: boolean): readonly Flushed[] {
    const all: Flushed[] = [];
    for (const lazy of this.#appended) {
      this.#appended.delete(lazy);
      all.push(this.#flushTail(lazy, out));
      this.#scopesWithTails.delete(lazy);
      this.#scopesWithTails.add(lazy);
    }
    for (const lazy of this.#scopesWithTails) {
      if (this.#scopesWithTails.size <= TAILS_MAX) break;
      this.#scopesWithTails.delete(lazy);
      lazy.dropTail();
    }
    all.unshift(...this.#unreported.splice(0));
    const work = { left: deriveBacklog ? ENTRIES_PER_TURN : 0 };
    for (const scope of this.#withHeldOperations) {
      // A large batch arrived, which is applied in turns of its own.
      if (!deriveBacklog && scope.scope.refolding) continue;
      scope.scope.release(now);
      this.#dirty.add(scope);
    }
    for (const scope of this.#dirty) {
      // Whether a payload has been erased (`stripped`) since its log was last stored.
      const erased = [...scope.scope.changed].some((log) =>
        [...log.rewritten].some((each) => log.stripped.has(each)),
      );
      scope.sign();
      const moved = scope.scope.changed.size > 0;
      for (const log of scope.scope.changed) this.#indexLog(log, scope.name);
      if (deriveBacklog && scope.scope.refold(REFOLDED_MAX)) work.left = 0;
      const refreshed = scope.refresh(work);
      // A record in `ERASED_TABLE` asks for deleted data to be scrubbed from the store's files. Ask
      // now, and again once the last entry with the erased text is gone.
      if (erased) this.#erased.add(scope);
      if (erased || (this.#erased.has(scope) && !scope.hasStaleEntries)) {
        out.put(contract.ERASED_TABLE, scopeStorageKey(scope), scope.name);
      }
      if (!scope.hasStaleEntries) this.#erased.delete(scope);
      this.#store(refreshed, out);
      if (moved) this.#summarize(scope, scope.scope.changed, out);
      scope.logs.save((key, value) => out.put('log', key, value));
      const mark = scope.takeRecoveryMark();
      if (mark !== undefined) out.put(BACKLOG_MARK_TABLE, scopeStorageKey(scope), mark);
      if (!scope.hasStaleEntries) this.#dirty.delete(scope);
      const whole = !scope.hasStaleEntries && this.#recovering.delete(scope);
      if (scope.scope.early().length > 0) this.#withHeldOperations.add(scope);
      else this.#withHeldOperations.delete(scope);
      all.push({ ...refreshed, scope, moved, whole });
    }
    // A newly known key can change who is shown as the author of a universal memory, so derive
    // those entries again.
    for (const name of this.#agentKeys.needsRecheck ? this.withPartitions(UNIVERSAL) : []) {
      const scope = this.#loadedScopes.get(name);
      if (scope === undefined) continue;
      scope.invalidateAll();
      this.#dirty.add(scope);
    }
    this.#agentKeys.needsRecheck = false;
    return all;
  }

  /** Whether some changes are not visible to readers yet. */
  get hasPendingWork(): boolean {
    return this.#dirty.size + this.#appended.size + this.#unreported.length > 0;
  }

  /** Returns when `flush` should run again even without input, or null if there is no need. */
  nextFlushAt(now: Millis): Millis | null {
    if (this.hasPendingWork) return now + 1; // let other inputs go first
    return this.#withHeldOperations.size > 0 ? now + FUTURE_CHECK_MS : null;
  }

  #lazyScope(name: string, mark?: Json): LazyScope | undefined {
    if (this.#dormant.has(name) && !this.#lazy.has(name)) {
      const summary = getRecord(this.#stored, SUMMARY_TABLE, name);
      if (summary !== null) this.#summaries.set(name, summary);
      this.#lazy.set(name, new LazyScope(summary ?? emptySummary(name), this.#stored, mark));
    }
    return this.#lazy.get(name);
  }

  /** Verifies and folds the logs of a scope, unless it is loaded already. O(operations). */
  #load(name: string): void {
    const lazy = this.#lazyScope(name);
    if (lazy === undefined) return;
    const { deferred, onLoaded } = this.#options;
    if (this.#appended.delete(lazy)) this.#unreported.push(this.#flushTail(lazy, deferred));
    const scope = this.#createReplica(name, null);
    const records = lazy.logs(scopeStorageKey(scope));
    const damaged = scope.load(records, lazy.mark, this.now);
    // With the mark `all`, a snapshot merge may have replaced the scope, so any stored entry may be
    // stale or obsolete.
    const isReplaced = lazy.mark === 'all' && damaged.length === 0;
    for (const entry of this.#storedEntries(scope, isReplaced)) {
      const { id, author, values } = entry;
      if (baseScopeName(name) === UNIVERSAL) this.#agentKeys.markUsed(author);
      // Derive an entry again only if it depends on other memories, has conflicting `values`, or
      // has an unconfirmed author (shown as `key/...`). The other entries stay as stored.
      if (
        !isReplaced &&
        !this.#dependsOnOthers(entry) &&
        values.length === 0 &&
        !author.startsWith('key/')
      ) {
        continue;
      }
      if (!scope.invalidate(id) && isReplaced) deferred.put(contract.ENGRAM_TABLE, id, null);
    }
    // Update the registry only now, because reading the store may throw.
    this.#lazy.delete(name);
    const wasDormant = this.#dormant.delete(name);
    this.#loadedScopes.set(name, scope);
    // Delete the logs of other generations: those of a replaced scope, or of an unfinished merge.
    for (const { key } of records) {
      if (!key.startsWith(scope.logs.prefix)) deferred.put('log', key, null);
    }
    if (damaged.length > 0) deferred.measure('skein_memory_damaged_records_total', damaged.length);
    for (const log of scope.scope.logs) this.#indexLog(log, name);
    // `isEager` makes the next start load this scope too. That is needed if it is damaged, or if
    // loading has removed erased text from a log. The store still has that text, and the host may
    // stop before it rewrites the log.
    const isEager = damaged.length > 0 || scope.scope.changed.size > 0;
    const isUnfinished =
      lazy.mark !== undefined || scope.scope.changed.size > 0 || scope.scope.early().length > 0;
    if (lazy.mark !== undefined) this.#recovering.add(scope);
    const refreshed = lazy.mark === undefined ? scope.refresh() : null;
    const { hasPeriods, isDirty, opened } = correctEntries(
      scope,
      lazy.summary,
      refreshed,
      this.#stored,
    );
    if (opened !== null) {
      this.#unreported.push({
        scope,
        engrams: [],
        gone: [],
        opened,
        closed: [],
        moved: false,
        whole: true,
      });
    }
    this.#summarize(scope, scope.scope.logs, deferred, {
      ...emptySummary(name),
      isEager,
      hasPeriods,
    });
    if (isUnfinished || isDirty) this.#dirty.add(scope); // `flush` finishes the work
    onLoaded(name, wasDormant);
  }

  /**
   * Yields the scope's stored entries. With `isReplaced`, includes those of logs that the scope no
   * longer has, which takes a scan of all memories.
   */
  *#storedEntries(scope: EntryScope, isReplaced: boolean): Generator<memory.EngramRecord, void> {
    for (const prefix of isReplaced ? [''] : scope.scope.logs.map(({ tag }) => tag)) {
      for (const { value: entry } of eachRecord(this.#stored, contract.ENGRAM_TABLE, prefix)) {
        if (entry.scope === scope.name) yield entry;
      }
    }
  }

  /**
   * Whether a memory's entry depends on other memories of its scope: it is a skill (which has
   * versions), cites sources, or is a fact that other facts can contradict, or replaces other
   * memories.
   */
  #dependsOnOthers(
    entry: Pick<EntryDraft, 'type' | 'subject' | 'relation' | 'object' | 'sources' | 'links'>,
  ): boolean {
    const { type, sources = [] } = entry;
    return (
      type === 'procedural' ||
      sources.length > 0 ||
      hasValue(entry) ||
      replacedIds(entry).length > 0
    );
  }

  #store({ engrams, gone }: EntryChanges, out: Out): void {
    for (const entry of engrams) {
      this.#scopeByTag.set(entry.id.slice(0, 16), entry.scope);
      out.put(contract.ENGRAM_TABLE, entry.id, entry);
      this.#watched.update(entry, out);
    }
    for (const id of gone) {
      out.put(contract.ENGRAM_TABLE, id, null);
      this.#watched.remove(id, out);
    }
  }

  #flushTail(lazy: LazyScope, out: Out): Flushed {
    const flushed = lazy.flush(this.#ownKey, (key, value) => out.put('log', key, value));
    const { scope, authors } = lazy.summary;
    this.#store(flushed, out);
    this.#putSummary(lazy.summary, out);
    for (const key of authors) this.#addAgentKey(baseScopeName(scope), key);
    return { ...flushed, moved: false, whole: false };
  }

  #summarize(
    { name, scope }: EntryScope,
    logs: Iterable<Log>,
    out: Out,
    from = this.#summaries.get(name),
  ): void {
    const summary = summaryWithLogs(from ?? emptySummary(name), logs, this.#ownKey);
    this.#putSummary(scope.forks.size > 0 ? { ...summary, isEager: true } : summary, out);
  }

  #putSummary(summary: ScopeSummary, out: Out): void {
    if (equalJson(summary, this.#summaries.get(summary.scope) ?? null)) return;
    this.#summaries.set(summary.scope, summary);
    out.put(SUMMARY_TABLE, summary.scope, summary);
  }

  /**
   * Returns the name of the scope that has the log whose tag begins this memory id. If that log has
   * no stored entry, this takes one lookup per unloaded scope.
   */
  #scopeNameForId(id: string): string | null {
    const tag = id.slice(0, 16);
    const known = this.#scopeByTag.get(tag);
    if (known !== undefined || this.#lazy.size + this.#dormant.size === 0 || !TAG.test(tag)) {
      return known ?? null;
    }
    const [first] = this.#stored.scan(contract.ENGRAM_TABLE, { prefix: tag, limit: 1 });
    const hasLog = (name: string): boolean => {
      const key = this.#keyForName(name);
      const prefix = `${scopeKeyPrefix(key, this.#generations.get(key) ?? 0)}/${tag}/`;
      return this.#stored.scan('log', { prefix, limit: 1 }).length > 0;
    };
    const name =
      (first?.value as unknown as memory.EngramRecord | undefined)?.scope ??
      [...this.#lazy.keys(), ...this.#dormant].find(hasLog);
    if (name === undefined || this.isLoaded(name)) return null;
    this.#scopeByTag.set(tag, name);
    return name;
  }

  #keyForName(name: string): string {
    return hex(scopeHash(memoryScopeTerms(name), this.#options.crypto).subarray(0, 8));
  }

  #indexLog({ tag, name: { author } }: Log, scope: string): void {
    this.#scopeByTag.set(tag, scope);
    if (scope.startsWith('agent/')) this.#addAgentKey(baseScopeName(scope), hex(author));
  }

  /**
   * Records that an agent writes with this key. That can change the displayed author of memories in
   * the `universal` scope, so that scope is loaded first.
   */
  #addAgentKey(agent: string, key: string): void {
    const pair = `${key} ${agent.slice(agent.indexOf('/') + 1)}`;
    if (this.#knownAgentKeys.has(pair)) return;
    this.#knownAgentKeys.add(pair);
    for (const name of this.withPartitions(UNIVERSAL)) this.#load(name);
    this.#agentKeys.add(agent, key);
  }

  #setSettings(name: string, settings: ScopeSettings): void {
    this.#settings.set(name, settings);
    for (const { agent, key } of settings.members ?? []) this.#addAgentKey(agent, key);
    const baseName = baseScopeName(name);
    if (baseName !== name) {
      this.#partitions.set(baseName, (this.#partitions.get(baseName) ?? new Set()).add(name));
    }
    if (settings.members !== null) this.#federated.add(name);
  }

  #getOrCreate(name: string): EntryScope {
    this.#load(name);
    const known = this.#loadedScopes.get(name) ?? this.#createReplica(name, null);
    this.#loadedScopes.set(name, known);
    return known;
  }

  /**
   * Creates an empty replica of a scope. A null `generation` means the stored one.
   * `earlierTailLogs` is set only for a tail. It is the number of logs that earlier tails used, so
   * that the new log gets a different name.
   */
  #createReplica(name: string, generation: number | null, earlierTailLogs?: number): EntryScope {
    const { crypto: primitives, keys, secret, rules, quota, folds, epochSeed } = this.#options;
    const { sealed } = this.settings(name);
    const terms = memoryScopeTerms(name, sealed);
    const salt = new DataView(
      primitives
        .hash(concat(utf8('skein memory salt 1'), secret, scopeHash(terms, primitives)))
        .slice().buffer,
    );
    const opened = openScope(terms, {
      crypto: primitives,
      clock: this.#clock,
      quota,
      salt: [salt.getInt32(0), salt.getInt32(4)],
      stepwise: true,
      epochSeed: epochSeed === undefined ? undefined : (epochSeed - (earlierTailLogs ?? 0)) >>> 0,
      folds,
      // Instance scopes and tails are never compared with a peer, so their sketches get the minimum
      // size.
      ...(isInstanceScope(name) || earlierTailLogs !== undefined ? { cells: 1 } : {}),
      ...(sealed ? { keys: this.groupKeysFor(name) } : {}),
      limit: ({ author, epoch }) => validOperationCount(hex(author), epoch, this.settings(name)),
      admits: ({ author }) => {
        const key = hex(author);
        return key === this.#ownKey || mayAuthor(key, name, this.settings(name));
      },
    });
    assert(opened.ok, `cannot open a memory scope: ${opened.ok ? '' : opened.message}`);
    // Caches the hex form of a key, which all operations of a log share.
    const hexKeys = new WeakMap<Uint8Array, string>();
    // Returns the agent name if this signing key may write under that name, otherwise null.
    const speaker: ScopeRules['speaker'] = (key, claimedAgent) => {
      const hexKey = hexKeys.get(key) ?? hex(key);
      hexKeys.set(key, hexKey);
      if (hexKey === this.#ownKey || this.settings(name).isRelayed === true) return claimedAgent;
      const isImpersonation =
        baseScopeName(name) === UNIVERSAL && !this.#agentKeys.mayWriteAs(hexKey, claimedAgent);
      return !isImpersonation && mayWriteAs(hexKey, claimedAgent, name, this.settings(name))
        ? claimedAgent
        : null;
    };
    const stored = this.#generations.get(hex(opened.scope.hash.subarray(0, 8))) ?? 0;
    return new EntryScope(opened.scope, keys, { ...rules, speaker }, generation ?? stored);
  }
}

/**
 * Returns a predicate that selects the stored records of a scope and its partitions. `names` lists
 * the host's scopes.
 */
export function scopeRecordFilter(
  scope: string,
  names: readonly string[],
  primitives: Crypto,
): (record: StoredRecord) => boolean {
  const parts = new Set(names.filter((each) => baseScopeName(each) === scope));
  const keys = new Set(
    [...parts].map((name) => hex(scopeHash(memoryScopeTerms(name), primitives).subarray(0, 8))),
  );
  return ({ table, key, value }) => {
    if (table === SCOPE_TABLE) return parts.has(key);
    if (HASH_KEYED_TABLES.has(table)) return keys.has(key.slice(0, 16));
    if (PEER_KEYED_TABLES.has(table)) return parts.has(key.slice(key.indexOf(' ') + 1));
    return parts.has((value as { readonly scope?: string } | null)?.scope ?? '');
  };
}

export function memoryScopeTerms(name: string, sealed = false): ScopeTerms {
  // Deletes win, because a concurrent edit would otherwise restore part of a memory, without its
  // type or subject.
  return { name, fields: ENTRY_FIELDS, deleteWins: true, sealed };
}

/** Returns the prefix of the scope's hash by which stored records identify it. */
function scopeStorageKey({ scope }: EntryScope): string {
  return hex(scope.hash.subarray(0, 8));
}
