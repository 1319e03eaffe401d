/**
 * The `mesh-agents` actor, which plays the agents of one host in a simulated mesh. An `AgentModel` decides what each agent does
 * and how long that takes.
 *
 * A *coordinator* is the host that directs a region of the mesh. It sends the agents an instruction (`order`) to prepare for an
 * operation. An agent prepares at once, waits, and commits at the target time T on the host's clock. The actor batches the
 * agents' reports into one message per operation and millisecond.
 *
 *   prepare ─▶ work ─▶ ready ┄┄ waiting ┄┄▶ T: committed          ready after T: commits then, too late to count
 *
 * Each invited agent owns a *slot* in the operation. If that agent is slow or down, a *standby* agent can fill the slot. Messages
 * list agents as `runs`: pairs of a first agent number and a count.
 *
 * The table `home` stores which agents this host has. Operations in progress are not stored.
 */
import { mesh } from '../../../core/contracts/index.ts';
import { base64, type Millis } from '../../../core/kernel/index.ts';
import type { Context, Effects, Actor, ActorInput, StoredRecord } from '../../../core/ports/index.ts';
import type { Contract, Envelope } from '../../../core/protocol/index.ts';
import { hostPart, type MeshLayout, MeshPlacement } from './placement.ts';

/** The most rows in one report. A coordinator processes this many in half a millisecond. */
const REPORTED_AT_ONCE = 1_024;
/**
 * After this long without a coordinator's heartbeat, the host may have been declared lost, so its agents start no new work. It is
 * shorter than the timeout after which other hosts adopt the agents.
 */
const LEASE_MS = 20_000;
const OPERATIONS_MAX = 256;
/** How long an operation is kept after its commit window closes. Agents that are not ready by then are not reported. */
const LINGER_MS = 5_000;

/**
 * The simulated timing and outcome of one agent's work on an instruction, in microseconds: `forwardUs` for delivery, `waitUs` in
 * its queue, and `serviceUs` for the work itself.
 */
export interface SimulatedWork {
  forwardUs: number;
  waitUs: number;
  serviceUs: number;
  /** The time that its report takes to get back to the host. */
  backUs: number;
  /** The offset of its commit from T. */
  gateUs: number;
  /** Why the agent cannot carry out the instruction, or null if it can. An agent with a conflict does not commit. */
  conflict: Omit<mesh.Conflict, 'agent'> | null;
  answer: string | null;
}

/** Models the behavior of a host's agents. */
export interface AgentModel {
  /** Fills `into` with the agent's work on `order`. Returns false if the agent is dead and will not respond. */
  work(agent: number, order: mesh.Prepare, now: Millis, into: SimulatedWork): boolean;
  isAlive(agent: number, now: Millis): boolean;
  queueDepth(agent: number): number;
  /**
   * The first 32 bits of the agent's context hash, which identifies the broadcasts that it has received. It is 0 if the agent has
   * received none.
   */
  contextHash(agent: number): number;
  /** Restarts the agent with this context. Returns false if the restart failed. */
  restore(agent: number, context: number, now: Millis): boolean;
  /** Called once for each commit, whether at T or later. `standsFor` is the invited agent whose slot it fills. */
  committed?(agent: number, order: mesh.Prepare, standsFor: number, at: Millis): void;
}

export interface AgentActorOptions {
  readonly layout: MeshLayout;
  /** This host's address. */
  readonly me: string;
  readonly crew: AgentModel;
}

/** One agent's part in an operation. `owner` is the invited agent, which differs from `agent` if `agent` is a standby. */
interface Participant {
  /** The coordinator that sent the instruction and receives the reports. */
  readonly coordinator: string;
  readonly agent: number;
  readonly owner: number;
  readonly readyAt: Millis;
  readonly work: SimulatedWork;
  /** Whether the agent must not commit, because it died or was told to stand down. */
  isDown: boolean;
  /** True for a copy that only reports to a second coordinator. The agent does not repeat the work. */
  readonly isEcho: boolean;
}

interface ActiveOperation {
  readonly order: mesh.Prepare;
  /**
   * The participants, keyed by `owner * 2^20 + agent`. A second coordinator may instruct the same participant; `echoes` then has
   * a copy under the same key, for reporting to that coordinator.
   */
  readonly seats: Map<number, Participant>;
  readonly echoes: Map<number, Participant>;
  readonly ready: ReportQueue;
  readonly commits: ReportQueue;
  /** The version of `target`. It increases each time the coordinator moves the target time. */
  epoch: number;
  target: Millis;
  hasCommitted: boolean;
}

export class AgentActor implements Actor {
  readonly name = 'mesh-agents';
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [
    mesh.PrepareIntent,
    mesh.RetimeIntent,
    mesh.RecountIntent,
    mesh.BeatState,
    mesh.RestoreIntent,
    mesh.AdoptIntent,
  ];
  readonly #places: MeshPlacement;
  readonly #host: number;
  readonly #model: AgentModel;
  readonly #operations = new Map<string, ActiveOperation>();
  /** Each coordinator's last heartbeat: when it was sent (`at`), and when it arrived here (`heard`). */
  readonly #beats: { at: Millis; heard: Millis }[];
  #agents: Uint32Array;
  #sequence = 0;
  /** Each agent's queue depth and context hash as last reported. A heartbeat carries only the changes. */
  #reportedDepth: Uint16Array;
  #reportedContext: Uint32Array;

  constructor({ layout, me, crew }: AgentActorOptions) {
    this.#places = new MeshPlacement(layout);
    this.#host = layout.hosts.indexOf(me);
    this.#model = crew;
    this.#agents = this.#places.agentsOn(this.#host);
    this.#beats = layout.regions.map(() => ({ at: 0, heard: 0 }));
    // 65,535 stands for "not reported yet", so the first heartbeat includes every agent.
    this.#reportedDepth = new Uint16Array(this.#agents.length).fill(65_535);
    this.#reportedContext = new Uint32Array(this.#agents.length);
  }

  load(records: Iterable<StoredRecord>, now: Millis, out: Effects): void {
    for (const { value } of records) this.#adopt(value as readonly number[]);
    for (const beat of this.#beats) beat.heard = now;
    this.#sequence = now; // keeps the sequence increasing across restarts
    // The timer `state` sends the heartbeat. Its start is staggered across hosts.
    out.timer('state', now + 1 + (this.#host % 100));
  }

  handle(input: ActorInput, { now }: Context, out: Effects): void {
    if (input.kind === 'timer') {
      if (input.key === 'state') return this.#sendHeartbeat(now, out);
      return this.#step(input.key, now, out);
    }
    if (input.kind === 'message') this.#message(input.envelope, now, out);
  }

  /** Returns the number of agents on this host and of operations in progress. */
  query(): { readonly agents: number; readonly underWay: number } {
    return { agents: this.#agents.length, underWay: this.#operations.size };
  }

  #message({ type, data, source }: Envelope, now: Millis, out: Effects): void {
    switch (type) {
      case mesh.PrepareIntent.type:
        return this.#prepare(data as mesh.Prepare, source, now, out);
      case mesh.RetimeIntent.type:
        // Changes an operation before T. `ABORT` cancels it, `SLIDE` moves T, and any other action makes the listed agents stand
        // down.
        return this.#retime(data as mesh.Retime, now, out);
      case mesh.RecountIntent.type:
        return this.#recount(data as mesh.Recount, source, now, out);
      case mesh.BeatState.type: {
        const beat = this.#beats[(data as mesh.Beat).coordinator];
        if (beat !== undefined) {
          beat.at = (data as mesh.Beat).at;
          beat.heard = now;
        }
        return;
      }
      case mesh.RestoreIntent.type:
        return this.#restore(data as mesh.Restore, source, now, out);
      case mesh.AdoptIntent.type: {
        const { runs } = data as mesh.Adopt;
        this.#adopt(runs);
        out.put('home', 'runs', runs);
        return this.#sendHeartbeat(now, out);
      }
    }
  }

  // ---- operations ---------------------------------------------------------------------------------------------------

  /** Starts the work of each agent in the instruction, and queues its report for the time at which it will be ready. */
  #prepare(order: mesh.Prepare, coordinator: string, now: Millis, out: Effects): void {
    if (this.#beats.every(({ heard }) => now - heard > LEASE_MS)) return;
    let running = this.#operations.get(order.operation);
    if (running === undefined) {
      if (this.#operations.size >= OPERATIONS_MAX) return; // the coordinator gets no reply and instructs a standby
      const { epoch, target } = order;
      const tables = { seats: new Map(), echoes: new Map(), ready: new ReportQueue(), commits: new ReportQueue() };
      running = { order, ...tables, epoch, target, hasCommitted: false };
      this.#operations.set(order.operation, running);
    }
    const { runs, stands_for: standsFor } = order;
    const conflicts: mesh.Conflict[] = [];
    let at = 0;
    for (let run = 0; run < runs.length; run += 2) {
      for (let agent = runs[run]!; agent < runs[run]! + runs[run + 1]!; agent++) {
        const owner = standsFor?.[at++] ?? agent;
        const key = owner * 1_048_576 + agent;
        const known = running.seats.get(key);
        if (known !== undefined) {
          this.#addEcho(running, key, known, hostPart(coordinator), now);
          continue;
        }
        const work: SimulatedWork = { forwardUs: 0, waitUs: 0, serviceUs: 0, backUs: 0, gateUs: 0, conflict: null, answer: null };
        if (!this.#model.work(agent, order, now, work)) continue;
        const took = (work.forwardUs + work.waitUs + work.serviceUs) / 1_000;
        const participant: Participant = {
          coordinator: hostPart(coordinator),
          agent,
          owner,
          readyAt: now + took,
          work,
          isDown: false,
          isEcho: false,
        };
        running.seats.set(key, participant);
        running.ready.add(Math.ceil(participant.readyAt + work.backUs / 1_000), participant);
        if (work.conflict !== null) conflicts.push({ agent, ...work.conflict });
        // T has already passed, so the agent commits as soon as it is ready.
        else if (running.hasCommitted) this.#commit(running, participant);
      }
    }
    for (let from = 0; from < conflicts.length; from += 256) {
      const data: mesh.Conflicts = { operation: order.operation, conflicts: conflicts.slice(from, from + 256) };
      out.send({ contract: mesh.ConflictEvent, data, audience: hostPart(coordinator), subject: order.operation });
    }
    this.#step(order.operation, now, out);
  }

  /** Advances an operation: commits if T has come, sends the reports that are due, and sets the next timer. */
  #step(operation: string, now: Millis, out: Effects): void {
    const running = this.#operations.get(operation);
    if (running === undefined) return;
    if (!running.hasCommitted && now >= running.target) {
      running.hasCommitted = true;
      for (const participant of running.seats.values()) this.#commit(running, participant);
      for (const participant of running.echoes.values()) this.#commit(running, participant);
    }
    for (const seats of running.ready.due(now)) this.#sendPrepared(running, seats, out);
    for (const seats of running.commits.due(now)) this.#sendCommitted(running, seats, out);
    const expiresAt = running.target + running.order.window_ms + LINGER_MS;
    if (now >= expiresAt) {
      this.#operations.delete(operation);
      return out.timer(operation, null);
    }
    const next = Math.min(running.hasCommitted ? expiresAt : running.target, running.ready.next, running.commits.next);
    out.timer(operation, Math.max(now, next));
  }

  /**
   * Handles a repeated instruction. Each cluster also has a backup coordinator, so the repeat may come from another coordinator.
   * The agent then acts only once, but reports to both.
   */
  #addEcho(running: ActiveOperation, key: number, participant: Participant, coordinator: string, now: Millis): void {
    if (participant.coordinator === coordinator || running.echoes.has(key)) return;
    const echo: Participant = { ...participant, coordinator, isEcho: true };
    running.echoes.set(key, echo);
    running.ready.add(Math.max(now, Math.ceil(participant.readyAt + participant.work.backUs / 1_000)), echo);
    if (running.hasCommitted) this.#commit(running, echo);
  }

  #commit(running: ActiveOperation, participant: Participant): void {
    if (!this.#model.isAlive(participant.agent, running.target)) participant.isDown = true;
    if (participant.isDown || participant.work.conflict !== null) return;
    const at = Math.max(running.target + participant.work.gateUs / 1_000, participant.readyAt);
    running.commits.add(Math.ceil(at + participant.work.backUs / 1_000), participant);
    if (!participant.isEcho) this.#model.committed?.(participant.agent, running.order, participant.owner, at);
  }

  #retime(
    { operation, epoch, action, target, agents = [], stands_for: owners = [] }: mesh.Retime,
    now: Millis,
    out: Effects,
  ): void {
    const running = this.#operations.get(operation);
    // The change came too late. If it moved T, the coordinator ignores the commits, because they carry the old `epoch`.
    if (running === undefined || running.hasCommitted) return;
    if (action === 'ABORT') {
      this.#operations.delete(operation);
      return out.timer(operation, null);
    }
    if (action === 'SLIDE') {
      if (epoch <= running.epoch) return;
      running.epoch = epoch;
      running.target = target;
    } else {
      for (const [i, agent] of agents.entries()) {
        const participant = running.seats.get(owners[i]! * 1_048_576 + agent);
        if (participant !== undefined) participant.isDown = true;
      }
    }
    this.#step(operation, now, out);
  }

  /**
   * Resends the commit reports for the given slots (`owners`), in case the first reports were lost. The reply's field `nothing`
   * lists the slots that have no live participant here.
   */
  #recount({ operation, owners }: mesh.Recount, source: string, now: Millis, out: Effects): void {
    const running = this.#operations.get(operation);
    if (running !== undefined && !running.hasCommitted) return;
    const asked = new Set(owners);
    const emptySlots = new Set(owners);
    const asker = hostPart(source);
    for (const participant of running === undefined ? [] : [...running.seats.values(), ...running.echoes.values()]) {
      if (!participant.isDown) emptySlots.delete(participant.owner);
      if (
        !asked.has(participant.owner) ||
        participant.coordinator !== asker ||
        participant.isDown ||
        participant.work.conflict !== null
      ) {
        continue;
      }
      if (participant.readyAt <= now) running!.commits.add(now, participant);
    }
    if (emptySlots.size > 0) {
      const data: mesh.Committed = { operation, epoch: 0, agents: [], off_us: [], nothing: [...emptySlots] };
      out.send({ contract: mesh.CommittedEvent, data, audience: asker, subject: operation, priority: 2 });
    }
    this.#step(operation, now, out);
  }

  #sendPrepared({ order, epoch }: ActiveOperation, seats: readonly Participant[], out: Effects): void {
    const conflicts = seats.flatMap(({ work }, i) => (work.conflict === null ? [] : [i]));
    const hasAnswers = seats.some(({ work }) => work.answer !== null);
    const data: mesh.Prepared = {
      operation: order.operation,
      epoch,
      agents: seats.map(({ agent }) => agent),
      ...standsForField(seats),
      forward_us: seats.map(({ work }) => Math.round(work.forwardUs)),
      wait_us: seats.map(({ work }) => Math.round(work.waitUs)),
      service_us: seats.map(({ work }) => Math.round(work.serviceUs)),
      bound_us: 0, // the agents use this host's clock
      ...(conflicts.length > 0 ? { conflicts } : {}),
      ...(hasAnswers ? { answers: seats.map(({ work }) => work.answer ?? '') } : {}),
    };
    out.send({ contract: mesh.PreparedEvent, data, audience: seats[0]!.coordinator, subject: order.operation, priority: 2 });
  }

  #sendCommitted({ order, epoch, target }: ActiveOperation, seats: readonly Participant[], out: Effects): void {
    const commitOffsetUs = ({ work, readyAt }: Participant): number =>
      Math.round(Math.max(work.gateUs, (readyAt - target) * 1_000));
    const data: mesh.Committed = {
      operation: order.operation,
      epoch,
      agents: seats.map(({ agent }) => agent),
      ...standsForField(seats),
      off_us: seats.map(commitOffsetUs),
    };
    out.send({ contract: mesh.CommittedEvent, data, audience: seats[0]!.coordinator, subject: order.operation, priority: 2 });
  }

  // ---- heartbeats, restarts and adoption ----------------------------------------------------------------------------

  #sendHeartbeat(now: Millis, out: Effects): void {
    const agents = this.#agents;
    // `alive` has one bit for each agent. `rows` has only the agents whose queue depth or context has changed.
    const alive = new Uint8Array(Math.ceil(agents.length / 8));
    const rows = { index: [] as number[], depth: [] as number[], age_ms: [] as number[], context: [] as number[] };
    for (let i = 0; i < agents.length; i++) {
      const agent = agents[i]!;
      if (!this.#model.isAlive(agent, now)) continue;
      alive[i >>> 3]! |= 1 << (i & 7);
      const depth = this.#model.queueDepth(agent);
      const context = this.#model.contextHash(agent);
      if ((depth === this.#reportedDepth[i] && context === this.#reportedContext[i]) || rows.index.length === mesh.ROWS_MAX) {
        continue;
      }
      this.#reportedDepth[i] = depth;
      this.#reportedContext[i] = context;
      rows.index.push(i);
      rows.depth.push(depth);
      rows.age_ms.push(0);
      rows.context.push(context);
    }
    const bits = base64(alive);
    this.#sequence += 1;
    for (const [region, audience] of this.#places.layout.regions.entries()) {
      const { at, heard } = this.#beats[region]!;
      const data: mesh.HostState = {
        host: this.#host,
        sequence: this.#sequence,
        at: now,
        beat_at: at,
        beat_heard: heard,
        agents: agents.length,
        wake_late_us: 0,
        alive: bits,
        ...rows,
      };
      out.send({ contract: mesh.HostStateReport, data, audience, subject: 'host', priority: 3, ttl: 5_000 });
    }
    out.timer('state', now + this.#places.beatMs(this.#host));
  }

  #restore({ id, agents, context, reload = false }: mesh.Restore, source: string, now: Millis, out: Effects): void {
    const restored: number[] = [];
    const failed: number[] = [];
    for (const agent of agents) {
      const isRunning = (!reload && this.#model.isAlive(agent, now)) || this.#model.restore(agent, context, now);
      (isRunning ? restored : failed).push(agent);
    }
    const data: mesh.Restored = {
      id,
      agents: restored,
      context: restored.map((agent) => this.#model.contextHash(agent)),
      failed,
    };
    out.send({ contract: mesh.RestoredEvent, data, audience: hostPart(source), subject: id });
  }

  /** Replaces the list of this host's agents. */
  #adopt(runs: readonly number[]): void {
    const agents: number[] = [];
    for (let run = 0; run < runs.length; run += 2) for (let i = 0; i < runs[run + 1]!; i++) agents.push(runs[run]! + i);
    this.#agents = Uint32Array.from(agents);
    this.#reportedDepth = new Uint16Array(agents.length).fill(65_535); // forces every agent into the next heartbeat
    this.#reportedContext = new Uint32Array(agents.length);
  }
}

/** A queue of reports by due time. It is sorted lazily, because most entries are added at once. */
class ReportQueue {
  readonly #seats = new Map<Millis, Participant[]>();
  /** Due times in descending order, so the next one is last. */
  #ticks: Millis[] = [];
  #isSorted = true;

  get next(): Millis {
    if (!this.#isSorted) this.#ticks = this.#ticks.toSorted((a, b) => b - a);
    this.#isSorted = true;
    return this.#ticks.at(-1) ?? Infinity;
  }

  add(at: Millis, participant: Participant): void {
    const seats = this.#seats.get(at);
    if (seats !== undefined) return void seats.push(participant);
    this.#seats.set(at, [participant]);
    this.#ticks.push(at);
    this.#isSorted = false;
  }

  /** Removes the due entries and groups them by coordinator, at most `REPORTED_AT_ONCE` per report. */
  due(now: Millis): readonly (readonly Participant[])[] {
    const reports: Participant[][] = [];
    const open = new Map<string, Participant[]>();
    while (this.next <= now) {
      const at = this.#ticks.pop()!;
      for (const participant of this.#seats.get(at)!) {
        let report = open.get(participant.coordinator);
        if (report === undefined || report.length === REPORTED_AT_ONCE) {
          reports.push((report = []));
          open.set(participant.coordinator, report);
        }
        report.push(participant);
      }
      this.#seats.delete(at);
    }
    return reports;
  }
}

function standsForField(seats: readonly Participant[]): { stands_for?: number[] } {
  return seats.some(({ agent, owner }) => agent !== owner) ? { stands_for: seats.map(({ owner }) => owner) } : {};
}
