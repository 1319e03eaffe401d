/**
 * The "gate" of a mesh host: a separate thread that commits all prepared ("parked") agents at an operation's target time, however
 * busy the host's event loop is. On a quiet machine it is 0.1 ms late at p99, whereas a timer on a busy loop is milliseconds
 * late.
 *
 * The host gives it a `GateOrder`: arrays in shared memory with one row per agent. The gate marks the parked rows as committed
 * and writes their commit times. It skips halted agents, which is the last halt check before a commit. The host decides which
 * agents are parked, and reports their commits.
 */
import { extname } from 'node:path';
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import { compileCache } from '../../../runtime/embedded/compile-cache.ts';
import { threadFlags } from '../../../runtime/embedded/thread-flags.ts';

/** The row states that the gate acts on. It leaves all other values alone. */
export const PARKED = 1;
export const COMMITTED = 2;

/** Agents committed between two reads of the clock. They take less than a microsecond. */
const AGENTS_PER_CLOCK_READ = 32;

/**
 * Commits every parked row whose agent is not halted (`held`, by agent number), and records `off()` as its offset from the target
 * time. Each row commits once, even if two threads call this. Returns the number of rows that this call committed.
 */
export function commitParked({ agent, state, offUs }: Columns, held: Uint8Array, off: () => number): number {
  let committed = 0;
  let offNow = 0;
  for (let row = 0; row < state.length; row++) {
    if (state[row] !== PARKED || held[agent[row]!] !== 0) continue;
    if (committed % AGENTS_PER_CLOCK_READ === 0) offNow = off();
    offUs[row] = offNow;
    if (Atomics.compareExchange(state, row, PARKED, COMMITTED) === PARKED) committed += 1;
  }
  return committed;
}

type Columns = Pick<GateOrder, 'agent' | 'state' | 'offUs'>;

export interface GateOrder {
  readonly id: number;
  /** The target time in milliseconds on the machine's monotonic clock. */
  readonly at: number;
  /** Each row's agent number and state, in shared memory. */
  readonly agent: Uint32Array;
  readonly state: Uint8Array;
  /** Each row's commit time minus `at`, in microseconds. */
  readonly offUs: Int32Array;
}

export interface GateFiring {
  readonly id: number;
  /** How late the thread was when it began committing. */
  readonly lateUs: number;
}

export interface GateStart {
  /** By agent number: nonzero if the agent is halted. */
  readonly held: Uint8Array;
  /**
   * A shared counter of commits in progress, so that a halt can wait for them. A commit counts from before its halt check until
   * the host has processed it.
   */
  readonly committing: Int32Array;
}

export class Gate {
  /** A shared counter that is incremented to wake the thread when a message has been posted. */
  readonly #bell = new Int32Array(new SharedArrayBuffer(4));
  readonly #port: MessagePort;
  readonly #worker: Worker;
  /** Resolves when the thread is running. A target time before that is missed. */
  readonly ready: Promise<void>;

  constructor(start: GateStart, onFired: (fired: GateFiring) => void) {
    const { port1, port2 } = new MessageChannel();
    this.#port = port1;
    this.ready = new Promise((resolve) =>
      port1.on('message', (fired: GateFiring | null) => {
        // The thread posts null once it is running.
        if (fired === null) return resolve();
        onFired(fired);
        Atomics.sub(start.committing, 0, 1);
      }),
    );
    this.#worker = new Worker(new URL(`./gate-thread${extname(import.meta.url)}`, import.meta.url), {
      workerData: { ...start, bell: this.#bell, port: port2 },
      transferList: [port2],
      env: { ...process.env, ...compileCache() },
      ...threadFlags(),
    });
    this.#worker.unref();
    port1.unref();
  }

  /** Schedules a commit. Calling it again with the same id moves the target time. */
  arm(order: GateOrder): void {
    this.#post(order);
  }

  disarm(id: number): void {
    this.#post({ id, at: null });
  }

  async close(): Promise<void> {
    const exited = new Promise((resolve) => this.#worker.once('exit', resolve));
    this.#worker.ref();
    this.#post(null);
    await exited;
  }

  #post(message: unknown): void {
    this.#port.postMessage(message);
    Atomics.add(this.#bell, 0, 1);
    Atomics.notify(this.#bell, 0);
  }
}
