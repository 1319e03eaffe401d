/**
 * Tracks each input of a soak test (a long load test) from sending to completion, across restarts
 * of the fleet's process. It counts the inputs that were lost or processed twice (`doubled`). Does
 * no I/O: its methods return the requests (`ToFleet`) that the caller must send.
 *
 * An input is first sent. The fleet then refuses it, or accepts it under a message id. An accepted
 * input is awaited until it has ended. It counts as `expired` instead of `lost` if its result may
 * have been deleted for its age.
 */
import type { FromFleet, Reading, ToFleet } from './messages.ts';

/**
 * How many of the latest accepted inputs are sent again, to test that the fleet deduplicates them.
 */
const REPEATED_INPUTS = 100;
// Per set in `#completions`; bounds memory in a test that runs for days.
const COMPLETIONS_KEPT = 500_000;

export interface InputCounts {
  sent: number;
  completed: number;
  failed: number;
  expired: number;
  refused: number;
  lost: number;
  doubled: number;
}

interface OpenInput {
  readonly sentAt: number;
  /** The message id, or null until the fleet has accepted the input. */
  id: string | null;
  /** The input was open during a kill, so its latency is not representative. */
  wasInterrupted: boolean;
}

export class InputTracker {
  readonly counts: InputCounts = {
    sent: 0,
    completed: 0,
    failed: 0,
    expired: 0,
    refused: 0,
    lost: 0,
    doubled: 0,
  };
  firstRefusal: string | null = null;
  /**
   * The number of inputs that were sent, and that the fleet has neither accepted nor refused yet.
   */
  unaccepted = 0;
  /** The latencies of completed inputs, in milliseconds. The caller empties the array. */
  readonly latencies: number[] = [];
  /** The number of completions that the fleet reported as durable, by agent. */
  readonly committed: Map<string, number> = new Map();
  readonly #open = new Map<number, OpenInput>();
  /** The message ids of the most recently accepted inputs, by input number. */
  readonly #recent = new Map<number, string>();
  /**
   * Accepted inputs that were sent again to test idempotency, with the message id that the reply
   * must have.
   */
  #repeats = new Map<number, string>();
  /**
   * Recent completions, to detect duplicates. When the first set is full, it replaces the second
   * and a new set begins.
   */
  #completions: [Set<string>, Set<string>] = [new Set(), new Set()];
  #forgotten = 0;

  get open(): number {
    return this.#open.size;
  }

  /**
   * The number of completions that the fleet reported as durable, but that its store later lacked.
   * See `reconcile`.
   */
  get forgotten(): number {
    return this.#forgotten;
  }

  get isRepeating(): boolean {
    return this.#repeats.size > 0;
  }

  next(now: number): ToFleet {
    const input = (this.counts.sent += 1);
    this.#open.set(input, { sentAt: now, id: null, wasInterrupted: false });
    this.unaccepted += 1;
    return { do: 'send', input };
  }

  /**
   * Returns the requests for a restarted process. Open inputs are sent again, or awaited again if
   * they were already accepted. The most recently accepted inputs are resent too, as if their
   * sender had missed the reply.
   */
  afterRestart(now: number): ToFleet[] {
    const open = [...this.#open].map(([input, one]): ToFleet => {
      one.wasInterrupted = true;
      return one.id === null
        ? { do: 'send', input }
        : { do: 'await', input, id: one.id, ageMs: now - one.sentAt };
    });
    return [...open, ...this.repeats()];
  }

  /** Returns requests that send the most recently accepted inputs again. */
  repeats(): ToFleet[] {
    this.#repeats = new Map(this.#recent);
    return [...this.#repeats.keys()].map((input) => ({ do: 'send', input }));
  }

  /** Records a message from the fleet's process. Returns the request to send in reply, if any. */
  receive(message: FromFleet, now: number): ToFleet | null {
    if (message.is === 'committed') this.#recordCompletion(message.agent, message.id);
    if (message.is !== 'accepted' && message.is !== 'refused' && message.is !== 'ended') {
      return null;
    }
    const { input } = message;
    const open = this.#open.get(input);
    const originalId = this.#repeats.get(input);
    // This is the reply to a repeated input. A different message id means that the fleet accepted
    // the input twice.
    if (message.is !== 'ended' && originalId !== undefined) {
      this.#repeats.delete(input);
      if (message.is === 'accepted' && message.id !== originalId && this.#recent.delete(input)) {
        this.counts.doubled += 1;
      }
      return null;
    }
    if (open === undefined) return null;
    if (message.is === 'ended') {
      this.counts[message.how] += 1;
      if (message.how === 'completed' && !open.wasInterrupted) {
        this.latencies.push(now - open.sentAt);
      }
      this.#open.delete(input);
      return null;
    }
    if (open.id !== null) return null;
    this.unaccepted -= 1;
    if (message.is === 'refused') {
      this.counts.refused += 1;
      this.firstRefusal ??= `input ${input}: ${message.detail}`;
      this.#open.delete(input);
      return null;
    }
    open.id = message.id;
    if (this.#recent.set(input, message.id).size > REPEATED_INPUTS) {
      this.#recent.delete(this.#recent.keys().next().value!);
    }
    return { do: 'await', input, id: message.id, ageMs: now - open.sentAt };
  }

  /**
   * Detects lost completions, by comparing those that the fleet reported with the counts per agent
   * in its store (`done`). `reported` must be a copy of `committed`, taken before `done` was
   * requested. Otherwise later completions would seem to be missing.
   */
  reconcile(reported: ReadonlyMap<string, number>, { done }: Pick<Reading, 'done'>): void {
    const missing = done.reduce(
      (sum, [agent, count]) => sum + Math.max(0, (reported.get(agent) ?? 0) - count),
      0,
    );
    this.#forgotten = Math.max(this.#forgotten, missing);
  }

  #recordCompletion(agent: string, id: string): void {
    const key = `${agent} ${id}`;
    if (this.#completions.some((seen) => seen.has(key))) this.counts.doubled += 1;
    else this.committed.set(agent, (this.committed.get(agent) ?? 0) + 1);
    if (this.#completions[0].add(key).size >= COMPLETIONS_KEPT) {
      this.#completions = [new Set(), this.#completions[0]];
    }
  }
}
