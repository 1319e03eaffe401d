import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../kernel/index.ts';
import {
  cappedAuthority,
  DEFAULT_TRUST,
  effectiveConfidence,
  eigenTrust,
  type Evidence,
  Reputation,
  transitiveTrust,
  trustTable,
} from './index.ts';

const DAY = 86_400_000;
const NOW = 20_000 * DAY;
const rules = {
  model: 'reputation',
  initial: 500,
  decay: 900,
  boost: 50,
  penalty: 200,
  bucket: DAY,
} as const;
const evidence = (
  rater: string,
  claim: string,
  holds: boolean,
  daysAgo = 0,
  author = 'ann',
): Evidence => ({
  rater,
  author,
  claim,
  scope: 'universal',
  holds,
  at: NOW - daysAgo * DAY,
});

function buildReputation(all: readonly Evidence[]): Reputation {
  const counted = new Reputation();
  for (const [i, each] of all.entries()) counted.set(`${i}`, each);
  return counted;
}

describe('reputation', () => {
  it('rises with confirmed claims, falls faster with refuted ones and decays to the initial score', () => {
    const of = (...all: readonly Evidence[]): number =>
      buildReputation(all).scores(rules, NOW).get('ann')!;
    expect(of(evidence('bob', '1', true))).toBe(550);
    expect(of(evidence('bob', '1', false))).toBe(300);
    expect(of(evidence('bob', '1', false, 1))).toBe(320);
    expect(of(evidence('bob', '1', false, 100))).toBe(500);
  });

  it("counts only a rater's latest rating of a claim, and ignores self-ratings", () => {
    const again = [
      evidence('bob', '1', true, 2),
      evidence('bob', '1', true, 1),
      evidence('bob', '1', false),
    ];
    expect(buildReputation(again).scores(rules, NOW).get('ann')).toBe(300);
    expect(buildReputation([evidence('ann', '1', true)]).scores(rules, NOW).size).toBe(0);
  });

  it('is the same in every order in which evidence arrives', () => {
    const any = fc.record({
      rater: fc.constantFrom('a', 'b', 'c'),
      author: fc.constantFrom('a', 'b', 'c'),
      claim: fc.constantFrom('1', '2', '3'),
      scope: fc.constant('universal'),
      holds: fc.boolean(),
      at: fc.integer({ min: NOW - 9 * DAY, max: NOW }),
    });
    fc.assert(
      fc.property(fc.array(any, { maxLength: 20 }), fc.nat(), (all, seed) => {
        const order = all.map(
          (each) => [seededRandom(`${seed}/${JSON.stringify(each)}`).below(1000), each] as const,
        );
        const shuffled = order.toSorted(([a], [b]) => a - b).map(([, each]) => each);
        const sorted = (of: readonly Evidence[]): unknown =>
          [...buildReputation(of).scores(rules, NOW)].map(String).toSorted();
        expect(sorted(shuffled)).toEqual(sorted(all));
      }),
    );
  });

  it('is the same whether computed incrementally or from scratch', () => {
    const random = seededRandom('evidence that comes and goes');
    const counted = new Reputation();
    const left = new Map<string, Evidence>();
    const hours = { ...rules, bucket: 3_600_000 };
    for (let step = 0; step < 2000; step++) {
      const id = `${random.below(60)}`;
      if (random.chance(0.3)) {
        expect(counted.delete(id)).toBe(left.delete(id));
      } else {
        const [rater, author, claim] = [
          `r${random.below(3)}`,
          `a${random.below(4)}`,
          `${random.below(8)}`,
        ];
        const verdict = evidence(rater, claim, random.chance(0.6), random.below(5), author);
        counted.set(id, verdict);
        left.set(id, verdict);
      }
      for (const each of step % 10 === 0 ? [rules, hours] : []) {
        const sorted = (of: Reputation) => [...of.scores(each, NOW)].map(String).toSorted();
        expect(sorted(counted)).toEqual(sorted(buildReputation([...left.values()])));
      }
    }
  });
});

describe('transitive trust', () => {
  const vouches = [
    { from: 'me', to: 'ann', trust: 900 },
    { from: 'me', to: 'bob', trust: 300 },
    { from: 'ann', to: 'cid', trust: 800 },
    { from: 'bob', to: 'cid', trust: 1000 },
    { from: 'cid', to: 'dan', trust: 1000 },
    { from: 'fay', to: 'gus', trust: 1000 },
  ];

  it('follows the best path and decays with each hop, up to the hop limit', () => {
    const trust = transitiveTrust('me', vouches, { decay: 500, hops: 2 });
    expect(trust.get('ann')).toBe(900);
    expect(trust.get('cid')).toBe(360);
    expect(trust.get('dan')).toBeUndefined();
    expect(transitiveTrust('me', vouches, { decay: 500, hops: 3 }).get('dan')).toBe(180);
  });

  it('does not grow with the number of endorsers, and needs a path', () => {
    const crowd = Array.from({ length: 100 }, (_, i) => [
      { from: 'bob', to: `puppet${i}`, trust: 1000 },
      { from: `puppet${i}`, to: 'eve', trust: 1000 },
    ]).flat();
    const trust = transitiveTrust('me', [...vouches, ...crowd], { decay: 1000, hops: 8 });
    expect(trust.get('eve')).toBe(300);
    expect(trust.has('gus')).toBe(false);
  });
});

describe('EigenTrust', () => {
  it('gives the published scores of its reference implementation', () => {
    const [ek, sd, vm] = [0, 1, 2];
    const scores = eigenTrust(
      {
        peers: 3,
        from: [ek, vm, ek],
        to: [sd, sd, vm],
        value: [100, 100, 75],
        pretrust: [50, 0, 100],
      },
      0.5,
    );
    const exact = [28 / 129, 39 / 129, 62 / 129];
    for (const [i, score] of scores.entries()) expect(score).toBeCloseTo(exact[i]!, 7);
  });

  it('gives nothing to a group that only praises itself', () => {
    const scores = eigenTrust(
      { peers: 4, from: [0, 2, 3], to: [1, 3, 2], value: [1, 99, 99], pretrust: [1, 0, 0, 0] },
      0.1,
    );
    expect(scores[2]).toBe(0);
    expect(scores[3]).toBe(0);
  });
});

describe('confidence in a claim', () => {
  const word = { author: 'ann', confidence: 800, authority: 1000, trust: 500 };

  it('is limited by the weakest source, however sure its author is', () => {
    expect(cappedAuthority(1000, [900, 200])).toBe(200);
    expect(effectiveConfidence([{ ...word, authority: 200 }])).toBe(100);
  });

  it('grows with independent authors, but not with repetition by one author', () => {
    expect(effectiveConfidence([word])).toBe(400);
    expect(effectiveConfidence([word, word])).toBe(400);
    expect(effectiveConfidence([word, { ...word, author: 'bob' }])).toBe(640);
  });

  it('uses one trust table for every trust model, in which readers trust themselves', () => {
    const basis = {
      viewer: 'me',
      evidence: buildReputation([evidence('bob', '1', false)]),
      readable: () => true,
      vouches: [],
      now: NOW,
    };
    expect(trustTable({ model: 'uniform', trust: 800 }, basis)).toEqual({ '*': 800, me: 1000 });
    expect(trustTable({ model: 'per-agent', agents: { ann: 1 }, otherwise: 2 }, basis)).toEqual({
      '*': 2,
      ann: 1,
      me: 1000,
    });
    expect(trustTable(DEFAULT_TRUST, basis)).toEqual({ '*': 666, ann: 466, me: 1000 });
    expect(trustTable({ model: 'transitive', decay: 500, hops: 2 }, basis)).toEqual({
      '*': 0,
      me: 1000,
    });
  });

  it('keeps the least trusted authors when the trust table exceeds its size limit', () => {
    const liars = Array.from({ length: 1000 }, (_, i) =>
      evidence('bob', `${i}`, false, 0, `liar${i}`),
    );
    const others = Array.from({ length: 1000 }, (_, i) =>
      evidence('bob', `fine ${i}`, true, 0, `other${i}`),
    );
    const table = trustTable(rules, {
      viewer: 'me',
      evidence: buildReputation([...others, ...liars]),
      readable: () => true,
      vouches: [],
      now: NOW,
    });
    expect(Object.keys(table)).toHaveLength(1024 + 2);
    expect(liars.every(({ author }) => table[author] === 300)).toBe(true);
  });
});
