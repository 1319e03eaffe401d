/**
 * The agents of one host as rows: columns of numbers, no object, promise or timer for an idle agent. Takes what coordinators say,
 * lets each agent prepare by its work, parks it, and has the gate commit the parked ones at T. Speaks in columns: all that became ready
 * in 10 ms is one message. Works in slices of 1 ms, so that the host's loop stays free whatever is asked of 30,000 agents at once.
 *
 *   prepare ─▶ waiting ─▶ at work ─▶ parked ─┄ T ┄─▶ committed        a dead or halted agent says nothing: its leader notices
 *                 └──────────┴───────────┴─ halted ─▶ nothing           also when it may go on before T
 */
import { mesh } from '../../../contracts/index.ts';
import { TimingWheel } from '../../../structures/index.ts';
import type { AgentColumns } from './agent-columns.ts';
import { contextText, type Heard, heardIn, stageBefore, textOf } from './context.ts';
import { commitParked, COMMITTED, type GateOrder, PARKED } from './gate.ts';
import { Given } from './given.ts';
import type { AgentCall, Work } from './work.ts';

const SLICE_MS = 1;
const TICK_MS = 10;
/** Agents between two looks at the clock: 10 us of the simplest work. */
const AT_ONCE = 256;
/** Rows of one report: whoever folds it is busy for half a millisecond. */
const REPORTED_AT_ONCE = 1_024;
/** After T: then it is this loop that commits. A gate that is well has done so within one. */
const GATE_LATE_MS = 5;
/** Said of who heard and cannot. */
const CONFLICTS_MAX = 256;
/** At work at once; more wait in their order. */
const JOBS_MAX = 65_536;
/** Programs of the user that wait for something at once. */
const CALLS_MAX = 1_024;
/** Tables under way: one for an operation, or two where standbys or latecomers did not fit. */
const TABLES_MAX = 1_024;
const TABLE_ROWS_MIN = 1_024;
const WAITING = 0;
const AT_WORK = 3;
const REPORTED = 4;
/** Another one commits in its place. */
const STANDS_DOWN = 5;
/** Committed, and said so. */
const TOLD = 6;
/** Its agent was halted meanwhile, or began anew. */
const STOPPED = 7;
/** Operations that are over and may be asked about. */
const OVER_MAX = 8;
/** All threads of a machine read one clock; this is what handing over its reading costs. */
export const BOUND_US = 50;

export interface RowsOptions {
  /** The agents of this host, by number: heartbeats count them in this order. */
  readonly agents: Uint32Array;
  readonly columns: AgentColumns;
  readonly work: Work;
  /** Shared with the gate, see there. */
  readonly committing: Int32Array;
  /** Host time in ms with its fraction. */
  readonly now: () => number;
  readonly say: (said: Said) => void;
  readonly gate: { arm(order: GateOrder): void; disarm(id: number): void };
  /** Runs `turn` soon, once for each call. */
  readonly soon: (turn: () => void) => void;
  readonly later: (turn: () => void, ms: number) => void;
  /** Machine time minus host time. */
  readonly machineAhead: () => number;
}

export type Said =
  | { readonly contract: typeof mesh.PreparedEvent; readonly to: string; readonly data: mesh.Prepared }
  | { readonly contract: typeof mesh.CommittedEvent; readonly to: string; readonly data: mesh.Committed }
  | { readonly contract: typeof mesh.ConflictEvent; readonly to: string; readonly data: mesh.Conflicts };

type Refused = Omit<mesh.Conflict, 'agent' | 'context'>;

/** Who was told to prepare for one operation. A row is an agent in a place: its own, or one that it stands by for. */
interface Table {
  readonly id: number;
  readonly operation: string;
  readonly verb: string;
  readonly payload: unknown;
  /** Of a broadcast that all are to know. */
  readonly told: Heard | null;
  readonly weight: number;
  /** Who is answered. */
  readonly to: string;
  readonly agent: Uint32Array;
  readonly owner: Uint32Array;
  readonly heardAt: Float64Array;
  readonly forwardUs: Int32Array;
  /** Shared with the gate. */
  readonly state: Uint8Array;
  readonly offUs: Int32Array;
  size: number;
  /** The next row that has not begun. */
  next: number;
  /** At work now. */
  open: number;
  epoch: number;
  target: number;
  hasFired: boolean;
  isOver: boolean;
  /** Row by agent and owner, once somebody is told to stand down. */
  rows: Map<number, number> | null;
  /** Not said yet. */
  ready: {
    readonly row: number;
    readonly waitUs: number;
    readonly serviceUs: number;
    readonly answer: string;
    readonly conflict: Refused | null;
  }[];
  late: number[];
}

/** What an agent is at, for whoever asks what is stuck. */
export interface InHand {
  readonly agent: number;
  readonly operation: string;
  readonly text: string;
  /** In words of the agent's own program, or what it is known to wait for. */
  readonly waitingOn: string;
  readonly sinceMs: number;
}

export class AgentRows {
  agents: Uint32Array;
  readonly alive: Uint8Array;
  readonly held: Uint8Array;
  readonly context: Uint32Array;
  readonly done: Uint32Array;
  readonly depth: Uint16Array;
  readonly #options: RowsOptions;
  readonly #tables = new Map<number, Table>();
  readonly #over: Table[] = [];
  readonly #queue: Table[] = [];
  readonly #timers: TimingWheel;
  readonly #jobTable: (Table | null)[] = [];
  readonly #jobRow = new Uint32Array(JOBS_MAX);
  readonly #jobSince = new Float64Array(JOBS_MAX);
  readonly #waits = new Map<number, string>();
  readonly #signals = new Map<number, AbortController>();
  readonly #given = new Given();
  readonly #free: number[] = [];
  readonly #unsaid = new Set<Table>();
  #jobs = 0;
  #calls = 0;
  #ids = 0;
  #isTurning = false;
  #isTicking = false;
  #wakeAt = Infinity;

  constructor(options: RowsOptions) {
    this.#options = options;
    this.#timers = new TimingWheel(JOBS_MAX, options.now());
    this.agents = options.agents;
    ({ alive: this.alive, held: this.held, context: this.context, done: this.done, depth: this.depth } = options.columns);
    // What a thread before this one had in hand ended with it, and what its programs remembered.
    for (const agent of options.agents) this.depth[agent] = 0;
    if (options.work.call !== null) this.#beginAnew(options.agents);
  }

  /** These live here from now on, and no others. Who is new begins. */
  adopt(agents: Uint32Array): void {
    const known = new Set(this.agents);
    const fresh = agents.filter((agent) => !known.has(agent));
    for (const agent of fresh) this.alive[agent] = 1;
    if (this.#options.work.call !== null) this.#beginAnew(fresh);
    this.agents = agents;
  }

  /** These know nothing: they count as knowing what they are told from now on, and nothing else. */
  #beginAnew(agents: Iterable<number>): void {
    for (const agent of agents) {
      this.context[agent] = 0;
      this.#given.forget(agent);
    }
  }

  /** False: more operations than this host holds; their agents stay silent, and standbys are asked. */
  prepare(said: mesh.Prepare, to: string, heardAt: number): boolean {
    const agents = agentsOf(said.runs);
    const table = this.#tableFor(said, to, agents.length);
    if (table === null) return false;
    const forwardUs = Math.round((heardAt - said.sent) * 1_000);
    const from = table.size;
    table.agent.set(agents, from);
    table.owner.set(said.stands_for ?? agents, from);
    table.heardAt.fill(heardAt, from, from + agents.length);
    table.forwardUs.fill(forwardUs, from, from + agents.length);
    table.size += agents.length;
    table.rows = null;
    for (const agent of agents) this.depth[agent]! += 1;
    if (!this.#queue.includes(table)) this.#queue.push(table);
    this.#turnSoon();
    return true;
  }

  retime(said: mesh.Retime): void {
    for (const table of this.#tables.values()) {
      if (table.operation !== said.operation || table.isOver) continue;
      if (said.action === 'SLIDE') {
        if (said.epoch <= table.epoch || table.hasFired) continue;
        table.epoch = said.epoch;
        table.target = said.target;
        this.#arm(table);
      } else if (said.action === 'ABORT') this.#end(table);
      else this.#standDown(table, said);
    }
  }

  /** The gate has committed who was parked. */
  fired(id: number): void {
    const table = this.#tables.get(id);
    if (table === undefined || table.isOver) return;
    table.hasFired = true;
    const committed: number[] = [];
    // The gate does not know who died while it waited.
    for (let row = 0; row < table.size; row++)
      if (table.state[row] === COMMITTED && this.alive[table.agent[row]!] === 1) committed.push(row);
    this.#sayReady(table); // what was prepared in this tick comes before its commit
    this.#sayCommitted(table, committed);
    this.#endIfDone(table);
  }

  /** Whoever was gone, or knows something wrong, begins anew: that others know it is no reason to believe that this one does. */
  restore({ agents, reload = false }: mesh.Restore): void {
    // A thread that was started anew has agents who are well.
    const gone = new Set(agents.filter((agent) => reload || this.alive[agent] === 0));
    this.#drop((agent) => gone.has(agent));
    for (const agent of gone) this.alive[agent] = 1;
    this.#beginAnew(gone);
  }

  /** What these have in hand comes to nothing. */
  #drop(isMeant: (agent: number) => boolean): void {
    for (const table of this.#tables.values())
      for (let row = 0; row < table.size; row++) {
        if (!isMeant(table.agent[row]!)) continue;
        // Who is committed in this instant is committed.
        for (const from of [WAITING, AT_WORK, PARKED]) Atomics.compareExchange(table.state, row, from, STOPPED);
      }
  }

  /** Its agent is gone or halted, or was since it was told. */
  #isOut({ agent: agents, state }: Table, row: number): boolean {
    const agent = agents[row]!;
    return this.alive[agent] === 0 || this.held[agent] !== 0 || state[row] === STOPPED;
  }

  /** What halted agents have in hand comes to nothing, and their programs hear of it. */
  halted(): void {
    this.#drop((agent) => this.held[agent] !== 0);
    for (const [job, signal] of this.#signals) {
      const agent = this.#jobTable[job]!.agent[this.#jobRow[job]!]!;
      if (this.held[agent] !== 0) signal.abort(new Error(`agent/${agent} was halted`));
    }
  }

  /** The longest first. */
  inHand(max: number): readonly InHand[] {
    const now = this.#options.now();
    const jobs: number[] = [];
    for (let job = 0; job < this.#jobs; job++) if (this.#jobTable[job] !== null) jobs.push(job);
    jobs.sort((a, b) => this.#jobSince[a]! - this.#jobSince[b]!);
    return jobs.slice(0, max).map((job) => {
      const { operation, payload, agent } = this.#jobTable[job]!;
      const waitingOn = this.#waits.get(job) ?? 'its own work';
      return {
        agent: agent[this.#jobRow[job]!]!,
        operation,
        text: textOf(payload),
        waitingOn,
        sinceMs: now - this.#jobSince[job]!,
      };
    });
  }

  #tableFor({ operation, verb, payload, weight, epoch, target }: mesh.Prepare, to: string, rows: number): Table | null {
    let room = Math.max(TABLE_ROWS_MIN, Math.ceil(1.5 * rows)); // for who is told later, and for standbys
    for (const table of this.#tables.values()) {
      if (table.operation !== operation || table.isOver) continue;
      if (table.size + rows <= table.agent.length) return table;
      room = Math.max(room, 2 * table.agent.length); // each costs the gate an order
    }
    if (this.#tables.size >= TABLES_MAX) return null;
    // One buffer for all; states last, because the others must lie at a multiple of four.
    const shared = new SharedArrayBuffer(room * 9);
    const table: Table = {
      id: (this.#ids += 1),
      operation,
      verb,
      payload,
      told: verb === 'sync' ? heardIn(payload) : null,
      weight,
      to,
      epoch,
      target,
      agent: new Uint32Array(shared, 0, room),
      owner: new Uint32Array(room),
      heardAt: new Float64Array(room),
      forwardUs: new Int32Array(room),
      offUs: new Int32Array(shared, room * 4, room),
      state: new Uint8Array(shared, room * 8),
      size: 0,
      next: 0,
      open: 0,
      hasFired: false,
      isOver: false,
      rows: null,
      ready: [],
      late: [],
    };
    this.#tables.set(table.id, table);
    this.#arm(table);
    return table;
  }

  #arm(table: Table): void {
    const { id, target, agent, state, offUs } = table;
    const { gate, later, machineAhead, now } = this.#options;
    gate.arm({ id, at: target + machineAhead(), agent, state, offUs });
    later(() => this.#commitFor(table), Math.max(0, target + GATE_LATE_MS - now()));
  }

  /** A machine that shares its cores may stop one of them for 100 ms, and the gate's thread with it: then this loop commits who is parked. */
  #commitFor(table: Table): void {
    const { committing, now } = this.#options;
    if (table.hasFired || table.isOver || now() < table.target) return;
    Atomics.add(committing, 0, 1);
    commitParked(table, this.held, () => Math.round((now() - table.target) * 1_000));
    this.fired(table.id);
    Atomics.sub(committing, 0, 1);
  }

  #turnSoon(): void {
    if (this.#isTurning) return;
    this.#isTurning = true;
    this.#options.soon(() => {
      this.#isTurning = false;
      this.#turnNow();
    });
  }

  /** One slice: timers that are due, then agents that have not begun. */
  #turnNow(): void {
    const { now } = this.#options;
    const until = now() + SLICE_MS;
    this.#timers.advance(now(), (job) => this.#finish(job, null, null));
    let hasPlace = true;
    while (hasPlace && this.#queue.length > 0 && now() < until) {
      const table = this.#queue[0]!;
      for (let i = 0; hasPlace && i < AT_ONCE && table.next < table.size && !table.isOver; i++) {
        hasPlace = this.#begin(table, table.next);
        if (hasPlace) table.next += 1;
      }
      if (table.next < table.size && !table.isOver) continue;
      this.#queue.shift();
      this.#tickSoon(table);
    }
    if (hasPlace && this.#queue.length > 0) this.#turnSoon(); // else when one of them is done
    this.#wake();
  }

  /** False: no place for one more. */
  #begin(table: Table, row: number): boolean {
    const agent = table.agent[row]!;
    if (this.#isOut(table, row)) {
      this.depth[agent]! -= 1;
      return true;
    }
    const { work, now } = this.#options;
    if (table.told !== null && !this.#buildsOn(table.told, agent)) {
      // Whoever heard this already is ready: it was told again by somebody who did not know.
      const isKnown = this.context[agent] === table.told.after;
      const [expected, received] = [contextText(table.told.context), contextText(this.context[agent]!)];
      this.#ready(table, row, 0, 0, '', isKnown ? null : { type: 'CONTEXT_DIVERGENCE', extent: 1, expected, received });
      return true;
    }
    const takes = work.ms(agent, table.weight);
    if (takes === 0 && work.call === null) {
      this.#ready(table, row, 0, 0, this.#answer(table, agent), null);
      return true;
    }
    if (work.call !== null && this.#calls >= CALLS_MAX) return false;
    const job = this.#free.pop() ?? (this.#jobs < JOBS_MAX ? this.#jobs++ : -1);
    if (job === -1) return false;
    this.#jobTable[job] = table;
    this.#jobRow[job] = row;
    this.#jobSince[job] = now();
    table.state[row] = AT_WORK;
    table.open += 1;
    if (work.call === null) this.#timers.arm(job, now() + takes);
    else this.#call(job, table, agent, work.call);
    return true;
  }

  #call(job: number, table: Table, agent: number, call: (asked: AgentCall) => unknown): void {
    const row = this.#jobRow[job]!;
    const { calls } = this.#options.columns;
    Atomics.add(calls, agent, 1);
    if (Atomics.load(this.held, agent) !== 0) {
      Atomics.sub(calls, agent, 1);
      table.state[row] = STOPPED;
      return this.#finish(job, null, null);
    }
    this.#calls += 1;
    const { verb, payload, told } = table;
    const text = textOf(payload);
    const ending = new AbortController();
    this.#signals.set(job, ending);
    const asked: AgentCall = {
      agent,
      verb,
      text,
      ...stageBefore(payload),
      context: this.context[agent]!,
      leftOut: 0,
      waitingOn: (what) => void this.#waits.set(job, what.slice(0, 200)),
      signal: ending.signal,
    };
    const over = (answer: string, conflict: Refused | null): void => {
      this.#calls -= 1;
      Atomics.sub(calls, agent, 1);
      this.#finish(job, answer, conflict);
      this.#turnSoon();
    };
    // A program that throws heard and cannot: that is information for whoever asked, not a failure of the host.
    const answered =
      told === null
        ? new Promise((resolve) => resolve(call(asked)))
        : this.#given.give(agent, told.context, told.texts, async (each, context) => {
            if (this.#isOut(table, row)) throw new Error('it was stopped');
            const isFirst = asked.context === 0 && context === told.context;
            try {
              return await call({ ...asked, text: each, context: isFirst ? 0 : context, leftOut: isFirst ? told.leftOut : 0 });
            } catch (error) {
              if (!told.isAgain || this.#isOut(table, row)) throw error;
              // One text that it cannot take is no reason to hear no other: it goes on without it, and the log says so.
              const conflicts = [{ agent, context, ...refusedBy(error, each) }];
              this.#options.say({ contract: mesh.ConflictEvent, to: table.to, data: { operation: table.operation, conflicts } });
              return '';
            }
          });
    answered.then(
      (answer) => over(textOf(answer), null),
      (error: unknown) => over('', refusedBy(error, text)),
    );
  }

  #finish(job: number, answer: string | null, conflict: Refused | null): void {
    const table = this.#jobTable[job]!;
    const row = this.#jobRow[job]!;
    const since = this.#jobSince[job]!;
    this.#jobTable[job] = null;
    this.#waits.delete(job);
    this.#signals.delete(job);
    this.#free.push(job);
    table.open -= 1;
    const agent = table.agent[row]!;
    if (table.isOver || this.#isOut(table, row)) {
      this.depth[agent] = Math.max(0, this.depth[agent]! - 1);
      return;
    }
    const wait = Math.max(0, Math.round((since - table.heardAt[row]!) * 1_000));
    const service = Math.max(0, Math.round((this.#options.now() - since) * 1_000));
    this.#ready(table, row, wait, service, answer ?? this.#answer(table, agent), conflict);
    this.#tickSoon(table);
  }

  #ready(table: Table, row: number, waitUs: number, serviceUs: number, answer: string, conflict: Refused | null): void {
    this.depth[table.agent[row]!]! -= 1;
    table.ready.push({ row, waitUs, serviceUs, answer, conflict });
    if (conflict !== null) table.state[row] = REPORTED;
    else if (table.state[row] !== STANDS_DOWN) {
      table.state[row] = PARKED;
      if (table.hasFired) table.late.push(row);
    }
    if (table.ready.length >= REPORTED_AT_ONCE) this.#sayReady(table);
  }

  /** An agent without a program of its own answers with what it knows: the hash of its context. */
  #answer({ verb }: Table, agent: number): string {
    return verb === 'observe' ? contextText(this.context[agent]!) : '';
  }

  #tickSoon(table: Table): void {
    this.#unsaid.add(table);
    if (this.#isTicking) return;
    this.#isTicking = true;
    this.#options.later(() => {
      this.#isTicking = false;
      const unsaid = [...this.#unsaid];
      this.#unsaid.clear();
      for (const each of unsaid) {
        this.#sayReady(each);
        this.#endIfDone(each);
      }
    }, TICK_MS);
  }

  #sayReady(table: Table): void {
    if (table.isOver) return;
    const { operation, epoch, to } = table;
    for (let from = 0; from < table.ready.length; from += REPORTED_AT_ONCE) {
      const part = table.ready.slice(from, from + REPORTED_AT_ONCE);
      const rows = part.map(({ row }) => row);
      const conflicts = part.flatMap(({ conflict }, i) => (conflict === null ? [] : [i]));
      const data: mesh.Prepared = {
        operation,
        epoch,
        ...placesOf(table, rows),
        forward_us: rows.map((row) => table.forwardUs[row]!),
        bound_us: 0, // none beyond what the host promises
        wait_us: part.map(({ waitUs }) => waitUs),
        service_us: part.map(({ serviceUs }) => serviceUs),
        ...(conflicts.length === 0 ? {} : { conflicts }),
        ...(part.some(({ answer }) => answer !== '') ? { answers: part.map(({ answer }) => answer.slice(0, 200)) } : {}),
      };
      this.#options.say({ contract: mesh.PreparedEvent, to, data });
      for (let first = 0; first < conflicts.length; first += CONFLICTS_MAX) {
        const told = conflicts.slice(first, first + CONFLICTS_MAX).map((i) => {
          const agent = data.agents[i]!;
          return { agent, context: this.context[agent]!, ...part[i]!.conflict! };
        });
        this.#options.say({ contract: mesh.ConflictEvent, to, data: { operation, conflicts: told } });
      }
    }
    table.ready = [];
    if (table.late.length === 0) return;
    const { committing, now } = this.#options;
    Atomics.add(committing, 0, 1);
    const late = table.late.splice(0).filter((row) => !this.#isOut(table, row));
    for (const row of late) table.offUs[row] = Math.round((now() - table.target) * 1_000);
    this.#sayCommitted(table, late);
    Atomics.sub(committing, 0, 1);
  }

  #sayCommitted(table: Table, committed: readonly number[]): void {
    for (const row of committed) {
      table.state[row] = TOLD;
      this.done[table.agent[row]!]! += 1;
      this.#learn(table, row);
    }
    this.#tellCommitted(table, committed); // whoever hears of it finds that they know it
  }

  #tellCommitted(table: Table, committed: readonly number[]): void {
    const { operation, epoch, to } = table;
    for (let from = 0; from < committed.length; from += REPORTED_AT_ONCE) {
      const rows = committed.slice(from, from + REPORTED_AT_ONCE);
      const data: mesh.Committed = { operation, epoch, ...placesOf(table, rows), off_us: rows.map((row) => table.offUs[row]!) };
      this.#options.say({ contract: mesh.CommittedEvent, to, data });
    }
  }

  /** What was said of these may be lost; of whom nothing is in hand any more, nothing will come. */
  recount({ operation, owners }: mesh.Recount, to: string): void {
    const [asked, idle] = [new Set(owners), new Set(owners)];
    for (const table of [...this.#tables.values(), ...this.#over]) {
      if (table.operation !== operation) continue;
      const rows: number[] = [];
      for (let row = 0; row < table.size; row++) {
        const owner = table.owner[row]!;
        if (!asked.has(owner)) continue;
        if (table.state[row] === TOLD) rows.push(row);
        if (table.state[row] === TOLD || (!table.isOver && !this.#isOut(table, row))) idle.delete(owner);
      }
      this.#tellCommitted(table, rows);
    }
    if (idle.size === 0) return;
    const data: mesh.Committed = { operation, epoch: 0, agents: [], off_us: [], nothing: [...idle] };
    this.#options.say({ contract: mesh.CommittedEvent, to, data });
  }

  #learn({ told, agent: agents }: Table, row: number): void {
    const agent = agents[row]!;
    if (told === null || !this.#buildsOn(told, agent)) return;
    this.context[agent] = told.after;
    this.#given.committed(agent);
  }

  /** Whether this is the next that this agent hears. Who is new begins with the first that is kept. */
  #buildsOn({ context, leftOut }: Heard, agent: number): boolean {
    return this.context[agent] === context || (leftOut > 0 && this.context[agent] === 0);
  }

  #standDown(table: Table, { agents = [], stands_for: owners = [] }: mesh.Retime): void {
    if (table.rows === null) {
      table.rows = new Map();
      for (let row = 0; row < table.size; row++) table.rows.set(table.owner[row]! * 2 ** 20 + table.agent[row]!, row);
    }
    for (const [i, agent] of agents.entries()) {
      const row = table.rows.get((owners[i] ?? agent) * 2 ** 20 + agent);
      if (row === undefined || [COMMITTED, REPORTED, TOLD].includes(table.state[row]!)) continue;
      table.state[row] = STANDS_DOWN;
    }
  }

  #endIfDone(table: Table): void {
    const isDone = table.hasFired && table.open === 0 && table.next >= table.size && table.ready.length === 0;
    if (isDone && !table.isOver) this.#end(table);
  }

  #end(table: Table): void {
    table.isOver = true;
    this.#tables.delete(table.id);
    this.#over.push(table);
    if (this.#over.length > OVER_MAX) this.#over.shift();
    this.#unsaid.delete(table);
    this.#options.gate.disarm(table.id);
    for (; table.next < table.size; table.next++) this.depth[table.agent[table.next]!]! -= 1;
  }

  /** One real timer for all that are armed. */
  #wake(): void {
    const next = this.#timers.nextAt();
    const now = this.#options.now();
    if (next === null || (this.#wakeAt > now && this.#wakeAt <= next)) return;
    this.#wakeAt = next;
    this.#options.later(
      () => {
        this.#wakeAt = Infinity;
        this.#turnSoon();
      },
      Math.max(0, next - now),
    );
  }
}

/** In the words of its program. */
function refusedBy(error: unknown, text: string): Refused {
  const received = (error instanceof Error ? error.message : String(error)).slice(0, 1_000);
  return { type: 'DATA_CONTRADICTION', extent: 1, expected: text.slice(0, 1_000), received };
}

function placesOf({ agent, owner }: Table, rows: readonly number[]): Pick<mesh.Prepared, 'agents' | 'stands_for'> {
  const agents = rows.map((row) => agent[row]!);
  return rows.every((row) => agent[row] === owner[row]) ? { agents } : { agents, stands_for: rows.map((row) => owner[row]!) };
}

/** `first, count, first, count`. */
export function agentsOf(runs: readonly number[]): Uint32Array {
  let count = 0;
  for (let i = 1; i < runs.length; i += 2) count += runs[i]!;
  const agents = new Uint32Array(count);
  let at = 0;
  for (let i = 0; i < runs.length; i += 2) for (let n = 0; n < runs[i + 1]!; n++) agents[at++] = runs[i]! + n;
  return agents;
}
