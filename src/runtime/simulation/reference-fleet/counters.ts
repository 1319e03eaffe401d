/**
 * The counters actor of the reference fleet, a sample application on which the simulation tests the
 * runtime. Each of its durable tables exercises a guarantee:
 *
 * - `tally`: counters that rely on idempotency keys to count each `Add` once.
 * - `register`: numbers that clients read, write and compare-and-set.
 * - `paid`: the number of payments per task.
 * - `sent` and `taken`: how many entries of a numbered stream this host has sent to the next host,
 *   and has processed from the previous one. Each entry (`Step`) must be processed once and in
 *   order, and `Stepped` acknowledges it. The acknowledged position is kept only in memory.
 */
import type { Millis } from '../../../core/kernel/index.ts';
import type {
  Context,
  Effects,
  Actor,
  ActorInput,
  StoredRecord,
} from '../../../core/ports/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import {
  Add,
  Answered,
  Change,
  type RegisterOperation,
  Pay,
  type Payment,
  type Progress,
  Read,
  Step,
  Stepped,
} from './contracts.ts';
import type { FleetShape } from './dispatcher.ts';

const STREAM = 'stream';
const STREAM_EVERY: Millis = 1500;
// The most unacknowledged entries in flight. It is above 1, so that losing one entry makes the rest
// arrive out of order.
const WINDOW = 8;

export interface CountersView {
  readonly tallies: ReadonlyMap<string, number>;
  readonly sent: number;
  /** The number of stream entries processed, by sending host. */
  readonly taken: ReadonlyMap<number, number>;
  /** How often each task was paid here. */
  readonly paid: ReadonlyMap<string, number>;
}

export class Counters implements Actor {
  readonly name = 'counters';
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [Add, Change, Read, Step, Stepped, Pay];
  readonly #shape: FleetShape;
  readonly #entriesMax: number;
  readonly #tallies = new Map<string, number>();
  readonly #registers = new Map<string, number>();
  readonly #taken = new Map<number, number>();
  readonly #paid = new Map<string, number>();
  #sent = 0;
  #acknowledged = 0;

  /** `entriesMax` is the length of the stream. */
  constructor(shape: FleetShape, entriesMax: number) {
    this.#shape = shape;
    this.#entriesMax = entriesMax;
  }

  load(records: Iterable<StoredRecord>, now: Millis, out: Effects): void {
    for (const { table, key, value } of records) {
      const number = value as number;
      if (table === 'tally') this.#tallies.set(key, number);
      else if (table === 'register') this.#registers.set(key, number);
      else if (table === 'paid') this.#paid.set(key, number);
      else if (table === 'taken') this.#taken.set(Number(key), number);
      else this.#sent = number;
    }
    out.timer(STREAM, now + STREAM_EVERY);
  }

  handle(input: ActorInput, { now }: Context, out: Effects): void {
    if (input.kind === 'timer') return this.#stream(now, out);
    if (input.kind === 'activity') return;
    const { type, data } = input.envelope;
    switch (type) {
      case Add.type: {
        const { key } = data as { key: string };
        const tally = (this.#tallies.get(key) ?? 0) + 1;
        this.#tallies.set(key, tally);
        return out.put('tally', key, tally);
      }
      case Pay.type: {
        const { task } = data as Payment;
        const times = (this.#paid.get(task) ?? 0) + 1;
        this.#paid.set(task, times);
        return out.put('paid', task, times);
      }
      case Change.type:
      case Read.type:
        return this.#operate(data as RegisterOperation, out);
      case Step.type:
        return this.#receiveEntry(data as Progress, out);
      case Stepped.type:
        this.#acknowledged = Math.max(this.#acknowledged, (data as Progress).number);
    }
  }

  query(): CountersView {
    return { tallies: this.#tallies, sent: this.#sent, taken: this.#taken, paid: this.#paid };
  }

  #operate({ op, register, does, value, expected, caller }: RegisterOperation, out: Effects): void {
    const current = this.#registers.get(register) ?? 0;
    const ok = does !== 'cas' || current === expected;
    if (does !== 'read' && ok) {
      this.#registers.set(register, value);
      out.put('register', register, value);
    }
    out.send({
      contract: Answered,
      data: { op, ok, value: current },
      audience: caller,
      subject: register,
      ttl: 5000,
    });
  }

  /** Adds one entry to the stream, and resends all that the receiver has not acknowledged. */
  #stream(now: Millis, out: Effects): void {
    const { hosts, me } = this.#shape;
    if (this.#sent < this.#entriesMax && this.#sent - this.#acknowledged < WINDOW) {
      this.#sent += 1;
      out.put('sent', 'all', this.#sent);
    }
    for (let number = this.#acknowledged + 1; number <= this.#sent; number++) {
      out.send({
        contract: Step,
        data: { from: me, number },
        audience: hosts[(me + 1) % hosts.length]!,
        subject: STREAM,
        priority: 2,
        ttl: 5000,
      });
    }
    if (this.#acknowledged < this.#entriesMax) out.timer(STREAM, now + STREAM_EVERY);
  }

  #receiveEntry({ from, number }: Progress, out: Effects): void {
    const taken = this.#taken.get(from) ?? 0;
    if (number === taken + 1) {
      this.#taken.set(from, number);
      out.put('taken', String(from), number);
    }
    // Acknowledges the last entry processed in order. A repeated or early entry was ignored above.
    const data = { from, number: Math.max(taken, number === taken + 1 ? number : 0) };
    out.send({
      contract: Stepped,
      data,
      audience: this.#shape.hosts[from]!,
      subject: STREAM,
      priority: 2,
      ttl: 5000,
    });
  }
}
