/**
 * An index that finds the agents with the required capabilities and attributes, ranks them, and
 * explains an empty result. Agents are identified by dense integers. Each *term*, such as
 * `gpu >= 2` or `class = edge`, has a bitset of the agents that satisfy it, so a match over 30,000
 * agents scans a few thousand 32-bit words. The index tracks no load and reserves nothing; the
 * caller passes in each agent's cost.
 */
import { assert } from '../kernel/index.ts';

/** A capability at a level. An agent with a given level also satisfies all lower levels. */
export interface Need {
  readonly capability: string;
  /** 1 (the default) to 8. */
  readonly level?: number;
}

export interface MatchQuery {
  readonly needs: readonly Need[];
  /** Attributes that must all match exactly, such as `{ class: 'gpu', sector: 'eu' }`. */
  readonly attributes?: Readonly<Record<string, string>>;
  /** Preferences, most important first. An agent that lacks one ranks lower but is not excluded. */
  readonly prefer?: readonly (Need | { readonly attribute: string; readonly value: string })[];
  readonly limit: number;
}

export const LEVELS_MAX = 8;
// 15 MB of bitsets for 30,000 agents; an attribute with a unique value for each agent would exceed
// it.
export const TERMS_MAX = 4_096;
const PREFERENCES_MAX = 16; // keeps a candidate's rank a small integer

interface Candidate {
  readonly agent: number;
  /**
   * A bitmask of the preferences that the agent lacks, with the most important one in the highest
   * bit.
   */
  readonly lack: number;
  readonly price: number;
}

export class CapabilityMatcher {
  readonly #agentCount: number;
  readonly #wordCount: number;
  readonly #terms = new Map<string, Int32Array>();
  readonly #available: Int32Array;
  readonly #empty: Int32Array;

  constructor(agents: number) {
    this.#agentCount = agents;
    this.#wordCount = (agents + 31) >>> 5;
    this.#available = new Int32Array(this.#wordCount);
    this.#empty = new Int32Array(this.#wordCount);
  }

  /**
   * Replaces the agent's capabilities and attributes, and marks it available. Returns false,
   * without changing anything, if the index is full. O(all terms).
   */
  describe(
    agent: number,
    capabilities: readonly Need[],
    attributes: Readonly<Record<string, string>> = {},
  ): boolean {
    assert(agent >= 0 && agent < this.#agentCount, `agent ${agent} of ${this.#agentCount}`);
    const terms = new Set(
      Object.entries(attributes).map(([name, value]) => attributeTerm(name, value)),
    );
    for (const { capability, level = 1 } of capabilities) {
      checkLevel(level);
      for (let each = 1; each <= level; each++) terms.add(levelTerm({ capability, level: each }));
    }
    let newTerms = 0;
    for (const term of terms) if (!this.#terms.has(term)) newTerms += 1;
    if (this.#terms.size + newTerms > TERMS_MAX) this.#dropUnusedTerms();
    if (this.#terms.size + newTerms > TERMS_MAX) return false;
    this.remove(agent);
    for (const term of terms) {
      let bits = this.#terms.get(term);
      if (bits === undefined) this.#terms.set(term, (bits = new Int32Array(this.#wordCount)));
      bits[agent >>> 5]! |= 1 << (agent & 31);
    }
    this.setAvailable(agent, true);
    return true;
  }

  remove(agent: number): void {
    for (const bits of this.#terms.values()) bits[agent >>> 5]! &= ~(1 << (agent & 31));
    this.setAvailable(agent, false);
  }

  setAvailable(agent: number, available: boolean): void {
    if (available) this.#available[agent >>> 5]! |= 1 << (agent & 31);
    else this.#available[agent >>> 5]! &= ~(1 << (agent & 31));
  }

  /**
   * Returns the best `limit` agents, ordered by preferences, then by lowest `cost[agent]` (such as
   * load or latency), then by number.
   */
  match(query: MatchQuery, cost: ArrayLike<number> | null = null): readonly number[] {
    const { prefer = [], limit } = query;
    assert(
      prefer.length <= PREFERENCES_MAX,
      `${prefer.length} preferences: at most ${PREFERENCES_MAX}`,
    );
    const required = this.#requiredTerms(query).map((term) => this.#bitsetFor(term));
    const preferred = prefer.map((each) =>
      this.#bitsetFor(
        'attribute' in each ? attributeTerm(each.attribute, each.value) : levelTerm(each),
      ),
    );
    if (limit <= 0) return [];
    const best: Candidate[] = []; // sorted, with at most `limit` entries
    // The last entry once `best` is full; it rules out most candidates.
    let worst: Candidate | null = null;
    for (let word = 0; word < this.#wordCount; word++) {
      // Intersect the bitsets for 32 agents at a time, and then visit each remaining agent, lowest
      // bit first.
      let bits = this.#available[word]!;
      for (let i = 0; i < required.length && bits !== 0; i++) bits &= required[i]![word]!;
      for (; bits !== 0; bits &= bits - 1) {
        const bit = bits & -bits;
        const agent = word * 32 + 31 - Math.clz32(bit);
        let lack = 0;
        for (let i = 0; i < preferred.length; i++) {
          lack = lack * 2 + ((preferred[i]![word]! & bit) === 0 ? 1 : 0);
        }
        const price = cost === null ? 0 : cost[agent]!;
        // Agents are visited in ascending order, so on a tie the earlier agent wins.
        if (
          worst !== null &&
          (lack > worst.lack || (lack === worst.lack && price >= worst.price))
        ) {
          continue;
        }
        let at = best.length;
        while (
          at > 0 &&
          (lack < best[at - 1]!.lack ||
            (lack === best[at - 1]!.lack && price < best[at - 1]!.price))
        ) {
          at -= 1;
        }
        best.splice(at, 0, { agent, lack, price });
        if (best.length > limit) best.pop();
        if (best.length === limit) worst = best[limit - 1]!;
      }
    }
    return best.map(({ agent }) => agent);
  }

  #requiredTerms({ needs, attributes = {} }: MatchQuery): string[] {
    return [
      ...needs.map(levelTerm),
      ...Object.entries(attributes).map(([name, value]) => attributeTerm(name, value)),
    ];
  }

  #dropUnusedTerms(): void {
    for (const [term, bits] of this.#terms) {
      if (bits.every((word) => word === 0)) this.#terms.delete(term);
    }
  }

  #bitsetFor(term: string): Int32Array {
    return this.#terms.get(term) ?? this.#empty;
  }
}

function levelTerm({ capability, level = 1 }: Need): string {
  checkLevel(level);
  return `${capability} >= ${level}`;
}

// An attribute term ends with a quotation mark and a capability term with a digit, so the two
// cannot collide.
function attributeTerm(name: string, value: string): string {
  return `${JSON.stringify(name)} = ${JSON.stringify(value)}`;
}

function checkLevel(level: number): void {
  assert(
    Number.isInteger(level) && level >= 1 && level <= LEVELS_MAX,
    `level ${level}: 1 to ${LEVELS_MAX}`,
  );
}
