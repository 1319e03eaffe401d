import fc from 'fast-check';
import { expect, it } from 'vitest';
import { aStar, plan } from '../../../src/features/decide/core/index.ts';
import { blocks, gripper, range } from './problems.ts';

/** Executes a plan without the planner's code, and returns its cost. */
function execute({ start, goal, actions }, names) {
  const facts = new Set(start);
  let total = 0;
  for (const name of names) {
    const {
      requires = [],
      forbids = [],
      adds = [],
      removes = [],
      cost = 1,
    } = actions.find((one) => one.name === name);
    expect(requires.filter((fact) => !facts.has(fact))).toEqual([]);
    expect(forbids.filter((fact) => facts.has(fact))).toEqual([]);
    for (const fact of removes) facts.delete(fact);
    for (const fact of adds) facts.add(fact);
    total += cost;
  }
  expect(goal.filter((fact) => !facts.has(fact))).toEqual([]);
  return total;
}

it.each([
  ['gripper with 4 balls', gripper(4), 11],
  ['gripper with 6 balls', gripper(6), 17],
  ['the Sussman anomaly', blocks(['ac', 'b'], 'cba'), 6],
  ['a tower of 7 blocks to reverse', blocks(['abcdefg'], 'gfedcba'), 14],
])('plan finds the known optimum of %s', (_, problem, length) => {
  const result = plan(problem);
  expect(result).toMatchObject({ found: true, cost: length });
  expect(execute(problem, result.actions)).toBe(length);
});

it('plan agrees with an exhaustive search on random problems with costs and negative preconditions', () => {
  const facts = (maxLength) => fc.array(fc.constantFrom(...'abcdefg'.split('')), { maxLength });
  const cost = fc.constantFrom(0, 0.1, 1, 2.5, 7);
  const action = fc.record({
    requires: facts(2),
    forbids: facts(1),
    adds: facts(3),
    removes: facts(2),
    cost,
  });
  const mask = (list) => list.reduce((bits, fact) => bits | (1 << 'abcdefg'.indexOf(fact)), 0);
  let solved = 0;
  const property = fc.property(
    facts(3),
    facts(4),
    fc.array(action, { minLength: 4, maxLength: 14 }),
    (start, goal, list) => {
      const problem = { start, goal, actions: list.map((one, i) => ({ ...one, name: `a${i}` })) };
      const costs = range(128).fill(Infinity);
      for (const queue = [[mask(start), 0]]; queue.length > 0;) {
        const [state, total] = queue.shift();
        if (total >= costs[state]) continue;
        costs[state] = total;
        for (const one of list) {
          if ((mask(one.requires) & ~state) === 0 && (mask(one.forbids) & state) === 0) {
            queue.push([(state & ~mask(one.removes)) | mask(one.adds), total + one.cost]);
          }
        }
      }
      const best = Math.min(...costs.filter((_, state) => (mask(goal) & ~state) === 0));
      const result = plan(problem);
      if (best === Infinity) {
        expect(result).toMatchObject({ found: false, reason: 'unreachable' });
        return;
      }
      solved += 1;
      expect(result.cost).toBeCloseTo(best, 9);
      expect(execute(problem, result.actions)).toBe(result.cost);
    },
  );
  fc.assert(property, { seed: 1, numRuns: 600 });
  expect(solved).toBeGreaterThan(200);
});

it('aStar solves the Towers of Hanoi in 2^n - 1 moves', () => {
  const next = (pegs) =>
    range(3).flatMap((from) =>
      range(3).flatMap((to) => {
        const [disk, below] = [pegs.indexOf(from), pegs.indexOf(to)];
        return disk >= 0 && (below < 0 || disk < below)
          ? [{ action: [from, to], state: pegs.with(disk, to) }]
          : [];
      }),
    );
  expect(
    aStar({ start: range(6).fill(0), isGoal: (pegs) => pegs.every((peg) => peg === 2), next }).cost,
  ).toBe(63);
});

it('aStar finds the cheapest path under a heuristic that is admissible but not consistent', () => {
  const edges = { s: { a: 1, b: 1 }, a: { c: 1 }, b: { c: 2 }, c: { g: 3 } };
  const next = (from) =>
    Object.entries(edges[from]).map(([state, cost]) => ({ action: state, state, cost }));
  const result = aStar({
    start: 's',
    isGoal: (state) => state === 'g',
    next,
    heuristic: (state) => (state === 'a' ? 4 : 0),
  });
  expect(result).toMatchObject({ actions: ['a', 'c', 'g'], cost: 5 });
});

it('aStar stops at its search limit, even among endless moves, and refuses invalid numbers', () => {
  const problem = {
    start: 0,
    isGoal: () => false,
    next: (n) => [{ action: 'up', state: n + 1 }],
    maxStates: 50,
  };
  expect(aStar(problem)).toEqual({ found: false, reason: 'limit', expanded: 50 });
  function* endless() {
    for (let state = 1; ; state++) yield { action: 'jump', state };
  }
  expect(aStar({ ...problem, next: endless })).toEqual({
    found: false,
    reason: 'limit',
    expanded: 1,
  });
  for (const cost of [-1, NaN, Infinity, '1']) {
    expect(() => aStar({ ...problem, next: () => [{ action: 'up', state: 1, cost }] })).toThrow(
      '"move.cost" must be',
    );
  }
  expect(() => aStar({ ...problem, heuristic: () => NaN })).toThrow('"heuristic(state)" must be');
  expect(() => aStar({ ...problem, isGoal: async () => false })).toThrow(
    '"isGoal(state)" must be true or false',
  );
  expect(() => aStar({ ...problem, start: new Set() })).toThrow('is an instance of Set');
  expect(() => plan({ start: [], goal: ['a'], actions: [{ name: 'x', add: ['a'] }] })).toThrow(
    'did you mean "adds"?',
  );
});
