/**
 * The client API of an open memory. Each method sends a request (an intent) or a query to the
 * `memory` actor. This file has searching, listing, import, export and closing. `Memory` inherits
 * its other methods from the `client-*.ts` files.
 *
 * - "Memory" means both the whole store (the class `Memory`) and one entry in it (an `engram` in
 *   names).
 * - An entry's type is semantic (a fact), episodic (events), procedural (a skill) or instant (a
 *   short-lived note).
 * - A scope is a named collection of entries that is replicated on its own. Every agent sees the
 *   scope `universal`.
 * - A conflict is a set of values that contradict each other.
 * - Replicas sync directly as peers, or through a shared store (Redis or PostgreSQL).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { memory } from '../../../core/contracts/index.ts';
import {
  checkArgument,
  checkOptions,
  ClosedError,
  is,
  errorMessage,
} from '../../../core/kernel/index.ts';
import { userHash, userKey } from '../../../core/protocol/user-key.ts';
import type { Asker } from '../../../platform/ask.ts';
import type { Amended, Amendment } from './amend.ts';
import { EntryMethods } from './client-entries.ts';
import type { MemoryParts } from './client-parts.ts';
import { SYNC_EVERY_MS } from './client-replication.ts';
import { type Consistency, consistentRecall } from './consistency.ts';
import type { MemoryQueries } from '../core/index.ts';
import { isScopeOfUser } from '../core/sharing/access.ts';
import { MemoryRefused } from '../errors.ts';
import type { EmbeddingStatus } from '../io/index.ts';
import { withShortText } from '../io/recall/long-query.ts';
import type { MemoryIdentity } from '../keys.ts';
import type { MemoryRecords } from '../records.ts';
import { ANSWER_MS, checkCaller, type MemoryCaller, MemoryRequests } from './requests.ts';
import type { MemoryHost } from '../shared/link.ts';
import type { MemoryStats } from './stats.ts';
import type { MemoryEntry } from '../transfer/entries.ts';
import type { ExportOptions, ExportResult } from '../transfer/export.ts';
import {
  type ImportOptions,
  type ImportResult,
  type ImportSource,
  importMemories,
} from '../transfer/import.ts';
import { TransferStore } from '../transfer/store.ts';
import { createUserMemory } from '../users/user-memory.ts';
import type { UserCaller, UserMemory } from '../users/user-types.ts';
import { askMemory } from '../ask.ts';

const DRAIN_MS = 5000;

const aUserCaller = is.shape<UserCaller>({
  agent: is.required(is.text),
  user: is.required(is.text),
});

/**
 * An open memory, returned by `openMemory`. Writes resolve once they are durable. A rejected
 * request throws `MemoryRefused`. With a `user` in its `caller`, a method that takes an id finds
 * only that user's memories.
 */
export class Memory extends EntryMethods {
  readonly #host: MemoryHost;
  readonly #consistency: Consistency;
  readonly #index: { close(): void };
  readonly #vectors: Pick<Memory, 'embed'>;
  readonly #records: MemoryRecords;
  readonly #syncEveryMs: number;
  readonly #requests: MemoryRequests;
  readonly #cleanUpAfterClose: () => Promise<void>;
  readonly #scrubNow: () => Promise<void>;
  readonly #home: string;
  /** Implements import and export. */
  readonly #transfers: TransferStore;
  /** Calls from other processes that are in progress. */
  readonly #forwardedCalls = new Set<Promise<unknown>>();
  #closing: Promise<void> | null = null;

  constructor(identity: MemoryIdentity, agent: string, opened: MemoryParts) {
    const requests = new MemoryRequests(opened.host, agent, opened.plan);
    super(identity, agent, opened, requests);
    this.#cleanUpAfterClose = opened.settled;
    this.#scrubNow = opened.scrubNow;
    this.#home = opened.plan.home;
    this.#host = opened.host;
    this.#consistency = { ...opened.plan.consistency };
    this.#index = opened.index;
    this.#vectors = opened.vectors;
    this.#records = opened.stored;
    this.#syncEveryMs = opened.plan.config?.syncEvery ?? SYNC_EVERY_MS;
    this.#transfers = new TransferStore(this.#records, this, opened.group !== null);
    this.#requests = requests;
  }

  /**
   * Returns the memories of one end user, with a small API of their own.
   *
   * @example
   * const ann = memory.forUser('ann');
   * await ann.add('Ann is vegetarian', { metadata: { topic: 'food' } });
   * const { memories } = await ann.search('vegetarian');
   */
  forUser(id: string): UserMemory {
    return createUserMemory(id, (method, args) =>
      this.callForUser({ agent: this.agent, user: id }, method, args),
    );
  }

  /** @internal Runs a method of `UserStore`. */
  async callForUser(
    caller: UserCaller,
    method: string,
    args: readonly unknown[],
  ): Promise<unknown> {
    checkArgument('forUser', 'caller', caller, aUserCaller);
    checkArgument('forUser', 'method', method, is.text);
    checkArgument('forUser', 'arguments', args, is.rule('a list', Array.isArray));
    const { UserStore } = await import('../users/user-store.ts');
    const ask: Asker<MemoryQueries> = (question) => askMemory(this.#host, question);
    const store = new UserStore({ client: this, home: this.#home, ask }, caller);
    const run: unknown = Object.hasOwn(UserStore.prototype, method)
      ? Reflect.get(store, method)
      : undefined;
    if (typeof run !== 'function') {
      throw new MemoryRefused('invalid', `the program that has this memory open cannot ${method}`);
    }
    return Reflect.apply(run, store, args) as unknown;
  }

  /**
   * @internal The memories of the end user with this hash, and the common ones that were written
   *   for them or are in `ids`.
   */
  async userRecords(user: string, ids: readonly string[]): Promise<memory.EngramRecord[]> {
    checkArgument('userRecords', 'user', user, is.string);
    checkArgument('userRecords', 'ids', ids, is.listOf(is.string));
    return this.users.read(user, ids);
  }

  /**
   * @internal Corrects or erases a memory for a person. Returns null if there is no such memory.
   */
  async amend(amendment: Amendment): Promise<Amended | null> {
    checkArgument('amend', 'amendment', amendment, is.object);
    return (await import('./amend.ts')).amendMemory(this, () => this.#records.engrams(), amendment);
  }

  /**
   * Searches by keywords and filters. Returns up to `limit` memories (default: 20), and `gaps`:
   * sentences that explain why the result may be incomplete.
   */
  async recall(request: memory.RecallRequest, caller?: MemoryCaller): Promise<memory.Recalled> {
    return consistentRecall(this.#consistency, withShortText(request), (payload) => {
      // With a consistency level, the actor itself waits up to `ANSWER_MS` for other replicas, so
      // allow twice that.
      const within =
        (payload as memory.RecallRequest | null)?.level === undefined ? ANSWER_MS : 2 * ANSWER_MS;
      return this.#requests.requestEvent(memory.RecallIntent, payload, undefined, within, caller);
    });
  }

  /**
   * Embeds the memories that have no vector yet, and retries those that the model rejected.
   * Resolves when none is left, the model fails, or `timeoutMs` milliseconds have passed (default:
   * no limit). Without this call they are embedded in the background.
   *
   * @throws MemoryRefused if no embedding model is configured.
   */
  embed(options: { readonly timeoutMs?: number } = {}): Promise<EmbeddingStatus> {
    return this.#vectors.embed(options);
  }

  /**
   * Builds prompt text of at most `tokens` tokens, estimated at three bytes each, from the memories
   * that best match `text`.
   */
  async buildContext(
    request: { readonly tokens: number; readonly text?: string },
    caller?: MemoryCaller,
  ): Promise<memory.BuiltContext> {
    return this.#requests.requestEvent(
      memory.ContextIntent,
      withShortText(request),
      undefined,
      ANSWER_MS,
      caller,
    );
  }

  /**
   * Imports JSON Lines, Markdown notes, a folder of notes, or entries. Entries that the memory
   * already has are skipped. A note that was imported before replaces its earlier version. Files
   * are validated completely before anything is stored.
   *
   * @throws MemoryImportError with the file and line of each problem, and the number of entries
   *   that were stored before it.
   * @example
   * const { imported, skipped } = await memory.import('CLAUDE.md', { tags: ['rules'] });
   */
  import(source: ImportSource, options?: ImportOptions): Promise<ImportResult> {
    return importMemories(this, this.agent, source, options);
  }

  /**
   * Writes the memories to a new file that `import` can read. Other agents' private scopes, and
   * encrypted or region-restricted ones, are included only if `scopes` names them.
   *
   * @example
   * const { exported, withheld } = await memory.export('memories.jsonl');
   */
  async export(path: string, options?: ExportOptions): Promise<ExportResult> {
    return (await import('../transfer/export.ts')).exportMemories(this, this.agent, path, options);
  }

  /** The entries that `export` would write, read page by page. */
  async *entries(
    options?: Pick<ExportOptions, 'scopes' | 'tags'>,
  ): AsyncGenerator<MemoryEntry, void> {
    yield* (await import('../transfer/export.ts')).exportedEntries(this, this.agent, options);
  }

  /** @internal */
  importBatch: TransferStore['importBatch'] = (...args) => this.#transfers.importBatch(...args);
  /** @internal */
  importedNotes: TransferStore['importedNotes'] = (...args) =>
    this.#transfers.importedNotes(...args);
  /** @internal */
  exportScopes: TransferStore['exportScopes'] = (...args) => this.#transfers.exportScopes(...args);
  /** @internal */
  exportPage: TransferStore['exportPage'] = (...args) => this.#transfers.exportPage(...args);

  /** All memories on this host, or those of one end user, including archived ones. */
  engrams(options: { readonly user?: string } = {}): readonly memory.EngramRecord[] {
    checkOptions('engrams', options, { user: is.text });
    if (!('user' in options)) return [...this.#records.engrams()];
    // An undefined id must not select every user's memories.
    checkArgument('engrams', 'user', options.user, is.text);
    const user = userHash(userKey(options.user as string));
    const found: memory.EngramRecord[] = [];
    for (const one of this.#records.engrams()) if (isScopeOfUser(one.scope, user)) found.push(one);
    return found;
  }

  /**
   * The ids of the archived memories that last changed before `time`, in milliseconds since the
   * epoch.
   */
  async archivedBefore(time: number): Promise<readonly string[]> {
    checkArgument(
      'archivedBefore',
      'time',
      time,
      is.rule('a number', (value) => typeof value === 'number' && !Number.isNaN(value)),
    );
    const ids: string[] = [];
    for (const { id, archived, changed } of this.#records.engrams()) {
      if (archived && changed < time) ids.push(id);
    }
    return ids;
  }

  /** The open conflicts, or those among the memories of one end user. */
  async conflicts(caller: Pick<MemoryCaller, 'user'> = {}): Promise<readonly memory.Conflict[]> {
    const user = checkCaller('conflicts', caller);
    const all = await this.#requests.allPages('conflicts', ({ id }) => id);
    return user === null ? all : all.filter(({ scope }) => isScopeOfUser(scope, user));
  }

  /**
   * Resolves an open conflict on every replica. `person` names who decided, and is recorded in the
   * ledger beside `agent`.
   */
  async resolve(
    conflict: string,
    verdict: memory.Verdict,
    person?: string,
    caller: Pick<MemoryCaller, 'user'> = {},
  ): Promise<void> {
    checkArgument('resolve', 'person', person, is.optional(is.string));
    if (
      checkCaller('resolve', caller) !== null &&
      !(await this.conflicts(caller)).some(({ id }) => id === conflict)
    ) {
      throw new MemoryRefused('not-found', `this user has no open conflict ${conflict}`);
    }
    await this.#requests.request(memory.ResolveIntent, { conflict, verdict }, undefined, person);
  }

  /** The names of the scopes on this host. */
  scopes(): Promise<readonly string[]> {
    return this.#requests.allPages('scopes', (name) => name);
  }

  /** Counts of memories, scopes and conflicts, and the sync state. */
  async stats(): Promise<MemoryStats> {
    return (await import('./stats.ts')).readStats(this, this.#records, this.#syncEveryMs);
  }

  /** Closes the memory, purges erased records and rotates their keys. */
  async close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  /**
   * @internal Runs a call that another process forwarded to this one, and makes `close` wait for
   *   it. Returns null if the memory closes first.
   */
  async serve<T>(run: () => Promise<T>): Promise<{ readonly value: T } | null> {
    if (this.#closing !== null) return null;
    const call = run();
    this.#forwardedCalls.add(call);
    try {
      return { value: await call };
    } catch (error) {
      if (this.#closing !== null && error instanceof ClosedError) return null;
      throw error;
    } finally {
      this.#forwardedCalls.delete(call);
    }
  }

  async #close(): Promise<void> {
    if (this.#forwardedCalls.size > 0) {
      await Promise.race([
        Promise.allSettled(this.#forwardedCalls),
        sleep(DRAIN_MS, null, { ref: false }),
      ]);
      await sleep(0); // let their replies be written
    }
    this.#transfers.close();
    await this.#scrubNow().catch((error: unknown) =>
      process.emitWarning(
        `erased text may remain in the files of the memory: ${errorMessage(error)}`,
        'SkeinWarning',
      ),
    );
    await this.#host.close();
    this.#index.close();
    await this.#cleanUpAfterClose();
  }
}
