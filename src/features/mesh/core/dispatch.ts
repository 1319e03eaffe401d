/**
 * One operation as a coordinator carries it out for its sectors: plans slice by slice, tells whom it is time to tell, one message for each host
 * and millisecond, tells standbys of the silent, counts, and learns when it is over. Owns what is under way of this operation;
 * nothing of it survives a restart. An input never takes longer than one slice.
 *
 *   instruct ─▶ plan a slice ─▶ … ─▶ send what is due ─▶ standbys ─▶ T ─▶ last commits ─▶ learn a slice ─▶ … ─▶ over
 */
import { mesh } from '../../../core/contracts/index.ts';
import { canonicalJson, naturalLog } from '../../../core/kernel/index.ts';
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
  PATIENT_WINDOW_MS,
  planArrival,
  SUBSTITUTED,
} from './arrival.ts';
import type { Breakers } from './breakers.ts';
import { CLASSES, HUMAN, unitsOf } from './classes.ts';
import { criticalTau, type Estimator, type Observation, TAUS } from './estimator.ts';
import { planCalls, type PrepareTimes } from './module-plan.ts';
import { Operation } from './operation.ts';
import { type Places, runsOf } from './places.ts';
import { OFFLINE, SETTLED_AFTER } from './registry.ts';
import { decisionMs, isTwoPhase, OutcomeCounts, REPORT_MS } from './two-phase.ts';

/** Agents planned, and learned from, in one input: half a millisecond each, and a few before the engine has compiled it. */
const SLICE_AGENTS = 1_024;
const LEARNED_AGENTS = 768;
/** From one slice to the next: whoever is told prepares meanwhile, and on a machine with few cores there is one for it. Where there are
 *  hundreds of slices, all of them have so long together. */
const SLICE_MS = 2;
const SLICES_MS_MAX = 100;
/** A cluster that moves by less did not: a busy machine is late by that much. */
const MOVED_MS = 50;
const TALLY_EVERY = 10;
/** Reports of commits that are asked for again. */
const RECOUNTS_MAX = 2;
/** After the last commit that is expected. */
const LINGER_MS = 500;
/** After T, for reports that a busy host has not said yet, and how often that is looked at. */
const PATIENCE_MS = 4_000;
const PATIENT_LOOK_MS = 100;
/** Between two questions to hosts whether anybody is still at something that takes its time. */
const ASK_AGAIN_MS = 1_000;
/** A step that comes so late finds its answers still in the inbox: silence until then is its own. */
const LATE_MS = 100;
const EXCUSED_MS_MAX = 2_000;
const WHY_NOT: Readonly<Record<string, string>> = {
  'nobody-healthy': 'none of the selected agents is running; heal them, then retry',
  'target-in-the-past': 'the machine was too busy to reach every agent before the target time; retry',
};
/** Of a class on a host, to know what is usual. */
const MEDIAN_OF = 101;
const ANSWERS_MAX = 31; // and one for all others
/** What each is to know cannot be heard in somebody's place, and what has effects is not done twice because the first was slow: nobody
 *  stands by. So everybody is told at once, also who costs something while it waits. */
const FOR_EACH: readonly mesh.Instruct['verb'][] = ['sync', 'record', 'act'];
const FOR_EACH_PLAN = { hedge: false, policy: HOLD_POLICY.map(() => 'park' as const) };
const OTHERS = '(others)';
/** A just-in-time prepare should end this long before the last instant for the decision. */
const PREPARED_EARLY_MS = 800;
/** A service time up to this is the default, or that of calls that did nothing. */
const UNMEASURED_MS = 2;
/** A host lets a module's call run this long after the window around T. */
const OVERTIME_MS = 1_000;

/** What a dispatch needs to know of its mesh. */
export interface Field {
  readonly places: Places;
  readonly estimator: Estimator;
  readonly breakers: Breakers;
  readonly accuracy: AccuracyCounts;
  readonly prepareTimes: PrepareTimes;
  /** Itself, or a stopwatch around it. */
  readonly planArrival: typeof planArrival;
  /** Of this coordinator among all. */
  readonly me: number;
  /** Nothing new is begun there. */
  isFrozen(cluster: number): boolean;
  /** It, or all of a place that it is in, is frozen or halted now. */
  isStopped(agent: number): boolean;
  /** The clock of a host minus ours, and how well that is known, ms. */
  clockOf(host: number, now: number): { readonly offsetMs: number; readonly boundMs: number };
  /** What was said to it before is lost, through no fault of its agents. */
  endedSince(host: number, at: number): boolean;
  /** Its beats are late or its loop is: silence of its agents is no failure of theirs. */
  isBusy(host: number, now: number): boolean;
  /** It was never heard, and may still come. */
  isNew(agent: number, now: number): boolean;
  /** An operation that has not told everybody yet. */
  isPlanning(): boolean;
  /** Whoever was picked for a task that is under way. */
  atTask(): ReadonlySet<number>;
  /** Breakers that this opened: `sector/4`, `cluster/31`. */
  onOpened(where: readonly string[]): void;
  /** All agents of a cluster moved at once in one direction. */
  onCoordinated(cluster: number, now: number, out: Effects): void;
  /** Where the next sample begins, as a share of the way from one of its members to the next; and who should be asked again, each with
   *  some of its cluster to compare it with. */
  nextSample(): { readonly from: number; readonly again: readonly (readonly number[])[] };
  /** What agents answered to one question: who contradicts whom. */
  onAnswers(question: string, answers: ReadonlyMap<number, string>, now: number, out: Effects): void;
}

interface Slice {
  readonly operation: Operation;
  /** In the plan's order of sending. */
  next: number;
  readonly depth: Uint32Array;
  /** What half of class A would take, over its central estimate. */
  readonly half: number;
  /** By slot, of the first one's answer; 0 in `total`: none came. */
  readonly forward: Float32Array;
  readonly wait: Float32Array;
  readonly service: Float32Array;
  readonly reverse: Float32Array;
  readonly total: Float32Array;
}

/** A slice that is being learned from, up to its next slot. */
interface Lesson {
  readonly slice: Slice;
  next: number;
  /** By class and host: measured / predicted. */
  readonly usual: ReadonlyMap<number, number>;
  readonly answers: Map<number, string>;
}

export class Dispatch {
  readonly order: mesh.Instruct;
  /** For a task: nobody else will do it. */
  picked: readonly number[] = [];
  /** Who conducts it, and hears the tallies. */
  readonly #conductor: string;
  readonly #field: Field;
  readonly #units: readonly number[];
  /** By class. */
  readonly #tau: readonly number[];
  readonly #permille: readonly number[];
  readonly #slices: Slice[] = [];
  readonly #sliceOf = new Map<number, Slice>(); // by sector
  /** By agent: its slot in its slice, plus one. */
  readonly #slotOf: Int32Array;
  /** Sectors still to be planned, and when the next slice of them is. */
  readonly #todo: number[] = [];
  #planAt: number;
  readonly #sliceMs: number;
  /** Whose sectors they are: in place of another coordinator, only clusters whose second parent is here. */
  readonly #region: number;
  #selected: Uint8Array | null = null;
  #unplanned = { invited: 0, late: 0, abstained: 0 };
  #frozen = 0;
  /** Their hosts say that they are not at it. */
  #gone = 0;
  #why = '';
  #sequence = 0;
  #dirty = true;
  #talliedAt = -Infinity;
  #lesson: Lesson | null = null;
  /** One for all, because there are thousands in a row. */
  readonly #seen: { -readonly [K in keyof Observation]: Observation[K] } = {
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
  readonly #answerOf = new Map<number, string>();
  readonly #began: number;
  #target: number;
  #epoch: number;
  #isAborted = false;
  /** Slices are given up one after the other: what is left of them is no total any more. */
  #isLearning = false;
  #recounts = 0;
  /** Slices that were looked at in the count that is under way; 0: none is. */
  #recounting = 0;
  #isWhole = false;
  #askedAt = 0;
  /** When the next step is due, and by how much steps were late so far. */
  #due = Infinity;
  #lateMs = 0;
  /** The slowest way back of those who were invited, ms. */
  #reverseMs = 0;
  /** Of a two-phase operation; otherwise null. */
  readonly #outcomes: OutcomeCounts | null;
  #decision: 'COMMIT' | 'ABORT' | null = null;
  /** When an agent's prepare is sent; any time in the past means at once. */
  #sendAt: (agent: number) => number = () => 0;
  #hasHedged = false;

  constructor(order: mesh.Instruct, conductor: string, field: Field, now: number) {
    this.order = order;
    this.#conductor = conductor;
    this.#field = field;
    this.#units = unitsOf(order);
    this.#tau = HOLD_COST.map((hold) => tauFor(order.tau / 1_000, hold));
    this.#permille = this.#tau.map((tau) => Math.round(1_000 * tau));
    this.#began = this.#planAt = now;
    this.#target = order.target;
    this.#epoch = order.epoch;
    this.#region = order.stands_in_for ?? field.me;
    this.#select(now);
    const { topology } = field.places;
    this.#slotOf = new Int32Array(topology.agents);
    const wanted = order.where.sectors === undefined ? null : new Set(order.where.sectors);
    for (let sector = 0; sector < topology.shape.sectors; sector++)
      if (field.places.regionOf(sector) === this.#region && (wanted === null || wanted.has(sector))) this.#todo.push(sector);
    const slices = (this.#todo.length * topology.shape.clustersPerSector * topology.shape.agentsPerCluster) / SLICE_AGENTS;
    this.#sliceMs = Math.min(SLICE_MS, SLICES_MS_MAX / slices);
    this.#outcomes = isTwoPhase(order) ? new OutcomeCounts() : null;
    if (this.#outcomes !== null) this.#timePrepares(now);
  }

  /** Lets all prepares end together: shortly before a given T, or when the slowest of the measured agents can. */
  #timePrepares(now: number): void {
    const { topology, treeMs } = this.#field.places;
    const leadOf = this.#field.prepareTimes.leads();
    let readyBy = this.#target - decisionMs(treeMs) - PREPARED_EARLY_MS;
    if (this.order.timing === 'decided-open') {
      const classes = this.#classes();
      const leads = this.#todo
        .flatMap((sector) => topology.clustersOf(sector).flatMap((cluster) => topology.members(cluster)))
        .filter((agent) => classes[topology.classOf[agent]!] === 1 && this.#selected?.[agent] !== 0)
        .map((agent) => leadOf(agent) ?? 0)
        .toSorted((a, b) => a - b);
      readyBy = Math.min(readyBy, now + (leads[Math.floor(0.95 * leads.length)] ?? 0));
    }
    this.#sendAt = (agent) => readyBy - (leadOf(agent) ?? Infinity);
  }

  /** Whether the agents run a user's module. */
  get #isModule(): boolean {
    return this.order.hedge !== undefined;
  }

  /** Does what is due and answers when it wants to be called next; null: it is over. */
  step(now: number, out: Effects): number | null {
    if (now - this.#due > LATE_MS) this.#lateMs = Math.min(EXCUSED_MS_MAX, this.#lateMs + now - this.#due);
    const next = this.#step(now, out);
    this.#due = next ?? Infinity;
    return next;
  }

  #step(now: number, out: Effects): number | null {
    if (this.isPlanning && now >= this.#planAt) this.#plan(now);
    if (this.#recounting > 0 || (now >= this.#askAt && this.#mayRecount)) this.#recount(now, out);
    const isHeard = now >= this.#heardAt + LINGER_MS && (now >= this.#target + PATIENCE_MS || this.#unheard === 0);
    const isOver = this.#isLearning || (this.#recounting === 0 && (isHeard || this.#isComplete));
    if (!isOver && !this.#isAborted && this.#decision !== 'ABORT') this.#send(now, out);
    if (this.isPlanning) return Math.max(now, Math.ceil(this.#planAt));
    if (this.#dirty && !this.#isLearning && (isOver || now - this.#talliedAt >= TALLY_EVERY)) this.#tally(now, out);
    if (isOver || this.#isAborted) {
      this.#isLearning = true;
      if (this.#field.isPlanning() || this.#learn(now, out)) return now + 1; // nobody waits for it
      this.#field.accuracy.over(this.#field.estimator.registry.everybody.length);
      return null;
    }
    if (this.#recounting > 0) return now;
    let next = this.#mayRecount ? this.#askAt : this.#heardAt + LINGER_MS;
    if (next <= now && !this.#mayRecount) next = now + PATIENT_LOOK_MS;
    if (this.#dirty) next = Math.min(next, this.#talliedAt + TALLY_EVERY);
    if (this.#decision !== 'ABORT')
      for (const slice of this.#slices) next = Math.min(next, slice.operation.nextHedgeAt, nextSendOf(slice));
    return Math.max(now, Math.ceil(next));
  }

  /** Not everybody who is meant was told. */
  get isPlanning(): boolean {
    return this.#todo.length > 0;
  }

  get #isPatient(): boolean {
    return this.order.window_ms >= PATIENT_WINDOW_MS || this.order.timing !== undefined;
  }

  /** Nothing more is expected from any agent. */
  get #isComplete(): boolean {
    if (this.#outcomes === null) return this.#isPatient && this.#isWhole;
    return this.#outcomes.pending.size === 0 && !this.#hasUnsent;
  }

  get #hasUnsent(): boolean {
    return this.isPlanning || (this.#decision !== 'ABORT' && this.#slices.some((slice) => nextSendOf(slice) < Infinity));
  }

  /** When hosts are asked for what is missing. */
  get #askAt(): number {
    // Also before T, because an agent that is lost while it prepares must not hold up the decision.
    if (this.#outcomes !== null) return Math.max(this.#began, this.#askedAt) + ASK_AGAIN_MS;
    return this.#isPatient ? Math.max(this.#target, this.#askedAt) + ASK_AGAIN_MS : this.#heardAt;
  }

  /** When the last commit of this T should be known. */
  get #heardAt(): number {
    if (this.#outcomes !== null) return this.#target + this.order.window_ms + REPORT_MS;
    const again = this.#recounts * (2 * this.#reverseMs + 2 * TALLY_EVERY);
    return Math.ceil(this.#target + this.order.window_ms + 1.5 * this.#reverseMs + TALLY_EVERY + this.#lateMs + again);
  }

  /** Who is parked commits at T whatever its host is busy with: so many reports are on their way, unless a host took them along. */
  get #unheard(): number {
    if (this.#outcomes !== null) return this.#outcomes.pending.size + Number(this.#hasUnsent);
    const { layout } = this.#field.places;
    if (this.#isLearning || layout.hosts.some((_, host) => this.#field.endedSince(host, this.#began))) return 0;
    return this.#slices.reduce((sum, { operation }) => {
      const { committed, outside } = operation.counts;
      return sum + Math.max(0, operation.tally().ready - committed - outside);
    }, 0);
  }

  get #mayRecount(): boolean {
    if (this.#outcomes !== null) return !this.isPlanning && !this.#isLearning;
    return !this.#isWhole && !this.#isAborted && (this.#isPatient || this.#recounts < RECOUNTS_MAX) && !this.isPlanning;
  }

  /** Reports may be lost, and nobody says them twice by himself: hosts are asked for the slots of which no commit is known, one slice
   *  after the other. */
  #recount(now: number, out: Effects): void {
    if (this.#recounting === 0) [this.#isWhole, this.#askedAt] = [true, now]; // until somebody is missing
    const isShort = ({ operation: { counts, plan } }: Slice): boolean => counts.committed < plan.invited.length;
    const at = this.#slices.findIndex((slice, i) => i >= this.#recounting && isShort(slice));
    this.#recounting = at + 1;
    if (at === -1) return;
    const { operation } = this.#slices[at]!;
    const { invited } = operation.plan;
    const missing = this.#byHost(); // a standby lives where its owner does
    for (let slot = 0; slot < invited.length; slot++)
      if (this.#outcomes?.pending.has(invited[slot]!) ?? operation.isMissing(slot)) this.#add(missing, invited[slot]!);
    if (this.#isWhole && missing.some((owners) => owners.length > 0)) {
      this.#isWhole = false;
      if (!this.#isPatient) this.#recounts += 1;
      this.#dirty = true; // with a later last word
    }
    for (const [host, owners] of missing.entries())
      for (let from = 0; from < owners.length; from += mesh.ROWS_MAX) {
        const data: mesh.Recount = { operation: this.order.operation, owners: owners.slice(from, from + mesh.ROWS_MAX) };
        const audience = this.#field.places.layout.hosts[host]!;
        out.send({ contract: mesh.RecountIntent, data, audience, subject: data.operation, priority: 2 });
      }
  }

  turn({ action, epoch, target }: mesh.Turn, now: number, out: Effects): void {
    if (epoch <= this.#epoch && action === 'SLIDE') return;
    if (this.#outcomes !== null && action !== 'SLIDE') this.#decide(action, action === 'COMMIT' ? target : now);
    else {
      if (action === 'ABORT') this.#isAborted = true;
      else [this.#target, this.#epoch] = [target, epoch];
      for (const { operation } of this.#slices)
        if (action === 'ABORT') operation.abort();
        else operation.slide(target, epoch);
    }
    for (const host of this.#field.places.layout.hosts.keys()) this.#retime(host, action, epoch, target, now, out);
  }

  #decide(decision: 'COMMIT' | 'ABORT', at: number): void {
    [this.#decision, this.#target, this.#dirty] = [decision, at, true];
    if (decision === 'ABORT') this.#todo.splice(0);
    for (const { operation } of this.#slices) operation.target = at;
  }

  #retime(host: number, action: mesh.Turn['action'], epoch: number, target: number, now: number, out: Effects): void {
    const { operation, timing } = this.order;
    const data: mesh.Retime = { operation, action, epoch, target: this.#on(host, target, now) };
    const audience = this.#field.places.layout.hosts[host]!;
    out.send({ contract: mesh.RetimeIntent, data, audience, subject: operation, priority: timing === undefined ? 3 : 2 });
  }

  /** An instant of ours on the clock of a host. */
  #on(host: number, at: number, now: number): number {
    return Math.round(at + this.#field.clockOf(host, now).offsetMs);
  }

  /** `host`: whose clock the figures are from. */
  prepared(data: mesh.Prepared, host: number, now: number, out: Effects): void {
    const boundMs = this.#field.clockOf(host, now).boundMs + data.bound_us / 1_000;
    const conflicts = data.conflicts === undefined ? null : new Set(data.conflicts);
    const told: { readonly slice: Slice; readonly slot: number }[] = [];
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
        for (const each of operation.refused(slot, agent)) told.push({ slice, slot: each });
        this.#dirty = true;
        continue;
      }
      const isFirst = !operation.isReady(slot);
      if (!operation.prepared(slot, agent, this.#isModule ? 0 : boundMs)) continue; // a module's threads share our clock
      this.#dirty = true;
      if (data.answers !== undefined && isFirst) this.#answer(agent, data.answers[i] ?? '');
      if (agent === operation.plan.invited[slot] && slice.total[slot] === 0) {
        const forward = data.forward_us[i]! / 1_000;
        const [wait, service] = [data.wait_us[i]! / 1_000, data.service_us[i]! / 1_000];
        const sentAt = operation.plan.now + operation.plan.sendInMs[slot]!;
        slice.forward[slot] = boundMs <= forward / 4 ? forward : NaN;
        slice.wait[slot] = wait;
        slice.service[slot] = service;
        // Nobody worked longer than we waited for it; what is left of the time was the way back.
        slice.total[slot] = Math.max(0.01, Math.min(Math.max(forward, 0) + wait + service, now - sentAt + 1));
        slice.reverse[slot] = Math.max(0, now - sentAt - slice.total[slot]);
        if (this.#outcomes !== null) this.#field.prepareTimes.observe(agent, slice.total[slot]);
      }
      const loser = operation.loserOf(slot);
      if (loser === -1) continue;
      losers.agents.push(loser);
      losers.stands_for.push(owner);
    }
    if (told.length > 0) this.#tellStandbys(told, now, out);
    if (losers.agents.length > 0) this.#standDown(losers, out);
  }

  committed(data: mesh.Committed, host: number, now: number): void {
    const boundMs = Math.min(this.#field.clockOf(host, now).boundMs, this.order.window_ms);
    for (let i = 0; i < data.agents.length; i++) {
      const agent = data.agents[i]!;
      const owner = data.stands_for?.[i] ?? agent;
      const slot = this.#slotFor(owner);
      if (slot === -1) continue;
      const slice = this.#sliceFor(owner);
      const at = this.#target + data.off_us[i]! / 1_000;
      const counted = slice.operation.committed(slot, agent, at, boundMs, data.epoch);
      if (counted !== 'already-committed') this.#dirty = true; // also what is outside the window is heard of
      this.#outcomes?.record(agent, 'committed');
    }
    for (const outcome of ['aborted', 'missed', 'failed'] as const)
      for (const agent of data[outcome] ?? []) {
        if (this.#outcomes?.record(agent, outcome) !== true) continue;
        this.#dirty = true;
        if (!this.#sliceFor(agent).operation.isReady(this.#slotFor(agent))) this.#field.prepareTimes.forget(agent);
        if (this.#decision === null || this.#field.isStopped(agent)) this.#stop(agent);
      }
    // A module's calls are aborted at the deadline, which does not mean that their agents are gone.
    const deadline = this.#target + this.order.window_ms + (this.order.timing === undefined ? OVERTIME_MS : 0);
    if (this.#isModule && this.#outcomes === null && now >= deadline) return;
    // A thread that ended after T may have committed without reporting it.
    const isUnknown = this.#decision === 'COMMIT' && now >= this.#target && this.#field.endedSince(host, this.#began);
    for (const owner of data.nothing ?? [])
      if (this.#outcomes?.record(owner, isUnknown ? 'unknown' : 'missed') !== false) this.#stop(owner);
  }

  /** Nothing more will come from this agent. */
  #stop(agent: number): void {
    const slot = this.#slotFor(agent);
    this.#dirty ||= this.#outcomes !== null;
    if (slot === -1 || !this.#sliceFor(agent).operation.isMissing(slot)) return;
    this.#sliceFor(agent).operation.stop(slot);
    if (this.#field.isStopped(agent)) this.#frozen += 1;
    else this.#gone += 1;
    this.#dirty = true;
  }

  // ---- planning -----------------------------------------------------------------------------------------------------

  /** Who is meant as one byte for each agent, where that is more than a class or a sector. */
  #select(now: number): void {
    const { where, needs } = this.order;
    const { role, agents, clusters, sectors, sample } = where;
    if ([role, agents, clusters, sample, needs].every((each) => each === undefined)) return;
    const { estimator, places, breakers } = this.#field;
    const { registry } = estimator;
    const { topology } = places;
    const named = this.#named();
    const [classes, wanted] = [this.#classes(), new Set(sectors)];
    const isMeant = (agent: number): boolean => {
      const sector = topology.sectorOf[topology.clusterOf[agent]!]!;
      if (places.regionOf(sector) !== this.#region || (sectors !== undefined && !wanted.has(sector))) return false;
      return (named === null || named[agent] === 1) && classes[topology.classOf[agent]!] === 1;
    };
    let chosen: readonly number[];
    if (needs !== undefined) {
      const terms = needs.map(({ capability, level = 1 }) => ({ capability, level }));
      const capable = registry.capable(terms);
      chosen = capable.filter(isMeant);
      if (capable.length === 0) this.#why = lackingText(registry.lacking(terms));
      else if (chosen.length === 0) this.#why = 'none of the named agents has the capability';
      if (sample !== undefined) {
        // The best of them: smallest impedance first.
        const isRoutable = breakers.routable(now);
        const isWanted = (agent: number): boolean => isMeant(agent) && isRoutable(agent);
        const route = (isGood: (agent: number) => boolean): readonly number[] => {
          const routed = registry.route(terms, sample, { scoreMax: 1_000, isWanted: isGood });
          return routed.ok ? routed.agents : [];
        };
        // Tasks that are given together go to several, while there are any.
        const isTask = this.#isPatient && this.order.verb === 'act';
        const busy = isTask ? this.#field.atTask() : new Set<number>();
        chosen = route((agent) => !busy.has(agent) && isWanted(agent));
        if (chosen.length === 0 && busy.size > 0) chosen = route(isWanted);
        if (isTask) this.picked = chosen;
      }
    } else if (sample !== undefined) chosen = this.#spread(sample, isMeant);
    else {
      this.#selected = named;
      return;
    }
    this.#selected = new Uint8Array(topology.agents);
    for (const agent of chosen) this.#selected[agent] = 1;
  }

  /** By number, cluster or role; null: nobody was. */
  #named(): Uint8Array | null {
    const { role, agents, clusters } = this.order.where;
    const { topology } = this.#field.places;
    let each: Iterable<number>;
    if (agents !== undefined) each = agents;
    else if (role !== undefined) return this.#havingRole(role);
    else if (clusters !== undefined)
      each = clusters.flatMap((cluster) => (cluster < topology.clusters ? topology.members(cluster) : []));
    else return null;
    const named = new Uint8Array(topology.agents);
    for (const agent of each) if (agent >= 0) named[agent] = 1; // outside of it nothing is written
    return named;
  }

  /** Everybody has one role: a coordinator leads a cluster as well, and is told once. */
  #havingRole(role: mesh.Where['role'] & {}): Uint8Array {
    const { agents, clusters, lead, coordinator } = this.#field.places.topology;
    const named = new Uint8Array(agents).fill(role === 'member' ? 1 : 0);
    for (const agent of lead.subarray(0, clusters)) if (agent >= 0) named[agent] = role === 'lead' ? 1 : 0;
    for (const agent of coordinator) if (agent >= 0) named[agent] = role === 'coordinator' ? 1 : 0;
    return named;
  }

  /** Every n-th of those who are up, beginning somewhere else each time; a quarter at most are asked because one of them said something
   *  else than its peers before. */
  #spread(sample: number, isMeant: (agent: number) => boolean): readonly number[] {
    const { registry } = this.#field.estimator;
    const isUp = (agent: number): boolean => registry.state[agent]! < OFFLINE && isMeant(agent);
    const { from, again } = this.#field.nextSample();
    const first = new Set<number>();
    for (const group of again)
      if (first.size + group.length <= sample / 4 && group.every(isUp)) for (const agent of group) first.add(agent);
    const up: number[] = [];
    for (let agent = 0; agent < registry.size; agent++) if (isUp(agent) && !first.has(agent)) up.push(agent);
    const count = Math.min(sample - first.size, up.length);
    return [...first, ...Array.from({ length: count }, (_, i) => up[Math.floor(((i + from) * up.length) / count)]!)];
  }

  #classes(): Uint8Array {
    const { classes, agents } = this.order.where;
    if (classes !== undefined) return Uint8Array.from(CLASSES, (each) => (classes.includes(each) ? 1 : 0));
    // A person is asked before T is set, by name or class, and never belongs to everybody.
    return Uint8Array.from(CLASSES, (_, i) => (i === HUMAN && agents === undefined ? 0 : 1));
  }

  #plan(now: number): void {
    this.#planAt += this.#sliceMs; // whoever comes late makes up for it
    const { places, estimator, breakers, me } = this.#field;
    const { topology } = places;
    const { registry } = estimator;
    const classes = this.#classes();
    const sectors: number[] = [];
    const invited: number[] = [];
    while (this.#todo.length > 0 && invited.length < SLICE_AGENTS - 30 * topology.shape.clustersPerSector) {
      const sector = this.#todo.shift()!;
      sectors.push(sector);
      for (const cluster of topology.clustersOf(sector)) {
        if (this.#region !== me && places.regionOf(topology.secondSectorOf[cluster]!) !== me) continue;
        const isFrozen = this.#field.isFrozen(cluster);
        let admitted = isFrozen ? 0 : breakers.admitted(cluster, now);
        for (const agent of topology.members(cluster)) {
          if (classes[topology.classOf[agent]!] === 0 || (this.#selected !== null && this.#selected[agent] === 0)) continue;
          if (this.#field.isNew(agent, now)) continue;
          if (admitted > 0) invited.push(agent);
          else {
            // Behind an open breaker, or frozen: invited, and not there.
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
      const delayOf = (agent: number): number => Math.max(0, Math.floor(this.#sendAt(agent) - now));
      const plan = planCalls(registry, { now, windowMs, invited: Uint32Array.from(invited) }, delayOf);
      estimator.leadsInto(plan.leadMs, plan.invited, now, this.#units, this.#tau);
      return this.#addSlice(plan, sectors, now);
    }
    const planned = this.#field.planArrival(estimator, {
      now,
      target,
      windowMs,
      units: this.#units,
      tau: this.#tau,
      invited: Uint32Array.from(invited),
      ...(FOR_EACH.includes(this.order.verb) ? FOR_EACH_PLAN : {}),
    });
    if (!planned.ok) {
      this.#unplanned.invited += invited.length;
      if (planned.reason === 'nobody-healthy') this.#unplanned.abstained += invited.length;
      else this.#unplanned.late += invited.length;
      if (planned.reason === 'target-too-soon')
        this.#why = `the target time was too soon: the agents need ${planned.earliest - now} ms; retry, or set a later one`;
      else this.#why = WHY_NOT[planned.reason] ?? planned.reason;
      return;
    }
    this.#addSlice(planned.plan, sectors, now);
  }

  #addSlice(plan: ArrivalPlan, sectors: readonly number[], now: number): void {
    const { estimator } = this.#field;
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
    for (const sector of sectors) this.#sliceOf.set(sector, slice);
    for (let slot = 0; slot < slots; slot++) {
      const agent = plan.invited[slot]!;
      this.#slotOf[agent] = slot + 1;
      if (registry.reverseMs[agent]! > this.#reverseMs) this.#reverseMs = registry.reverseMs[agent]!;
    }
  }

  /** -1: not invited. */
  #slotFor(agent: number): number {
    return (this.#slotOf[agent] ?? 0) - 1;
  }

  /** Of who has a slot. */
  #sliceFor(agent: number): Slice {
    const { topology } = this.#field.places;
    return this.#sliceOf.get(topology.sectorOf[topology.clusterOf[agent]!]!)!;
  }

  // ---- sending ------------------------------------------------------------------------------------------------------

  #send(now: number, out: Effects): void {
    const own = this.#byHost();
    const standing: { readonly slice: Slice; readonly slot: number }[] = [];
    for (const slice of this.#slices) {
      const { plan } = slice.operation;
      for (; nextSendOf(slice) <= now; slice.next++) {
        const slot = plan.order[slice.next]!;
        if (plan.fate[slot] === SUBSTITUTED) standing.push({ slice, slot });
        else this.#add(own, plan.invited[slot]!);
      }
      if (slice.operation.nextHedgeAt <= now) for (const slot of slice.operation.hedgesDue(now)) standing.push({ slice, slot });
    }
    this.#hedgeSlowest(standing);
    for (const [host, agents] of own.entries()) if (agents.length > 0) this.#prepare(host, agents, null, now, out);
    if (standing.length > 0) {
      this.#tellStandbys(standing, now, out);
      this.#dirty = true;
    }
  }

  /** Once the unanswered calls to a module fit the budget, each of them gets a standby. */
  #hedgeSlowest(standing: { readonly slice: Slice; readonly slot: number }[]): void {
    const { hedge = 0 } = this.order;
    if (hedge === 0 || this.#hasHedged || this.isPlanning) return;
    const tallies = this.#slices.map(({ operation }) => operation.tally());
    const sum = (key: 'invited' | 'transit'): number => tallies.reduce((total, tally) => total + tally[key], 0);
    if (sum('transit') > Math.min(hedge / 1_000, 0.5) * sum('invited')) return;
    this.#hasHedged = true;
    const { state, topology } = this.#field.estimator.registry;
    const taken = new Set<number>();
    for (const slice of this.#slices) {
      const { operation } = slice;
      const isFree = (agent: number): boolean =>
        state[agent]! < OFFLINE &&
        !taken.has(agent) &&
        !this.#field.isStopped(agent) &&
        (this.#slotFor(agent) === -1 || operation.isReady(this.#slotFor(agent)));
      for (const [slot, agent] of operation.plan.invited.entries()) {
        const standby = operation.isMissing(slot) && !operation.isReady(slot) ? topology.standbyOf(agent, isFree) : -1;
        if (standby === -1) continue;
        taken.add(standby);
        operation.hedge(slot, standby);
        standing.push({ slice, slot });
      }
    }
  }

  #tellStandbys(slots: readonly { readonly slice: Slice; readonly slot: number }[], now: number, out: Effects): void {
    const agents = this.#byHost();
    const owners = this.#byHost();
    for (const { slice, slot } of slots) {
      const { plan } = slice.operation;
      const host = this.#add(agents, plan.standby[slot]!);
      owners[host]!.push(plan.invited[slot]!);
    }
    for (const [host, each] of agents.entries()) if (each.length > 0) this.#prepare(host, each, owners[host]!, now, out);
  }

  #byHost(): number[][] {
    return this.#field.places.layout.hosts.map(() => []);
  }

  #add(byHost: number[][], agent: number): number {
    const { places } = this.#field;
    const host = places.hostOf(places.topology.clusterOf[agent]!);
    byHost[host]!.push(agent);
    return host;
  }

  #prepare(host: number, agents: readonly number[], owners: readonly number[] | null, now: number, out: Effects): void {
    const { operation, verb, payload, weight, tokens, window_ms: windowMs, priority, timing } = this.order;
    for (const agent of agents) this.#outcomes?.pending.add(agent);
    const [epoch, target, sent] = [this.#epoch, this.#on(host, this.#target, now), this.#on(host, now, now)];
    const audience = this.#field.places.layout.hosts[host]!;
    // With a timing, all messages to a host share one lane, so that none overtakes the prepare that it is about.
    const level = timing === undefined ? (Math.max(2, priority) as 2 | 3) : 2;
    // At most so many runs as rows: also when no two of them are neighbours.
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
        runs: runsOf(part),
        ...stands,
        ...(timing === undefined ? {} : { timing }),
      };
      out.send({ contract: mesh.PrepareIntent, data, audience, subject: operation, priority: level });
    }
    if (this.#decision === 'COMMIT') this.#retime(host, 'COMMIT', epoch, this.#target, now, out);
  }

  #standDown(losers: { readonly agents: readonly number[]; readonly stands_for: readonly number[] }, out: Effects): void {
    const [agents, owners] = [this.#byHost(), this.#byHost()];
    for (const [i, agent] of losers.agents.entries()) owners[this.#add(agents, agent)]!.push(losers.stands_for[i]!);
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
      const audience = this.#field.places.layout.hosts[host]!;
      out.send({ contract: mesh.RetimeIntent, data, audience, subject: operation, priority: 3 });
    }
  }

  // ---- counting and learning ----------------------------------------------------------------------------------------

  #answer(agent: number, answer: string): void {
    this.#answerOf.set(agent, answer);
    const known = this.#answers.get(answer);
    if (known !== undefined) known.count += 1;
    else if (this.#answers.size < ANSWERS_MAX) this.#answers.set(answer, { count: 1, example: agent });
    else this.#answers.set(OTHERS, { count: (this.#answers.get(OTHERS)?.count ?? 0) + 1, example: agent });
  }

  #tally(now: number, out: Effects): void {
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
      sum.extra += each.counts.extraSends;
      if (tally.transit + counts[LATE_JOIN]! > 0) readyAt = Math.max(readyAt, this.#readyAt(each, now));
    }
    const why = this.#whyNot();
    const answers = [...this.#answers].map(([answer, { count, example }]) => ({ answer, count, example }));
    const data: mesh.Tally = {
      operation,
      epoch: this.#epoch,
      coordinator: this.#region,
      by: this.#field.me,
      sequence: (this.#sequence += 1),
      ...sum,
      ready_at: readyAt,
      heard_at: this.#heardAt,
      unheard: this.#unheard,
      ...(this.#outcomes === null ? {} : { outcomes: this.#outcomes.of(sum.invited) }),
      ...(answers.length > 0 ? { answers } : {}),
      ...(why === '' ? {} : { why }),
    };
    out.send({ contract: mesh.TallyEvent, data, audience: this.#conductor, subject: operation, priority: 3 });
    this.#dirty = false;
    this.#talliedAt = now;
  }

  /** Why somebody is not there, where it is known. */
  #whyNot(): string {
    const { places } = this.#field;
    const isOnce = this.order.verb === 'act';
    const ended = places.layout.hosts.flatMap((_, host) => (this.#field.endedSince(host, this.#began) ? [`host/${host}`] : []));
    return [
      this.#why,
      this.#frozen === 0 ? '' : `${this.#frozen} frozen or halted: thaw or resume them`,
      this.#gone === 0
        ? ''
        : `${this.#gone} went offline or stopped responding: heal them, ${isOnce ? 'check for partial work, ' : ''}then retry`,
      ended.length === 0 ? '' : `${ended.join(' and ')} exited during the operation; retry when the agents have restarted`,
    ]
      .filter((each) => each !== '')
      .join('; ');
  }

  /** When those who are still expected should be there, by a sample: nine of ten, since the last one is what standbys are for. */
  #readyAt(operation: Operation, now: number): number {
    const { plan } = operation;
    const expected: number[] = [];
    for (let slot = 0; slot < plan.invited.length; slot += Math.ceil(plan.invited.length / 64))
      if (!operation.isReady(slot) && plan.fate[slot]! <= LATE_JOIN)
        expected.push(Math.max(now + plan.leadMs[slot]! / 4, plan.now + plan.sendInMs[slot]! + plan.leadMs[slot]!));
    expected.sort((a, b) => a - b);
    return Math.ceil(expected[Math.floor(expected.length * 0.9)] ?? now);
  }

  /** By class and host, of (measured / predicted): a new payload moves a class, a busy machine its host; neither is a cluster's doing. */
  #medians({ operation: { plan }, depth, total }: Slice): ReadonlyMap<number, number> {
    const { estimator, places } = this.#field;
    const { classOf } = places.topology;
    const all = new Map<number, number[]>();
    for (let slot = 0; slot < plan.invited.length; slot++) {
      if (total[slot] === 0) continue;
      const agent = plan.invited[slot]!;
      const key = this.#groupOf(agent);
      const known = all.get(key) ?? [];
      if (known.length >= MEDIAN_OF) continue;
      if (known.length === 0) all.set(key, known);
      known.push(total[slot]! / estimator.centralMs(agent, depth[slot]!, this.#units[classOf[agent]!]!));
    }
    const medians = new Map<number, number>();
    for (const [key, ratios] of all) medians.set(key, ratios.toSorted((a, b) => a - b)[ratios.length >> 1]!);
    return medians;
  }

  #groupOf(agent: number): number {
    const { topology } = this.#field.places;
    return this.#field.places.hostOf(topology.clusterOf[agent]!) * CLASSES.length + topology.classOf[agent]!;
  }

  /** The next clusters of the slice that is being learned from; false: there are no more slices. */
  #learn(now: number, out: Effects): boolean {
    if (this.#lesson === null) {
      const slice = this.#slices.shift();
      if (slice === undefined) return false;
      this.#lesson = { slice, next: 0, usual: this.#medians(slice), answers: new Map() };
      return true;
    }
    const lesson = this.#lesson;
    const { invited } = lesson.slice.operation.plan;
    const { clusterOf } = this.#field.places.topology;
    // Members of a cluster are invited one after another.
    for (const until = Math.min(invited.length, lesson.next + LEARNED_AGENTS); lesson.next < until;) {
      const from = lesson.next;
      const cluster = clusterOf[invited[from]!]!;
      while (lesson.next < invited.length && clusterOf[invited[lesson.next]!] === cluster) lesson.next += 1;
      this.#learnCluster(lesson, cluster, from, now, out);
    }
    if (lesson.next === invited.length) {
      this.#lesson = null;
      if (lesson.answers.size > 0) this.#field.onAnswers(canonicalJson(this.order.payload), lesson.answers, now, out);
    }
    return this.#lesson !== null || this.#slices.length > 0;
  }

  /** From a slot to the next one of the lesson. */
  #learnCluster({ slice, next, usual, answers }: Lesson, cluster: number, from: number, now: number, out: Effects): void {
    const { operation, depth, forward, wait, service, total } = slice;
    const { estimator, breakers, accuracy, places } = this.#field;
    const { registry } = estimator;
    const { classOf } = places.topology;
    const { plan } = operation;
    let [done, failed] = [0, 0];
    const residuals: number[] = [];
    const host = places.hostOf(cluster);
    const [hasEnded, isBusy] = [this.#field.endedSince(host, plan.now), this.#field.isBusy(host, now)];
    for (let slot = from; slot < next; slot++) {
      const agent = plan.invited[slot]!;
      if (plan.fate[slot] === ABSTAIN || plan.fate[slot] === SUBSTITUTED) continue; // known to be down: nobody asked it
      const answered = operation.hasAnswered(slot);
      // Who is still at it did not fail: its host would have said that nothing comes.
      if (!answered && !operation.isStopped(slot)) continue;
      if (!answered && (hasEnded || isBusy || this.#field.isStopped(agent))) continue;
      if (!answered && now < plan.now + plan.sendInMs[slot]! + plan.leadMs[slot]!) continue;
      if (!answered && this.#lateMs > 0) continue; // whoever was late itself calls nobody silent
      if (answered) done += 1;
      else failed += 1;
      registry.record(agent, now, answered);
      const answer = this.#answerOf.get(agent);
      if (answer !== undefined) answers.set(agent, answer);
      if (total[slot] === 0 || classOf[agent] === HUMAN || registry.observations[agent]! < SETTLED_AFTER) continue;
      const median = usual.get(this.#groupOf(agent)) ?? 1;
      const expected = estimator.centralMs(agent, depth[slot]!, this.#units[classOf[agent]!]!) * median;
      residuals.push(Math.abs(total[slot]! - expected) < MOVED_MS ? 0 : naturalLog(total[slot]! / expected));
    }
    if (this.#isAborted && !this.#isModule) return; // cut short: silence says nothing
    this.#field.onOpened(breakers.record(cluster, done, failed, now));
    // A module's calls take as long as its work does, so a shift says nothing about the cluster.
    const moved = isBusy || this.#isModule ? 'steady' : freezeIfCoordinated(estimator, cluster, residuals);
    if (moved === 'frozen') this.#field.onCoordinated(cluster, now, out);
    const seen = this.#seen;
    for (let slot = from; slot < next; slot++) {
      if (total[slot] === 0) continue;
      seen.agent = plan.invited[slot]!;
      seen.depthBucket = depth[slot]!;
      seen.units = this.#units[classOf[seen.agent]!]!;
      seen.forwardMs = Number.isNaN(forward[slot]) ? null : forward[slot]!;
      seen.waitMs = wait[slot]!;
      seen.serviceMs = service[slot]!;
      seen.reverseMs = slice.reverse[slot]!;
      seen.totalMs = total[slot]!;
      const agentClass = classOf[seen.agent]!;
      accuracy.planned(registry.observations[seen.agent]!, this.#permille[agentClass]!, total[slot]! <= plan.leadMs[slot]!);
      if (agentClass === 0) {
        const expected = slice.half * estimator.centralMs(seen.agent, seen.depthBucket, seen.units);
        accuracy.near(Math.abs(total[slot]! - expected) <= NEAR_MS);
      }
      // The first real call replaces what was assumed from measuring the path alone.
      if (this.#isModule && registry.serviceMs[seen.agent]! <= UNMEASURED_MS && seen.serviceMs > 10 * UNMEASURED_MS)
        [registry.serviceMs[seen.agent], registry.observations[seen.agent]] = [seen.serviceMs, 0];
      if (moved === 'steady') estimator.observe(seen);
    }
  }
}

function nextSendOf({ operation: { plan }, next }: Slice): number {
  return next >= plan.order.length ? Infinity : plan.now + plan.sendInMs[plan.order[next]!]!;
}

/** The same lateness costs as much; waiting costs `hold` times. Within what is tracked. */
function tauFor(tau: number, hold: number): number {
  return Math.max(TAUS[0]!, Math.min(TAUS.at(-1)!, hold === 1 ? tau : criticalTau(tau / (1 - tau), hold)));
}

/** Of terms in their order, the first that nobody has together with all before it. */
function lackingText(lacking: NoMatch): string {
  const at = lacking.findIndex(({ leftWithAllBefore }) => leftWithAllBefore === 0);
  const { term: needed, have } = lacking[at] ?? { term: 'the requested capability', have: 0 };
  const term = needed.replace(/ >= 1$/, ''); // every level
  if (term === 'available') return 'every agent with the capability is offline';
  const before = lacking.slice(0, at).map((each) => each.term);
  return have === 0 ? `no agent has ${term}` : `${have} agents have ${term}, but none of them also has ${before.join(' and ')}`;
}
