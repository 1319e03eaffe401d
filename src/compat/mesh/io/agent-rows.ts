/**
 * Runs the agents of one mesh host thread as rows of typed arrays, so that an idle agent needs no object, promise or timer. An
 * agent prepares for an operation by doing synthetic work or calling the default export of the user's module. It is then "parked"
 * until the "gate", a separate thread, commits it at the target time T. Reports to the coordinator are batched, and work runs in
 * slices of 1 ms. Modules with their own `commit` are run by `TwoPhase` instead.
 *
 *   prepare ─▶ waiting ─▶ at work ─▶ parked ─┄ T ┄─▶ committed
 *                 └──────────┴──────────┴─ halted ─▶ stopped, even if the halt ends before T
 *
 * Terms:
 *   slot      An invited agent's part in an operation. That agent is the slot's "owner", and a "standby" agent may fill in.
 *   table     One operation's rows on this host, with one row per instructed agent.
 *   job       A row whose work is in progress. Jobs have reusable numbers.
 *   context   A hash of the broadcasts that an agent has received. A broadcast "builds on" the context before it.
 *   conflict  An agent's report that it cannot take part, because its call failed or its context differs.
 *   probe     An operation that only measures latency and calls no user code.
 *
 * A dead or halted agent sends no report, which its coordinator notices.
 */
import { mesh } from '../../../core/contracts/index.ts';
import { TimingWheel } from '../../../core/structures/index.ts';
import type { AgentColumns } from './agent-columns.ts';
import { type AnswerBatch, answerDigest, type AgentRefusal, errorToConflict } from './answers.ts';
import {
  buildsOn,
  contextText,
  divergenceConflict,
  type DecodedBroadcast,
  decodeBroadcast,
  isProbe,
  payloadText,
} from './context.ts';
import type { Deliveries } from './deliveries.ts';
import { commitParked, COMMITTED, type GateOrder, PARKED } from './gate.ts';
import { Cancelled, type WorkInProgress, type ModuleCalls } from './module-calls.ts';
import { decodeRuns, conflictReports, REPORTED_AT_ONCE, type HostReport, TICK_MS } from './reports.ts';
import type { Work } from './work.ts';

const SLICE_MS = 1;
/** The number of agents that are started between two reads of the clock. With the simplest work, they take 10 microseconds. */
const AGENTS_PER_CLOCK_READ = 256;
/** If the gate has not fired this long after T, this thread commits instead. A healthy gate fires within 1 ms. */
const GATE_LATE_MS = 5;
/** The most agents at work at once. Further ones wait in order. */
const JOBS_MAX = 65_536;
/** A call may run for this long after the window around T has closed. */
const OVERTIME_MS = 1_000;
/** The most active tables. An operation starts with one, and gets more if agents that are instructed later do not fit in it. */
const TABLES_MAX = 1_024;
const TABLE_ROWS_MIN = 1_024;
/** Row states. `PARKED` and `COMMITTED` are defined in `gate.ts`. */
const WAITING = 0;
const AT_WORK = 3;
/** The agent reported a conflict and will not commit. */
const CONFLICT_REPORTED = 4;
/** The row was cancelled, because another agent commits for its slot. */
const STANDS_DOWN = 5;
/** The agent has committed, and that has been reported. */
const COMMIT_REPORTED = 6;
/** The agent was halted or restarted in the meantime. */
const STOPPED = 7;
/** The number of finished tables kept, so that their reports can be resent. */
const FINISHED_MAX = 8;
/**
 * A host's clock error bound, in microseconds. It is small because all threads of a machine read the same clock, so the only
 * error is the time to pass on a reading.
 */
export const BOUND_US = 50;

export interface RowsOptions {
  /** The numbers of this host's agents, in the order that heartbeats use. */
  readonly agents: Uint32Array;
  readonly columns: AgentColumns;
  readonly work: Pick<Work, 'ms'>;
  /** Null for synthetic agents. */
  readonly module: { readonly calls: ModuleCalls; readonly deliveries: Deliveries } | null;
  /** Receives the full answers before the report that summarizes them is sent. */
  readonly onAnswers: (batch: AnswerBatch) => void;
  /** The number of commits in progress, shared with the gate so that a halt can wait for them. */
  readonly committing: Int32Array;
  /** Returns host time in fractional milliseconds. */
  readonly now: () => number;
  /** Sends a report to the coordinator. */
  readonly say: (message: HostReport) => void;
  readonly gate: { arm(order: GateOrder): void; disarm(id: number): void };
  /** Schedules `turn` to run soon, once per call. */
  readonly soon: (turn: () => void) => void;
  readonly later: (turn: () => void, ms: number) => void;
  /** The machine's monotonic time minus host time. The gate needs it, because it uses the monotonic clock. */
  readonly machineAhead: () => number;
}

/**
 * The agents instructed to prepare for one operation. Each row pairs an `agent` with the `owner` of its slot, which is another
 * agent if it is a standby.
 */
interface Table {
  readonly id: number;
  readonly operation: string;
  readonly verb: string;
  readonly payload: unknown;
  /** For a broadcast to all agents: its texts, and the contexts before and after it. Null for any other operation. */
  readonly told: DecodedBroadcast | null;
  readonly weight: number;
  readonly windowMs: number;
  /** True if the operation has no T, so that an agent commits as soon as it is ready. */
  readonly isImmediate: boolean;
  /** Whether its agents call the user's module. */
  readonly isCalling: boolean;
  /** The address that receives the reports. */
  readonly to: string;
  readonly agent: Uint32Array;
  readonly owner: Uint32Array;
  /** By row: when the instruction arrived. `forwardUs` is how long it took to arrive, in microseconds. */
  readonly heardAt: Float64Array;
  readonly forwardUs: Int32Array;
  /** The state of each row. `agent`, `state` and `offUs` (the commit's offset from T) are shared with the gate. */
  readonly state: Uint8Array;
  readonly offUs: Int32Array;
  size: number;
  /** The next row that has not started. */
  next: number;
  /** The number of rows at work. */
  open: number;
  /** Increases each time that T (`target`) is postponed. */
  epoch: number;
  target: number;
  /** Whether the commit at T has happened, or there is no T. Rows that are parked afterwards are committed by this thread. */
  hasFired: boolean;
  /** Whether the table has finished or was aborted. */
  isOver: boolean;
  /**
   * Maps `owner * 2 ** 20 + agent` to its row. It is needed only for cancelling rows (`#standDown`), and is built on first use.
   */
  rows: Map<number, number> | null;
  /** Prepared rows that have not been reported yet. `late` has the rows that were parked after the gate fired. */
  ready: {
    readonly row: number;
    readonly waitUs: number;
    readonly serviceUs: number;
    readonly answer: string;
    readonly conflict: AgentRefusal | null;
  }[];
  late: number[];
}

export class AgentRows {
  agents: Uint32Array;
  /**
   * The shared `AgentColumns`, by agent number. `held` marks halted agents, `done` counts commits, and `depth` is the queue
   * depth.
   */
  readonly alive: Uint8Array;
  readonly held: Uint8Array;
  readonly context: Uint32Array;
  readonly done: Uint32Array;
  readonly depth: Uint16Array;
  readonly #options: RowsOptions;
  readonly #tables = new Map<number, Table>();
  readonly #finished: Table[] = [];
  readonly #queue: Table[] = [];
  readonly #timers: TimingWheel;
  /** By job number: the job's table, row and start time. `#free` has the numbers that can be reused. */
  readonly #jobTable: (Table | null)[] = [];
  readonly #jobRow = new Uint32Array(JOBS_MAX);
  readonly #jobSince = new Float64Array(JOBS_MAX);
  readonly #free: number[] = [];
  readonly #unreported = new Set<Table>();
  #jobNumbersUsed = 0;
  #ids = 0;
  #isSliceScheduled = false;
  #isReportScheduled = false;
  #wakeAt = Infinity;

  constructor(options: RowsOptions) {
    this.#options = options;
    this.#timers = new TimingWheel(JOBS_MAX, options.now());
    this.agents = options.agents;
    ({ alive: this.alive, held: this.held, context: this.context, done: this.done, depth: this.depth } = options.columns);
    // If this thread replaces one that died, the work in progress and the module's memory were lost with that thread.
    for (const agent of options.agents) this.depth[agent] = 0;
    if (options.module !== null) this.#resetContexts(options.agents);
  }

  /** Replaces this host's set of agents, and starts the new ones. */
  adopt(agents: Uint32Array): void {
    const known = new Set(this.agents);
    const fresh = agents.filter((agent) => !known.has(agent));
    for (const agent of fresh) this.alive[agent] = 1;
    if (this.#options.module !== null) this.#resetContexts(fresh);
    this.agents = agents;
  }

  /** Resets these agents to an empty context, as if they had received no broadcast. */
  #resetContexts(agents: Iterable<number>): void {
    for (const agent of agents) {
      this.context[agent] = 0;
      this.#options.module?.deliveries.tracker.forget(agent);
    }
  }

  /**
   * Queues agents to prepare. Returns false if the host has too many operations; the agents then stay silent, and standbys take
   * over.
   */
  prepare(message: mesh.Prepare, to: string, heardAt: number): boolean {
    const agents = decodeRuns(message.runs);
    const table = this.#tableFor(message, to, agents.length);
    if (table === null) return false;
    const forwardUs = Math.round((heardAt - message.sent) * 1_000);
    const from = table.size;
    table.agent.set(agents, from);
    table.owner.set(message.stands_for ?? agents, from);
    table.heardAt.fill(heardAt, from, from + agents.length);
    table.forwardUs.fill(forwardUs, from, from + agents.length);
    table.size += agents.length;
    table.rows = null;
    for (const agent of agents) this.depth[agent]! += 1;
    if (!this.#queue.includes(table)) this.#queue.push(table);
    this.#scheduleSlice();
    return true;
  }

  /** Applies the coordinator's decision to postpone T (`SLIDE`), abort the operation, or cancel some agents (`STAND_DOWN`). */
  retime(message: mesh.Retime): void {
    for (const table of this.#tables.values()) {
      if (table.operation !== message.operation || table.isOver) continue;
      if (message.action === 'SLIDE') {
        if (message.epoch <= table.epoch || table.hasFired) continue;
        table.epoch = message.epoch;
        table.target = message.target;
        this.#arm(table);
      } else if (message.action === 'ABORT') {
        this.#endTable(table);
      } else if (message.action === 'STAND_DOWN') {
        this.#standDown(table, message);
      }
    }
    if (message.action === 'ABORT') {
      this.#options.module?.calls.cancel(({ operation }) => operation === message.operation, 'the operation has ended');
    }
  }

  /** Called when the gate has committed a table's parked rows. */
  fired(id: number): void {
    const table = this.#tables.get(id);
    if (table === undefined || table.isOver) return;
    table.hasFired = true;
    const committed: number[] = [];
    // Skip the agents that died while the gate waited, because the gate does not know about that.
    for (let row = 0; row < table.size; row++) {
      if (table.state[row] === COMMITTED && this.alive[table.agent[row]!] === 1) committed.push(row);
      else if (table.state[row] === PARKED) table.late.push(row); // it became ready just after the gate had passed
    }
    this.#reportPrepared(table); // a prepare must be reported before its commit
    this.#completeCommits(table, committed);
    this.#endIfDone(table);
  }

  /**
   * Restarts the listed agents that are dead or, with `reload`, all listed agents. Returns the restarted agents. They start with
   * an empty context rather than their peers', because they have not processed the broadcasts that their peers have.
   */
  restore({ agents, reload = false }: mesh.Restore): ReadonlySet<number> {
    // Without `reload`, live agents are skipped. That includes all agents of a restarted thread, which the constructor has reset.
    const restarted = new Set(agents.filter((agent) => reload || this.alive[agent] === 0));
    this.drop((agent) => restarted.has(agent));
    for (const agent of restarted) this.alive[agent] = 1;
    this.#resetContexts(restarted);
    return restarted;
  }

  /** Discards the work in progress of the matching agents. */
  drop(isTarget: (agent: number) => boolean): void {
    for (const table of this.#tables.values()) {
      for (let row = 0; row < table.size; row++) {
        if (!isTarget(table.agent[row]!)) continue;
        // Compare-and-swap, so that a commit that the gate is making right now is not undone.
        for (const from of [WAITING, AT_WORK, PARKED]) Atomics.compareExchange(table.state, row, from, STOPPED);
      }
    }
  }

  /** Whether the row's agent is dead or halted, or has been since it was instructed. */
  #isStopped({ agent: agents, state }: Table, row: number): boolean {
    const agent = agents[row]!;
    return this.alive[agent] === 0 || this.held[agent] !== 0 || state[row] === STOPPED;
  }

  /** Returns the work in progress, longest-running first. */
  inHand(max: number): readonly WorkInProgress[] {
    if (this.#options.module !== null) return this.#options.module.calls.inHand(max);
    const now = this.#options.now();
    const jobs: number[] = [];
    for (let job = 0; job < this.#jobNumbersUsed; job++) if (this.#jobTable[job] !== null) jobs.push(job);
    jobs.sort((a, b) => this.#jobSince[a]! - this.#jobSince[b]!);
    return jobs.slice(0, max).map((job) => {
      const { operation, payload, agent } = this.#jobTable[job]!;
      return {
        agent: agent[this.#jobRow[job]!]!,
        operation,
        text: payloadText(payload),
        waitingOn: 'its own work',
        sinceMs: now - this.#jobSince[job]!,
      };
    });
  }

  /** Returns a table of the operation with room for `rows` more rows, creating one if needed. Returns null at `TABLES_MAX`. */
  #tableFor(message: mesh.Prepare, to: string, rows: number): Table | null {
    const { operation, verb, payload, weight, epoch, target } = message;
    const isImmediate = message.timing === 'at-once';
    let capacity = Math.max(TABLE_ROWS_MIN, Math.ceil(1.5 * rows)); // spare rows for later agents and for standbys
    for (const table of this.#tables.values()) {
      if (table.operation !== operation || table.isOver) continue;
      if (table.size + rows <= table.agent.length) return table;
      capacity = Math.max(capacity, 2 * table.agent.length); // grow geometrically, because each table costs the gate a timer
    }
    if (this.#tables.size >= TABLES_MAX) return null;
    // The columns that the gate shares are in one buffer, at 9 bytes per row: `agent` (4), `offUs` (4) and `state` (1). `state`
    // comes last, because the others need four-byte alignment.
    const shared = new SharedArrayBuffer(capacity * 9);
    const table: Table = {
      id: (this.#ids += 1),
      operation,
      verb,
      payload,
      told: verb === 'sync' ? decodeBroadcast(payload) : null,
      weight,
      windowMs: message.window_ms,
      isImmediate,
      isCalling: this.#options.module !== null && !isProbe(payload),
      to,
      epoch,
      target,
      agent: new Uint32Array(shared, 0, capacity),
      owner: new Uint32Array(capacity),
      heardAt: new Float64Array(capacity),
      forwardUs: new Int32Array(capacity),
      offUs: new Int32Array(shared, capacity * 4, capacity),
      state: new Uint8Array(shared, capacity * 8),
      size: 0,
      next: 0,
      open: 0,
      hasFired: isImmediate,
      isOver: false,
      rows: null,
      ready: [],
      late: [],
    };
    this.#tables.set(table.id, table);
    if (!isImmediate) this.#arm(table);
    return table;
  }

  #arm(table: Table): void {
    const { id, target, agent, state, offUs } = table;
    const { gate, later, machineAhead, now } = this.#options;
    gate.arm({ id, at: target + machineAhead(), agent, state, offUs });
    later(() => this.#commitIfGateIsLate(table), Math.max(0, target + GATE_LATE_MS - now()));
  }

  /**
   * Commits the parked rows on this thread if the gate is late. That can happen on a machine with shared cores, which may stall
   * the gate's core for 100 ms.
   */
  #commitIfGateIsLate(table: Table): void {
    const { committing, now } = this.#options;
    if (table.hasFired || table.isOver || now() < table.target) return;
    Atomics.add(committing, 0, 1);
    commitParked(table, this.held, () => Math.round((now() - table.target) * 1_000));
    this.fired(table.id);
    Atomics.sub(committing, 0, 1);
  }

  #scheduleSlice(): void {
    if (this.#isSliceScheduled) return;
    this.#isSliceScheduled = true;
    this.#options.soon(() => {
      this.#isSliceScheduled = false;
      this.#runSlice();
    });
  }

  /** Runs one slice: first the timers that are due, then agents that have not started. */
  #runSlice(): void {
    const { now } = this.#options;
    const until = now() + SLICE_MS;
    this.#timers.advance(now(), (job) => this.#finishJob(job, null, null));
    let hasFreeJob = true;
    while (hasFreeJob && this.#queue.length > 0 && now() < until) {
      const table = this.#queue[0]!;
      const atOnce = table.isCalling ? 1 : AGENTS_PER_CLOCK_READ;
      for (let i = 0; hasFreeJob && i < atOnce && table.next < table.size && !table.isOver; i++) {
        hasFreeJob = this.#startRow(table, table.next);
        if (hasFreeJob) table.next += 1;
      }
      if (table.next < table.size && !table.isOver) continue;
      this.#queue.shift();
      this.#scheduleReport(table);
    }
    // Without a free job number, the next job that finishes resumes the queue.
    if (hasFreeJob && this.#queue.length > 0) this.#scheduleSlice();
    this.#wake();
  }

  /** Starts a row's work. Returns false if `JOBS_MAX` jobs are already running. */
  #startRow(table: Table, row: number): boolean {
    const agent = table.agent[row]!;
    // A broadcast is delivered however late; other work is not started after its time limit.
    if (table.isCalling && table.told === null && this.#options.now() >= callDeadline(table)) table.state[row] = STOPPED;
    if (this.#isStopped(table, row)) {
      this.depth[agent]! -= 1;
      return true;
    }
    const { work, now } = this.#options;
    if (table.told !== null && !buildsOn(table.told, this.context[agent]!)) {
      // The broadcast does not build on the agent's context. If the agent already has this broadcast, it is a duplicate and the
      // agent is ready. Any other context is a conflict.
      const isKnown = this.context[agent] === table.told.after;
      this.#markReady(table, row, 0, 0, '', isKnown ? null : divergenceConflict(table.told, this.context[agent]!));
      return true;
    }
    const workMs = work.ms(agent, table.weight);
    if (workMs === 0 && !table.isCalling) {
      this.#markReady(table, row, 0, 0, this.#syntheticAnswer(table, agent), null);
      return true;
    }
    const job = this.#free.pop() ?? (this.#jobNumbersUsed < JOBS_MAX ? this.#jobNumbersUsed++ : -1);
    if (job === -1) return false;
    this.#jobTable[job] = table;
    this.#jobRow[job] = row;
    this.#jobSince[job] = now();
    table.state[row] = AT_WORK;
    table.open += 1;
    if (table.isCalling) this.#call(job, table, row);
    else this.#timers.arm(job, now() + workMs);
    return true;
  }

  #call(job: number, table: Table, row: number): void {
    const { module, say } = this.#options;
    const { operation, verb, payload, told, to } = table;
    const agent = table.agent[row]!;
    const finish = (answer: string, conflict: AgentRefusal | null): void => {
      this.#finishJob(job, answer, conflict);
      this.#scheduleSlice();
    };
    module!.deliveries
      .deliver({
        agent,
        operation,
        verb,
        payload,
        told,
        context: this.context[agent]!,
        at: table.isImmediate ? null : table.target,
        deadline: () => callDeadline(table),
        // A replay of missed broadcasts (`isAgain`) stops when its operation ends. A new broadcast is still delivered.
        isStopped: () => (table.isOver && told?.isAgain === true) || this.#isStopped(table, row),
        onSkipped: (error, text, context) =>
          conflictReports(operation, to, [{ agent, context, ...errorToConflict(error, text) }]).forEach(say),
      })
      .then(
        (answer) => finish(answer, null),
        (error: unknown) => {
          if (error instanceof Cancelled) table.state[row] = STOPPED;
          finish('', errorToConflict(error, payloadText(payload)));
        },
      );
  }

  /** Ends a job and marks its row as ready. `answer` is null for synthetic work, and `conflict` is set if the call failed. */
  #finishJob(job: number, answer: string | null, conflict: AgentRefusal | null): void {
    const table = this.#jobTable[job]!;
    const row = this.#jobRow[job]!;
    const since = this.#jobSince[job]!;
    this.#jobTable[job] = null;
    this.#free.push(job);
    table.open -= 1;
    const agent = table.agent[row]!;
    if (table.isOver || this.#isStopped(table, row)) {
      this.depth[agent] = Math.max(0, this.depth[agent]! - 1);
      return this.#scheduleReport(table); // it may have been the table's last open row
    }
    const wait = Math.max(0, Math.round((since - table.heardAt[row]!) * 1_000));
    const service = Math.max(0, Math.round((this.#options.now() - since) * 1_000));
    this.#markReady(table, row, wait, service, answer ?? this.#syntheticAnswer(table, agent), conflict);
    this.#scheduleReport(table);
  }

  #markReady(table: Table, row: number, waitUs: number, serviceUs: number, answer: string, conflict: AgentRefusal | null): void {
    this.depth[table.agent[row]!]! -= 1;
    table.ready.push({ row, waitUs, serviceUs, answer, conflict });
    if (conflict !== null) {
      table.state[row] = CONFLICT_REPORTED;
    } else if (table.state[row] !== STANDS_DOWN) {
      table.state[row] = PARKED;
      if (table.hasFired) table.late.push(row);
    }
    if (table.ready.length >= REPORTED_AT_ONCE) this.#reportPrepared(table);
  }

  /** A synthetic agent answers a question with its context hash. */
  #syntheticAnswer({ verb, payload }: Table, agent: number): string {
    return verb === 'observe' && !isProbe(payload) ? contextText(this.context[agent]!) : '';
  }

  #scheduleReport(table: Table): void {
    this.#unreported.add(table);
    if (this.#isReportScheduled) return;
    this.#isReportScheduled = true;
    this.#options.later(() => {
      this.#isReportScheduled = false;
      const unreported = [...this.#unreported];
      this.#unreported.clear();
      for (const each of unreported) {
        this.#reportPrepared(each);
        this.#endIfDone(each);
      }
    }, TICK_MS);
  }

  /** Reports the table's newly prepared rows, then commits the rows that were parked after the gate fired. */
  #reportPrepared(table: Table): void {
    if (table.isOver) return;
    const { operation, epoch, to } = table;
    for (let from = 0; from < table.ready.length; from += REPORTED_AT_ONCE) {
      const part = table.ready.slice(from, from + REPORTED_AT_ONCE);
      const rows = part.map(({ row }) => row);
      const conflicts = part.flatMap(({ conflict }, i) => (conflict === null ? [] : [i]));
      const data: mesh.Prepared = {
        operation,
        epoch,
        ...slotFields(table, rows),
        forward_us: rows.map((row) => table.forwardUs[row]!),
        bound_us: 0, // no clock error beyond the host's own
        wait_us: part.map(({ waitUs }) => waitUs),
        service_us: part.map(({ serviceUs }) => serviceUs),
        ...(conflicts.length === 0 ? {} : { conflicts }),
        ...(part.some(({ answer }) => answer !== '') ? { answers: part.map(({ answer }) => answerDigest(answer)) } : {}),
      };
      const answered = table.isCalling ? part.filter(({ answer }) => answer !== '') : [];
      if (answered.length > 0) {
        const { agents, stands_for: owners } = slotFields(
          table,
          answered.map(({ row }) => row),
        );
        const answers = answered.map(({ answer }) => answer);
        this.#options.onAnswers({ operation, agents, ...(owners === undefined ? {} : { owners }), answers });
      }
      this.#options.say({ contract: mesh.PreparedEvent, to, data });
      const logged = conflicts.map((i) => {
        const agent = data.agents[i]!;
        return { agent, context: this.context[agent]!, ...part[i]!.conflict! };
      });
      conflictReports(operation, to, logged).forEach(this.#options.say);
    }
    table.ready = [];
    if (table.late.length === 0) return;
    const { committing, now } = this.#options;
    Atomics.add(committing, 0, 1);
    // Compare-and-swap, because the gate's thread may be committing the same rows.
    const late = table.late
      .splice(0)
      .filter(
        (row) => !this.#isStopped(table, row) && Atomics.compareExchange(table.state, row, PARKED, COMMIT_REPORTED) === PARKED,
      );
    for (const row of late) table.offUs[row] = Math.round((now() - table.target) * 1_000);
    this.#completeCommits(table, late);
    Atomics.sub(committing, 0, 1);
  }

  #completeCommits(table: Table, committed: readonly number[]): void {
    for (const row of committed) {
      table.state[row] = COMMIT_REPORTED;
      this.done[table.agent[row]!]! += 1;
      this.#advanceContext(table, row);
    }
    this.#reportCommitted(table, committed); // last, so that the state is up to date when the report arrives
  }

  #reportCommitted(table: Table, committed: readonly number[]): void {
    const { operation, epoch, to } = table;
    for (let from = 0; from < committed.length; from += REPORTED_AT_ONCE) {
      const rows = committed.slice(from, from + REPORTED_AT_ONCE);
      const data: mesh.Committed = { operation, epoch, ...slotFields(table, rows), off_us: rows.map((row) => table.offUs[row]!) };
      this.#options.say({ contract: mesh.CommittedEvent, to, data });
    }
  }

  /**
   * Resends the commit reports for these slots, in case they were lost. Slots with neither a commit nor work in progress are
   * listed in the report's `nothing` field.
   */
  recount({ operation, owners }: mesh.Recount, to: string): void {
    const asked = new Set(owners);
    const idle = new Set(owners);
    for (const table of [...this.#tables.values(), ...this.#finished]) {
      if (table.operation !== operation) continue;
      const rows: number[] = [];
      for (let row = 0; row < table.size; row++) {
        const owner = table.owner[row]!;
        if (!asked.has(owner)) continue;
        if (table.state[row] === COMMIT_REPORTED) rows.push(row);
        if (table.state[row] === COMMIT_REPORTED || (!table.isOver && !this.#isStopped(table, row))) idle.delete(owner);
      }
      this.#reportCommitted(table, rows);
    }
    if (idle.size === 0) return;
    const data: mesh.Committed = { operation, epoch: 0, agents: [], off_us: [], nothing: [...idle] };
    this.#options.say({ contract: mesh.CommittedEvent, to, data });
  }

  /** After a committed broadcast, moves the agent's context on to include it. */
  #advanceContext({ told, agent: agents }: Table, row: number): void {
    const agent = agents[row]!;
    if (told === null || !buildsOn(told, this.context[agent]!)) return;
    this.context[agent] = told.after;
    this.#options.module?.deliveries.tracker.committed(agent);
  }

  #standDown(table: Table, { agents = [], stands_for: owners = [] }: mesh.Retime): void {
    if (table.rows === null) {
      table.rows = new Map();
      for (let row = 0; row < table.size; row++) table.rows.set(table.owner[row]! * 2 ** 20 + table.agent[row]!, row);
    }
    for (const [i, agent] of agents.entries()) {
      const row = table.rows.get((owners[i] ?? agent) * 2 ** 20 + agent);
      if (row === undefined || [COMMITTED, CONFLICT_REPORTED, COMMIT_REPORTED].includes(table.state[row]!)) continue;
      table.state[row] = STANDS_DOWN;
    }
  }

  #endIfDone(table: Table): void {
    const isDone = table.hasFired && table.open === 0 && table.next >= table.size && table.ready.length === 0;
    if (isDone && !table.isOver) this.#endTable(table);
  }

  #endTable(table: Table): void {
    table.isOver = true;
    this.#tables.delete(table.id);
    this.#finished.push(table);
    if (this.#finished.length > FINISHED_MAX) this.#finished.shift();
    this.#unreported.delete(table);
    if (!table.isImmediate) this.#options.gate.disarm(table.id);
    for (; table.next < table.size; table.next++) this.depth[table.agent[table.next]!]! -= 1;
  }

  /** Sets one real timer for the earliest entry of the timing wheel. */
  #wake(): void {
    const next = this.#timers.nextAt();
    const now = this.#options.now();
    if (next === null || (this.#wakeAt > now && this.#wakeAt <= next)) return;
    this.#wakeAt = next;
    this.#options.later(
      () => {
        this.#wakeAt = Infinity;
        this.#scheduleSlice();
      },
      Math.max(0, next - now),
    );
  }
}

function callDeadline({ target, windowMs, isImmediate }: Table): number {
  return target + windowMs + (isImmediate ? 0 : OVERTIME_MS);
}

function slotFields({ agent, owner }: Table, rows: readonly number[]): Pick<mesh.Prepared, 'agents' | 'stands_for'> {
  const agents = rows.map((row) => agent[row]!);
  return rows.every((row) => agent[row] === owner[row]) ? { agents } : { agents, stands_for: rows.map((row) => owner[row]!) };
}
