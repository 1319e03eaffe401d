/**
 * Connects `ctx.recall` and `ctx.learn` of a fleet's handlers to a `Memory`. The memory is created
 * when an agent first uses it.
 */
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type memory, memoryGaps } from '../../../core/contracts/index.ts';
import { ClosedError } from '../../../core/kernel/index.ts';
import { userHash } from '../../../core/protocol/user-key.ts';
import { hostId } from '../../../platform/host-address.ts';
import { NonRetryableError } from '../engine/index.ts';
import { MemoryRefused } from '../../memory/errors.ts';
import type { Memory, MemoryOptions } from '../../memory/index.ts';
import { MEMORY_REALM } from '../../memory/location.ts';
import { PendingLearns } from './fleet-memory-pending.ts';
import type { AgentCalls } from '../mesh/gather/gather-agents.ts';
import { fleetHaltScopes, memoryHost } from '../names.ts';
import { type Caller, MEMORY_AGENT, type RecallStore } from './context-methods.ts';
import type { Match, Verification } from './recall-store.ts';
import type { FleetDefinition } from '../types.ts';
import { embeddingBudget } from './embedding-budget.ts';
import { SweptRequests } from './uncommitted-learns.ts';
import { isNamedCollective, isUserScope, userScopeFor } from '../../memory/core/sharing/access.ts';
import type { UserMemory } from '../users/node-data.ts';

/** Memory options for a process that only reads or erases, and so needs no models. */
export const WITHOUT_MODELS = { embeddings: false, reranker: false } as const;

// Half of the time for which the memory store remembers an idempotency key.
const KEY_TRUSTED_MS = 12 * 3_600_000;
/**
 * The default scope of each kind of entry. The store belongs to one fleet, so `universal` means all
 * of that fleet's agents.
 */
const DEFAULT_SCOPES = {
  instant: 'instance',
  episodic: 'universal',
  semantic: 'universal',
  procedural: 'universal',
} as const;

/**
 * The memory options of a running fleet, with embedding calls subject to the fleet's halts and
 * budget.
 */
export function limitedMemoryOptions(
  fleet: FleetDefinition,
  flow: Promise<AgentCalls>,
): Partial<MemoryOptions> {
  const { name, memoryOptions } = fleet;
  const embeddingLimits: MemoryOptions['embeddingLimits'] = {
    haltScopes: [
      ...fleetHaltScopes(name),
      `agent/${MEMORY_AGENT}`,
      `agent/${name}:${MEMORY_AGENT}`,
    ],
    reserve: embeddingBudget(fleet, async (charge) =>
      (await flow).charge({ ...charge, key: `${MEMORY_AGENT}/` }, randomUUID()),
    ),
  };
  return { ...memoryOptions(), embeddingLimits };
}

export class FleetMemory implements RecallStore, UserMemory {
  readonly pending: SweptRequests;
  readonly #files: PendingLearns;
  readonly #home: string;
  readonly #host: string;
  readonly #options: Partial<MemoryOptions>;
  readonly #learning = new Set<Promise<unknown>>();
  #opening: Promise<Memory> | null = null;
  #memory: Memory | null = null;
  #isClosed = false;

  constructor(home: string, fleet: string, options: Partial<MemoryOptions> = {}) {
    this.#options = options;
    this.#home = home;
    this.#host = memoryHost(fleet);
    this.#files = new PendingLearns(home, fleet);
    this.pending = new SweptRequests(this.#files);
  }

  /**
   * Opens the memory if it already exists or uses consensus. Call it before any handler runs:
   * `read` is synchronous and needs the memory open, and a consensus group needs this replica's
   * votes.
   */
  async openIfStored(): Promise<void> {
    if (
      this.#options.consensus !== undefined ||
      existsSync(join(this.#home, 'hosts', hostId(MEMORY_REALM, this.#host), 'store.db'))
    ) {
      await this.open();
    }
  }

  open(): Promise<Memory> {
    if (this.#isClosed) {
      return Promise.reject(new ClosedError(`the memory ${this.#host} is closed`));
    }
    return (this.#opening ??= this.#open());
  }

  /** Waits for the `learn` calls in progress. Returns the memory, or null if it was never used. */
  async settled(): Promise<Memory | null> {
    await Promise.allSettled(this.#learning);
    await this.openIfStored();
    return this.#opening;
  }

  discardPending(user: string): Promise<void> {
    return this.#files.discardForUser(user);
  }

  async search(request: memory.RecallRequest, caller: Caller): Promise<readonly Match[]> {
    const opened = await this.open();
    // So that the search finds what earlier messages have learned.
    await Promise.allSettled(this.#learning);
    const { agent, userKey, correlation, signal } = caller;
    signal.throwIfAborted();
    const { found, gaps } = await opened
      .recall(request, { agent, userKey, correlation })
      .catch(rethrow);
    // `gaps` describes what the recall could not search. Throw if the search failed, or the step
    // would store an empty result.
    const failure = memoryGaps.findFailedSearch({ gaps });
    if (failure !== undefined) throw new Error(failure);
    return found
      .filter(({ why }) => caller.accepts?.(why) !== false)
      .map(({ id, confidence }) => ({ id, confidence }));
  }

  async userRecords({ userKey }: Caller): Promise<readonly memory.EngramRecord[]> {
    return userKey === undefined ? [] : (await this.open()).userRecords(userHash(userKey), []);
  }

  /** The memory's metrics. Empty until it is open. */
  metrics(): Readonly<Record<string, number>> {
    return this.#memory?.metrics() ?? {};
  }

  read(id: string): memory.EngramRecord | null {
    return this.#memory?.get(id) ?? null;
  }

  learn(
    request: memory.LearnRequest | Promise<memory.LearnRequest>,
    caller: Caller,
    since: number,
  ): Promise<string> {
    const learning = this.#learn(request, caller, since).finally(() =>
      this.#learning.delete(learning),
    );
    this.#learning.add(learning);
    return this.#options.consensus === undefined
      ? learning
      : learning.then((id) => this.#awaitConsensus(id));
  }

  /**
   * Waits until the replicas have agreed on a learned entry, which is required only in the
   * `universal` scope. If there is no quorum yet, it throws a retryable error. If a competing entry
   * has won, it throws a non-retryable one.
   */
  async #awaitConsensus(id: string): Promise<string> {
    const opened = await this.open();
    if (opened.get(id)?.scope !== 'universal') return id;
    const { status, detail } = await opened.agreement(id);
    if (status === 'agreed') return id;
    throw status === 'lost' ? new NonRetryableError(detail) : new Error(detail);
  }

  async change(
    id: string,
    revision: memory.Revision | null,
    { signal, ...caller }: Caller,
  ): Promise<boolean> {
    const opened = await this.open();
    signal.throwIfAborted();
    return opened.change(id, revision, caller).then(
      () => true,
      (error: unknown) =>
        error instanceof MemoryRefused && error.reason === 'not-found' ? false : rethrow(error),
    );
  }

  async verify(
    id: string,
    { holds, check }: Verification,
    { signal, ...caller }: Caller,
  ): Promise<void> {
    const opened = await this.open();
    signal.throwIfAborted();
    await opened.verify(id, holds, check, caller).catch(rethrow);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await (await this.#opening?.catch(() => null))?.close();
  }

  async #open(): Promise<Memory> {
    try {
      const { openMemory } = await import('../../memory/open.ts');
      const options = {
        home: this.#home,
        host: this.#host,
        ...this.#options,
        config: { defaultScopes: DEFAULT_SCOPES, ...this.#options.config },
      };
      return (this.#memory = await openMemory(options));
    } catch (error) {
      this.#opening = null;
      throw error;
    }
  }

  async #learn(
    given: memory.LearnRequest | Promise<memory.LearnRequest>,
    caller: Caller,
    since: number,
  ): Promise<string> {
    const { agent, userKey, correlation, idempotencyKey } = caller;
    const request = await given;
    const opened = await this.open();
    // The memory deduplicates by idempotency key, but after a long outage it may have forgotten the
    // key of an entry that an earlier attempt stored. In that case, first look for an entry with
    // the same author, text and owner.
    const mayKeyHaveExpired = Date.now() - since > KEY_TRUSTED_MS;
    const own = isNamedCollective(request.scope ?? '')
      ? request.scope
      : userScopeFor(request.scope, caller);
    const hasSameOwner = ({ scope }: memory.EngramRecord): boolean =>
      own === null ? !isUserScope(scope) && !isNamedCollective(scope) : scope === own;
    const stored = mayKeyHaveExpired
      ? opened
          .engrams()
          .find(
            (one) =>
              one.author === agent &&
              one.text === request.text &&
              one.at >= since &&
              hasSameOwner(one),
          )
      : undefined;
    return (
      stored?.id ??
      opened.learn(request, { agent, userKey, correlation, idempotencyKey }).catch(rethrow)
    );
  }
}

function rethrow(error: unknown): never {
  const isFinal = error instanceof MemoryRefused && error.reason !== 'unavailable';
  throw isFinal ? new NonRetryableError(error.message, { cause: error }) : error;
}
