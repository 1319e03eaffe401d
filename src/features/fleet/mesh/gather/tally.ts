/**
 * The deterministic core of a scatter-gather. It counts how the calls end, decides when the quorum
 * is reached or impossible, and plans the hedges (second calls to slow members). Members are
 * numbered from 0, and times are milliseconds since the first calls, which all start together.
 */
import type { GatherAmount } from '../../../../platform/gather-types.ts';

/**
 * A learned hedge delay is at least this many times the median latency, so that members of similar
 * speed are not hedged.
 */
const SLOW_FACTOR = 2;

export interface TallyRule {
  readonly invited: number;
  readonly needed: number;
  /** Whether to continue until every member has finished, even once the quorum is impossible. */
  readonly waitsForAll: boolean;
  /** The maximum number of extra calls. */
  readonly hedgeBudget: number;
  /** The delay before hedging. If undefined, it is learned from the answers. */
  readonly hedgeAfterMs: number | undefined;
}

/**
 * Converts an amount, which is either a share of the invited members or `{ count }`, to a number of
 * members.
 */
export function amountToCount(amount: GatherAmount, invited: number): number {
  // The tolerance keeps floating-point error from rounding up: 0.07 * 100 is slightly more than 7.
  return typeof amount === 'number' ? Math.ceil(amount * invited * (1 - 1e-12)) : amount.count;
}

export class Tally {
  /** When to call `hedge`. Null while that is unknown, and after the call. */
  hedgeAt: number | null;
  hedges = 0;
  /** The largest group of members that agree. */
  leading: readonly number[] = [];
  /** The members that agree, by the key of their answer. */
  readonly groups: Map<string, number[]> = new Map();
  readonly #rule: TallyRule;
  /** The number of open calls to each member, which is 0 once it has finished. */
  readonly #calls: Uint8Array;
  /** The latencies of the answers, in ascending order. */
  readonly #latencies: number[] = [];
  #open: number;
  #isHedgeDelayUnknown: boolean;

  constructor(rule: TallyRule) {
    this.#rule = rule;
    this.#calls = new Uint8Array(rule.invited).fill(1);
    this.#open = rule.invited;
    this.hedgeAt = rule.hedgeBudget > 0 ? (rule.hedgeAfterMs ?? null) : null;
    this.#isHedgeDelayUnknown = rule.hedgeBudget > 0 && rule.hedgeAfterMs === undefined;
  }

  get verdict(): 'quorum' | 'impossible' | null {
    const { needed, waitsForAll } = this.#rule;
    if (this.leading.length >= needed) return 'quorum';
    return (waitsForAll ? this.#open === 0 : this.leading.length + this.#open < needed)
      ? 'impossible'
      : null;
  }

  isOpen(member: number): boolean {
    return this.#calls[member] !== 0;
  }

  /** Records a member's answer. Answers with the same `key` agree, and null agrees with nothing. */
  answered(member: number, key: string | null, now: number): void {
    this.#calls[member] = 0;
    this.#latencies.push(now);
    if (key !== null) {
      const group = this.groups.get(key) ?? [];
      this.groups.set(key, group);
      if (group.push(member) > this.leading.length) this.leading = group;
    }
    this.#onMemberFinished(now);
  }

  /** Records a failed call. Returns true if it was the member's last open call. */
  failed(member: number, now: number): boolean {
    if ((this.#calls[member]! -= 1) > 0) return false;
    this.#onMemberFinished(now);
    return true;
  }

  /** Returns the members to call a second time. */
  hedge(): number[] {
    const members: number[] = [];
    for (const [member, calls] of this.#calls.entries()) {
      if (calls === 1 && this.hedges < this.#rule.hedgeBudget) {
        this.#calls[member] = 2;
        this.hedges += 1;
        members.push(member);
      }
    }
    this.hedgeAt = null;
    return members;
  }

  /**
   * Called when a member finishes. Unless the caller set a hedge delay, it schedules the hedges
   * once both of these hold:
   * - Half of the quorum has answered, so that the median latency is meaningful.
   * - The budget is enough to hedge as many members as are still needed.
   */
  #onMemberFinished(now: number): void {
    this.#open -= 1;
    const { needed, hedgeBudget } = this.#rule;
    const answers = this.#latencies.length;
    if (
      !this.#isHedgeDelayUnknown ||
      2 * answers < needed ||
      Math.min(needed - this.leading.length, this.#open) > hedgeBudget
    ) {
      return;
    }
    this.#isHedgeDelayUnknown = false;
    this.hedgeAt = Math.max(now, SLOW_FACTOR * this.#latencies[answers >> 1]!);
  }
}
