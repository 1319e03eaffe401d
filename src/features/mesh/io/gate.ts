/**
 * The gate of one host: at an instant T it commits everybody who is parked, whatever the host's own loop is busy with. A thread of
 * its own that sleeps on a shared number (p99 0.1 ms late on a quiet machine, where a timer of a busy loop is ms late), and writes
 * what its clock said into a column, agent by agent. Whoever is halted by then commits nothing: this is the last look before the effect.
 * Owns no decision: who is parked and what follows is the host's.
 */
import { extname } from 'node:path';
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import { compileCache } from '../../../runtime/embedded/compile-cache.ts';
import { threadFlags } from '../../../runtime/embedded/thread-flags.ts';

/** In the column of states. Every other value is left alone. */
export const PARKED = 1;
export const COMMITTED = 2;

/** Agents that commit between two looks at the clock: less than a microsecond. */
const AT_ONCE = 32;

/** Everybody who is parked and not halted commits, at what `off` says then; once, also where two threads do this. Answers how many did
 *  here. `held`: by agent. */
export function commitParked({ agent, state, offUs }: Columns, held: Uint8Array, off: () => number): number {
  let [committed, offNow] = [0, 0];
  for (let row = 0; row < state.length; row++) {
    if (state[row] !== PARKED || held[agent[row]!] !== 0) continue;
    if (committed % AT_ONCE === 0) offNow = off();
    offUs[row] = offNow;
    if (Atomics.compareExchange(state, row, PARKED, COMMITTED) === PARKED) committed += 1;
  }
  return committed;
}

type Columns = Pick<GateOrder, 'agent' | 'state' | 'offUs'>;

export interface GateOrder {
  readonly id: number;
  /** On the machine's monotonic clock, ms. */
  readonly at: number;
  /** By row, in shared memory: who it is, and how it stands. */
  readonly agent: Uint32Array;
  readonly state: Uint8Array;
  /** What the clock said when an agent committed, minus `at`, in microseconds. */
  readonly offUs: Int32Array;
}

export interface Fired {
  readonly id: number;
  /** How late the thread woke, before the first agent. */
  readonly lateUs: number;
}

export interface GateStart {
  /** By agent: whoever is halted. */
  readonly held: Uint8Array;
  /** One number: commits that are under way, from before anybody's halt is looked at until their host knows of them. */
  readonly committing: Int32Array;
}

export class Gate {
  readonly #bell = new Int32Array(new SharedArrayBuffer(4));
  readonly #port: MessagePort;
  readonly #worker: Worker;
  /** Resolves when the thread is awake: an instant before that is missed by as much. */
  readonly ready: Promise<void>;

  constructor(start: GateStart, onFired: (fired: Fired) => void) {
    const { port1, port2 } = new MessageChannel();
    this.#port = port1;
    this.ready = new Promise((resolve) =>
      port1.on('message', (fired: Fired | null) => {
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

  /** Again with the same id: the instant was moved. */
  arm(order: GateOrder): void {
    this.#tell(order);
  }

  disarm(id: number): void {
    this.#tell({ id, at: null });
  }

  async close(): Promise<void> {
    const gone = new Promise((resolve) => this.#worker.once('exit', resolve));
    this.#worker.ref();
    this.#tell(null);
    await gone;
  }

  #tell(message: unknown): void {
    this.#port.postMessage(message);
    Atomics.add(this.#bell, 0, 1);
    Atomics.notify(this.#bell, 0);
  }
}
