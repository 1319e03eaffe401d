/**
 * A mesh coordinator's part of one operation, in which agents prepare and then commit at a target time T. A `Dispatch` plans the
 * send times, sends one batch per host and millisecond, instructs standbys for agents that do not respond, and reports counts
 * (tallies) to the conductor that drives the operation. Afterwards it "learns": it feeds the measured latencies to the estimator.
 * Nothing here survives a restart.
 *
 *   instruct ─▶ plan a slice ─▶ … ─▶ send what is due ─▶ standbys ─▶ T ─▶ last commits ─▶ learn from a slice ─▶ … ─▶ done
 *
 * Terms:
 *   slice    About 1,000 agents that are planned together. One actor input handles at most one slice.
 *   slot     An invited agent's index in its slice's plan. That agent is the slot's "owner".
 *   standby  Another agent that may fill a slot. Instructing a standby is called "hedging".
 *   fate     The plan for a slot: sent in time, `SUBSTITUTED` by its standby, too late for T (`LATE_JOIN`) or `ABSTAIN`.
 *   lead     An agent's predicted time to be ready. Predictions depend on its latency class, A to F (F is people).
 *   recount  A request to a host to resend commit reports that are missing.
 *   epoch    A number that increases each time that T is postponed (`SLIDE`).
 *
 * Agents either do synthetic work or call a user's module. An order for a module can have a `timing`. With `at-once`, agents
 * commit as soon as the call returns. `decided` and `decided-open` are two-phase: agents commit only after the conductor's COMMIT
 * decision, which for `decided-open` also sets T.
 */
import { mesh } from '../../../core/contracts/index.ts';
import { naturalLog } from '../../../core/kernel/math.ts';
import { canonicalJson } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { type AccuracyCounts, NEAR_MS } from './accuracy.ts';
import { freezeIfCoordinated } from './anomaly.ts';
import type { NoMatch } from '../../../core/structures/index.ts';
import {
  ABSTAIN,
  type ArrivalPlan,
  HOLD_COST,
  HOLD_POLICY,
  LATE_JOIN,
  WIDE_WINDOW_MS,
  planArrival,
  SUBSTITUTED,
} from './arrival.ts';
import type { Breakers } from '../../../features/mesh/core/breakers.ts';
import { CLASSES, HUMAN, payloadUnits } from '../../../features/mesh/core/classes.ts';
import { criticalTau, type Estimator, type Observation, TAUS } from './estimator.ts';
import { planCalls, type PrepareTimes } from './module-plan.ts';
import { Operation } from './operation.ts';
import { type MeshPlacement, encodeRuns } from './placement.ts';
import { OFFLINE, SETTLED_AFTER } from './registry.ts';
import { decisionMs, isTwoPhase, OutcomeCounts, REPORT_MS } from './two-phase.ts';

/**
 * The agents to plan, and to learn from, in one actor input. Either takes half a millisecond, or a few before JIT compilation.
 */
const SLICE_AGENTS = 1_024;
const LEARNED_AGENTS = 768;
/**
 * The pause between slices, which lets instructed agents prepare on a machine with few cores. If there are many slices, the pause
 * is shortened so that all pauses add up to at most `SLICES_MS_MAX`.
 */
const SLICE_MS = 2;
const SLICES_MS_MAX = 100;
/** Smaller latency deviations are ignored when detecting a cluster-wide shift, because a busy machine causes them too. */
const SHIFT_MS_MIN = 50;
const TALLY_EVERY = 10;
/** The most recounts for an operation that does not wait for long-running work. */
const RECOUNTS_MAX = 2;
/** How long to keep listening after the last commit report is expected. */
const LINGER_MS = 500;
/** How long after T to wait for a busy host's outstanding reports, and how often to check for them. */
const REPORT_WAIT_MS = 4_000;
const REPORT_CHECK_MS = 100;
/** The interval at which hosts are polled about long-running work. */
const POLL_MS = 1_000;
/**
 * If a step runs later than this, the coordinator itself is behind, and replies may be waiting in its inbox. Missing replies are
 * then not blamed on the agents.
 */
const LATE_MS = 100;
const LATENESS_MS_MAX = 2_000;
const PLAN_FAILURE_TEXT: Readonly<Record<string, string>> = {
  'nobody-healthy': 'none of the selected agents is running; heal them, then retry',
  'target-in-the-past': 'the machine was too busy to reach every agent before the target time; retry',
};
/** The most samples per class and host from which a median is taken. */
const MEDIAN_SAMPLES = 101;
const ANSWERS_MAX = 31; // distinct answers; one more entry counts all others
/**
 * The commands that get no standbys. A broadcast (`sync`, `record`) must reach each agent itself, and a task (`act`) must not run
 * twice. Their plan uses the policy `park` for every class: it sends at once, even to agents for which waiting for T is
 * expensive.
 */
const UNHEDGED_COMMANDS: readonly mesh.Instruct['verb'][] = ['sync', 'record', 'act'];
const UNHEDGED_PLAN = { hedge: false, policy: HOLD_POLICY.map(() => 'park' as const) };
const OTHERS = '(others)';
/** In a two-phase operation, agents are timed to finish preparing this long before the conductor's decision is due. */
const PREPARED_EARLY_MS = 800;
/** A service time of at most this is not a real measurement: it is the default, or comes from calls that did no work. */
const UNMEASURED_MS = 2;
/** A host lets a call to the user's module run this long after the window around T. */
const OVERTIME_MS = 1_000;

/** What a dispatch needs from its coordinator. */
export interface DispatchContext {
  readonly places: MeshPlacement;
  readonly estimator: Estimator;
  readonly breakers: Breakers;
  readonly accuracy: AccuracyCounts;
  readonly prepareTimes: PrepareTimes;
  /** The planner, which a caller may wrap to time it. */
  readonly planArrival: typeof planArrival;
  /** This coordinator's number. */
  readonly me: number;
  /** Whether the cluster is frozen, so that no new work may start in it. */
  isFrozen(cluster: number): boolean;
  /** Whether the agent, or its cluster, sector or mesh, is frozen or halted. */
  isStopped(agent: number): boolean;
  /** The host's clock minus the local one, and the error bound, in milliseconds. */
  hostClock(host: number, now: number): { readonly offsetMs: number; readonly boundMs: number };
  /** Whether the host has exited since `at`. If so, it lost the messages sent to it, and its agents are not to blame. */
  endedSince(host: number, at: number): boolean;
  /** Whether the host's heartbeats or event loop lag. Missing replies are then not counted against its agents. */
  isBusy(host: number, now: number): boolean;
  /** Whether the agent has never reported and may still be starting. */
  isNew(agent: number, now: number): boolean;
  /** Whether any operation is still being planned. */
  isPlanning(): boolean;
  /** The agents that are assigned to a task in progress. */
  busyAgents(): ReadonlySet<number>;
  /** Receives the circuit breakers that this dispatch opened, such as `sector/4` or `cluster/31`. */
  onOpened(where: readonly string[]): void;
  /** Called when the latencies of a cluster's agents have shifted together in one direction. */
  onCoordinated(cluster: number, now: number, out: Effects): void;
  /**
   * For an operation that asks only a sample of the agents. `from` is where the sample starts, as a fraction of the distance
   * between sampled agents. `again` lists agents that contradicted their peers, each grouped with peers from its cluster.
   */
  nextSample(): { readonly from: number; readonly again: readonly (readonly number[])[] };
  /** Receives the agents' answers to one question, to detect agents that contradict their peers. */
  onAnswers(question: string, answers: ReadonlyMap<number, string>, now: number, out: Effects): void;
}

interface Slice {
  /** The slice's plan and the state of each of its slots. */
  readonly operation: Operation;
  /** The index in `plan.order` of the next slot to send. */
  next: number;
  /** By slot: the estimator's bucket for the agent's queue depth when the slice was planned. */
  readonly depth: Uint32Array;
  /**
   * The median of (measured / predicted) latency for class A when the slice was planned. It is used only for the accuracy metric.
   */
  readonly half: number;
  /**
   * Timings of the owner's reply by slot, in milliseconds: delivery (`forward`, NaN if the clocks are too uncertain), queueing
   * (`wait`), work (`service`) and return (`reverse`). `total` covers the first three, and is 0 if there was no reply.
   */
  readonly forward: Float32Array;
  readonly wait: Float32Array;
  readonly service: Float32Array;
  readonly reverse: Float32Array;
  readonly total: Float32Array;
}

/** The progress of learning from a slice. `next` is the next slot to process. */
interface LearningPass {
  readonly slice: Slice;
  next: number;
  /** The median of (measured / predicted) latency, by class and host. */
  readonly usual: ReadonlyMap<number, number>;
  readonly answers: Map<number, string>;
}

export class Dispatch {
  readonly order: mesh.Instruct;
  /** The agents chosen for a task. */
  picked: readonly number[] = [];
  /** The address of the conductor, which receives the tallies. */
  readonly #conductor: string;
  readonly #context: DispatchContext;
  /** The payload size by class, in the units that the estimator uses for that class. */
  readonly #units: readonly number[];
  /** The latency quantile used as the lead, by class. */
  readonly #tau: readonly number[];
  readonly #tauPermille: readonly number[];
  readonly #slices: Slice[] = [];
  readonly #sliceBySector = new Map<number, Slice>();
  /** By agent: its slot in its slice plus one, or 0 if it is not invited. */
  readonly #slotByAgent: Int32Array;
  /** The sectors that remain to be planned. `#planAt` is when the next slice is due. */
  readonly #unplannedSectors: number[] = [];
  #planAt: number;
  readonly #sliceMs: number;
  /**
   * The number of the region (a coordinator's set of sectors) that this dispatch serves. Normally it is the local one. When
   * standing in for a failed coordinator, the dispatch serves only those of its clusters whose backup sector is in the local
   * region.
   */
  readonly #region: number;
  /** By agent: 1 if the operation selects it. Null if the operation selects only by class and sector. */
  #selected: Uint8Array | null = null;
  /** Counts of the agents that are part of the operation but got no slot. */
  #unplanned = { invited: 0, late: 0, abstained: 0 };
  /** The number of agents that take no part because they are frozen or halted. */
  #frozen = 0;
  /** The number of agents whose hosts report that they are not working on the operation. */
  #lostAgents = 0;
  /** Why agents could not be selected or planned, for the user; '' if there was no problem. */
  #why = '';
  #sequence = 0;
  /** Whether the counts have changed since the last tally was sent. */
  #dirty = true;
  #talliedAt = -Infinity;
  #learning: LearningPass | null = null;
  /** Reused for thousands of observations in a row, to avoid allocation. */
  readonly #observation: { -readonly [K in keyof Observation]: Observation[K] } = {
    agent: 0,
    depthBucket: 0,
    units: 0,
    forwardMs: null,
    waitMs: 0,
    serviceMs: 0,
    reverseMs: 0,
    totalMs: 0,
  };
  #answers = new Map<string, { count: number; example: number }>();
  readonly #answerByAgent = new Map<number, string>();
  readonly #began: number;
  #target: number;
  #epoch: number;
  #isAborted = false;
  /** Set once learning starts. Learning discards the slices one by one, so no further tally can be computed from them. */
  #isLearning = false;
  #recounts = 0;
  /** The index of the next slice to check in the recount in progress, or 0 if there is no recount. */
  #nextRecountSlice = 0;
  #hasAllReports = false;
  #recountedAt = 0;
  /** When the next step is due. `#lateMs` accumulates how late the steps ran. */
  #due = Infinity;
  #lateMs = 0;
  /** The slowest return latency among the invited agents, in milliseconds. */
  #reverseMs = 0;
  /**
   * The outcome counts of a two-phase operation, otherwise null. Throughout, `#outcomes !== null` means "this operation is
   * two-phase".
   */
  readonly #outcomes: OutcomeCounts | null;
  #decision: 'COMMIT' | 'ABORT' | null = null;
  /** Returns when to send an agent its prepare message. Any time in the past means at once. */
  #sendAt: (agent: number) => number = () => 0;
  #hasHedged = false;

  constructor(order: mesh.Instruct, conductor: string, context: DispatchContext, now: number) {
    this.order = order;
    this.#conductor = conductor;
    this.#context = context;
    this.#units = payloadUnits(order);
    this.#tau = HOLD_COST.map((hold) => tauFor(order.tau / 1_000, hold));
    this.#tauPermille = this.#tau.map((tau) => Math.round(1_000 * tau));
    this.#began = this.#planAt = now;
    this.#target = order.target;
    this.#epoch = order.epoch;
    this.#region = order.stands_in_for ?? context.me;
    this.#select(now);
    const { topology } = context.places;
    this.#slotByAgent = new Int32Array(topology.agents);
    const wanted = order.where.sectors === undefined ? null : new Set(order.where.sectors);
    for (let sector = 0; sector < topology.shape.sectors; sector++) {
      if (context.places.regionOf(sector) === this.#region && (wanted === null || wanted.has(sector))) {
        this.#unplannedSectors.push(sector);
      }
    }
    const slices =
      (this.#unplannedSectors.length * topology.shape.clustersPerSector * topology.shape.agentsPerCluster) / SLICE_AGENTS;
    this.#sliceMs = Math.min(SLICE_MS, SLICES_MS_MAX / slices);
    this.#outcomes = isTwoPhase(order) ? new OutcomeCounts() : null;
    if (this.#outcomes !== null) this.#timePrepares(now);
  }

  /**
   * Sets `#sendAt` so that the agents of a two-phase operation finish preparing together, at `readyBy`. That is shortly before
   * the decision is due. With `decided-open`, it is earlier if 95 % of the agents can be ready earlier. An agent that was never
   * measured starts at once.
   */
  #timePrepares(now: number): void {
    const { topology, treeMs } = this.#context.places;
    const predictedLead = this.#context.prepareTimes.leads();
    let readyBy = this.#target - decisionMs(treeMs) - PREPARED_EARLY_MS;
    if (this.order.timing === 'decided-open') {
      const classes = this.#classMask();
      const leads = this.#unplannedSectors
        .flatMap((sector) => topology.clustersOf(sector).flatMap((cluster) => topology.members(cluster)))
        .filter((agent) => classes[topology.classOf[agent]!] === 1 && this.#selected?.[agent] !== 0)
        .map((agent) => predictedLead(agent) ?? 0)
        .toSorted((a, b) => a - b);
      readyBy = Math.min(readyBy, now + (leads[Math.floor(0.95 * leads.length)] ?? 0));
    }
    this.#sendAt = (agent) => readyBy - (predictedLead(agent) ?? Infinity);
  }

  /** Whether the agents run a user's module. Only such an order has a `hedge` budget, even if it is 0. */
  get #isModule(): boolean {
    return this.order.hedge !== undefined;
  }

  /** Does the work that is due. Returns when to call it next, or null when the dispatch has finished. */
  step(now: number, out: Effects): number | null {
    if (now - this.#due > LATE_MS) this.#lateMs = Math.min(LATENESS_MS_MAX, this.#lateMs + now - this.#due);
    const next = this.#step(now, out);
    this.#due = next ?? Infinity;
    return next;
  }

  /**
   * Does whatever is due: planning, a recount, sending and a tally. Once no more reports are expected, it learns from the replies
   * and finishes.
   */
  #step(now: number, out: Effects): number | null {
    if (this.isPlanning && now >= this.#planAt) this.#plan(now);
    if (this.#nextRecountSlice > 0 || (now >= this.#recountAt && this.#mayRecount)) this.#recount(now, out);
    const isReportingOver =
      now >= this.#reportsDueAt + LINGER_MS && (now >= this.#target + REPORT_WAIT_MS || this.#outstandingReports === 0);
    const isOver = this.#isLearning || (this.#nextRecountSlice === 0 && (isReportingOver || this.#isComplete));
    if (!isOver && !this.#isAborted && this.#decision !== 'ABORT') this.#send(now, out);
    if (this.isPlanning) return Math.max(now, Math.ceil(this.#planAt));
    if (this.#dirty && !this.#isLearning && (isOver || now - this.#talliedAt >= TALLY_EVERY)) this.#sendTally(now, out);
    if (isOver || this.#isAborted) {
      this.#isLearning = true;
      if (this.#context.isPlanning() || this.#learn(now, out)) return now + 1; // learning is not urgent, so it yields to planning
      this.#context.accuracy.endOperation(this.#context.estimator.registry.everybody.length);
      return null;
    }
    if (this.#nextRecountSlice > 0) return now;
    let next = this.#mayRecount ? this.#recountAt : this.#reportsDueAt + LINGER_MS;
    if (next <= now && !this.#mayRecount) next = now + REPORT_CHECK_MS;
    if (this.#dirty) next = Math.min(next, this.#talliedAt + TALLY_EVERY);
    if (this.#decision !== 'ABORT') {
      for (const slice of this.#slices) next = Math.min(next, slice.operation.nextHedgeAt, nextSendTime(slice));
    }
    return Math.max(now, Math.ceil(next));
  }

  /** Whether some sectors remain to be planned. */
  get isPlanning(): boolean {
    return this.#unplannedSectors.length > 0;
  }

  /** Whether the caller waits for the agents' work to finish, rather than for an exact instant. */
  get #waitsForCompletion(): boolean {
    return this.order.window_ms >= WIDE_WINDOW_MS || this.order.timing !== undefined;
  }

  /** Whether no more reports are expected from any agent. */
  get #isComplete(): boolean {
    if (this.#outcomes === null) return this.#waitsForCompletion && this.#hasAllReports;
    return this.#outcomes.pending.size === 0 && !this.#hasUnsent;
  }

  get #hasUnsent(): boolean {
    return this.isPlanning || (this.#decision !== 'ABORT' && this.#slices.some((slice) => nextSendTime(slice) < Infinity));
  }

  /** When hosts are next asked for missing reports. */
  get #recountAt(): number {
    // A two-phase operation also polls before T, because an agent that is lost while it prepares must not hold up the decision.
    if (this.#outcomes !== null) return Math.max(this.#began, this.#recountedAt) + POLL_MS;
    return this.#waitsForCompletion ? Math.max(this.#target, this.#recountedAt) + POLL_MS : this.#reportsDueAt;
  }

  /** When the last commit report for the current T should have arrived. */
  get #reportsDueAt(): number {
    if (this.#outcomes !== null) return this.#target + this.order.window_ms + REPORT_MS;
    const recountMs = this.#recounts * (2 * this.#reverseMs + 2 * TALLY_EVERY);
    return Math.ceil(this.#target + this.order.window_ms + 1.5 * this.#reverseMs + TALLY_EVERY + this.#lateMs + recountMs);
  }

  /**
   * The number of commit reports still expected. A prepared agent commits at T even if its host is busy, so its report is
   * expected. Except in a two-phase operation, none is expected once any host has exited.
   */
  get #outstandingReports(): number {
    if (this.#outcomes !== null) return this.#outcomes.pending.size + Number(this.#hasUnsent);
    const { layout } = this.#context.places;
    if (this.#isLearning || layout.hosts.some((_, host) => this.#context.endedSince(host, this.#began))) return 0;
    return this.#slices.reduce((sum, { operation }) => {
      const { committed, outside } = operation.counts;
      return sum + Math.max(0, operation.tally().ready - committed - outside);
    }, 0);
  }

  get #mayRecount(): boolean {
    if (this.#outcomes !== null) return !this.isPlanning && !this.#isLearning;
    return (
      !this.#hasAllReports && !this.#isAborted && (this.#waitsForCompletion || this.#recounts < RECOUNTS_MAX) && !this.isPlanning
    );
  }

  /**
   * Asks the hosts about slots without a known commit, one slice per call. Reports can be lost, and hosts resend them only on
   * request.
   */
  #recount(now: number, out: Effects): void {
    // Assumed until a missing slot is found.
    if (this.#nextRecountSlice === 0) {
      this.#hasAllReports = true;
      this.#recountedAt = now;
    }
    const hasMissingCommits = ({ operation: { counts, plan } }: Slice): boolean => counts.committed < plan.invited.length;
    const at = this.#slices.findIndex((slice, i) => i >= this.#nextRecountSlice && hasMissingCommits(slice));
    this.#nextRecountSlice = at + 1;
    if (at === -1) return;
    const { operation } = this.#slices[at]!;
    const { invited } = operation.plan;
    const missing = this.#emptyListPerHost(); // a standby is on the same host as its slot's owner
    for (let slot = 0; slot < invited.length; slot++) {
      if (this.#outcomes?.pending.has(invited[slot]!) ?? operation.isMissing(slot)) this.#addToHost(missing, invited[slot]!);
    }
    if (this.#hasAllReports && missing.some((owners) => owners.length > 0)) {
      this.#hasAllReports = false;
      if (!this.#waitsForCompletion) this.#recounts += 1;
      this.#dirty = true; // the next tally tells the conductor to wait longer (`heard_at`)
    }
    for (const [host, owners] of missing.entries()) {
      for (let from = 0; from < owners.length; from += mesh.ROWS_MAX) {
        const data: mesh.Recount = { operation: this.order.operation, owners: owners.slice(from, from + mesh.ROWS_MAX) };
        const audience = this.#context.places.layout.hosts[host]!;
        out.send({ contract: mesh.RecountIntent, data, audience, subject: data.operation, priority: 2 });
      }
    }
  }

  /** Applies the conductor's decision to postpone T (`SLIDE`), abort or commit, and forwards it to every host. */
  turn({ action, epoch, target }: mesh.Turn, now: number, out: Effects): void {
    if (epoch <= this.#epoch && action === 'SLIDE') return;
    if (this.#outcomes !== null && action !== 'SLIDE') {
      this.#decide(action, action === 'COMMIT' ? target : now);
    } else {
      if (action === 'ABORT') {
        this.#isAborted = true;
      } else {
        this.#target = target;
        this.#epoch = epoch;
      }
      for (const { operation } of this.#slices) {
        if (action === 'ABORT') operation.abort();
        else operation.slide(target, epoch);
      }
    }
    for (const host of this.#context.places.layout.hosts.keys()) this.#retime(host, action, epoch, target, now, out);
  }

  #decide(decision: 'COMMIT' | 'ABORT', at: number): void {
    this.#decision = decision;
    this.#target = at;
    this.#dirty = true;
    if (decision === 'ABORT') this.#unplannedSectors.splice(0);
    for (const { operation } of this.#slices) operation.target = at;
  }

  #retime(host: number, action: mesh.Turn['action'], epoch: number, target: number, now: number, out: Effects): void {
    const { operation, timing } = this.order;
    const data: mesh.Retime = { operation, action, epoch, target: this.#toHostTime(host, target, now) };
    const audience = this.#context.places.layout.hosts[host]!;
    out.send({ contract: mesh.RetimeIntent, data, audience, subject: operation, priority: timing === undefined ? 3 : 2 });
  }

  /** Converts a local time to a host's clock. */
  #toHostTime(host: number, at: number, now: number): number {
    return Math.round(at + this.#context.hostClock(host, now).offsetMs);
  }

  /**
   * Handles a host's report of prepared agents, and records their answers and timings. The timings were measured on the clock of
   * `host`.
   * - If an agent reports a conflict, the standby of its slot is instructed.
   * - If a slot's owner and standby are both prepared, one of them (the "loser") is cancelled.
   */
  prepared(data: mesh.Prepared, host: number, now: number, out: Effects): void {
    const boundMs = this.#context.hostClock(host, now).boundMs + data.bound_us / 1_000;
    const conflicts = data.conflicts === undefined ? null : new Set(data.conflicts);
    const standbySlots: { readonly slice: Slice; readonly slot: number }[] = [];
    const losers = { agents: [] as number[], stands_for: [] as number[] };
    for (let i = 0; i < data.agents.length; i++) {
      const agent = data.agents[i]!;
      const owner = data.stands_for?.[i] ?? agent;
      const slot = this.#slotFor(owner);
      if (slot === -1) continue;
      const slice = this.#sliceFor(owner);
      const { operation } = slice;
      if (conflicts?.has(i) === true) {
        this.#outcomes?.record(agent, 'failed');
        if (this.#isModule && agent !== owner) operation.dropStandby(slot);
        for (const each of operation.refused(slot, agent)) standbySlots.push({ slice, slot: each });
        this.#dirty = true;
        continue;
      }
      const isFirst = !operation.isReady(slot);
      if (!operation.prepared(slot, agent, this.#isModule ? 0 : boundMs)) continue; // a module's threads share the local clock
      this.#dirty = true;
      if (data.answers !== undefined && isFirst) this.#recordAnswer(agent, data.answers[i] ?? '');
      // Timings are recorded only for the owner's first reply.
      if (agent === operation.plan.invited[slot] && slice.total[slot] === 0) {
        const forward = data.forward_us[i]! / 1_000;
        const wait = data.wait_us[i]! / 1_000;
        const service = data.service_us[i]! / 1_000;
        const sentAt = operation.plan.now + operation.plan.sendInMs[slot]!;
        slice.forward[slot] = boundMs <= forward / 4 ? forward : NaN;
        slice.wait[slot] = wait;
        slice.service[slot] = service;
        // Cap the reported time at the observed round trip. The remainder of the round trip is the return latency.
        slice.total[slot] = Math.max(0.01, Math.min(Math.max(forward, 0) + wait + service, now - sentAt + 1));
        slice.reverse[slot] = Math.max(0, now - sentAt - slice.total[slot]);
        if (this.#outcomes !== null) this.#context.prepareTimes.observe(agent, slice.total[slot]);
      }
      const loser = operation.hedgeLoser(slot);
      if (loser === -1) continue;
      losers.agents.push(loser);
      losers.stands_for.push(owner);
    }
    if (standbySlots.length > 0) this.#instructStandbys(standbySlots, now, out);
    if (losers.agents.length > 0) this.#standDown(losers, out);
  }

  /** Handles a host's report of commits and other outcomes. `data.nothing` lists the slots that no agent is working on. */
  committed(data: mesh.Committed, host: number, now: number): void {
    const boundMs = Math.min(this.#context.hostClock(host, now).boundMs, this.order.window_ms);
    for (let i = 0; i < data.agents.length; i++) {
      const agent = data.agents[i]!;
      const owner = data.stands_for?.[i] ?? agent;
      const slot = this.#slotFor(owner);
      if (slot === -1) continue;
      const slice = this.#sliceFor(owner);
      const at = this.#target + data.off_us[i]! / 1_000;
      const commitResult = slice.operation.committed(slot, agent, at, boundMs, data.epoch);
      if (commitResult !== 'already-committed') this.#dirty = true; // commits outside the window are reported too
      this.#outcomes?.record(agent, 'committed');
    }
    for (const outcome of ['aborted', 'missed', 'failed'] as const) {
      for (const agent of data[outcome] ?? []) {
        if (this.#outcomes?.record(agent, outcome) !== true) continue;
        this.#dirty = true;
        if (!this.#sliceFor(agent).operation.isReady(this.#slotFor(agent))) this.#context.prepareTimes.forget(agent);
        // The agent drops out if it ended before the decision, or was frozen or halted.
        if (this.#decision === null || this.#context.isStopped(agent)) this.#markStopped(agent);
      }
    }
    // A host aborts a module's calls at the deadline. Slots that it reports as `nothing` after that do not indicate lost agents.
    const deadline = this.#target + this.order.window_ms + (this.order.timing === undefined ? OVERTIME_MS : 0);
    if (this.#isModule && this.#outcomes === null && now >= deadline) return;
    // A host thread that ended after T may have committed without reporting it.
    const isUnknown = this.#decision === 'COMMIT' && now >= this.#target && this.#context.endedSince(host, this.#began);
    for (const owner of data.nothing ?? []) {
      if (this.#outcomes?.record(owner, isUnknown ? 'unknown' : 'missed') !== false) this.#markStopped(owner);
    }
  }

  /** Marks an agent as one from which no further report will come. */
  #markStopped(agent: number): void {
    const slot = this.#slotFor(agent);
    this.#dirty ||= this.#outcomes !== null;
    if (slot === -1 || !this.#sliceFor(agent).operation.isMissing(slot)) return;
    this.#sliceFor(agent).operation.stop(slot);
    if (this.#context.isStopped(agent)) this.#frozen += 1;
    else this.#lostAgents += 1;
    this.#dirty = true;
  }

  // ---- planning -----------------------------------------------------------------------------------------------------

  /** Sets `#selected` if the operation selects by role, agent, cluster, capability (`needs`) or sample. */
  #select(now: number): void {
    const { where, needs } = this.order;
    const { role, agents, clusters, sectors, sample } = where;
    if ([role, agents, clusters, sample, needs].every((each) => each === undefined)) return;
    const { estimator, places, breakers } = this.#context;
    const { registry } = estimator;
    const { topology } = places;
    const named = this.#namedAgents();
    const classes = this.#classMask();
    const wanted = new Set(sectors);
    const isTargeted = (agent: number): boolean => {
      const sector = topology.sectorOf[topology.clusterOf[agent]!]!;
      if (places.regionOf(sector) !== this.#region || (sectors !== undefined && !wanted.has(sector))) return false;
      return (named === null || named[agent] === 1) && classes[topology.classOf[agent]!] === 1;
    };
    let chosen: readonly number[];
    if (needs !== undefined) {
      const requirements = needs.map(({ capability, level = 1 }) => ({ capability, level }));
      const capable = registry.capable(requirements);
      chosen = capable.filter(isTargeted);
      if (capable.length === 0) this.#why = lackingText(registry.lacking(requirements));
      else if (chosen.length === 0) this.#why = 'none of the named agents has the capability';
      if (sample !== undefined) {
        // Sample the best of the capable agents, lowest predicted latency first.
        const isRoutable = breakers.routable(now);
        const isWanted = (agent: number): boolean => isTargeted(agent) && isRoutable(agent);
        const route = (isGood: (agent: number) => boolean): readonly number[] => {
          // Scores rank latency from 0 to 1,000. This limit admits even the slow agents that routing skips by default.
          const routed = registry.route(requirements, sample, { scoreMax: 1_000, isWanted: isGood });
          return routed.ok ? routed.agents : [];
        };
        // Spread concurrent tasks over different agents while idle ones remain.
        const isTask = this.#waitsForCompletion && this.order.verb === 'act';
        const busy = isTask ? this.#context.busyAgents() : new Set<number>();
        chosen = route((agent) => !busy.has(agent) && isWanted(agent));
        if (chosen.length === 0 && busy.size > 0) chosen = route(isWanted);
        if (isTask) this.picked = chosen;
      }
    } else if (sample !== undefined) {
      chosen = this.#spreadSample(sample, isTargeted);
    } else {
      this.#selected = named;
      return;
    }
    this.#selected = new Uint8Array(topology.agents);
    for (const agent of chosen) this.#selected[agent] = 1;
  }

  /** Returns a mask of the agents targeted by number, cluster or role, or null if the operation uses none of these. */
  #namedAgents(): Uint8Array | null {
    const { role, agents, clusters } = this.order.where;
    const { topology } = this.#context.places;
    let each: Iterable<number>;
    if (agents !== undefined) {
      each = agents;
    } else if (role !== undefined) {
      return this.#havingRole(role);
    } else if (clusters !== undefined) {
      each = clusters.flatMap((cluster) => (cluster < topology.clusters ? topology.members(cluster) : []));
    } else {
      return null;
    }
    const named = new Uint8Array(topology.agents);
    for (const agent of each) if (agent >= 0) named[agent] = 1; // a typed array ignores writes beyond its length
    return named;
  }

  /**
   * Returns a mask of the agents with a role. A sector's coordinator also leads a cluster but counts only as a coordinator, so
   * that it is instructed once.
   */
  #havingRole(role: mesh.Where['role'] & {}): Uint8Array {
    const { agents, clusters, lead, coordinator } = this.#context.places.topology;
    const named = new Uint8Array(agents).fill(role === 'member' ? 1 : 0);
    for (const agent of lead.subarray(0, clusters)) if (agent >= 0) named[agent] = role === 'lead' ? 1 : 0;
    for (const agent of coordinator) if (agent >= 0) named[agent] = role === 'coordinator' ? 1 : 0;
    return named;
  }

  /**
   * Samples every n-th running agent, from a different offset each time. Up to a quarter of the sample is reserved for agents
   * that contradicted their peers before, together with some of those peers.
   */
  #spreadSample(sample: number, isTargeted: (agent: number) => boolean): readonly number[] {
    const { registry } = this.#context.estimator;
    const isUp = (agent: number): boolean => registry.state[agent]! < OFFLINE && isTargeted(agent);
    const { from, again } = this.#context.nextSample();
    const rechecked = new Set<number>();
    for (const group of again) {
      if (rechecked.size + group.length <= sample / 4 && group.every(isUp)) for (const agent of group) rechecked.add(agent);
    }
    const up: number[] = [];
    for (let agent = 0; agent < registry.size; agent++) if (isUp(agent) && !rechecked.has(agent)) up.push(agent);
    const count = Math.min(sample - rechecked.size, up.length);
    return [...rechecked, ...Array.from({ length: count }, (_, i) => up[Math.floor(((i + from) * up.length) / count)]!)];
  }

  #classMask(): Uint8Array {
    const { classes, agents } = this.order.where;
    if (classes !== undefined) return Uint8Array.from(CLASSES, (each) => (classes.includes(each) ? 1 : 0));
    // People are included only by number or class, never by default.
    return Uint8Array.from(CLASSES, (_, i) => (i === HUMAN && agents === undefined ? 0 : 1));
  }

  /** Plans the next slice: takes sectors until it has about `SLICE_AGENTS` agents, and computes their send times. */
  #plan(now: number): void {
    this.#planAt += this.#sliceMs; // a late step catches up
    const { places, estimator, breakers, me } = this.#context;
    const { topology } = places;
    const { registry } = estimator;
    const classes = this.#classMask();
    const sectors: number[] = [];
    const invited: number[] = [];
    // Stop when another sector might not fit, assuming 30 agents per cluster.
    while (this.#unplannedSectors.length > 0 && invited.length < SLICE_AGENTS - 30 * topology.shape.clustersPerSector) {
      const sector = this.#unplannedSectors.shift()!;
      sectors.push(sector);
      for (const cluster of topology.clustersOf(sector)) {
        // When standing in, take only the clusters whose backup (second) sector is local.
        if (this.#region !== me && places.regionOf(topology.secondSectorOf[cluster]!) !== me) continue;
        const isFrozen = this.#context.isFrozen(cluster);
        let admitted = isFrozen ? 0 : breakers.admitted(cluster, now);
        for (const agent of topology.members(cluster)) {
          if (classes[topology.classOf[agent]!] === 0 || (this.#selected !== null && this.#selected[agent] === 0)) continue;
          if (this.#context.isNew(agent, now)) continue;
          if (admitted > 0) {
            invited.push(agent);
          } else {
            // An agent that is frozen or behind an open circuit breaker counts as invited but abstaining.
            this.#unplanned.invited += 1;
            this.#unplanned.abstained += 1;
            if (isFrozen) this.#frozen += 1;
          }
          admitted -= 1;
        }
      }
    }
    this.#dirty = true;
    if (invited.length === 0) return;
    const { target, window_ms: windowMs } = this.order;
    if (this.#isModule) {
      const sendDelay = (agent: number): number => Math.max(0, Math.floor(this.#sendAt(agent) - now));
      const plan = planCalls(registry, { now, windowMs, invited: Uint32Array.from(invited) }, sendDelay);
      estimator.leadsInto(plan.leadMs, plan.invited, now, this.#units, this.#tau);
      return this.#addSlice(plan, sectors, now);
    }
    const planned = this.#context.planArrival(estimator, {
      now,
      target,
      windowMs,
      units: this.#units,
      tau: this.#tau,
      invited: Uint32Array.from(invited),
      ...(UNHEDGED_COMMANDS.includes(this.order.verb) ? UNHEDGED_PLAN : {}),
    });
    if (!planned.ok) {
      this.#unplanned.invited += invited.length;
      if (planned.reason === 'nobody-healthy') this.#unplanned.abstained += invited.length;
      else this.#unplanned.late += invited.length;
      if (planned.reason === 'target-too-soon') {
        this.#why = `the target time was too soon: the agents need ${planned.earliest - now} ms; retry, or set a later one`;
      } else {
        this.#why = PLAN_FAILURE_TEXT[planned.reason] ?? planned.reason;
      }
      return;
    }
    this.#addSlice(planned.plan, sectors, now);
  }

  #addSlice(plan: ArrivalPlan, sectors: readonly number[], now: number): void {
    const { estimator } = this.#context;
    const { registry } = estimator;
    const slots = plan.invited.length;
    const column = (): Float32Array => new Float32Array(slots);
    const slice: Slice = {
      operation: new Operation(this.order.operation, plan),
      next: 0,
      depth: plan.invited.map((agent) => estimator.depthBucket(agent, now)),
      half: estimator.ratio(0, 0.5),
      forward: column(),
      wait: column(),
      service: column(),
      reverse: column(),
      total: column(),
    };
    if (this.#epoch !== this.order.epoch || this.#target !== plan.target) slice.operation.slide(this.#target, this.#epoch);
    this.#slices.push(slice);
    for (const sector of sectors) this.#sliceBySector.set(sector, slice);
    for (let slot = 0; slot < slots; slot++) {
      const agent = plan.invited[slot]!;
      this.#slotByAgent[agent] = slot + 1;
      if (registry.reverseMs[agent]! > this.#reverseMs) this.#reverseMs = registry.reverseMs[agent]!;
    }
  }

  /** Returns the agent's slot, or -1 if it is not invited. */
  #slotFor(agent: number): number {
    return (this.#slotByAgent[agent] ?? 0) - 1;
  }

  /** Returns the slice of an agent that has a slot. */
  #sliceFor(agent: number): Slice {
    const { topology } = this.#context.places;
    return this.#sliceBySector.get(topology.sectorOf[topology.clusterOf[agent]!]!)!;
  }

  // ---- sending ------------------------------------------------------------------------------------------------------

  /** Sends the prepare messages that are due, to owners and to standbys. */
  #send(now: number, out: Effects): void {
    const ownersByHost = this.#emptyListPerHost();
    const standbySlots: { readonly slice: Slice; readonly slot: number }[] = [];
    for (const slice of this.#slices) {
      const { plan } = slice.operation;
      for (; nextSendTime(slice) <= now; slice.next++) {
        const slot = plan.order[slice.next]!;
        if (plan.fate[slot] === SUBSTITUTED) standbySlots.push({ slice, slot });
        else this.#addToHost(ownersByHost, plan.invited[slot]!);
      }
      if (slice.operation.nextHedgeAt <= now) {
        for (const slot of slice.operation.hedgesDue(now)) standbySlots.push({ slice, slot });
      }
    }
    this.#hedgeSlowest(standbySlots);
    for (const [host, agents] of ownersByHost.entries()) if (agents.length > 0) this.#prepare(host, agents, null, now, out);
    if (standbySlots.length > 0) {
      this.#instructStandbys(standbySlots, now, out);
      this.#dirty = true;
    }
  }

  /**
   * Hedges the slowest calls to a module, by giving each unanswered call a standby. It does so once, when few enough calls are
   * unanswered: at most the order's `hedge` budget (in thousandths of all calls), and at most half.
   */
  #hedgeSlowest(standbySlots: { readonly slice: Slice; readonly slot: number }[]): void {
    const { hedge = 0 } = this.order;
    if (hedge === 0 || this.#hasHedged || this.isPlanning) return;
    const tallies = this.#slices.map(({ operation }) => operation.tally());
    const sum = (key: 'invited' | 'transit'): number => tallies.reduce((total, tally) => total + tally[key], 0);
    if (sum('transit') > Math.min(hedge / 1_000, 0.5) * sum('invited')) return;
    this.#hasHedged = true;
    const { state, topology } = this.#context.estimator.registry;
    const taken = new Set<number>();
    for (const slice of this.#slices) {
      const { operation } = slice;
      const isFree = (agent: number): boolean =>
        state[agent]! < OFFLINE &&
        !taken.has(agent) &&
        !this.#context.isStopped(agent) &&
        (this.#slotFor(agent) === -1 || operation.isReady(this.#slotFor(agent)));
      for (const [slot, agent] of operation.plan.invited.entries()) {
        const standby = operation.isMissing(slot) && !operation.isReady(slot) ? topology.standbyOf(agent, isFree) : -1;
        if (standby === -1) continue;
        taken.add(standby);
        operation.hedge(slot, standby);
        standbySlots.push({ slice, slot });
      }
    }
  }

  #instructStandbys(slots: readonly { readonly slice: Slice; readonly slot: number }[], now: number, out: Effects): void {
    const agents = this.#emptyListPerHost();
    const owners = this.#emptyListPerHost();
    for (const { slice, slot } of slots) {
      const { plan } = slice.operation;
      const host = this.#addToHost(agents, plan.standby[slot]!);
      owners[host]!.push(plan.invited[slot]!);
    }
    for (const [host, each] of agents.entries()) if (each.length > 0) this.#prepare(host, each, owners[host]!, now, out);
  }

  #emptyListPerHost(): number[][] {
    return this.#context.places.layout.hosts.map(() => []);
  }

  /** Appends the agent to the list of its host, and returns the host's number. */
  #addToHost(byHost: number[][], agent: number): number {
    const { places } = this.#context;
    const host = places.hostOf(places.topology.clusterOf[agent]!);
    byHost[host]!.push(agent);
    return host;
  }

  /** Sends a host the prepare messages for these agents. For standbys, `owners` has the owner of each one's slot. */
  #prepare(host: number, agents: readonly number[], owners: readonly number[] | null, now: number, out: Effects): void {
    const { operation, verb, payload, weight, tokens, window_ms: windowMs, priority, timing } = this.order;
    for (const agent of agents) this.#outcomes?.pending.add(agent);
    const epoch = this.#epoch;
    const target = this.#toHostTime(host, this.#target, now);
    const sent = this.#toHostTime(host, now, now);
    const audience = this.#context.places.layout.hosts[host]!;
    // With a `timing`, all messages to a host use the same priority, so that a decision cannot overtake its prepare.
    const level = timing === undefined ? (Math.max(2, priority) as 2 | 3) : 2;
    // Agents are encoded as (first, count) pairs, so half of `ROWS_MAX` fits even if no two numbers are consecutive.
    for (let from = 0; from < agents.length; from += mesh.ROWS_MAX / 2) {
      const part = agents.slice(from, from + mesh.ROWS_MAX / 2);
      const stands = owners === null ? {} : { stands_for: owners.slice(from, from + mesh.ROWS_MAX / 2) };
      const data: mesh.Prepare = {
        operation,
        epoch,
        target,
        window_ms: windowMs,
        sent,
        verb,
        payload,
        weight,
        tokens,
        runs: encodeRuns(part),
        ...stands,
        ...(timing === undefined ? {} : { timing }),
      };
      out.send({ contract: mesh.PrepareIntent, data, audience, subject: operation, priority: level });
    }
    if (this.#decision === 'COMMIT') this.#retime(host, 'COMMIT', epoch, this.#target, now, out);
  }

  /** Cancels agents whose slot another agent fills. `stands_for` has the owner of each one's slot. */
  #standDown(losers: { readonly agents: readonly number[]; readonly stands_for: readonly number[] }, out: Effects): void {
    const agents = this.#emptyListPerHost();
    const owners = this.#emptyListPerHost();
    for (const [i, agent] of losers.agents.entries()) owners[this.#addToHost(agents, agent)]!.push(losers.stands_for[i]!);
    const { operation } = this.order;
    for (const [host, each] of agents.entries()) {
      if (each.length === 0) continue;
      const data: mesh.Retime = {
        operation,
        action: 'STAND_DOWN',
        epoch: this.#epoch,
        target: this.#target,
        agents: each,
        stands_for: owners[host]!,
      };
      const audience = this.#context.places.layout.hosts[host]!;
      out.send({ contract: mesh.RetimeIntent, data, audience, subject: operation, priority: 3 });
    }
  }

  // ---- counting and learning ----------------------------------------------------------------------------------------

  #recordAnswer(agent: number, answer: string): void {
    this.#answerByAgent.set(agent, answer);
    const known = this.#answers.get(answer);
    if (known !== undefined) known.count += 1;
    else if (this.#answers.size < ANSWERS_MAX) this.#answers.set(answer, { count: 1, example: agent });
    else this.#answers.set(OTHERS, { count: (this.#answers.get(OTHERS)?.count ?? 0) + 1, example: agent });
  }

  #sendTally(now: number, out: Effects): void {
    const { operation } = this.order;
    const sum = { ...this.#unplanned, ready: 0, conflict: 0, transit: 0, committed: 0, extra: 0, outside: 0 };
    let readyAt = now;
    for (const { operation: each } of this.#slices) {
      const tally = each.tally();
      const { counts } = each.plan;
      sum.invited += tally.invited;
      sum.ready += tally.ready;
      sum.conflict += tally.conflict;
      sum.transit += tally.transit;
      sum.late += counts[LATE_JOIN]!;
      sum.abstained += counts[ABSTAIN]! + each.counts.stopped;
      sum.committed += each.counts.committed;
      sum.outside += each.counts.outside;
      // `extra` counts the standbys that were instructed.
      sum.extra += each.counts.extraSends;
      if (tally.transit + counts[LATE_JOIN]! > 0) readyAt = Math.max(readyAt, this.#readyAt(each, now));
    }
    const why = this.#absenceReasons();
    const answers = [...this.#answers].map(([answer, { count, example }]) => ({ answer, count, example }));
    const data: mesh.Tally = {
      operation,
      epoch: this.#epoch,
      coordinator: this.#region,
      by: this.#context.me,
      sequence: (this.#sequence += 1),
      ...sum,
      ready_at: readyAt,
      heard_at: this.#reportsDueAt,
      unheard: this.#outstandingReports,
      ...(this.#outcomes === null ? {} : { outcomes: this.#outcomes.totals(sum.invited) }),
      ...(answers.length > 0 ? { answers } : {}),
      ...(why === '' ? {} : { why }),
    };
    out.send({ contract: mesh.TallyEvent, data, audience: this.#conductor, subject: operation, priority: 3 });
    this.#dirty = false;
    this.#talliedAt = now;
  }

  /** Describes the known reasons why agents are missing. */
  #absenceReasons(): string {
    const { places } = this.#context;
    const isAtMostOnce = this.order.verb === 'act';
    const ended = places.layout.hosts.flatMap((_, host) => (this.#context.endedSince(host, this.#began) ? [`host/${host}`] : []));
    return [
      this.#why,
      this.#frozen === 0 ? '' : `${this.#frozen} frozen or halted: thaw or resume them`,
      this.#lostAgents === 0
        ? ''
        : `${this.#lostAgents} went offline or stopped responding: heal them, ${isAtMostOnce ? 'check for partial work, ' : ''}then retry`,
      ended.length === 0 ? '' : `${ended.join(' and ')} exited during the operation; retry when the agents have restarted`,
    ]
      .filter((each) => each !== '')
      .join('; ');
  }

  /**
   * Estimates from a sample when the pending agents will be ready. It uses the 90th percentile, since standbys cover the rest.
   */
  #readyAt(operation: Operation, now: number): number {
    const { plan } = operation;
    const expected: number[] = [];
    for (let slot = 0; slot < plan.invited.length; slot += Math.ceil(plan.invited.length / 64))
    // The fates up to `LATE_JOIN` are all but `ABSTAIN`.
    {
      if (!operation.isReady(slot) && plan.fate[slot]! <= LATE_JOIN) {
        expected.push(Math.max(now + plan.leadMs[slot]! / 4, plan.now + plan.sendInMs[slot]! + plan.leadMs[slot]!));
      }
    }
    expected.sort((a, b) => a - b);
    return Math.ceil(expected[Math.floor(expected.length * 0.9)] ?? now);
  }

  /**
   * Returns the median of (measured / predicted) latency for each group of agents with the same class and host (`#groupKey`).
   * Each cluster is judged relative to these medians. A new payload slows a whole class and a busy machine slows a whole host,
   * and neither should be blamed on a cluster.
   */
  #medians({ operation: { plan }, depth, total }: Slice): ReadonlyMap<number, number> {
    const { estimator, places } = this.#context;
    const { classOf } = places.topology;
    const all = new Map<number, number[]>();
    for (let slot = 0; slot < plan.invited.length; slot++) {
      if (total[slot] === 0) continue;
      const agent = plan.invited[slot]!;
      const key = this.#groupKey(agent);
      const known = all.get(key) ?? [];
      if (known.length >= MEDIAN_SAMPLES) continue;
      if (known.length === 0) all.set(key, known);
      known.push(total[slot]! / estimator.centralMs(agent, depth[slot]!, this.#units[classOf[agent]!]!));
    }
    const medians = new Map<number, number>();
    for (const [key, ratios] of all) medians.set(key, ratios.toSorted((a, b) => a - b)[ratios.length >> 1]!);
    return medians;
  }

  #groupKey(agent: number): number {
    const { topology } = this.#context.places;
    return this.#context.places.hostOf(topology.clusterOf[agent]!) * CLASSES.length + topology.classOf[agent]!;
  }

  /** Learns from the next clusters of the current slice. Returns false when no slices remain. */
  #learn(now: number, out: Effects): boolean {
    if (this.#learning === null) {
      const slice = this.#slices.shift();
      if (slice === undefined) return false;
      this.#learning = { slice, next: 0, usual: this.#medians(slice), answers: new Map() };
      return true;
    }
    const pass = this.#learning;
    const { invited } = pass.slice.operation.plan;
    const { clusterOf } = this.#context.places.topology;
    // The agents of a cluster have consecutive slots.
    for (const until = Math.min(invited.length, pass.next + LEARNED_AGENTS); pass.next < until;) {
      const from = pass.next;
      const cluster = clusterOf[invited[from]!]!;
      while (pass.next < invited.length && clusterOf[invited[pass.next]!] === cluster) pass.next += 1;
      this.#learnCluster(pass, cluster, from, now, out);
    }
    if (pass.next === invited.length) {
      this.#learning = null;
      if (pass.answers.size > 0) this.#context.onAnswers(canonicalJson(this.order.payload), pass.answers, now, out);
    }
    return this.#learning !== null || this.#slices.length > 0;
  }

  /**
   * Learns from one cluster, which has the slots from `from` up to `next`. Replies and failures count towards each agent's
   * reliability and the cluster's circuit breaker. The timings then update the estimator, unless the whole cluster's latencies
   * shifted together.
   */
  #learnCluster({ slice, next, usual, answers }: LearningPass, cluster: number, from: number, now: number, out: Effects): void {
    const { operation, depth, forward, wait, service, total } = slice;
    const { estimator, breakers, accuracy, places } = this.#context;
    const { registry } = estimator;
    const { classOf } = places.topology;
    const { plan } = operation;
    let done = 0;
    let failed = 0;
    const residuals: number[] = [];
    const host = places.hostOf(cluster);
    const hasEnded = this.#context.endedSince(host, plan.now);
    const isBusy = this.#context.isBusy(host, now);
    for (let slot = from; slot < next; slot++) {
      const agent = plan.invited[slot]!;
      if (plan.fate[slot] === ABSTAIN || plan.fate[slot] === SUBSTITUTED) continue; // known to be down, so it was not instructed
      const answered = operation.hasAnswered(slot);
      // An agent without a reply counts as failed, except in these cases, which the following lines test in order:
      // - Its host has not reported it as stopped, so it is still working.
      // - Its host has exited or is busy, or the agent is frozen or halted.
      // - Its predicted lead has not passed yet.
      if (!answered && !operation.isStopped(slot)) continue;
      if (!answered && (hasEnded || isBusy || this.#context.isStopped(agent))) continue;
      if (!answered && now < plan.now + plan.sendInMs[slot]! + plan.leadMs[slot]!) continue;
      if (!answered && this.#lateMs > 0) continue; // the dispatch itself ran late, so the agent is not blamed
      if (answered) done += 1;
      else failed += 1;
      registry.record(agent, now, answered);
      const answer = this.#answerByAgent.get(agent);
      if (answer !== undefined) answers.set(agent, answer);
      if (total[slot] === 0 || classOf[agent] === HUMAN || registry.observations[agent]! < SETTLED_AFTER) continue;
      const median = usual.get(this.#groupKey(agent)) ?? 1;
      const expected = estimator.centralMs(agent, depth[slot]!, this.#units[classOf[agent]!]!) * median;
      residuals.push(Math.abs(total[slot]! - expected) < SHIFT_MS_MIN ? 0 : naturalLog(total[slot]! / expected));
    }
    if (this.#isAborted && !this.#isModule) return; // after an abort, missing replies mean nothing
    this.#context.onOpened(breakers.record(cluster, done, failed, now));
    // `residuals` holds each agent's log(measured / expected). If they all shift together, these timings are ignored. If that
    // happens twice in a row, the cluster's estimates are frozen. The check is skipped on a busy host. It is also skipped for a
    // module, whose calls vary with the work that they do.
    const shift = isBusy || this.#isModule ? 'steady' : freezeIfCoordinated(estimator, cluster, residuals);
    if (shift === 'frozen') this.#context.onCoordinated(cluster, now, out);
    const observation = this.#observation;
    for (let slot = from; slot < next; slot++) {
      if (total[slot] === 0) continue;
      observation.agent = plan.invited[slot]!;
      observation.depthBucket = depth[slot]!;
      observation.units = this.#units[classOf[observation.agent]!]!;
      observation.forwardMs = Number.isNaN(forward[slot]) ? null : forward[slot]!;
      observation.waitMs = wait[slot]!;
      observation.serviceMs = service[slot]!;
      observation.reverseMs = slice.reverse[slot]!;
      observation.totalMs = total[slot]!;
      const agentClass = classOf[observation.agent]!;
      accuracy.recordPrediction(
        registry.observations[observation.agent]!,
        this.#tauPermille[agentClass]!,
        total[slot]! <= plan.leadMs[slot]!,
      );
      // Precision is tracked only for class A.
      if (agentClass === 0) {
        const expected = slice.half * estimator.centralMs(observation.agent, observation.depthBucket, observation.units);
        accuracy.recordPrecision(Math.abs(total[slot]! - expected) <= NEAR_MS);
      }
      // On a module's first real work, discard the service time that was estimated from calls that did none.
      if (
        this.#isModule &&
        registry.serviceMs[observation.agent]! <= UNMEASURED_MS &&
        observation.serviceMs > 10 * UNMEASURED_MS
      ) {
        registry.serviceMs[observation.agent] = observation.serviceMs;
        registry.observations[observation.agent] = 0;
      }
      if (shift === 'steady') estimator.observe(observation);
    }
  }
}

function nextSendTime({ operation: { plan }, next }: Slice): number {
  return next >= plan.order.length ? Infinity : plan.now + plan.sendInMs[plan.order[next]!]!;
}

/**
 * Returns the latency quantile for a class whose waiting for T costs `hold` times as much as usual. A higher cost lowers the
 * quantile `tau`, so those agents are instructed later. The result stays within the quantiles that the estimator tracks (`TAUS`).
 */
function tauFor(tau: number, hold: number): number {
  return Math.max(TAUS[0]!, Math.min(TAUS.at(-1)!, hold === 1 ? tau : criticalTau(tau / (1 - tau), hold)));
}

/**
 * Explains why no agent matched. `lacking` has one entry per requirement: how many agents `have` it, and how many also meet all
 * earlier requirements (`leftWithAllBefore`). The first requirement that leaves no agent is named.
 */
function lackingText(lacking: NoMatch): string {
  const at = lacking.findIndex(({ leftWithAllBefore }) => leftWithAllBefore === 0);
  const { term: needed, have } = lacking[at] ?? { term: 'the requested capability', have: 0 };
  const term = needed.replace(/ >= 1$/, ''); // level 1 matches any level
  if (term === 'available') return 'every agent with the capability is offline';
  const before = lacking.slice(0, at).map((each) => each.term);
  return have === 0 ? `no agent has ${term}` : `${have} agents have ${term}, but none of them also has ${before.join(' and ')}`;
}
