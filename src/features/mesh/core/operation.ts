/**
 * Operations under way: who is prepared, whom to tell next, what counts at T. Owns one table of bytes for each operation;
 * every input carries its time and what to do is returned. It sends nothing. A slot commits once: from the
 * first commit of the winner on, another one of the same slot counts nothing.
 */
import { ABSTAIN, type ArrivalPlan, inOrder, LATE_JOIN, SEND, SUBSTITUTED, winnerOf } from './arrival.ts';
import { type BeforeT, decideBeforeT, QUORUM, type QuorumRule, type Tally, type Verdict } from './quorum.ts';

const PREPARED = 1;
const STANDBY_TOLD = 2;
const STANDBY_PREPARED = 4;
const CONFLICT = 8;
const COMMITTED = 16;
const VOID = 32;
const STOPPED = 64;
/** How a slot stands before T. Stuck: in conflict, and nobody was told in its place. Out: not expected by T. */
const [READY, TRANSIT, STUCK, OUT] = [0, 1, 2, 3];

export type Committed = 'counted' | 'outside-the-window' | 'clock-too-wide' | 'already-committed' | 'not-invited' | 'old-epoch';

export class Operation {
  readonly id: string;
  readonly plan: ArrivalPlan;
  target: number;
  /** Grows with each SLIDE; a commit of an older one does not count. */
  epoch = 0;
  isAborted = false;
  readonly #state: Uint8Array;
  readonly #hedges: Uint32Array; // slots by the time of their standby
  #nextHedge = 0;
  /** Slots by how they stand, so that a tally costs nothing. */
  readonly #standing: Int32Array = new Int32Array(4);
  readonly #counts = { extraSends: 0, conflicts: 0, committed: 0, outside: 0, stopped: 0 };

  constructor(id: string, plan: ArrivalPlan) {
    this.id = id;
    this.plan = plan;
    this.target = plan.target;
    this.#state = new Uint8Array(plan.invited.length);
    for (let slot = 0; slot < plan.invited.length; slot++) this.#standing[this.#standingOf(slot)]! += 1;
    this.#hedges = inOrder(plan.hedgeInMs, plan.target - plan.now);
  }

  /** Parked and waiting for T. The bound of its clock must fit the window, else it is not ready whatever it says. */
  prepared(slot: number, agent: number, boundMs: number): boolean {
    const bit = this.#roleBit(slot, agent);
    if (bit === 0 || boundMs > this.plan.windowMs) return false;
    this.#mark(slot, bit);
    return true;
  }

  /** It heard, and cannot: known before T. The standby is told at once, not when its time comes. */
  refused(slot: number, agent: number): readonly number[] {
    if (this.#roleBit(slot, agent) !== PREPARED || (this.#state[slot]! & (PREPARED | CONFLICT)) !== 0) return [];
    this.#mark(slot, CONFLICT);
    this.#counts.conflicts += 1;
    return this.#tell(slot) ? [slot] : [];
  }

  /** Gives a slot a standby that was not planned. */
  hedge(slot: number, standby: number): void {
    this.plan.standby[slot] = standby;
    this.#tell(slot);
  }

  /** The standby failed, so the slot depends on its own agent again. */
  dropStandby(slot: number): void {
    this.#standing[this.#standingOf(slot)]! -= 1;
    this.#state[slot]! &= ~STANDBY_TOLD;
    this.#standing[this.#standingOf(slot)]! += 1;
    this.plan.standby[slot] = -1;
  }

  /** Slots whose standby must be told now. */
  hedgesDue(now: number): readonly number[] {
    const due: number[] = [];
    for (; this.nextHedgeAt <= now; this.#nextHedge++) {
      const slot = this.#hedges[this.#nextHedge]!;
      if ((this.#state[slot]! & PREPARED) === 0 && this.#tell(slot)) due.push(slot);
    }
    return due;
  }

  /** Infinity: nobody is left to stand by. A later T gives everybody more time. */
  get nextHedgeAt(): number {
    const slot = this.#hedges[this.#nextHedge];
    return slot === undefined ? Infinity : this.plan.now + this.plan.hedgeInMs[slot]! + this.target - this.plan.target;
  }

  /** Whether the first of this slot said anything: that it is prepared, or that it cannot be. */
  hasAnswered(slot: number): boolean {
    return (this.#state[slot]! & (PREPARED | CONFLICT)) !== 0;
  }

  /** Somebody was told for it, and no commit is known. */
  isMissing(slot: number): boolean {
    return (
      this.plan.fate[slot] !== ABSTAIN &&
      (this.#state[slot]! & (COMMITTED | STOPPED)) === 0 &&
      (this.isReady(slot) || !this.hasAnswered(slot))
    );
  }

  /** Halted, dead or deaf before it was done: it was told, and nothing comes. */
  stop(slot: number): void {
    if (this.isStopped(slot)) return;
    this.#mark(slot, STOPPED);
    this.#counts.stopped += 1;
  }

  isStopped(slot: number): boolean {
    return (this.#state[slot]! & STOPPED) !== 0;
  }

  /** Somebody is prepared for it. */
  isReady(slot: number): boolean {
    return (this.#state[slot]! & (PREPARED | STANDBY_PREPARED)) !== 0;
  }

  /** Who was too late for the old T may be in time for the new one. What was committed for the old one, where this is heard late, counts
   *  no longer. */
  slide(target: number, epoch: number): void {
    this.target = target;
    this.epoch = epoch;
    this.#counts.outside += this.#counts.committed;
    this.#counts.committed = 0;
    for (let slot = 0; slot < this.#state.length; slot++)
      if ((this.#state[slot]! & COMMITTED) !== 0) this.#state[slot] = (this.#state[slot]! & ~COMMITTED) | VOID;
    const { fate, counts } = this.plan;
    for (let slot = 0; slot < fate.length; slot++) {
      if (fate[slot] !== LATE_JOIN) continue;
      fate[slot] = SEND;
      counts[LATE_JOIN]! -= 1;
      counts[SEND]! += 1;
      this.#standing[OUT]! -= 1;
      this.#standing[this.#standingOf(slot)]! += 1;
    }
  }

  abort(): void {
    this.isAborted = true;
  }

  /** Of two that are prepared, the one that is told to stand down; -1: nobody. */
  loserOf(slot: number): number {
    const both = PREPARED | STANDBY_PREPARED;
    if ((this.#state[slot]! & both) !== both) return -1;
    const agent = this.plan.invited[slot]!;
    const other = this.plan.standby[slot]!;
    return winnerOf(this.id, slot, agent, other) === agent ? other : agent;
  }

  /** `at`: when it committed, on our clock; `boundMs`: how well that is known. */
  committed(slot: number, agent: number, at: number, boundMs: number, epoch: number): Committed {
    if (this.#roleBit(slot, agent) === 0) return 'not-invited';
    if (epoch !== this.epoch || this.isAborted) {
      // It missed that T was moved, and nothing more is to come of it.
      if ((this.#state[slot]! & (COMMITTED | VOID)) === 0) this.#counts.outside += 1;
      this.#mark(slot, VOID);
      return 'old-epoch';
    }
    if ((this.#state[slot]! & COMMITTED) !== 0 || this.loserOf(slot) === agent) return 'already-committed';
    this.#mark(slot, COMMITTED);
    const isIn = boundMs <= this.plan.windowMs && Math.abs(at - this.target) <= this.plan.windowMs;
    if (isIn || (this.#state[slot]! & VOID) === 0) this.#counts[isIn ? 'committed' : 'outside'] += 1;
    if (!isIn) return boundMs > this.plan.windowMs ? 'clock-too-wide' : 'outside-the-window';
    return 'counted';
  }

  /** Over everybody who was invited. A conflict whose standby is ready is a ready slot. */
  tally(): Tally {
    const [ready, transit, conflict] = this.#standing as unknown as [number, number, number];
    return { invited: this.plan.invited.length, ready, conflict, transit };
  }

  /** Sends beyond one for each invited agent, conflicts reported, commits that count, those that do not, and of whom nothing comes. */
  get counts(): {
    readonly extraSends: number;
    readonly conflicts: number;
    readonly committed: number;
    readonly outside: number;
    readonly stopped: number;
  } {
    return this.#counts;
  }

  decide(at: Omit<BeforeT, 'target' | 'slides'>, rule: QuorumRule = QUORUM): Verdict {
    const verdict = decideBeforeT(this.tally(), { ...at, target: this.target, slides: this.epoch }, rule);
    if (verdict.decision === 'SLIDE') this.slide(verdict.to, this.epoch + 1);
    else if (verdict.decision === 'ABORT') this.abort();
    return verdict;
  }

  #tell(slot: number): boolean {
    if ((this.plan.standby[slot] ?? -1) === -1 || (this.#state[slot]! & STANDBY_TOLD) !== 0) return false;
    this.#mark(slot, STANDBY_TOLD);
    this.#counts.extraSends += 1;
    return true;
  }

  #mark(slot: number, bit: number): void {
    this.#standing[this.#standingOf(slot)]! -= 1;
    this.#state[slot]! |= bit;
    this.#standing[this.#standingOf(slot)]! += 1;
  }

  #standingOf(slot: number): number {
    const fate = this.plan.fate[slot]!;
    if (fate === ABSTAIN || fate === LATE_JOIN || (this.#state[slot]! & STOPPED) !== 0) return OUT;
    if (this.isReady(slot)) return READY;
    return (this.#state[slot]! & (CONFLICT | STANDBY_TOLD)) === CONFLICT ? STUCK : TRANSIT;
  }

  #roleBit(slot: number, agent: number): number {
    const { invited, standby, fate } = this.plan;
    if (slot < 0 || slot >= invited.length || fate[slot] === ABSTAIN) return 0;
    if (fate[slot] !== SUBSTITUTED && agent === invited[slot]) return PREPARED;
    if (agent === -1 || agent !== standby[slot]) return 0;
    // Put in its place from the start, or told because the first was silent.
    if (fate[slot] === SUBSTITUTED) return PREPARED;
    return (this.#state[slot]! & STANDBY_TOLD) === 0 ? 0 : STANDBY_PREPARED;
  }
}
