/**
 * Connects an open memory to its shared stores: servers such as Redis or a cluster's database,
 * through which replicas sync. An `Exchange` syncs one store. This file runs the exchanges in the
 * background, and makes requests wait for them where consistency requires it.
 */
import { memory } from '../../../core/contracts/index.ts';
import { type Json, errorMessage } from '../../../core/kernel/index.ts';
import type { OpenHost } from '../../../platform/open-host.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { claimKey } from '../core/sync/relay.ts';
import { Exchange, type SharedStore } from './exchange.ts';
import { TurnRunner } from './turn-runner.ts';

const POLL_MS = 1000;
const CHANGED_MS = 50; // the delay after a change, so that a burst of writes is synced together
const READS: ReadonlySet<string> = new Set([memory.RecallIntent.type, memory.ContextIntent.type]);

export interface Sharing {
  readonly stores: readonly SharedStore[];
  /**
   * If true, every read and write waits for the stores, and idempotency keys apply across all
   * replicas. Otherwise only erasures wait.
   */
  readonly isAuthoritative: boolean;
  /**
   * Called when a background sync fails for a new reason, and with null when one succeeds again.
   */
  readonly onProblem: (problem: string | null) => void;
  readonly close?: () => void;
}

export interface MemoryHost extends Pick<OpenHost, 'say' | 'ask' | 'bus' | 'address' | 'close'> {
  /**
   * The id of the memory that any replica has learned under the agent's idempotency key, or null.
   * It is fetched first.
   */
  findClaimed?(agent: string, idempotencyKey: string): Promise<string | null>;
}

export class StoreLink {
  /** Lets the exchanges run code inside turns of the memory actor. */
  readonly turns: TurnRunner;
  readonly #sharing: Sharing;
  readonly #exchanges: readonly Exchange[];
  #timer: NodeJS.Timeout | undefined;
  #isChangeScheduled = false;
  #isRunning = false;
  #problem: string | null = null;

  constructor(sharing: Sharing, host: Promise<OpenHost>, settled: () => Promise<void>) {
    this.#sharing = sharing;
    this.turns = new TurnRunner(host, sharing.isAuthoritative);
    const discard = async (id: string): Promise<void> => {
      const opened = await host;
      // Erase a duplicate: a memory whose idempotency key belongs to another memory.
      // `copies: false` keeps any copies that sharing or promoting made of it. If a policy forbids
      // the erasure, the duplicate stays.
      await opened.say(
        memory.EraseIntent,
        { id, copies: false, reason: 'duplicate' },
        { source: opened.address },
      );
      await settled();
    };
    this.#exchanges = sharing.stores.map(
      (store) => new Exchange(store, { turns: this.turns, settled, discard }),
    );
  }

  /** Runs the first sync, and then starts polling. */
  async start(): Promise<void> {
    await this.sync();
    this.#isRunning = true;
    this.#schedule(POLL_MS);
  }

  /** Schedules a sync, because operations were committed. */
  changed(): void {
    for (const exchange of this.#exchanges) exchange.changed();
    if (!this.#isChangeScheduled && this.#problem === null) this.#schedule(CHANGED_MS);
  }

  sync(): Promise<void> {
    return awaitAll(this.#exchanges.map((exchange) => exchange.sync()));
  }

  /** Like `sync`, but skips the stores for which the replica has nothing new. */
  flush(): Promise<void> {
    return awaitAll(this.#exchanges.map((exchange) => exchange.flush()));
  }

  /**
   * Wraps the host for the memory's client, so that requests and `close` sync with the stores where
   * needed.
   */
  wrap(host: OpenHost): MemoryHost {
    return {
      address: host.address,
      bus: host.bus,
      ask: (actor, question) => host.ask(actor, question),
      say: (contract, data, headers) =>
        this.#sharing.isAuthoritative
          ? this.#sendWithSync(host, contract, data, headers)
          : host.say(contract, data, headers),
      findClaimed: async (agent, idempotencyKey) => {
        if (!this.#sharing.isAuthoritative) return null;
        const id = await this.#exchanges[0]!.store.rows.claimed(claimKey(agent, idempotencyKey));
        if (id !== null) await this.sync();
        return id;
      },
      close: async () => {
        const wasRunning = this.#isRunning;
        this.#isRunning = false;
        clearTimeout(this.#timer);
        // If this flush fails, the replica keeps its changes and sends them when it is next opened.
        if (wasRunning) {
          await this.flush().catch((error: unknown) => this.#report(errorMessage(error)));
        }
        this.#sharing.close?.();
        await host.close();
      },
    };
  }

  /**
   * Sends a request to the memory actor when the stores are authoritative.
   * - A read syncs first.
   * - A learn request syncs afterwards. If the first store has a memory under its idempotency key,
   *   that memory's id is returned.
   * - Any other request syncs both before and afterwards.
   */
  async #sendWithSync<T>(
    host: OpenHost,
    contract: Contract<T>,
    data: T,
    headers: Parameters<typeof host.say<T>>[2],
  ): Promise<Json> {
    if (READS.has(contract.type)) {
      await this.sync();
      return host.say(contract, data, headers);
    }
    const { source, idempotencyKey } = headers ?? {};
    const isKeyed =
      contract.type === memory.LearnIntent.type &&
      source !== undefined &&
      idempotencyKey !== undefined;
    const findIdByKey = async (): Promise<string | null> =>
      isKeyed ? this.#exchanges[0]!.store.rows.claimed(claimKey(source, idempotencyKey)) : null;
    // The request may refer to a memory that another replica has just stored.
    if (contract.type !== memory.LearnIntent.type) await this.sync();
    const existingId = await findIdByKey();
    // `token` identifies the write, so that a later recall can wait for it.
    if (existingId !== null) return { ok: true, id: existingId, token: existingId };
    const answer = (await host.say(contract, data, headers)) as unknown as memory.MemoryAnswer;
    if (!answer.ok) return answer;
    for (const exchange of this.#exchanges) exchange.changed();
    await this.sync();
    // Another replica may have stored the same key first, in which case its memory wins.
    const id = await findIdByKey();
    return id === null ? answer : { ...answer, id, token: id };
  }

  #schedule(ms: number): void {
    if (!this.#isRunning) return;
    clearTimeout(this.#timer);
    this.#isChangeScheduled = ms === CHANGED_MS;
    this.#timer = setTimeout(() => void this.#poll(), ms).unref();
  }

  async #poll(): Promise<void> {
    this.#isChangeScheduled = false;
    const problem = await this.sync().then(() => null, errorMessage);
    if (this.#isRunning) this.#report(problem);
    if (!this.#isChangeScheduled) this.#schedule(POLL_MS);
  }

  #report(problem: string | null): void {
    if (problem !== this.#problem) this.#sharing.onProblem(problem);
    this.#problem = problem;
  }
}

/** Like `Promise.all`, but rejects only after all promises have settled. */
async function awaitAll(promises: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(promises);
  await Promise.all(promises);
}
