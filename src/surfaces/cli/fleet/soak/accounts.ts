/** Follows each input of a soak test from sending to its end, across restarts, and counts what was lost or doubled. Does no I/O. */
import type { FromFleet, Reading, ToFleet } from './messages.ts';

const REPEATED_INPUTS = 100;
const COMPLETIONS_KEPT = 500_000; // twice as many at most, which bounds the memory of a run of days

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
  id: string | null;
  /** It was open during a kill, so its latency says nothing. */
  wasInterrupted: boolean;
}

export class Accounts {
  readonly counts: InputCounts = { sent: 0, completed: 0, failed: 0, expired: 0, refused: 0, lost: 0, doubled: 0 };
  firstRefusal: string | null = null;
  /** Sent, and not yet durable. */
  unaccepted = 0;
  /** In milliseconds. The caller empties it. */
  readonly latencies: number[] = [];
  /** By agent: the completions that were reported as durable. */
  readonly committed: Map<string, number> = new Map();
  readonly #open = new Map<number, OpenInput>();
  /** The ids of the inputs that were accepted last. */
  readonly #recent = new Map<number, string>();
  /** Accepted inputs that were sent again, with the id that the answer must have. */
  #repeats = new Map<number, string>();
  #completions: [Set<string>, Set<string>] = [new Set(), new Set()];
  #forgotten = 0;

  get open(): number {
    return this.#open.size;
  }

  /** Completions that were reported as durable, and that the store has not counted. */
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

  /** What a new process must be told. The last accepted inputs are sent again, as by a caller that missed the answer. */
  afterRestart(now: number): ToFleet[] {
    const open = [...this.#open].map(([input, one]): ToFleet => {
      one.wasInterrupted = true;
      return one.id === null ? { do: 'send', input } : { do: 'await', input, id: one.id, ageMs: now - one.sentAt };
    });
    return [...open, ...this.repeats()];
  }

  repeats(): ToFleet[] {
    this.#repeats = new Map(this.#recent);
    return [...this.#repeats.keys()].map((input) => ({ do: 'send', input }));
  }

  /** Returns what to tell the process in reply. */
  receive(message: FromFleet, now: number): ToFleet | null {
    if (message.is === 'committed') this.#committed(message.agent, message.id);
    if (message.is !== 'accepted' && message.is !== 'refused' && message.is !== 'ended') return null;
    const { input } = message;
    const [open, first] = [this.#open.get(input), this.#repeats.get(input)];
    if (message.is !== 'ended' && first !== undefined) {
      this.#repeats.delete(input);
      if (message.is === 'accepted' && message.id !== first && this.#recent.delete(input)) this.counts.doubled += 1;
      return null;
    }
    if (open === undefined) return null;
    if (message.is === 'ended') {
      this.counts[message.how] += 1;
      if (message.how === 'completed' && !open.wasInterrupted) this.latencies.push(now - open.sentAt);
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
    if (this.#recent.set(input, message.id).size > REPEATED_INPUTS) this.#recent.delete(this.#recent.keys().next().value!);
    return { do: 'await', input, id: message.id, ageMs: now - open.sentAt };
  }

  /** `reported`: a copy of `committed` from before the reading was requested. */
  reconcile(reported: ReadonlyMap<string, number>, { done }: Pick<Reading, 'done'>): void {
    const missing = done.reduce((sum, [agent, count]) => sum + Math.max(0, (reported.get(agent) ?? 0) - count), 0);
    this.#forgotten = Math.max(this.#forgotten, missing);
  }

  #committed(agent: string, id: string): void {
    const key = `${agent} ${id}`;
    if (this.#completions.some((seen) => seen.has(key))) this.counts.doubled += 1;
    else this.committed.set(agent, (this.committed.get(agent) ?? 0) + 1);
    if (this.#completions[0].add(key).size >= COMPLETIONS_KEPT) this.#completions = [new Set(), this.#completions[0]];
  }
}
