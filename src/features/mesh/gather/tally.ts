/**
 * The deterministic core of a gather. It counts how the calls end, decides when the quorum is reached or impossible, and plans the
 * hedges. Members are numbered from 0, and times are milliseconds since the first calls, which all start together.
 */
import type { GatherAmount } from '../../../platform/gather-types.ts';

/** A learned delay is at least this many times the median latency, so that members of similar speed are not hedged. */
const SLOW_FACTOR = 2;

export interface TallyRule {
  readonly invited: number;
  readonly needed: number;
  /** Goes on until every member has ended, also once the quorum is impossible. */
  readonly waitsForAll: boolean;
  /** The maximum number of extra calls. */
  readonly hedgeBudget: number;
  /** Learned if undefined. */
  readonly hedgeAfterMs: number | undefined;
}

export function countOf(amount: GatherAmount, invited: number): number {
  // 0.07 * 100 is slightly more than 7.
  return typeof amount === 'number' ? Math.ceil(amount * invited * (1 - 1e-12)) : amount.count;
}

export class Tally {
  /** When `hedge` is due. Null while that is unknown, and afterwards. */
  hedgeAt: number | null;
  hedges = 0;
  /** The largest group of members that agree. */
  leading: readonly number[] = [];
  readonly #rule: TallyRule;
  /** By member: its open calls. 0 once it has ended. */
  readonly #calls: Uint8Array;
  readonly #groups = new Map<string, number[]>();
  /** Of the answers, ascending. */
  readonly #latencies: number[] = [];
  #open: number;
  #isLearning: boolean;

  constructor(rule: TallyRule) {
    this.#rule = rule;
    this.#calls = new Uint8Array(rule.invited).fill(1);
    this.#open = rule.invited;
    this.hedgeAt = rule.hedgeBudget > 0 ? (rule.hedgeAfterMs ?? null) : null;
    this.#isLearning = rule.hedgeBudget > 0 && rule.hedgeAfterMs === undefined;
  }

  get verdict(): 'quorum' | 'impossible' | null {
    const { needed, waitsForAll } = this.#rule;
    if (this.leading.length >= needed) return 'quorum';
    return (waitsForAll ? this.#open === 0 : this.leading.length + this.#open < needed) ? 'impossible' : null;
  }

  isOpen(member: number): boolean {
    return this.#calls[member] !== 0;
  }

  /** An open member has answered. Answers with the same `key` agree; null agrees with nothing. */
  answered(member: number, key: string | null, now: number): void {
    this.#calls[member] = 0;
    this.#latencies.push(now);
    if (key !== null) {
      const group = this.#groups.get(key) ?? [];
      this.#groups.set(key, group);
      if (group.push(member) > this.leading.length) this.leading = group;
    }
    this.#ended(now);
  }

  /** A call of an open member has failed. True if that was its last. */
  failed(member: number, now: number): boolean {
    if ((this.#calls[member]! -= 1) > 0) return false;
    this.#ended(now);
    return true;
  }

  /** The members to call a second time. */
  hedge(): number[] {
    const members: number[] = [];
    for (const [member, calls] of this.#calls.entries())
      if (calls === 1 && this.hedges < this.#rule.hedgeBudget) {
        this.#calls[member] = 2;
        this.hedges += 1;
        members.push(member);
      }
    this.hedgeAt = null;
    return members;
  }

  /** Hedges are due once half of the quorum has answered, and the budget could supply the answers that are missing. */
  #ended(now: number): void {
    this.#open -= 1;
    const { needed, hedgeBudget } = this.#rule;
    const answers = this.#latencies.length;
    if (!this.#isLearning || 2 * answers < needed || Math.min(needed - this.leading.length, this.#open) > hedgeBudget) return;
    this.#isLearning = false;
    this.hedgeAt = Math.max(now, SLOW_FACTOR * this.#latencies[answers >> 1]!);
  }
}
