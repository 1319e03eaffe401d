/**
 * Plans when to send an operation to each invited agent of a mesh, so that all are ready at the target time T. It chooses T, the
 * send times and the standbys, and returns a plan that the caller carries out.
 *
 * An agent prepares as soon as it receives the operation, waits (is *parked*), and commits at T on its own clock. In this file,
 * an agent's *lead* is its lead time: the predicted time from sending until it is ready. It only has to be long enough, not
 * exact.
 *
 * Each invited agent has a *slot* in the plan, even if it cannot be ready by T. A *standby* is another agent that can fill the
 * slot. *Hedging* means instructing the standby when the invited agent is not ready in time.
 *
 *   now ──── send ──── lead ────▶ prepared ┄┄ parked ┄┄▶ T commit          sent in time
 *   now ──── send ── lead ──✗  hedge ── standby's lead ──▶ T commit      its standby commits instead
 *   now ─ send ─────────────── lead ─────────────── T ──▶ own T        late join: sent at once, not ready at T
 *
 * Agents belong to latency classes, such as edge or GPU, and per-class arrays follow the order of `CLASSES`. An agent whose
 * `state` is below `OFFLINE` is running.
 */
import { assert } from '../../../core/kernel/index.ts';
import { type Need, type NoMatch, QuantileSketch } from '../../../core/structures/index.ts';
import { CLASSES, HUMAN } from '../../../features/mesh/core/classes.ts';
import type { Estimator } from './estimator.ts';
import { ACTIVE, OFFLINE, type Registry } from './registry.ts';

const SKETCH_ERROR = 1.032; // 1 plus the relative error of `leadSketch`: multiplying by it makes up for rounding down
/**
 * How far ahead T can be at most. Current lead times say little about a later time, and the memory of `sortSlotsByTime` grows
 * with the distance: 2.4 MB for 10 minutes.
 */
export const HORIZON_MS = 600_000;
/** Slack before a standby must start, so that the first agent's PREPARED report can arrive. */
const PREPARED_GRACE_MS = 20;

/** A commit window at least this wide means that the caller waits for the work to finish rather than for an exact instant. */
export const WIDE_WINDOW_MS = 10_000;

/** The most slots for which one agent is the standby. A third slot would have to wait behind the other two. */
const STANDBY_FOR_MAX = 2;

/**
 * The values of `ArrivalPlan.fate`. `SEND`: the agent gets the operation in time. `SUBSTITUTED`: it is down and its standby takes
 * the slot. `LATE_JOIN`: it cannot be ready by T. `ABSTAIN`: it is down and has no standby.
 */
export const SEND = 0;
export const SUBSTITUTED = 1;
export const LATE_JOIN = 2;
export const ABSTAIN = 3;

export type HoldPolicy = 'park' | 'just-in-time';
/**
 * When to send, by class. `park` sends at once, because waiting costs the agent nothing. `just-in-time` sends as late as the lead
 * allows, because a waiting GPU is expensive.
 */
export const HOLD_POLICY: readonly HoldPolicy[] = ['park', 'park', 'park', 'just-in-time', 'park', 'park'];

/** The relative cost of waiting while ready, by class. It is higher for a GPU, which serves no inference meanwhile. */
export const HOLD_COST: readonly number[] = [1, 1, 1, 2, 1, 1];

export interface ArrivalRequest {
  readonly now: number;
  /**
   * Either T itself, in milliseconds on the host's clock, or a share of the agents. With a share, T is the earliest time at which
   * that share can be ready.
   */
  readonly target: number | { readonly share: number };
  /** Half the width of the window around T in which a commit counts, in milliseconds. */
  readonly windowMs: number;
  /** By class: the payload size (`units`), and the latency quantile to use as the lead (`tau`). */
  readonly units: readonly number[];
  readonly tau: readonly number[];
  /**
   * The numbers of the agents to invite. The default is every agent except people, who are consulted before T is set and cannot
   * meet millisecond deadlines.
   */
  readonly invited?: Uint32Array;
  /** If `invited` is not given, invites only the agents with these capabilities. */
  readonly needs?: readonly Need[];
  readonly policy?: readonly HoldPolicy[];
  readonly hedge?: boolean;
  /** The time that a message takes from the root of the mesh down to the clusters. */
  readonly treeMs?: number;
}

export interface ArrivalPlan {
  readonly now: number;
  readonly target: number;
  readonly windowMs: number;
  /** The agent in each slot. `fate`, `leadMs`, `sendInMs`, `standby` and `hedgeInMs` are indexed by slot. */
  readonly invited: Uint32Array;
  readonly fate: Uint8Array;
  readonly leadMs: Float32Array;
  /** The send time in milliseconds from `now`, or Infinity for never. */
  readonly sendInMs: Float32Array;
  /** The slot's standby, or -1 for none. The array is empty if the request turned hedging off (`hedge: false`). */
  readonly standby: Int32Array;
  /** When to instruct the standby if the slot is not prepared yet, in milliseconds from `now`, or Infinity for never. */
  readonly hedgeInMs: Float32Array;
  /** The slots that are sent, in order of send time. */
  readonly order: Uint32Array;
  /** The number of slots with each fate. */
  readonly counts: Int32Array;
}

export type PlanResult =
  | { readonly ok: true; readonly plan: ArrivalPlan }
  | { readonly ok: false; readonly reason: 'target-in-the-past'; readonly lateMs: number }
  | { readonly ok: false; readonly reason: 'target-too-far'; readonly horizonMs: number }
  | { readonly ok: false; readonly reason: 'nobody-invited' | 'nobody-healthy' }
  | { readonly ok: false; readonly reason: 'nobody-capable'; readonly lacking: NoMatch }
  /** No agent can be ready in time. `earliest` is the first T that `share` of the agents can meet. */
  | { readonly ok: false; readonly reason: 'target-too-soon'; readonly earliest: number; readonly share: number };

/**
 * Creates a mergeable quantile sketch for leads in milliseconds, up to 17 minutes and accurate to 3.2 %. A cluster's sketch has
 * at most one entry per agent.
 */
export function leadSketch(): QuantileSketch {
  // 4 bits of precision, for values below 2^20.
  return new QuantileSketch(4, 20);
}

/** Builds the sketch that a cluster reports to its sector: the lead times of its running agents, as last estimated. */
export function clusterSketch({ topology, state, impedanceMs }: Registry, cluster: number): QuantileSketch {
  const sketch = leadSketch();
  for (const agent of topology.members(cluster)) {
    if (state[agent]! < OFFLINE && topology.classOf[agent] !== HUMAN) sketch.add(Math.ceil(impedanceMs[agent]!));
  }
  return sketch;
}

/** Returns the time in milliseconds within which `share` of the agents are ready, or null if the sketch is empty. */
export function feasibleMs(sketch: QuantileSketch, share: number): number | null {
  return sketch.quantile(Math.round(share * 1_000_000));
}

export function planArrival(estimator: Estimator, request: ArrivalRequest): PlanResult {
  const { registry } = estimator;
  const { now, windowMs, treeMs = 0, units, tau, hedge = true, policy = HOLD_POLICY } = request;
  assert(units.length === CLASSES.length && tau.length === CLASSES.length, `payload and tau of ${CLASSES.length} classes`);
  const { target } = request;
  if (typeof target === 'number' && !(target > now)) return { ok: false, reason: 'target-in-the-past', lateMs: now - target };
  if (typeof target === 'number' && target - now > HORIZON_MS) {
    return { ok: false, reason: 'target-too-far', horizonMs: HORIZON_MS };
  }

  const invited = invitedAgents(estimator, request);
  if (invited.length === 0 && request.needs !== undefined && request.invited === undefined) {
    return { ok: false, reason: 'nobody-capable', lacking: registry.lacking(request.needs) };
  }
  if (invited.length === 0) return { ok: false, reason: 'nobody-invited' };

  // Compute the leads, then T, then each slot's fate. This is a hot path: it uses typed arrays and allocates nothing per agent.
  const slots = invited.length;
  const { state, reverseMs, topology } = registry;
  const { classOf } = topology;
  const leadMs = new Float32Array(slots);
  estimator.leadsInto(leadMs, invited, now, units, tau);
  if (!invited.some((agent) => state[agent]! < OFFLINE)) return { ok: false, reason: 'nobody-healthy' };

  // A slot with a standby is sent early enough that the standby can still be ready if the invited agent does not respond.
  // `chainMs` is the total time for that: the invited agent's lead, the return trip of its report (`reverseMs`), and the
  // standby's lead.
  const standby = new Int32Array(hedge ? slots : 0).fill(-1);
  const hedgeInMs = new Float32Array(hedge ? slots : 0).fill(Infinity);
  const standbyMs = new Float32Array(hedge ? slots : 0);
  const chainMs = hedge ? new Float32Array(slots) : leadMs;
  if (hedge) {
    assignStandbys(standby, invited, estimator);
    // Each slot's standby. A slot without one gets its own agent as a filler.
    const others = new Uint32Array(slots);
    for (let slot = 0; slot < slots; slot++) others[slot] = standby[slot] === -1 ? invited[slot]! : standby[slot]!;
    estimator.leadsInto(standbyMs, others, now, units, tau.map(hedgeTau));
    for (let slot = 0; slot < slots; slot++) {
      const agent = invited[slot]!;
      if (standby[slot] === -1) chainMs[slot] = leadMs[slot]!;
      else if (state[agent]! >= OFFLINE) chainMs[slot] = leadMs[slot] = standbyMs[slot]!;
      else chainMs[slot] = leadMs[slot]! + reverseMs[agent]! + PREPARED_GRACE_MS + standbyMs[slot]!;
    }
  }

  // Choose T.
  let targetTime: number;
  if (typeof target === 'number') {
    targetTime = target;
  } else {
    const sketch = leadSketch();
    for (let slot = 0; slot < slots; slot++) {
      if (state[invited[slot]!]! < OFFLINE || (standby[slot] ?? -1) !== -1) sketch.add(Math.ceil(chainMs[slot]!));
    }
    targetTime = Math.ceil(now + treeMs + feasibleMs(sketch, target.share)! * SKETCH_ERROR);
    if (targetTime - now > HORIZON_MS) return { ok: false, reason: 'target-too-far', horizonMs: HORIZON_MS };
  }

  // Decide each slot's fate and send time.
  const fate = new Uint8Array(slots);
  const sendInMs = new Float32Array(slots);
  // One count for each fate, from `SEND` to `ABSTAIN`.
  const counts = new Int32Array(4);
  const untilT = targetTime - now;
  const sendsAtOnce = Uint8Array.from(policy, (each) => (each === 'park' ? 1 : 0));
  for (let slot = 0; slot < slots; slot++) {
    const agent = invited[slot]!;
    const isDown = state[agent]! >= OFFLINE;
    const hasStandby = hedge && standby[slot] !== -1;
    const lead = leadMs[slot]!;
    const isLate = treeMs + lead > untilT;
    const slotFate = isDown && !hasStandby ? ABSTAIN : isLate ? LATE_JOIN : isDown ? SUBSTITUTED : SEND;
    fate[slot] = slotFate;
    counts[slotFate]! += 1;
    if (slotFate === ABSTAIN) {
      sendInMs[slot] = Infinity;
      continue;
    }
    const canHedge = hasStandby && slotFate === SEND;
    let send = treeMs;
    if (!isLate && sendsAtOnce[classOf[agent]!] === 0) send = Math.max(treeMs, untilT - (canHedge ? chainMs[slot]! : lead));
    sendInMs[slot] = send;
    // Hedge only if there is time to wait for the first agent and then run the standby.
    if (canHedge && treeMs + chainMs[slot]! <= untilT) hedgeInMs[slot] = untilT - standbyMs[slot]!;
  }
  // No agent can be ready by T, so work out the earliest T that 95 % of them could meet.
  if (counts[SEND] === 0 && counts[SUBSTITUTED] === 0) {
    const sketch = leadSketch();
    for (let slot = 0; slot < slots; slot++) if (fate[slot] === LATE_JOIN) sketch.add(Math.ceil(leadMs[slot]!));
    const earliest = Math.ceil(now + treeMs + feasibleMs(sketch, 0.95)! * SKETCH_ERROR);
    // The plan is still usable if those agents would commit within the window after T.
    if (earliest > targetTime + windowMs) return { ok: false, reason: 'target-too-soon', earliest, share: 0.95 };
  }
  const order = sortSlotsByTime(sendInMs, Math.max(untilT, treeMs));
  return {
    ok: true,
    plan: { now, target: targetTime, windowMs, invited, fate, leadMs, sendInMs, standby, hedgeInMs, order, counts },
  };
}

/**
 * Picks whether the invited agent or its standby commits, when both are prepared. A hash gives the same answer on every host and
 * spreads the load evenly.
 */
export function hedgeWinner(operation: string, slot: number, agent: number, standby: number): number {
  let hash = slot ^ 0x9e3779b9;
  for (let i = 0; i < operation.length; i++) hash = Math.imul(hash ^ operation.charCodeAt(i), 0x01000193);
  return ((hash ^ (hash >>> 15)) & 1) === 0 ? agent : standby;
}

/**
 * Returns the latency quantile for a standby's lead. A standby runs only when the invited agent is late, so the chance that both
 * are late is small even with a lower quantile.
 */
function hedgeTau(tau: number): number {
  return Math.min(tau, 0.95);
}

function invitedAgents({ registry }: Estimator, { invited, needs }: ArrivalRequest): Uint32Array {
  if (invited !== undefined) {
    for (const agent of invited) if (agent >= registry.size) assert(false, `agent ${agent} of ${registry.size} was invited`);
    const known = marksFor(registry.size);
    let isUnique = true;
    for (const agent of invited) {
      if (known[agent] === 1) isUnique = false;
      known[agent] = 1;
    }
    for (const agent of invited) known[agent] = 0;
    return isUnique ? invited : Uint32Array.from(new Set(invited));
  }
  const { classOf } = registry.topology;
  if (needs !== undefined) return Uint32Array.from(registry.capable(needs).filter((agent) => classOf[agent] !== HUMAN));
  return registry.everybody;
}

/** Scratch space indexed by agent. Each function that uses it leaves it all zeros. */
let marks = new Uint8Array(0);
function marksFor(agents: number): Uint8Array {
  if (marks.length < agents) marks = new Uint8Array(agents);
  return marks;
}

/**
 * Fills `standby` for each slot. A healthy agent covers one slot, or two if no other agent is free, so that many late slots
 * cannot overload it.
 */
function assignStandbys(standby: Int32Array, invited: Uint32Array, { registry }: Estimator): void {
  const { state, topology } = registry;
  const coveredSlots = marksFor(registry.size); // the number of slots that each agent covers
  const isFree = (agent: number): boolean => coveredSlots[agent] === 0 && state[agent] === ACTIVE;
  const hasCapacity = (agent: number): boolean => coveredSlots[agent]! < STANDBY_FOR_MAX && state[agent] === ACTIVE;
  for (let slot = 0; slot < invited.length; slot++) {
    let other = topology.standbyOf(invited[slot]!, isFree);
    if (other === -1) other = topology.standbyOf(invited[slot]!, hasCapacity);
    if (other === -1) continue;
    coveredSlots[other]! += 1;
    standby[slot] = other;
  }
  for (const agent of standby) if (agent !== -1) coveredSlots[agent] = 0;
}

/**
 * Returns the slots whose time is at most `untilMs`, ordered by time. It is a counting sort with 1 ms buckets. Coarser buckets of
 * 10 ms would make agents be instructed 5 ms too early on average.
 */
export function sortSlotsByTime(timesMs: Float32Array, untilMs: number): Uint32Array {
  const next = new Int32Array(Math.ceil(untilMs) + 2);
  for (let slot = 0; slot < timesMs.length; slot++) if (timesMs[slot]! <= untilMs) next[timesMs[slot]! | 0]! += 1;
  let before = 0;
  for (let bucket = 0; bucket < next.length; bucket++) {
    const count = next[bucket]!;
    next[bucket] = before;
    before += count;
  }
  const order = new Uint32Array(before);
  for (let slot = 0; slot < timesMs.length; slot++) if (timesMs[slot]! <= untilMs) order[next[timesMs[slot]! | 0]!++] = slot;
  return order;
}
