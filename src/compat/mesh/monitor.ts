/**
 * Monitoring data for a running mesh, derived from the messages that pass through its root. It has each agent's state and
 * impedance. For recent operations, it has the times at which agents were instructed (`told` in field names), were ready
 * (`prepared`) and committed. All values are measured, and the mesh's actor does not use them for decisions.
 *
 * An operation has one or more phases. Each phase is tracked on its own, under the id `<operation>#<phase number>`. An agent is
 * on time if it commits within the "window" of `windowMs` around T. A "standby" is a spare agent that may act in place of an
 * invited agent; `stands_for` in a message names the agents that standbys replace.
 *
 * `MonitoredActor` wraps the mesh's actor and feeds its traffic to a `MeshMonitor` without changing it.
 */
import { mesh } from '../../core/contracts/index.ts';
import { fromBase64 } from '../../core/kernel/index.ts';
import type { MeshPlacement } from './core/index.ts';
import type { Context, Draft, Effects, Actor, ActorInput, StoredRecord } from '../../core/ports/index.ts';
import type { Contract } from '../../core/protocol/index.ts';
import { QuantileSketch } from '../../core/structures/quantile.ts';
import type { OperationEntry } from './kpis.ts';
import type { RootCost } from './root-cost.ts';

/**
 * The agent states. `transit` means instructed but not yet ready, and `person` marks a human agent. `MeshMonitor.bytes` stores
 * the index of the state in the low three bits of a byte, and the impedance in the high five.
 */
export const AGENT_STATES = ['ready', 'transit', 'conflict', 'frozen', 'lost', 'person'] as const;
const READY = 0;
const TRANSIT = 1;
const CONFLICT = 2;
const FROZEN = 3;
const LOST = 4;
const PERSON = 5;
/**
 * The impedance is stored on a logarithmic scale, and this is the natural logarithm of one step. Each step is 22 %, and 31 steps
 * cover 1 ms to 0.5 s. Anything longer gets the last step.
 */
const IMPEDANCE_LOG_STEP = 0.2;
/** Agents belong to six classes, A to F, which are numbered from 0. Class F is people. */
const HUMAN = 5;
const CLASS_COUNT = 6;
/** The number of recent operations that are kept. */
const OPERATIONS_KEPT = 32;
/** The most agents per class that are plotted individually in an operation's timeline. */
const SAMPLES_PER_CLASS = 48;
const AGENTS_NAMED = 1_024;
/** The most clusters listed in an operation's ledger entry. */
const CLUSTERS_LISTED_MAX = 1_000;
/**
 * The most late agents listed in an operation's ledger entry. If there are more, they probably have a common cause, and none is
 * listed.
 */
const MISSED_MAX = 256;
/** The histogram of commit times: 0.5 ms bins from 10 ms before T to 50 ms after it. The last bin holds everything later. */
export const ARRIVAL = { fromMs: -10, toMs: 50, stepMs: 0.5 } as const;
const BINS = (ARRIVAL.toMs - ARRIVAL.fromMs) / ARRIVAL.stepMs + 1;

/** One sampled agent in an operation's timeline. */
export interface Dot {
  readonly agent: number;
  /** How many milliseconds before T the agent was instructed. `readyMs` is how many before T it was ready. */
  readonly toldMs: number;
  readonly readyMs: number | null;
}

/** The figures of one class of agents in an operation, for display. */
export interface ClassPicture {
  readonly agentClass: number;
  readonly told: number;
  readonly ready: number;
  /** The time from being instructed to being ready, in milliseconds. */
  readonly tookMs: { readonly p50: number; readonly p95: number } | null;
  readonly dots: readonly Dot[];
}

/** The figures of one phase of an operation, for display. `at` is when its first instruction was sent, and `target` is T. */
export interface OperationPicture {
  readonly operation: string;
  readonly verb: string;
  readonly text: string;
  readonly at: number;
  readonly target: number;
  readonly windowMs: number;
  /** False without a target time: `target` is then the start, and `windowMs` the time limit. */
  readonly timed?: boolean;
  /** The invited agents, including frozen, late and lost ones. Until the result is known, it equals `told`. */
  readonly invited: number;
  /** The number of instructions sent to agents, including one more for each standby. */
  readonly told: number;
  readonly prepared: number;
  readonly committed: number;
  /** The agents that committed, up to the first `AGENTS_NAMED`. */
  readonly agents: readonly number[];
  readonly inWindow: number;
  readonly conflicts: number;
  /** The histogram of commit times, with the bins that `ARRIVAL` defines. */
  readonly arrival: readonly number[];
  /** How long after T the agents committed, in microseconds. Null if none has committed. */
  readonly offUs: { readonly p50: number; readonly p99: number; readonly max: number } | null;
  readonly classes: readonly ClassPicture[];
}

/**
 * The running totals of an operation. They are updated incrementally, so that each commit is visited once and nothing needs
 * sorting.
 */
interface OperationStats extends Omit<OperationPicture, 'committed' | 'conflicts' | 'offUs' | 'classes' | 'target' | 'invited'> {
  invited: number | null;
  target: number;
  told: number;
  prepared: number;
  /** The invited agents that had a conflict. A standby counts as the agent that it replaces. */
  readonly conflicts: Set<number>;
  inWindow: number;
  readonly arrival: number[];
  readonly agents: number[];
  /** How long after T the agents committed, in microseconds. */
  readonly offUs: QuantileSketch;
  /** By class: the times from instruction to readiness, in microseconds. */
  readonly tookUs: readonly QuantileSketch[];
  /** By class: the number of invited agents that were instructed. */
  readonly toldOf: number[];
  /** By sampled agent: the times at which it was instructed and was ready. */
  readonly dots: Map<number, { agentClass: number; told: number; ready: number | null }>;
  /**
   * By invited agent: 0 if it was not instructed, then `INSTRUCTED`, and after its commit `INSIDE` or `OUTSIDE` the window. A
   * standby counts as the agent that it replaces.
   */
  readonly slots: Uint8Array;
  /** The total time that prepared agents wait for T, in milliseconds. */
  heldMs: number;
  /** True while `target` is only a deadline, because T has not been chosen yet. */
  isOpen: boolean;
}

const INSTRUCTED = 1;
const OUTSIDE = 2;
const INSIDE = 3;

/** Creates a sketch of durations in microseconds, up to 18 minutes and accurate to 0.8 %. */
const microseconds = (): QuantileSketch => new QuantileSketch(6, 30);

export class MeshMonitor {
  state: Uint8Array;
  impedanceMs: Float32Array;
  readonly #placement: MeshPlacement;
  readonly #operations = new Map<string, OperationStats>();
  /** By agent: 1 if it is frozen. `LiveMesh` sets this after a freeze or thaw. */
  frozen: Uint8Array = new Uint8Array(0);
  /** The number of agent acknowledgements. `messages` counts all messages that the root received. */
  acknowledged = 0;
  messages = 0;
  /**
   * Called when a lost agent is alive again, or an agent committed a broadcast late, so that missed broadcasts can be replayed.
   */
  onBack: () => void = () => {};

  constructor(placement: MeshPlacement) {
    this.#placement = placement;
    this.state = new Uint8Array(0);
    this.impedanceMs = new Float32Array(0);
    this.grow(placement.topology.agents);
  }

  grow(agents: number): void {
    const from = this.state.length;
    const state = new Uint8Array(agents);
    const impedanceMs = new Float32Array(agents);
    state.set(this.state);
    impedanceMs.set(this.impedanceMs);
    const { classOf } = this.#placement.topology;
    for (let agent = from; agent < agents; agent++) state[agent] = classOf[agent] === HUMAN ? PERSON : LOST;
    this.state = state;
    this.impedanceMs = impedanceMs;
  }

  get lost(): number {
    return this.state.reduce((sum, each) => (each === LOST ? sum + 1 : sum), 0);
  }

  isLost(agent: number): boolean {
    return this.state[agent] === LOST;
  }

  /** Returns each agent's state and impedance, packed into one byte. */
  bytes(): Uint8Array {
    return this.state.map((state, agent) => {
      const shownState = this.frozen[agent] === 1 && state !== LOST ? FROZEN : state;
      return (
        shownState |
        (Math.min(31, Math.max(0, Math.round(Math.log(Math.max(1, this.impedanceMs[agent]!)) / IMPEDANCE_LOG_STEP))) << 3)
      );
    });
  }

  get operations(): readonly OperationPicture[] {
    return [...this.#operations.values()].toReversed().map(toOperationPicture);
  }

  operation(id: string): OperationPicture | null {
    const found = [...this.#operations.values()].findLast(({ operation }) => operation === id || operation.startsWith(`${id}#`));
    return found === undefined ? null : toOperationPicture(found);
  }

  /** Records a message that the root sends. */
  sent(contract: Contract, data: unknown): void {
    if (contract === mesh.PrepareIntent) {
      this.#onPrepareSent(data as mesh.Prepare);
    } else if (contract === mesh.RestoreIntent) {
      this.#onRestored((data as mesh.Restore).agents);
    } else if (contract === mesh.RetimeIntent) {
      const { operation, action, target } = data as mesh.Retime;
      const stats = this.#operations.get(operation);
      // The decision replaces the deadline with the real T. Waiting times were measured up to the deadline, so correct them.
      if (stats?.isOpen === true && action !== 'STAND_DOWN') {
        stats.heldMs = Math.max(0, stats.heldMs - stats.prepared * (stats.target - target));
        stats.target = target;
        stats.isOpen = false;
      }
      if (stats !== undefined && action === 'SLIDE') stats.target = target;
    } else if (contract === mesh.ResultEvent) {
      const result = data as mesh.Result;
      for (const [n, phase] of result.phases.entries()) {
        const stats = this.#operations.get(`${result.operation}#${n}`);
        if (stats !== undefined) stats.invited = phase.invited;
      }
    }
  }

  /** Records a message that the root receives. */
  received(type: string, data: unknown, now: number): void {
    this.messages += 1;
    if (type === mesh.PreparedEvent.type) {
      this.#onPrepared(data as mesh.Prepared, now);
    } else if (type === mesh.CommittedEvent.type) {
      this.#onCommitted(data as mesh.Committed);
    } else if (type === mesh.HostStateReport.type) {
      this.#onHostState(data as mesh.HostState);
    } else if (type === mesh.HostEndedEvent.type) {
      for (const agent of this.#placement.agentsOn((data as mesh.HostEnded).host)) this.state[agent] = LOST;
    } else if (type === mesh.RestoredEvent.type) {
      this.#onRestored((data as mesh.Restored).agents);
    }
  }

  /** A restarted agent counts as lost until its host's next heartbeat reports it alive. */
  #onRestored(agents: readonly number[]): void {
    for (const agent of agents) this.state[agent] = LOST;
  }

  #onPrepareSent({
    operation,
    verb,
    payload,
    sent,
    target,
    window_ms: windowMs,
    runs,
    stands_for: standsFor,
    timing,
  }: mesh.Prepare): void {
    const { classOf, agents } = this.#placement.topology;
    let stats = this.#operations.get(operation);
    if (stats === undefined) {
      stats = {
        operation,
        verb,
        text: typeof payload === 'object' && payload !== null && 'text' in payload ? String(payload.text) : '',
        at: sent,
        target,
        windowMs,
        timed: timing !== 'at-once',
        invited: null,
        told: 0,
        prepared: 0,
        conflicts: new Set(),
        inWindow: 0,
        arrival: Array.from({ length: BINS }, () => 0),
        agents: [],
        offUs: microseconds(),
        tookUs: Array.from({ length: CLASS_COUNT }, microseconds),
        toldOf: Array.from({ length: CLASS_COUNT }, () => 0),
        dots: new Map(),
        slots: new Uint8Array(agents),
        heldMs: 0,
        isOpen: timing === 'decided-open',
      };
      this.#operations.set(operation, stats);
      if (this.#operations.size > OPERATIONS_KEPT) this.#operations.delete(this.#operations.keys().next().value!);
    }
    // `runs` is a flat list of ranges: first agent, count, first agent, count, and so on.
    for (let run = 0; run < runs.length; run += 2) {
      for (let agent = runs[run]!; agent < runs[run]! + runs[run + 1]!; agent++) {
        stats.told += 1;
        if (standsFor !== undefined) continue;
        if (this.state[agent] !== LOST) this.state[agent] = TRANSIT;
        if (stats.slots[agent] === 0) stats.slots[agent] = INSTRUCTED;
        const agentClass = classOf[agent]!;
        const told = (stats.toldOf[agentClass]! += 1);
        // Sample every 199th agent, to spread the plotted ones over the class.
        if (told % 199 === 1 && told / 199 < SAMPLES_PER_CLASS) stats.dots.set(agent, { agentClass, told: sent, ready: null });
      }
    }
  }

  #onPrepared(
    {
      operation,
      agents,
      stands_for: standsFor,
      conflicts = [],
      forward_us: forward,
      wait_us: wait,
      service_us: service,
    }: mesh.Prepared,
    now: number,
  ): void {
    this.acknowledged += agents.length;
    const { classOf } = this.#placement.topology;
    const stats = this.#operations.get(operation);
    // `conflicts` holds the indexes in `agents` of those that reported a conflict instead of being ready.
    const isConflict = new Set(conflicts);
    for (let i = 0; i < agents.length; i++) {
      const agent = agents[i]!;
      const tookUs = Math.max(0, forward[i]! + wait[i]! + service[i]!);
      this.state[agent] = isConflict.has(i) ? CONFLICT : READY;
      this.impedanceMs[agent] = tookUs / 1_000;
      if (stats === undefined) continue;
      if (!isConflict.has(i)) stats.tookUs[classOf[agent]!]!.add(tookUs);
      const dot = stats.dots.get(agent);
      if (dot !== undefined) dot.ready = dot.told + tookUs / 1_000;
    }
    if (stats === undefined) return;
    stats.prepared += agents.length - conflicts.length;
    stats.heldMs += (agents.length - conflicts.length) * Math.max(0, stats.target - now);
    for (const i of conflicts) stats.conflicts.add(standsFor?.[i] ?? agents[i]!);
  }

  #onCommitted({ operation, agents, off_us: off, stands_for: standsFor }: mesh.Committed): void {
    this.acknowledged += agents.length;
    const stats = this.#operations.get(operation);
    if (stats === undefined) return;
    for (let i = 0; i < agents.length; i++) {
      const owner = standsFor?.[i] ?? agents[i]!;
      if (stats.slots[owner]! > INSTRUCTED) continue;
      stats.slots[owner] = OUTSIDE;
      const offMs = off[i]! / 1_000;
      stats.offUs.add(Math.max(0, off[i]!));
      stats.arrival[Math.max(0, Math.min(BINS - 1, Math.floor((offMs - ARRIVAL.fromMs) / ARRIVAL.stepMs)))]! += 1;
      if (stats.agents.length < AGENTS_NAMED) stats.agents.push(agents[i]!);
      if (Math.abs(offMs) > stats.windowMs) continue;
      stats.inWindow += 1;
      stats.slots[owner] = INSIDE;
    }
    // Agents may have missed a broadcast (`sync`) that some committed late. A commit is late if it is past the window, or if it
    // arrives after the operation's result, which sets `invited`.
    const isLate = stats.invited !== null || off.some((each) => each > 1_000 * stats.windowMs);
    if (stats.verb === 'sync' && isLate) this.onBack();
  }

  /**
   * Summarizes an operation for the ledger: the clusters and agents that missed the window, the number of conflicts, and the mean
   * time that prepared agents waited for T.
   */
  summary(operation: string): AgentSummary {
    const { clusterOf, clusters } = this.#placement.topology;
    const told = new Uint16Array(clusters);
    const missedByCluster = new Uint16Array(clusters);
    const missed: number[] = [];
    let heldMs = 0;
    let prepared = 0;
    let conflict = 0;
    for (const each of this.#operations.values()) {
      if (!each.operation.startsWith(`${operation}#`)) continue;
      heldMs = heldMs + each.heldMs;
      prepared = prepared + each.prepared;
      conflict = conflict + each.conflicts.size;
      for (let agent = 0; agent < each.slots.length; agent++) {
        const slot = each.slots[agent]!;
        if (slot === 0) continue;
        told[clusterOf[agent]!]! += 1;
        if (slot === INSIDE) continue;
        missedByCluster[clusterOf[agent]!]! += 1;
        if (missed.length <= MISSED_MAX) missed.push(agent);
      }
    }
    const clustersWithMisses = Array.from(missedByCluster.keys()).filter((cluster) => missedByCluster[cluster]! > 0);
    return {
      clusters: clustersWithMisses
        .slice(0, CLUSTERS_LISTED_MAX)
        .map((cluster) => [cluster, told[cluster]!, told[cluster]! - missedByCluster[cluster]!]),
      missed: missed.length > MISSED_MAX ? [] : missed,
      conflict,
      held: prepared === 0 ? 0 : Math.round(heldMs / prepared),
    };
  }

  /** Applies a host's heartbeat. `alive` is a bitmap in base64, with one bit for each agent of that host. */
  #onHostState({ host, alive }: mesh.HostState): void {
    const agents = this.#placement.agentsOn(host);
    const { classOf } = this.#placement.topology;
    const bits = fromBase64(alive);
    if (bits === null || bits.length * 8 < agents.length) return;
    let isBack = false;
    for (let i = 0; i < agents.length; i++) {
      const agent = agents[i]!;
      const isAlive = (bits[i >>> 3]! & (1 << (i & 7))) !== 0;
      if (!isAlive) {
        this.state[agent] = LOST;
      } else if (this.state[agent] === LOST) {
        this.state[agent] = classOf[agent] === HUMAN ? PERSON : READY;
        isBack = true;
      }
    }
    if (isBack) this.onBack();
  }
}

function toOperationPicture(stats: OperationStats): OperationPicture {
  const { operation, verb, text, at, target, windowMs, told: all, prepared, conflicts, inWindow, arrival, agents } = stats;
  const { offUs, tookUs, toldOf, dots } = stats;
  return {
    operation,
    verb,
    text,
    at,
    target,
    windowMs,
    timed: stats.timed !== false,
    invited: stats.invited ?? all,
    told: all,
    prepared,
    conflicts: conflicts.size,
    inWindow,
    arrival,
    agents,
    committed: offUs.count,
    offUs: offUs.count === 0 ? null : { p50: quantile(offUs, 0.5), p99: quantile(offUs, 0.99), max: quantile(offUs, 1) },
    classes: toldOf.flatMap((told, agentClass) => {
      if (told === 0) return [];
      const took = tookUs[agentClass]!;
      const own = [...dots].filter(([, dot]) => dot.agentClass === agentClass);
      return {
        agentClass,
        told,
        ready: took.count,
        tookMs: took.count === 0 ? null : { p50: quantile(took, 0.5) / 1_000, p95: quantile(took, 0.95) / 1_000 },
        dots: own.map(([agent, dot]) => ({
          agent,
          toldMs: target - dot.told,
          readyMs: dot.ready === null ? null : target - dot.ready,
        })),
      };
    }),
  };
}

function quantile(of: QuantileSketch, part: number): number {
  return of.quantile(1_000_000 * part) ?? 0;
}

/** The fields of a ledger entry that need per-agent data. */
type AgentSummary = Pick<OperationEntry, 'clusters' | 'missed' | 'conflict' | 'held'>;

/**
 * Wraps the mesh's actor to observe its messages, and writes a ledger entry for each finished operation. The actor sends each
 * result to its own host, and this wrapper accepts and discards those messages.
 */
export class MonitoredActor<Q, A> implements Actor<ActorInput, Q, A> {
  readonly name: string;
  readonly recordVersion: number;
  readonly contracts: readonly Contract[];
  readonly #actor: Actor<ActorInput, Q, A>;
  /**
   * The ids of operations whose duration does not reflect the mesh's speed, because the caller chose T or they wait for the
   * user's module. Their ledger entries are marked with `given`.
   */
  readonly #callerTimed = new Set<string>();
  readonly #monitor: MeshMonitor;
  readonly #cost: RootCost;

  constructor(actor: Actor<ActorInput, Q, A>, monitor: MeshMonitor, cost: RootCost) {
    this.#actor = actor;
    this.#monitor = monitor;
    this.#cost = cost;
    this.name = actor.name;
    this.recordVersion = actor.recordVersion;
    this.contracts = [...actor.contracts, mesh.ResultEvent];
  }

  load(records: Iterable<StoredRecord>, now: number, out: Effects): void {
    this.#actor.load(records, now, out);
  }

  handle(input: ActorInput, context: Context, out: Effects): void {
    if (input.kind === 'message') {
      const { type, data } = input.envelope;
      if (type === mesh.ResultEvent.type) return; // the caller gets the result from the stored record, once that is durable
      if (type === mesh.BeginIntent.type && ((data as mesh.Begin).target ?? (data as mesh.Begin).timing) !== undefined) {
        this.#callerTimed.add((data as mesh.Begin).operation);
      }
      this.#monitor.received(type, data, context.now);
    }
    this.#actor.handle(input, context, {
      ...out,
      send: <T>(draft: Draft<T>) => {
        this.#monitor.sent(draft.contract, draft.data);
        if (draft.contract === mesh.InstructIntent || draft.contract === mesh.TurnIntent) {
          this.#cost.recordSend(draft, input.kind === 'message');
        }
        if (draft.contract === mesh.ResultEvent) {
          const result = draft.data as mesh.Result;
          const agentSummary = this.#monitor.summary(result.operation);
          const given = this.#callerTimed.delete(result.operation);
          const cost = { ...this.#cost.take(result.operation) };
          out.audit({ kind: 'decision', body: { ...operationTotals(result, context.now), ...agentSummary, cost, given } });
        }
        out.send(draft);
      },
    });
  }

  query(question: Q): A {
    return this.#actor.query(question);
  }
}

/**
 * Builds the totals of an operation's ledger entry, from which the key performance indicators are computed. `OperationEntry` in
 * kpis.ts describes the fields.
 */
function operationTotals(
  { operation, status, took_ms: took, phases }: mesh.Result,
  at: number,
): Omit<OperationEntry, keyof AgentSummary | 'cost' | 'given'> {
  const sum = (of: (phase: mesh.Phase) => number): number => phases.reduce((total, phase) => total + of(phase), 0);
  return {
    operation,
    at,
    status,
    took,
    phases: phases.length,
    invited: sum((each) => each.invited),
    ready: sum((each) => each.ready),
    committed: sum((each) => each.committed),
    extra: sum((each) => each.extra),
    silent: sum((each) => each.transit),
    forecast: sum((each) => each.forecast),
    lead: phases[0] === undefined ? 0 : phases[0].target - (at - took),
  };
}
