/**
 * The vote on one two-phase operation of a fleet's members, which prepare, vote, and then all
 * commit at a target time T. The mesh's root uses a `Ballot` to work out when votes are due, when
 * to decide and whether to commit. T is either fixed by the caller (`at`) or automatic: chosen at
 * the decision, as early as the decision can reach every member.
 */
import { driftMs } from './link.ts';
import { type Plan, type RemoteDelays, TIMEOUT_MS } from './messages.ts';
import type { BeginRecord, DecisionRecord } from './types.ts';

const QUORUM = 0.95;
/**
 * Absorbs floating-point error: 7 of 100 must meet a quorum of 0.07, but 0.07 * 100 is slightly
 * above 7.
 */
const TOLERANCE = 1e-12;
const MARGIN_MS = 100;
/**
 * With a fixed T, a commit is decided no earlier than about this long before the deadline for the
 * decision. Deciding sooner is unsafe, because clocks drift and members leave in the meantime.
 */
const DECIDE_AHEAD_MS = 5_000;
/** How long members wait for a decision after the root's own time limit. */
const EXPIRY_GRACE_MS = 5_000;
/**
 * The minimum wait for slow members once the quorum is met. `COLD_STRAGGLER_MS` applies instead if
 * some prepare times are unknown.
 */
const STRAGGLER_MS = 250;
const COLD_STRAGGLER_MS = 1_000;

/** The caller's options for the vote, and when the request arrived (`askedAt`). */
type VoteOptions = NonNullable<BeginRecord['terms']>;

export interface Forecast {
  /** The predicted time from now until the last vote reaches the root. */
  readonly leadMs: number;
  /** Whether the prepare time of some member is unknown, which makes `leadMs` unreliable. */
  readonly isCold: boolean;
}

export interface VoteCount {
  readonly invited: number;
  readonly prepared: number;
  readonly conflicts: number;
  /** Members that have neither prepared nor dropped out. */
  readonly pending: number;
  /** The time needed to send to all members. A pending one may just not have had its turn. */
  readonly fanOutMs?: number;
}

/** The number of members that an operation waits for. */
export function quorumSize(terms: VoteOptions | undefined, invited: number): number {
  if (terms?.waitsForAll === true) return invited;
  return Math.ceil(((terms?.quorum ?? QUORUM) - TOLERANCE) * invited);
}

/**
 * How long a decision is given to reach the members. It covers those that are not remote
 * (`localMs`), and the fastest `needed` of the prepared remote members. An automatic T also covers
 * those that add little to that.
 */
export function deliveryMs(
  localMs: number,
  remote: RemoteDelays,
  needed: number,
  isAutomatic: boolean,
): number {
  const sorted = remote.toSorted(([a], [b]) => a - b);
  let covered = 0;
  const quorumMs =
    needed <= 0 ? 0 : (sorted.find(([, members]) => (covered += members) >= needed)?.[0] ?? 0);
  const requiredMs = Math.max(localMs, quorumMs);
  if (!isAutomatic) return requiredMs;
  return Math.max(
    requiredMs,
    sorted.findLast(([delayMs]) => delayMs <= requiredMs + STRAGGLER_MS)?.[0] ?? 0,
  );
}

export class Ballot {
  /**
   * The message that tells the nodes' coordinators when votes are due and when the operation
   * expires.
   */
  readonly plan: Plan;
  /** When `verdict` may change without a new vote. */
  wakeAt: number = Infinity;
  readonly openedAt: number;
  readonly #quorum: number;
  readonly #conflictMax: number;
  readonly #transitMax: number;
  readonly #waitsForAll: boolean;
  readonly #approval: string;
  readonly #marginMs: number;
  readonly #forecast: Forecast;
  readonly #timeoutAt: number;
  readonly #driftMs: number;
  /** When the quorum was first met, if T is automatic. */
  #metAt: number | undefined;

  /**
   * `run` identifies this attempt at the operation. `reachMs` is the time needed to store a
   * decision and deliver it to the slowest host.
   */
  constructor(
    run: string,
    terms: VoteOptions,
    payload: Plan['payload'],
    forecast: Forecast,
    reachMs: number,
    now: number,
  ) {
    const { at = null, askedAt, timeoutMs, marginMs = MARGIN_MS } = terms;
    this.#approval = terms.approvedBy === undefined ? '' : `; approved by ${terms.approvedBy}`;
    this.#quorum = terms.quorum ?? QUORUM;
    this.#conflictMax = terms.conflictMax ?? 1;
    this.#transitMax = terms.transitMax ?? 1;
    this.#marginMs = marginMs;
    this.#waitsForAll = terms.waitsForAll ?? false;
    this.#forecast = forecast;
    this.openedAt = now;
    this.#timeoutAt = askedAt + (timeoutMs ?? TIMEOUT_MS + 2 * forecast.leadMs);
    this.#driftMs = 2 * driftMs((at ?? now) - now);
    // `votesBy` is when the votes should be at the root.
    // - With an automatic T, late votes only delay it, so they are due as soon as predicted.
    // - With a fixed T, late votes abort the operation, so the members prepare at once.
    const votesBy =
      at === null ? now + Math.min(forecast.leadMs, (this.#timeoutAt - now) * 0.75) : now;
    const expiresAt = at ?? this.#timeoutAt + reachMs + marginMs + EXPIRY_GRACE_MS;
    this.plan = {
      type: 'plan',
      run,
      payload,
      votesBy,
      at,
      expiresAt,
      commitTimeoutMs: timeoutMs ?? TIMEOUT_MS,
    };
  }

  /** Returns the decision, or null to keep waiting. It also updates `wakeAt`. */
  verdict(
    { invited, prepared, conflicts, pending, fanOutMs = 0 }: VoteCount,
    reachMs: number,
    now: number,
  ): DecisionRecord | null {
    const { at, votesBy } = this.plan;
    const preparedText = `${prepared} of ${invited} members prepared`;
    const quorumText = `the quorum is ${formatShare(this.#quorum)}`;
    const abort = (reason: string, timedOut = false): DecisionRecord => ({
      decision: 'abort',
      at,
      reason,
      timedOut,
    });
    if (invited === 0) return abort('no active member matches');
    if (exceeds(conflicts, this.#conflictMax, invited)) {
      const limit = formatShare(this.#conflictMax);
      return abort(
        `${conflicts} of ${invited} members are in conflict, and the limit is ${limit}: resolve the conflicts first`,
      );
    }
    if (!this.#isQuorum(prepared + pending, invited)) {
      return abort(
        `${invited - prepared - pending} of ${invited} members cannot commit, and ${quorumText}`,
      );
    }
    const awaitsTransit = exceeds(pending, this.#transitMax, invited);
    const isMet = this.#isQuorum(prepared, invited) && !awaitsTransit;
    const unmetText = awaitsTransit
      ? `${pending} were in transit, of which the limit is ${formatShare(this.#transitMax)}: allow more time`
      : quorumText;
    // With a fixed T, commit between `decideFrom` and `decideBy`. A later decision would not reach
    // every member before T.
    if (at !== null) {
      const decideBy = at - reachMs - this.#driftMs - Math.min(this.#marginMs, MARGIN_MS) / 2;
      if (now >= decideBy) {
        const reason = `a decision needs ${Math.ceil(at - decideBy)} ms to reach every member before T; by then ${preparedText}`;
        return abort(`${reason}, and ${unmetText}`, !isMet);
      }
      // While the missing votes could still exceed the limit on conflicts, they get as much time as
      // is safe.
      const mayExceed = exceeds(conflicts + pending, this.#conflictMax, invited);
      const decideFrom = decideBy - this.#marginMs - (mayExceed ? MARGIN_MS : DECIDE_AHEAD_MS);
      this.wakeAt = now < decideFrom ? decideFrom : decideBy;
      return isMet && now >= decideFrom
        ? { decision: 'commit', at, reason: preparedText + this.#approval, timedOut: false }
        : null;
    }
    // With an automatic T, wait for the quorum until the timeout, and then briefly for the
    // remaining members.
    this.wakeAt = this.#timeoutAt;
    if (!isMet) {
      return now >= this.#timeoutAt
        ? abort(`${preparedText} within the time limit, and ${unmetText}`, true)
        : null;
    }
    this.#metAt ??= now;
    const { isCold, leadMs } = this.#forecast;
    const graceMs = isCold
      ? Math.max(COLD_STRAGGLER_MS, this.#metAt - this.openedAt)
      : Math.max(STRAGGLER_MS, leadMs / 4);
    if (!this.#waitsForAll) {
      this.wakeAt = Math.min(
        this.#timeoutAt,
        Math.max(votesBy, this.#metAt) + Math.max(graceMs, fanOutMs, 2 * this.#marginMs),
      );
    }
    if (pending > 0 && now < this.wakeAt) return null;
    return {
      decision: 'commit',
      at: Math.ceil(now + reachMs + this.#marginMs),
      reason: preparedText + this.#approval,
      timedOut: false,
    };
  }

  #isQuorum(ready: number, invited: number): boolean {
    return ready >= (this.#quorum - TOLERANCE) * invited;
  }
}

function exceeds(count: number, share: number, invited: number): boolean {
  return count > (share + TOLERANCE) * invited;
}

function formatShare(share: number): string {
  return `${Number((share * 100).toFixed(6))} %`;
}
