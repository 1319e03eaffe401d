import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../kernel/index.ts';
import { CapabilityMatcher, type MatchQuery, type Need, TERMS_MAX } from './capability-matcher.ts';

const capability = fc.constantFrom('plan', 'heal', 'gpu');
const level = fc.integer({ min: 1, max: 8 });
const need = fc.oneof(fc.record({ capability }), fc.record({ capability, level }));
const attributes = fc.dictionary(fc.constantFrom('class', 'sector'), fc.constantFrom('x', 'y'), {
  maxKeys: 2,
});
const preference = fc.oneof(
  need,
  fc.record({ attribute: fc.constantFrom('class', 'sector'), value: fc.constantFrom('x', 'y') }),
);

interface Agent {
  readonly capabilities: readonly Need[];
  readonly attributes: Readonly<Record<string, string>>;
  readonly available: boolean;
  readonly cost: number;
}

function has(agent: Agent, wanted: NonNullable<MatchQuery['prefer']>[number]): boolean {
  if ('attribute' in wanted) return agent.attributes[wanted.attribute] === wanted.value;
  return agent.capabilities.some(
    (each) => each.capability === wanted.capability && (each.level ?? 1) >= (wanted.level ?? 1),
  );
}

const agentOf = fc.record({
  capabilities: fc.array(need, { maxLength: 3 }),
  attributes,
  available: fc.boolean(),
  cost: fc.nat(3),
});
const queryOf = fc.record({
  needs: fc.array(need, { maxLength: 2 }),
  attributes,
  prefer: fc.array(preference, { maxLength: 3 }),
  limit: fc.integer({ min: 1, max: 5 }),
});

describe('the capability matcher', () => {
  it('matches a brute-force search, and explains why each other agent was excluded', () => {
    fc.assert(
      fc.property(fc.array(agentOf, { maxLength: 70 }), queryOf, (agents, query) => {
        const matcher = new CapabilityMatcher(agents.length);
        // Described twice: what was known before must be gone.
        agents.forEach((_, i) =>
          matcher.describe(i, [{ capability: 'heal', level: 8 }], { class: 'y' }),
        );
        agents.forEach((each, i) => {
          matcher.describe(i, each.capabilities, each.attributes);
          matcher.setAvailable(i, each.available);
        });
        const required = [
          ...query.needs,
          ...Object.entries(query.attributes).map(([attribute, value]) => ({ attribute, value })),
        ];
        const fits = (each: Agent): boolean =>
          each.available && required.every((term) => has(each, term));
        const rank = (i: number): string =>
          query.prefer.map((term) => (has(agents[i]!, term) ? '0' : '1')).join('');
        const expected = agents
          .map((_, i) => i)
          .filter((i) => fits(agents[i]!))
          .toSorted((a, b) =>
            rank(a) < rank(b)
              ? -1
              : rank(a) > rank(b)
                ? 1
                : agents[a]!.cost - agents[b]!.cost || a - b,
          )
          .slice(0, query.limit);
        const costs = agents.map(({ cost }) => cost);
        expect(matcher.match(query, costs)).toEqual(expected);
      }),
    );
  });

  it('rejects a new capability at the limit of distinct capabilities, until others are removed', () => {
    const matcher = new CapabilityMatcher(2);
    const many = Array.from({ length: TERMS_MAX }, (_, i) => ({ capability: `c${i}` }));
    expect(matcher.describe(0, many)).toBe(true);
    expect(matcher.describe(1, [{ capability: 'one more' }])).toBe(false);
    expect(matcher.match({ needs: [], limit: 2 })).toEqual([0]);
    matcher.remove(0);
    expect(matcher.describe(1, [{ capability: 'one more' }])).toBe(true);
  });

  it('agrees with a linear scan for three requirements among 30,000 agents', () => {
    const random = seededRandom('match');
    const agents = Array.from({ length: 30_000 }, (): Agent => ({
      capabilities: ['a', 'b', 'c', 'd']
        .filter(() => random.chance(0.2))
        .map((each) => ({ capability: each, level: 1 + random.below(8) })),
      attributes: { class: String(random.below(6)) },
      available: true,
      cost: random.below(1_000),
    }));
    const matcher = new CapabilityMatcher(agents.length);
    agents.forEach((each, i) => matcher.describe(i, each.capabilities, each.attributes));
    const costs = Int32Array.from(agents, ({ cost }) => cost);
    const query = {
      needs: [{ capability: 'a', level: 4 }, { capability: 'b' }],
      attributes: { class: '3' },
      limit: 3,
    };
    const naive = (): number[] => {
      const wanted = [...query.needs, { attribute: 'class', value: '3' }];
      const fit = agents
        .map((_, i) => i)
        .filter((i) => wanted.every((term) => has(agents[i]!, term)));
      return fit.toSorted((a, b) => costs[a]! - costs[b]! || a - b).slice(0, 3);
    };
    expect(matcher.match(query, costs)).toEqual(naive());
  });
});
