/**
 * Lets several processes use one memory. Only one process, the holder, can have the memory open,
 * and the others send their calls to the holder. If there is no holder, this process opens the
 * memory and serves the others. If the holder exits during a call, the call is retried with the
 * same idempotency key.
 *
 * A `brief` holder has the memory open only temporarily, and hands it over (closes it) when another
 * process asks.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { memory } from '../../core/contracts/index.ts';
import { checkOptions, ClosedError, copyJson, is, errorMessage } from '../../core/kernel/index.ts';
import { warn } from '../../platform/callbacks.ts';
import { StoreError } from '../../core/ports/store.ts';
import type { Memory } from './client/client.ts';
import { MemoryRefused, refuseUndefinedUser } from './errors.ts';
import { operatingAgent, personAgent } from './names.ts';
import { openMemory } from './open.ts';
import { checkedMemoryOptions, type MemoryOptions } from './options.ts';
import {
  type CallResult,
  callHolder,
  callMemory,
  findHolder,
  type Holder,
  type MemoryAccess,
  METHODS,
  memoryStorePath,
} from './remote.ts';
import { holderPid, isBusy, Wait } from './open-retry.ts';
import { connectedMemory, type MemoryConnection } from './connected-memory.ts';

const ATTEMPTS_MAX = 100; // each retry means that a holder closed the memory or exited
// How long a holder waits after a handover, so that the process that asked can open the memory.
const HANDOVER_MS = 250;
const CLOSING_MS = 25;
const IDLE_MS = 1000;

/**
 * The options of `connectMemory`. All other options come from the process that has the memory open,
 * and so does `embeddings`.
 */
export type MemoryConnectionOptions = Pick<
  MemoryOptions,
  'home' | 'host' | 'realm' | 'agent' | 'passphrase' | 'embeddings'
>;

/**
 * Connects to a memory that any number of programs and commands use at the same time, creating it
 * if necessary. They can start and stop in any order: a call that is interrupted by the end of
 * another process is repeated, and takes effect once.
 *
 * @throws InvalidOptionError if an option is unknown or has an invalid value.
 * @throws MemoryRefused if the memory is encrypted and the passphrase is missing.
 * @example
 * const memory = await connectMemory({ home: '.skein' });
 * await memory.learn({ text: 'the build needs Node 24' });
 * await memory.close();
 */
export async function connectMemory(given: MemoryConnectionOptions): Promise<MemoryConnection> {
  const any = is.anything;
  checkOptions<MemoryConnectionOptions>('connectMemory', given, {
    home: any,
    host: any,
    realm: any,
    agent: any,
    passphrase: any,
    embeddings: any,
  });
  const checked = checkedMemoryOptions(given, 'connectMemory');
  const agent = operatingAgent(checked);
  const { agent: _, ...location } = checked;
  const access = await reachMemory(location, IDLE_MS);
  return connectedMemory(access, agent);
}

/**
 * Connects to a memory with the full interface that operator commands need. By default, a new
 * memory is attributed to the operating system's user. Every other request is made as the holder's
 * agent, and keeps that agent if the holder changes.
 *
 * If this process becomes the holder, it closes the memory after `idleMs` without a call.
 */
export async function reachMemory(
  options: MemoryOptions,
  idleMs: number | null = null,
): Promise<MemoryAccess> {
  const connection = new Connection(options, idleMs);
  const { agent, card } = await connection.holder();
  const methods = [...METHODS, 'recallRecords'].map((method) => [
    method,
    (...args: unknown[]) => connection.call(method, args),
  ]);
  return {
    ...(Object.fromEntries(methods) as Pick<
      MemoryAccess,
      (typeof METHODS)[number] | 'recallRecords'
    >),
    agent,
    card,
    async say(
      contract,
      data,
      by = contract.type === memory.LearnIntent.type ? personAgent(options.realm) : agent,
      key = randomUUID(),
    ) {
      refuseUndefinedUser(contract.type, data);
      const copy = copyJson(data, `${contract.type} was rejected (invalid): its data`, Infinity);
      return (await connection.call('say', [contract.type, copy, by, key])) as memory.MemoryAnswer;
    },
    close: () => connection.close(),
  };
}

/**
 * A way to call the current holder. `call` resolves to null if the holder closed the memory before
 * it answered.
 */
interface Link {
  readonly holder: Holder;
  call(method: string, args: readonly unknown[]): Promise<CallResult>;
}

class Connection {
  readonly #options: MemoryOptions;
  readonly #idleMs: number | null;
  /** The agent of the first holder that this connection reached. It is used for all later calls. */
  #agent: string | null = null;
  #link: Promise<Link> | null = null;
  /** Set while this process is the holder. */
  #opened: Memory | null = null;
  /** Resolves when this process has closed the memory and may open it again. */
  #released: Promise<unknown> = Promise.resolve();
  #idle: NodeJS.Timeout | undefined;
  readonly #calls = new Set<Promise<unknown>>();
  #closing: Promise<void> | null = null;

  constructor(options: MemoryOptions, idleMs: number | null) {
    this.#options = options;
    this.#idleMs = idleMs;
  }

  holder(): Promise<Holder> {
    return this.#track(async () => (await this.#currentLink()).holder);
  }

  call(method: string, args: readonly unknown[]): Promise<unknown> {
    return this.#track(async () => {
      refuseUndefinedUser(method, ...args);
      for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        const linking = this.#currentLink();
        const answered = await (await linking).call(method, args).catch((error: unknown) => {
          if (attempt === 0 || !(error instanceof MemoryRefused) || error.reason !== 'not-found') {
            throw error;
          }
          throw new MemoryRefused(
            error.reason,
            `${error.message} (an interrupted attempt of this call may have succeeded)`,
          );
        });
        if (answered !== null) return answered.value;
        if (this.#link === linking) this.#link = null;
        await sleep(CLOSING_MS * Math.min(attempt + 1, 10));
      }
      throw new MemoryRefused(
        'unavailable',
        `the memory in ${this.#options.home} was closed during each of ${ATTEMPTS_MAX} attempts`,
      );
    });
  }

  close(): Promise<void> {
    return (this.#closing ??= Promise.allSettled(this.#calls).then(async () => {
      clearTimeout(this.#idle);
      await this.#released;
      await this.#opened?.close();
    }));
  }

  /** Runs a call that `close` must wait for, and starts the idle timer when no call is left. */
  #track<T>(run: () => Promise<T>): Promise<T> {
    if (this.#closing !== null) {
      return Promise.reject(new ClosedError('the connection to the memory is closed'));
    }
    clearTimeout(this.#idle);
    const call = run().finally(() => {
      this.#calls.delete(call);
      if (this.#calls.size === 0 && this.#idleMs !== null && this.#opened !== null) {
        this.#idle = setTimeout(() => this.#release(0), this.#idleMs);
      }
    });
    this.#calls.add(call);
    return call;
  }

  #currentLink(): Promise<Link> {
    return (this.#link ??= this.#connect().then(
      (link) => {
        this.#agent ??= link.holder.agent;
        return link;
      },
      (error: unknown) => {
        this.#link = null;
        throw error;
      },
    ));
  }

  /**
   * Finds the holder, or opens the memory if there is none. Waits while a process has it open but
   * does not answer.
   */
  async #connect(): Promise<Link> {
    await this.#released;
    const options = this.#options;
    const wait = new Wait(options);
    for (let wantsHandover = false; ;) {
      const holder = await findHolder(options, wantsHandover);
      // A brief holder, such as a run that records its results, may act as another agent than the
      // one in `options`. This connection would adopt that agent, so it asks the holder to hand the
      // memory over instead.
      wantsHandover =
        holder !== null &&
        holder.brief &&
        this.#agent === null &&
        holder.agent !== operatingAgent(options);
      if (holder !== null && !wantsHandover) {
        return { holder, call: (method, args) => callHolder(options, method, args) };
      }
      const pid = holderPid(options);
      const link = pid === null || pid === process.pid ? await this.#open() : null;
      if (link !== null) return link;
      if (await wait.pause(wantsHandover)) continue;
      const what = `${memoryStorePath(options)} is in use by process ${pid ?? 'unknown'}, which does not answer commands`;
      throw new StoreError('busy', `${what}: wait until it ends or stop it, then try again`);
    }
  }

  /** Opens the memory in this process. Returns null if another process opened it first. */
  async #open(): Promise<Link | null> {
    const agent = this.#agent ?? operatingAgent(this.#options);
    try {
      const opened = await openMemory({
        ...this.#options,
        agent,
        brief: true,
        onWanted: () => this.#release(HANDOVER_MS),
      });
      this.#opened = opened;
      return {
        holder: { agent, card: opened.card, brief: true },
        call: (method, args) => callMemory(opened, method, args),
      };
    } catch (error) {
      if (isBusy(error)) return null;
      throw error;
    }
  }

  /** Closes the memory if this process holds it, and does not reopen it for `pauseMs`. */
  #release(pauseMs: number): void {
    const opened = this.#opened;
    if (opened === null) return;
    this.#opened = null;
    this.#link = null;
    this.#released = opened
      .close()
      .catch((error: unknown) =>
        warn(`the memory in ${this.#options.home} did not close cleanly: ${errorMessage(error)}`),
      )
      .then(() => sleep(pauseMs));
  }
}
