/**
 * The clients of the reference fleet, a sample application on which the simulation tests the
 * runtime. They make three kinds of request, record the replies, and finally check the fleet's
 * state against them.
 *
 * - Tasks and counter increments are resent until they are acknowledged.
 * - Registers are numbers with read, write and compare-and-set. Each client makes one request at a
 *   time, without retries.
 * - Cells are the entries of a last-writer-wins map that all hosts replicate. Each cell has one
 *   `Writer`, which writes the values 1, 2, 3 and so on, each to a random host.
 */
import { host as hostContracts } from '../../../core/contracts/index.ts';
import {
  type Id,
  type IdSource,
  idSource,
  type Millis,
  HighChurnMap,
  type Random,
} from '../../../core/kernel/index.ts';
import type { Bus } from '../../../core/ports/index.ts';
import { type Contract, type Envelope, makeEnvelope } from '../../../core/protocol/index.ts';
import {
  checkLinearizability,
  type Operation,
  type SequentialModel,
} from '../../../core/structures/index.ts';
import { EPOCH } from '../clock.ts';
import type { SimNetwork } from '../network.ts';
import type { Simulation } from '../simulation.ts';
import {
  Add,
  type RegisterReply,
  Answered,
  type Cell,
  CellSet,
  Change,
  type RegisterOperation,
  Read,
  Retry,
  SetCell,
  Submit,
} from './contracts.ts';
import type { FleetOptions } from './options.ts';
import type { ReportViolation } from './checkers.ts';

export const CALLERS = 4;
export const REGISTERS = 3;
export const CELLS = 3;
const RESEND_MS: Millis = 1500;
// After this timeout, the operation's result counts as unknown.
const REPLY_TIMEOUT_MS: Millis = 2500;
const LINEARIZABILITY_STEPS_MAX = 400_000;

interface Write {
  /**
   * The index in `Writer.writes` of the newest acknowledged write when this one was made, or -1.
   */
  readonly seen: number;
  answered: boolean;
}

/**
 * The only writer of one cell. `seen` is the index in `writes` of its newest acknowledged write, or
 * -1.
 */
interface Writer {
  readonly key: string;
  readonly writes: Write[];
  /**
   * The version of the last acknowledged write: a logical counter (`round`), and the host that made
   * the write (`by`).
   */
  version: { readonly round: number; readonly by: number };
  seen: number;
}

export class Callers {
  readonly #simulation: Simulation;
  readonly #options: FleetOptions;
  readonly #hosts: readonly string[];
  readonly #report: ReportViolation;
  readonly #random: Random;
  readonly #ids: IdSource = idSource('ca11e4000001', 1);
  readonly #buses: readonly Bus[];
  readonly #network: SimNetwork;
  /** Messages sent but not acknowledged, by id. */
  readonly #unacknowledged = new HighChurnMap<string, Envelope>();
  readonly #replyHandlers = new HighChurnMap<string, (data: unknown) => void>();
  readonly #history: Operation<RegisterOperation, RegisterReply>[] = [];
  readonly #writers: Writer[];
  readonly submitted: Set<string> = new Set();
  readonly acknowledged: Set<string> = new Set();
  /** The number of increments sent, by counter. */
  readonly added: Map<string, number> = new Map();
  /** The number of scheduled or unfinished operations. */
  #pendingOperations = 0;

  constructor(
    simulation: Simulation,
    options: FleetOptions,
    network: SimNetwork,
    hosts: readonly string[],
    report: ReportViolation,
  ) {
    this.#simulation = simulation;
    this.#options = options;
    this.#hosts = hosts;
    this.#report = report;
    this.#network = network;
    this.#random = simulation.random.stream('callers');
    this.#writers = Array.from({ length: CELLS }, (_, n) => ({
      key: `cell-${n}`,
      writes: [],
      version: { round: 0, by: 0 },
      seen: -1,
    }));
    this.#buses = Array.from({ length: CALLERS }, (_, n) => {
      const bus = network.port(callerAddress(n));
      bus.attach(callerAddress(n), (envelope) => this.#receive(envelope));
      return bus;
    });
    this.#plan();
  }

  /** True once every request has been sent and has been answered or has timed out. */
  get done(): boolean {
    return this.#pendingOperations === 0 && this.#unacknowledged.size === 0;
  }

  /**
   * Called when a host reports a message as durable or as a duplicate. If a client sent it (its
   * source starts with `agent:`), the acknowledgement travels back over the simulated network,
   * where it may be lost.
   */
  onAcknowledged(envelope: Envelope): void {
    if (!envelope.source.startsWith('agent:')) return;
    this.#network.carry(
      envelope.audience,
      sourceAddress(envelope),
      (id) => this.#onAck(id),
      envelope.id,
    );
  }

  /** Called when a host permanently rejects a message. */
  onRefused(envelope: Envelope): void {
    if (!envelope.source.startsWith('agent:')) return;
    this.#network.carry(
      envelope.audience,
      sourceAddress(envelope),
      (id) => this.#unacknowledged.delete(id),
      envelope.id,
    );
  }

  /** Asks a host to retry one of its dead letters. */
  retryLetter(host: number, key: string): void {
    this.#sendReliably(
      0,
      hostContracts.RetryDead,
      { key },
      this.#hosts[host]!,
      `${key}/retry/${this.#ids.next()}`,
    );
  }

  retry(task: string): void {
    this.#sendReliably(
      0,
      Retry,
      { task },
      this.#hosts[taskHostIndex(task, this.#hosts.length)]!,
      `${task}/retry/${this.#ids.next()}`,
    );
  }

  /**
   * Checks the final state against the replies that the clients received: each cell must have a
   * possible value, and the history of each register must be linearizable.
   */
  end(cells: ReadonlyMap<string, number>): void {
    for (const { key, writes } of this.#writers) this.#checkCell(key, writes, cells.get(key) ?? 0);
    const verdict = checkLinearizability(REGISTER_MODEL, this.#history, LINEARIZABILITY_STEPS_MAX);
    if (verdict.verdict === 'ok') return;
    const what =
      verdict.verdict === 'unknown'
        ? `not decided for ${verdict.parts.join(' ')}`
        : verdict.violation.part;
    this.#report('linearizable', what);
  }

  /**
   * Checks a cell's final value, `found`. Write n stores the value n, counted from 1, and 0 means
   * unset. The cell may hold:
   * - the last acknowledged write, or a later one;
   * - an earlier write that was never acknowledged, because such a write may take effect at any
   *   time.
   */
  #checkCell(key: string, writes: readonly Write[], found: number): void {
    const last = writes.findLastIndex(({ answered }) => answered) + 1;
    if (last === 0 || found >= last) return;
    if (found > 0 && !writes[found - 1]!.answered) return;
    const seen = writes[last - 1]!.seen + 1;
    this.#report(
      'converged',
      `${key} holds write ${found}, but the acknowledged write ${last} was made after seeing ${seen}`,
    );
  }

  /**
   * Schedules all requests. Tasks and increments fall at random times in `storm`, the period in
   * which faults are injected.
   */
  #plan(): void {
    const { tasks, adds, storm, riskyShare } = this.#options;
    const { timeline } = this.#simulation;
    const random = this.#random.stream('plan');
    const last = Math.max(1, Math.floor(storm * 0.9));
    const scheduleAtRandom = (run: () => void): void => {
      this.#pendingOperations += 1;
      timeline.after(200 + random.below(last), () => {
        this.#pendingOperations -= 1;
        run();
      });
    };
    for (let n = 0; n < tasks; n++) {
      const data = { task: `task-${n}`, cell: random.below(16), risky: random.chance(riskyShare) };
      scheduleAtRandom(() => this.#submit(n % CALLERS, data));
    }
    for (let n = 0; n < adds; n++) {
      const key = `tally-${n % 3}`;
      scheduleAtRandom(() => this.#add(n % CALLERS, key));
    }
    for (let caller = 0; caller < CALLERS; caller++) {
      this.#operate(caller, this.#options.operations);
    }
    for (const writer of this.#writers) this.#write(writer, this.#options.writes);
  }

  #submit(caller: number, data: { task: string; cell: number; risky: boolean }): void {
    this.submitted.add(data.task);
    this.#sendReliably(
      caller,
      Submit,
      data,
      this.#hosts[taskHostIndex(data.task, this.#hosts.length)]!,
      data.task,
    );
  }

  #add(caller: number, key: string): void {
    this.added.set(key, (this.added.get(key) ?? 0) + 1);
    this.#sendReliably(caller, Add, { key }, this.#hosts[0]!, `${key}/${this.added.get(key)}`);
  }

  /** Sends a message repeatedly, with one idempotency key, until it is acknowledged. */
  #sendReliably<T>(
    caller: number,
    contract: Contract<T>,
    data: T,
    audience: string,
    idempotencyKey: string,
  ): void {
    const envelope = this.#envelope(caller, contract, data, audience, idempotencyKey);
    this.#unacknowledged.set(envelope.id, envelope);
    this.#resend(caller, envelope);
  }

  #resend(caller: number, envelope: Envelope): void {
    if (!this.#unacknowledged.has(envelope.id)) return;
    this.#buses[caller]!.send(envelope);
    this.#simulation.timeline.after(RESEND_MS, () => this.#resend(caller, envelope));
  }

  #onAck(id: Id): void {
    const envelope = this.#unacknowledged.get(id);
    if (envelope === undefined) return;
    this.#unacknowledged.delete(id);
    if (envelope.type === Submit.type) {
      this.acknowledged.add((envelope.data as { task: string }).task);
    }
  }

  #receive({ type, data }: Envelope): boolean {
    const key =
      type === Answered.type
        ? (data as RegisterReply).op
        : type === CellSet.type
          ? cellName(data as Cell)
          : '';
    const onReply = this.#replyHandlers.get(key);
    if (onReply !== undefined) {
      this.#replyHandlers.delete(key);
      onReply(data);
    }
    return true;
  }

  /** Waits for a reply, with a timeout. */
  #await(key: string, onReply: (data: unknown) => void, onTimeout: () => void): void {
    this.#replyHandlers.set(key, onReply);
    this.#simulation.timeline.after(REPLY_TIMEOUT_MS, () => {
      if (this.#replyHandlers.delete(key)) onTimeout();
    });
  }

  /**
   * Performs a client's remaining register operations one after another, and records each for the
   * linearizability check.
   */
  #operate(caller: number, remaining: number): void {
    if (remaining === 0) return;
    const random = this.#random.stream(`operation ${caller} ${remaining}`);
    const { timeline } = this.#simulation;
    this.#pendingOperations += 1;
    timeline.after(50 + random.below(1500), () => {
      const register = random.below(REGISTERS);
      const op = `${caller}/${remaining}`;
      const value = 1 + random.below(5);
      const expected = random.below(6);
      const does = (['read', 'write', 'cas', 'read'] as const)[random.below(4)]!;
      const input: RegisterOperation = {
        op,
        register: `r${register}`,
        does,
        value,
        expected,
        caller: callerAddress(caller),
      };
      const calledAt = timeline.now;
      const next = (returned: Operation<RegisterOperation, RegisterReply>['returned']): void => {
        this.#pendingOperations -= 1;
        this.#history.push({ client: caller, input, calledAt, returned });
        this.#operate(caller, remaining - 1);
      };
      this.#await(
        op,
        (data) => next({ at: timeline.now, output: data as RegisterReply }),
        () => next(null),
      );
      const contract = does === 'read' ? Read : Change;
      const audience = this.#hosts[register % this.#hosts.length]!;
      this.#buses[caller]!.send(this.#envelope(caller, contract, input, audience, op));
    });
  }

  /**
   * Performs the remaining writes one after another, each carrying the version of the last
   * acknowledged one.
   */
  #write(writer: Writer, remaining: number): void {
    if (remaining === 0) return;
    const random = this.#random.stream(`${writer.key} ${remaining}`);
    this.#pendingOperations += 1;
    // Every second write follows the previous one almost at once. It may then reach a host whose
    // clock is behind, which must still treat it as newer.
    const pause = remaining % 2 === 0 ? 20 + random.below(100) : 100 + random.below(2500);
    this.#simulation.timeline.after(pause, () => {
      const write: Write = { seen: writer.seen, answered: false };
      writer.writes.push(write);
      const value = writer.writes.length;
      const data = { key: writer.key, ...writer.version, value, caller: callerAddress(0) };
      this.#await(
        `${writer.key}/${value}`,
        (cell) => {
          this.#pendingOperations -= 1;
          const { round, by } = cell as Cell;
          write.answered = true;
          writer.version = { round, by };
          writer.seen = value - 1;
          this.#write(writer, remaining - 1);
        },
        () => {
          this.#pendingOperations -= 1;
          this.#write(writer, remaining - 1);
        },
      );
      this.#buses[0]!.send(
        this.#envelope(
          0,
          SetCell,
          data,
          this.#hosts[random.below(this.#hosts.length)]!,
          `${writer.key}/${value}`,
        ),
      );
    });
  }

  #envelope<T>(
    caller: number,
    contract: Contract<T>,
    data: T,
    audience: string,
    idempotencyKey: string,
  ): Envelope<T> {
    const time = this.#simulation.now + EPOCH;
    const source = `agent:fleet/caller-${caller}`;
    return makeEnvelope(contract, data, {
      id: this.#ids.next(),
      source,
      time,
      subject: 'call',
      audience,
      idempotencyKey,
    });
  }
}

/**
 * How a register behaves without concurrency, for the linearizability check. `part` lets each
 * register be checked separately. `step` returns the register's next value, or undefined if
 * `answer` is impossible in this state. `answer` has the value from before the operation, and is
 * null after a timeout.
 */
const REGISTER_MODEL: SequentialModel<number, RegisterOperation, RegisterReply> = {
  initial: 0,
  identity: (state) => state,
  part: ({ register }) => register,
  isRead: ({ does }, { ok }) => does === 'read' || !ok,
  step: (state, { does, value, expected }, answer) => {
    if (answer !== null && answer.value !== state) return undefined;
    if (does === 'read') return state;
    const ok = does === 'write' || state === expected;
    if (answer !== null && answer.ok !== ok) return undefined;
    return ok ? value : state;
  },
};

function callerAddress(caller: number): string {
  return `caller:${caller}`;
}

function sourceAddress({ source }: Envelope): string {
  return `caller:${source.slice(source.lastIndexOf('-') + 1)}`;
}

function cellName({ key, value }: Cell): string {
  return `${key}/${value}`;
}

/** Returns the host that owns a task. Tasks are spread over all hosts. */
export function taskHostIndex(task: string, hosts: number): number {
  return Number(task.slice(task.indexOf('-') + 1)) % hosts;
}
