/** Schedules a node's requests to function members, within the file descriptors of its process. */
import { subscribe } from 'node:diagnostics_channel';
import { readdirSync, readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { Slots } from '../../client/connection.ts';

/** Fewer than the ephemeral ports that Linux has for one destination. */
const COMMITS_MAX = 20_000;
const OTHER_REQUESTS_MAX = 1_024;
/**
 * Starting thousands of requests in one turn of the event loop would block it for longer than a
 * lease.
 */
const STARTS_PER_TURN = 64;
/** For systems without /proc: `OPEN_MAX` of macOS. */
const ASSUMED_DESCRIPTORS = 10_240;

/**
 * The connections of `fetch` count as available, because the next action reuses those of the last.
 */
let pooledSockets = 0;
subscribe('undici:client:connected', (message) => {
  pooledSockets += 1;
  (message as { socket: Socket }).socket.once('close', () => (pooledSockets -= 1));
});

export class FunctionRequests {
  readonly #slots = new Slots(Math.min(OTHER_REQUESTS_MAX, Math.ceil(commitsMax() / 2) || 1));
  readonly #commits: (() => void)[] = [];
  readonly #others: (() => void)[] = [];

  /** A commit goes first, and needs no slot: its action was admitted within `commitsMax`. */
  commit<T>(send: () => Promise<T>): Promise<T> {
    return this.#turn(this.#commits).then(send);
  }

  run<T>(send: () => Promise<T>): Promise<T> {
    return this.#slots.run(() => this.#turn(this.#others).then(send));
  }

  #turn(queue: (() => void)[]): Promise<void> {
    if (this.#commits.length + this.#others.length === 0) setImmediate(() => this.#startSome());
    return new Promise((start) => queue.push(start));
  }

  #startSome(): void {
    for (let i = 0; i < STARTS_PER_TURN; i++) (this.#commits.shift() ?? this.#others.shift())?.();
    if (this.#commits.length + this.#others.length > 0) setImmediate(() => this.#startSome());
  }
}

/**
 * How many functions can commit together. Each holds a connection until T, and they get half of the
 * available descriptors.
 */
export function commitsMax(): number {
  try {
    const limit = Number(
      /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1] ?? Infinity,
    );
    return Math.min(
      COMMITS_MAX,
      Math.floor((limit - readdirSync('/proc/self/fd').length + pooledSockets) / 2),
    );
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EMFILE' ? 0 : ASSUMED_DESCRIPTORS / 2;
  }
}
