/**
 * Tracks the slots of one mesh operation, in which agents prepare and then commit at a target time T. Each invited agent has a
 * *slot*. If that agent is slow or fails, a *standby* agent may be instructed to fill the slot, which is called a "hedge". Only
 * the first valid commit of a slot counts.
 *
 * The state is one byte of bit flags per slot. The class sends nothing and reads no clock: callers pass the time, and methods
 * return what the caller must do.
 *
 * The `ArrivalPlan` gives each slot a `fate`:
 *   `SEND`         Its agent is instructed in time.
 *   `SUBSTITUTED`  Its agent is down, and the standby takes the slot from the start.
 *   `LATE_JOIN`    Its agent cannot be ready by T.
 *   `ABSTAIN`      Its agent is down and has no standby.
 */
import { ABSTAIN, type ArrivalPlan, sortSlotsByTime, LATE_JOIN, SEND, SUBSTITUTED, hedgeWinner } from './arrival.ts';
import {
  type BeforeT,
  decideBeforeT,
  QUORUM,
  type QuorumRule,
  type Tally,
  type Verdict,
} from '../../../features/mesh/core/quorum.ts';

const PREPARED = 1;
const STANDBY_INSTRUCTED = 2;
const STANDBY_PREPARED = 4;
const CONFLICT = 8;
const COMMITTED = 16;
/** The slot has a commit that does not count, because it was made for an earlier T or after an abort. */
const VOID = 32;
const STOPPED = 64;
/**
 * A slot's status before T.
 * - `READY`: its agent or its standby is prepared.
 * - `TRANSIT`: a reply is pending.
 * - `STUCK`: its agent reported a conflict (it rejected the operation), and no standby is instructed.
 * - `OUT`: it is not expected to be ready by T.
 */
const READY = 0;
const TRANSIT = 1;
const STUCK = 2;
const OUT = 3;

export type CommitResult =
  | 'counted'
  | 'outside-the-window'
  | 'clock-too-wide'
  | 'already-committed'
  | 'not-invited'
  | 'old-epoch';

export class Operation {
  readonly id: string;
  readonly plan: ArrivalPlan;
  target: number;
  /** Increases each time that T is postponed. A commit from an older epoch does not count. */
  epoch = 0;
  isAborted = false;
  readonly #state: Uint8Array;
  readonly #hedges: Uint32Array; // slots in the order in which their standbys are due
  #nextHedge = 0;
  /** The number of slots with each status, kept up to date so that `tally` takes constant time. */
  readonly #statusCounts: Int32Array = new Int32Array(4);
  readonly #counts = { extraSends: 0, conflicts: 0, committed: 0, outside: 0, stopped: 0 };

  constructor(id: string, plan: ArrivalPlan) {
    this.id = id;
    this.plan = plan;
    this.target = plan.target;
    this.#state = new Uint8Array(plan.invited.length);
    for (let slot = 0; slot < plan.invited.length; slot++) this.#statusCounts[this.#slotStatus(slot)]! += 1;
    this.#hedges = sortSlotsByTime(plan.hedgeInMs, plan.target - plan.now);
  }

  /**
   * Records that an agent is prepared. Returns false if the agent has no role in the slot, or if its clock error bound
   * (`boundMs`) is wider than the commit window around T.
   */
  prepared(slot: number, agent: number, boundMs: number): boolean {
    const bit = this.#roleBit(slot, agent);
    if (bit === 0 || boundMs > this.plan.windowMs) return false;
    this.#mark(slot, bit);
    return true;
  }

  /**
   * Records that an agent reported a conflict. Returns `[slot]` if the caller must now instruct the slot's standby, otherwise
   * `[]`.
   */
  refused(slot: number, agent: number): readonly number[] {
    if (this.#roleBit(slot, agent) !== PREPARED || (this.#state[slot]! & (PREPARED | CONFLICT)) !== 0) return [];
    this.#mark(slot, CONFLICT);
    this.#counts.conflicts += 1;
    return this.#activateStandby(slot) ? [slot] : [];
  }

  /** Gives a slot a standby that was not planned. */
  hedge(slot: number, standby: number): void {
    this.plan.standby[slot] = standby;
    this.#activateStandby(slot);
  }

  /** The standby failed, so the slot depends on its own agent again. */
  dropStandby(slot: number): void {
    this.#statusCounts[this.#slotStatus(slot)]! -= 1;
    this.#state[slot]! &= ~STANDBY_INSTRUCTED;
    this.#statusCounts[this.#slotStatus(slot)]! += 1;
    this.plan.standby[slot] = -1;
  }

  /** Returns the slots whose standby must be instructed now. */
  hedgesDue(now: number): readonly number[] {
    const due: number[] = [];
    for (; this.nextHedgeAt <= now; this.#nextHedge++) {
      const slot = this.#hedges[this.#nextHedge]!;
      if ((this.#state[slot]! & PREPARED) === 0 && this.#activateStandby(slot)) due.push(slot);
    }
    return due;
  }

  /** When the next standby is due, or Infinity if none is left. Postponing T postpones this too. */
  get nextHedgeAt(): number {
    const slot = this.#hedges[this.#nextHedge];
    return slot === undefined ? Infinity : this.plan.now + this.plan.hedgeInMs[slot]! + this.target - this.plan.target;
  }

  /** Whether the slot's own agent has replied, either as prepared or with a conflict. */
  hasAnswered(slot: number): boolean {
    return (this.#state[slot]! & (PREPARED | CONFLICT)) !== 0;
  }

  /** Whether an agent was instructed for the slot and its commit report is still outstanding. */
  isMissing(slot: number): boolean {
    return (
      this.plan.fate[slot] !== ABSTAIN &&
      (this.#state[slot]! & (COMMITTED | STOPPED)) === 0 &&
      (this.isReady(slot) || !this.hasAnswered(slot))
    );
  }

  /** Records that the slot's agent was instructed but will not reply, because it is halted, dead or unreachable. */
  stop(slot: number): void {
    if (this.isStopped(slot)) return;
    this.#mark(slot, STOPPED);
    this.#counts.stopped += 1;
  }

  isStopped(slot: number): boolean {
    return (this.#state[slot]! & STOPPED) !== 0;
  }

  /** Whether the slot's agent or its standby is prepared. */
  isReady(slot: number): boolean {
    return (this.#state[slot]! & (PREPARED | STANDBY_PREPARED)) !== 0;
  }

  /** Postpones T. Agents that were too late for the old T are expected again, and commits made for the old T no longer count. */
  slide(target: number, epoch: number): void {
    this.target = target;
    this.epoch = epoch;
    this.#counts.outside += this.#counts.committed;
    this.#counts.committed = 0;
    for (let slot = 0; slot < this.#state.length; slot++) {
      if ((this.#state[slot]! & COMMITTED) !== 0) this.#state[slot] = (this.#state[slot]! & ~COMMITTED) | VOID;
    }
    const { fate, counts } = this.plan;
    for (let slot = 0; slot < fate.length; slot++) {
      if (fate[slot] !== LATE_JOIN) continue;
      fate[slot] = SEND;
      counts[LATE_JOIN]! -= 1;
      counts[SEND]! += 1;
      this.#statusCounts[OUT]! -= 1;
      this.#statusCounts[this.#slotStatus(slot)]! += 1;
    }
  }

  abort(): void {
    this.isAborted = true;
  }

  /** If both the agent and its standby are prepared, returns the one that must not commit. Otherwise returns -1. */
  hedgeLoser(slot: number): number {
    const both = PREPARED | STANDBY_PREPARED;
    if ((this.#state[slot]! & both) !== both) return -1;
    const agent = this.plan.invited[slot]!;
    const other = this.plan.standby[slot]!;
    return hedgeWinner(this.id, slot, agent, other) === agent ? other : agent;
  }

  /** Records a commit. `at` is its time on the local clock, and `boundMs` is the error bound of that time. */
  committed(slot: number, agent: number, at: number, boundMs: number, epoch: number): CommitResult {
    if (this.#roleBit(slot, agent) === 0) return 'not-invited';
    if (epoch !== this.epoch || this.isAborted) {
      // The agent missed the change of T or the abort, so no valid commit will follow.
      if ((this.#state[slot]! & (COMMITTED | VOID)) === 0) this.#counts.outside += 1;
      this.#mark(slot, VOID);
      return 'old-epoch';
    }
    if ((this.#state[slot]! & COMMITTED) !== 0 || this.hedgeLoser(slot) === agent) return 'already-committed';
    this.#mark(slot, COMMITTED);
    const isInWindow = boundMs <= this.plan.windowMs && Math.abs(at - this.target) <= this.plan.windowMs;
    // A `VOID` slot is already counted in `outside`, so it is not counted there again.
    if (isInWindow || (this.#state[slot]! & VOID) === 0) this.#counts[isInWindow ? 'committed' : 'outside'] += 1;
    if (!isInWindow) return boundMs > this.plan.windowMs ? 'clock-too-wide' : 'outside-the-window';
    return 'counted';
  }

  /** Returns the counts over all invited agents. A slot with a conflict counts as ready if its standby is. */
  tally(): Tally {
    // The counts of `READY`, `TRANSIT` and `STUCK`.
    const [ready, transit, conflict] = this.#statusCounts as unknown as [number, number, number];
    return { invited: this.plan.invited.length, ready, conflict, transit };
  }

  /**
   * The numbers of standbys that were instructed (`extraSends`), reported conflicts, commits that count (`committed`), commits
   * that do not (`outside`), and stopped slots.
   */
  get counts(): {
    readonly extraSends: number;
    readonly conflicts: number;
    readonly committed: number;
    readonly outside: number;
    readonly stopped: number;
  } {
    return this.#counts;
  }

  /** Decides shortly before T whether to go ahead, postpone T (`SLIDE`) or abort, and applies that decision. */
  decide(at: Omit<BeforeT, 'target' | 'slides'>, rule: QuorumRule = QUORUM): Verdict {
    const verdict = decideBeforeT(this.tally(), { ...at, target: this.target, slides: this.epoch }, rule);
    if (verdict.decision === 'SLIDE') this.slide(verdict.to, this.epoch + 1);
    else if (verdict.decision === 'ABORT') this.abort();
    return verdict;
  }

  #activateStandby(slot: number): boolean {
    if ((this.plan.standby[slot] ?? -1) === -1 || (this.#state[slot]! & STANDBY_INSTRUCTED) !== 0) return false;
    this.#mark(slot, STANDBY_INSTRUCTED);
    this.#counts.extraSends += 1;
    return true;
  }

  #mark(slot: number, bit: number): void {
    this.#statusCounts[this.#slotStatus(slot)]! -= 1;
    this.#state[slot]! |= bit;
    this.#statusCounts[this.#slotStatus(slot)]! += 1;
  }

  #slotStatus(slot: number): number {
    const fate = this.plan.fate[slot]!;
    if (fate === ABSTAIN || fate === LATE_JOIN || (this.#state[slot]! & STOPPED) !== 0) return OUT;
    if (this.isReady(slot)) return READY;
    return (this.#state[slot]! & (CONFLICT | STANDBY_INSTRUCTED)) === CONFLICT ? STUCK : TRANSIT;
  }

  /** Returns the flag that this agent sets in the slot when it is prepared, or 0 if the agent has no role in the slot. */
  #roleBit(slot: number, agent: number): number {
    const { invited, standby, fate } = this.plan;
    if (slot < 0 || slot >= invited.length || fate[slot] === ABSTAIN) return 0;
    if (fate[slot] !== SUBSTITUTED && agent === invited[slot]) return PREPARED;
    if (agent === -1 || agent !== standby[slot]) return 0;
    // In a `SUBSTITUTED` slot, the standby has the invited agent's role from the start. Any other standby has a role only once it
    // has been instructed.
    if (fate[slot] === SUBSTITUTED) return PREPARED;
    return (this.#state[slot]! & STANDBY_INSTRUCTED) === 0 ? 0 : STANDBY_PREPARED;
  }
}
