import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  kellySizer,
  linUcb,
  rankOffers,
  thompson,
  utility,
} from '../../../src/features/decide/core/index.ts';
import { agent, defineContract, fleet, simulateFleet, Type } from '../../../src/entry/index.ts';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { linUcbPlayer, thompsonPlayer } from './players.ts';
import { bestMean, epsilonGreedy, range, regret } from './problems.ts';

const BAD_NUMBERS = [NaN, Infinity, -Infinity, 1e300, '1', null, undefined];
const anyValue = fc.oneof(
  fc.double({ min: -1e50, max: 1e50, noNaN: true }),
  fc.constantFrom(0, 0.01, -0.01, 1e50, -1e50),
);
const stored = (state) => JSON.parse(JSON.stringify(state));
const mean = (values) => values.reduce((a, b) => a + b) / values.length;
const dot = (a, b) => a.reduce((sum, x, i) => sum + x * b[i], 0);

describe('the linUcb contextual bandit', () => {
  function invert(matrix) {
    const rows = matrix.map((row, i) => [...row, ...row.map((_, j) => Number(i === j))]);
    for (const i of rows.keys()) {
      const pivot = rows[i].map((x) => x / rows[i][i]);
      for (const j of rows.keys()) {
        rows[j] = j === i ? pivot : rows[j].map((x, k) => x - rows[j][i] * pivot[k]);
      }
    }
    return rows.map((row) => row.slice(matrix.length));
  }

  it('matches the closed-form scores from a directly inverted matrix', () => {
    const random = seededRandom('closed form');
    const vector = () => range(5).map(() => 4 * random.unit() - 2);
    const bandit = linUcb({ arms: ['a', 'b'], features: 5, alpha: 0.7, ridge: 2 });
    let [state, matrix, b] = [
      bandit.initial,
      range(5).map((i) => range(5).map((j) => (i === j ? 2 : 0))),
      range(5).fill(0),
    ];
    for (const [x, reward] of range(500).map(() => [vector(), random.unit()])) {
      state = stored(bandit.learn(state, 'a', x, reward));
      matrix = matrix.map((row, i) => row.map((entry, j) => entry + x[i] * x[j]));
      b = b.map((entry, i) => entry + reward * x[i]);
    }
    const x = vector();
    const solved = invert(matrix).map((row) => dot(row, x));
    const { scores } = bandit.choose(state, x);
    expect(scores.a).toBeCloseTo(dot(solved, b) + 0.7 * Math.sqrt(dot(solved, x)), 12);
    expect(scores.b).toBeCloseTo(0.7 * Math.sqrt(dot(x, x) / 2), 12);
  });

  it('learns from large features that are collinear', () => {
    const bandit = linUcb({ arms: ['a'], features: 2, alpha: 0 });
    const state = range(200).reduce(
      (before, i) => bandit.learn(before, 'a', [1e9 + i, 1e9 + i], 3),
      bandit.initial,
    );
    expect(bandit.choose(state, [1e9, 1e9]).scores.a).toBeCloseTo(3, 4);
  });

  it('refuses invalid numbers, wrong lengths, unknown arms and the state of another model', () => {
    const bandit = linUcb({ arms: ['a'], features: 2 });
    for (const bad of BAD_NUMBERS) {
      expect(() => bandit.choose({}, [1, bad])).toThrow('"context[1]" must be a number');
      expect(() => bandit.learn({}, 'a', [1, 1], bad)).toThrow('"reward" must be a number');
    }
    expect(() => bandit.choose({}, [1])).toThrow('at least 2 items, got 1');
    expect(() => bandit.learn({}, 'b', [1, 1], 1)).toThrow('"arm" must be one of "a"');
    const learned = bandit.learn({}, 'a', [1, 1], 1);
    expect(() => linUcb({ arms: ['a'], features: 3 }).choose(learned, [1, 1, 1])).toThrow(
      'a model of 3 features',
    );
    expect(() => linUcb({ arms: ['a', 'a'], features: 1 })).toThrow('has "a" twice');
  });
});

describe('the Thompson sampling bandit', () => {
  const draws = (bandit, state) => range(10_000).map((i) => bandit.choose(state, () => i / 10_000));

  it('samples the Beta posterior, and chooses an arm as often as it is the best', () => {
    const bandit = thompson({ arms: ['a', 'b'] });
    const choices = draws(
      bandit,
      [1, 1, 1, 0].reduce((state, reward) => bandit.learn(state, 'a', reward), bandit.initial),
    );
    // Beta(4, 2) has the mean 2/3 and the variance 2/63, and exceeds a uniform number with the
    // probability 2/3.
    expect(mean(choices.map(({ scores }) => scores.a))).toBeCloseTo(2 / 3, 2);
    expect(mean(choices.map(({ scores }) => (scores.a - 2 / 3) ** 2)) / (2 / 63)).toBeCloseTo(1, 1);
    expect(Math.abs(mean(choices.map(({ arm }) => Number(arm === 'a'))) - 2 / 3)).toBeLessThan(
      0.015,
    );
  });

  it("samples Student's t for normal rewards", () => {
    const bandit = thompson({ arms: ['a'], rewards: 'gaussian' });
    const state = [98, 99, 100, 101, 102].reduce(
      (before, reward) => bandit.learn(before, 'a', reward),
      bandit.initial,
    );
    // 2.015 is the tabulated 95 % quantile for 5 degrees of freedom.
    const above = draws(bandit, state).map(({ scores }) =>
      Number(scores.a > 100 + (2.015 * Math.sqrt(10 + 2)) / 5),
    );
    expect(mean(above)).toBeCloseTo(0.05, 2);
  });

  it('gives finite scores after any rewards, for any name of an arm', () => {
    const arms = ['__proto__', 'constructor', ''.padEnd(3)];
    const bandit = thompson({ arms, rewards: 'gaussian' });
    const property = fc.property(
      fc.array(fc.tuple(fc.constantFrom(...arms), anyValue), { size: 'medium' }),
      (rewards) => {
        const state = rewards.reduce(
          (before, [arm, reward]) => stored(bandit.learn(before, arm, reward)),
          bandit.initial,
        );
        expect(
          Object.values(bandit.choose(state, () => 0).scores).filter(Number.isFinite),
        ).toHaveLength(3);
      },
    );
    fc.assert(property, { seed: 1 });
  });

  it('refuses rewards outside 0 to 1 and a random generator that returns NaN', () => {
    const bandit = thompson({ arms: ['a'] });
    for (const bad of [...BAD_NUMBERS, -0.1, 2]) {
      expect(() => bandit.learn({}, 'a', bad)).toThrow('from 0 to 1');
    }
    expect(() => bandit.choose({}, () => NaN)).toThrow('"random()" must be');
    expect(() =>
      bandit.choose(thompson({ arms: ['a'], rewards: 'gaussian' }).learn({}, 'a', -5), () => 0),
    ).toThrow('state.a.mean');
  });

  it('makes the same choices in a fleet that crashes as in one that does not', async () => {
    const bandit = thompson({ arms: ['a', 'b'] });
    const Round = defineContract('round', Type.Object({}));
    const player = agent(
      'player',
      { offers: [Round], order: 'all', state: bandit.initial },
      async (_, ctx) => {
        const { arm } = bandit.choose(ctx.state, ctx.random);
        const played = await ctx.step('play', () => arm);
        await ctx.sleep(10);
        ctx.setState(bandit.learn(ctx.state, arm, Number(played === 'a')));
        return {
          same: played === arm,
          rounds: (ctx.state.a?.count ?? 0) + (ctx.state.b?.count ?? 0),
        };
      },
    );
    const runs = await simulateFleet(
      fleet({ name: 'game', agents: [player] }),
      { seeds: 3 },
      async (app) => {
        for (const rounds of range(15)) {
          expect(await app.call(Round, {})).toEqual({ same: true, rounds });
        }
      },
    );
    expect(runs.some(({ crashes }) => crashes > 0)).toBe(true);
  });
});

it.each([
  ['thompson', 'fixed', () => thompsonPlayer('bernoulli'), () => bestMean(5)],
  ['linUcb', 'linear', () => linUcbPlayer(1), () => linUcbPlayer(0)],
])('%s has sublinear regret, and less than epsilon-greedy', (_, kind, ours, greedy) => {
  const curves = (player) => range(4).map((seed) => regret(player(), 3000, `${seed}`, kind));
  const at = (all, round) => mean(all.map((curve) => curve[round - 1]));
  const own = curves(ours);
  expect(at(own, 3000) - at(own, 1500)).toBeLessThan(0.5 * at(own, 1500));
  expect(at(own, 3000)).toBeLessThan(
    at(
      curves(() => epsilonGreedy(5, greedy())),
      3000,
    ),
  );
});

describe('the Kelly criterion position sizer', () => {
  const after = (sizer, returns) =>
    returns.reduce((state, one) => stored(sizer.learn(state, one)), sizer.initial);

  it("gives Thorp's fraction for the S&P 500: an excess return of 5 % with a deviation of 15 % is 2.22", () => {
    const sizer = kellySizer({ min: -5, max: 5, fraction: 1 });
    const state = after(
      sizer,
      range(20).map((i) => (i % 2 === 0 ? 0.2 : -0.1)),
    );
    expect(sizer.size(state).size).toBeCloseTo(20 / 9, 12);
    expect(sizer.size(state, { capital: 1000, max: 99 })).toEqual({
      size: 5,
      wanted: expect.closeTo(20_000 / 9),
      bounded: true,
    });
    expect(sizer.size(after(sizer, range(19).fill(0.1)))).toEqual({
      size: 0,
      wanted: 0,
      bounded: false,
    });
  });

  it('halves the weight of a return after halfLife later ones', () => {
    const state = after(kellySizer({ min: 0, max: 1, halfLife: 1 }), [3, 0]);
    expect(state.mean).toEqual(expect.closeTo(1, 12));
    expect(state.squares / state.weight).toEqual(expect.closeTo(2, 12));
  });

  it('never gives a size outside its bound, whatever the returns, the state and the limits', () => {
    const finite = fc.double({ noNaN: true, noDefaultInfinity: true });
    const anyState = fc.record({
      count: fc.nat(),
      weight: fc.double({ min: 0, max: 1e15, noNaN: true }),
      mean: finite,
      squares: finite.map(Math.abs),
    });
    const limits = fc.record(
      { capital: anyValue.map(Math.abs), min: anyValue, max: anyValue },
      { requiredKeys: [] },
    );
    const history = fc.oneof(fc.array(anyValue, { maxLength: 30 }), anyState);
    const property = fc.property(
      anyValue,
      anyValue,
      history,
      limits,
      fc.constantFrom(0, 0.5, 1),
      (a, b, past, given, fraction) => {
        const [min, max] = [Math.min(a, b), Math.max(a, b)];
        const sizer = kellySizer({ min, max, fraction, minSamples: 2 });
        const size = () => sizer.size(Array.isArray(past) ? after(sizer, past) : past, given);
        const [low, high] = [Math.max(min, given.min ?? min), Math.min(max, given.max ?? max)];
        if (low > high) {
          expect(size).toThrow('no size is at least');
          return;
        }
        expect(size().size).toBeGreaterThanOrEqual(low);
        expect(size().size).toBeLessThanOrEqual(high);
        expect(Number.isFinite(size().wanted)).toBe(true);
      },
    );
    fc.assert(property, { seed: 1, numRuns: 2000 });
  });

  it('refuses invalid returns, limits and states', () => {
    const sizer = kellySizer({ min: 0, max: 1 });
    for (const bad of BAD_NUMBERS) {
      expect(() => sizer.learn(sizer.initial, bad)).toThrow('"returnPerUnit" must be');
    }
    expect(() => sizer.size(sizer.initial, { max: NaN })).toThrow('"max" must be');
    expect(() => sizer.size({ ...sizer.initial, mean: NaN })).toThrow('"state.mean" must be');
    expect(() => kellySizer({ min: 2, max: 1 })).toThrow('is above "max"');
    expect(() => kellySizer({ min: 0, max: Infinity })).toThrow('"max" must be');
  });
});

it('rankOffers drops offers below a minimum utility, and ranks the rest by weighted reward, risk and cost', () => {
  const weights = { alpha: 2, beta: 0.5, gamma: 3 };
  const offer = (by, reward, risk, cost) => ({ by, reward, risk, cost });
  expect(utility(offer('a', 10, 4, 1), weights)).toBe(15);
  const offers = [
    offer('a', 10, 4, 1),
    offer('b', 1, 0, 1),
    offer('c', 20, 0, 0),
    offer('d', 9, 0, 1),
  ];
  expect(rankOffers(offers, weights, { reservation: 15 }).map((one) => one.offer.by)).toEqual([
    'c',
    'a',
    'd',
  ]);
  for (const bad of [...BAD_NUMBERS, -1]) {
    expect(() => rankOffers([offer('a', 1, bad, 1)], weights)).toThrow('"offers[0].risk" must be');
    expect(() => utility(offers[0], { ...weights, beta: bad })).toThrow('"weights.beta"');
  }
});
