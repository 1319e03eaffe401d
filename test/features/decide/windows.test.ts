import { readFileSync } from 'node:fs';
import { parse } from 'csv-parse/sync';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { windowRules } from '../../../src/features/decide/core/index.ts';

const value = (event) => event;

/** `events` are pairs of a time and an event. */
function play(definitions, events) {
  const rules = windowRules(definitions);
  let state = rules.initial;
  return events.map(([at, event]) => {
    const observed = rules.observe(state, event, at);
    state = JSON.parse(JSON.stringify(observed.state));
    return observed;
  });
}

it('a sliding window gives the known count, sum, mean, standard deviation and other aggregates of a textbook sample', () => {
  const expected = {
    count: 8,
    sum: 40,
    mean: 5,
    min: 2,
    max: 9,
    stddev: Math.sqrt(32 / 7),
    change: 5,
    drawdown: 1 - 7 / 9,
  };
  const rules = Object.fromEntries(
    Object.keys(expected).map((aggregate) => [aggregate, { aggregate, value, last: 8 }]),
  );
  const observed = play(rules, [...[100, 2, 4, 4, 4, 5, 5, 9, 7].entries()]);
  expect(observed.at(-1)).toMatchObject({ values: expected, fired: [] });
  expect(observed[0].values).toMatchObject({ stddev: null, change: null });
});

it('finds the drawdown of the S&P 500 on 9 March 2009: 56.7754 %', () => {
  const csv = readFileSync(
    new URL('../../../node_modules/vega-datasets/data/sp500-2000.csv', import.meta.url),
  );
  const days = parse(csv, { columns: true }).filter(
    ({ date }) => date > '2007-06' && date < '2009-06',
  );
  const rule = {
    aggregate: 'drawdown',
    value: ({ close }) => Number(close),
    withinMs: 730 * 86_400_000,
    above: 0.567,
  };
  const observed = play(
    { rule },
    days.map((day) => [Date.parse(day.date), day]),
  );
  expect(
    observed.flatMap(({ fired, values }, i) =>
      fired.length > 0 ? [[days[i].date, values.rule]] : [],
    ),
  ).toEqual([['2009-03-09', expect.closeTo(0.567754, 6)]]);
});

it('sliding-window aggregates match a scan of the whole history, also when events arrive late', () => {
  const events = fc.array(fc.tuple(fc.nat(40), fc.integer({ min: -9, max: 9 })), {
    maxLength: 40,
    size: 'max',
  });
  const property = fc.property(
    events,
    fc.integer({ min: 1, max: 20 }),
    fc.integer({ min: 1, max: 9 }),
    (all, withinMs, last) => {
      const observed = play(
        {
          sum: {
            aggregate: 'sum',
            value,
            where: (n) => n !== 3,
            withinMs,
            last,
            above: 5,
            below: -5,
          },
        },
        all,
      );
      for (const [i, { values, fired }] of observed.entries()) {
        const seen = all.slice(0, i + 1).toSorted(([a], [b]) => a - b);
        const inside = seen
          .filter(([at, n]) => n !== 3 && at > seen.at(-1)[0] - withinMs)
          .slice(-last);
        const sum = inside.reduce((total, [, n]) => total + n, 0);
        expect(values.sum).toEqual(sum);
        expect(fired).toEqual(Math.abs(sum) > 5 ? ['sum'] : []);
      }
    },
  );
  fc.assert(property, { seed: 1 });
});

it('a rule for a sequence of events fires once for each match within its time limit, and a cooldown suppresses repeats', () => {
  const firedAt = (rule, text) =>
    play({ rule }, [...text.split('').entries()]).flatMap(({ fired }, at) =>
      fired.length > 0 ? [at] : [],
    );
  const rule = { sequence: ['a', 'a', 'b'].map((step) => (event) => event === step), withinMs: 5 };
  expect(firedAt(rule, 'a.a.b')).toEqual([4]);
  expect(firedAt(rule, 'a.a..b')).toEqual([]);
  expect(firedAt(rule, 'a..aa.b')).toEqual([6]);
  expect(firedAt(rule, 'ab...baa')).toEqual([]);
  expect(firedAt(rule, 'aabbaab')).toEqual([2, 6]);
  expect(firedAt({ aggregate: 'count', last: 9, above: 1, cooldownMs: 3 }, '........')).toEqual([
    1, 4, 7,
  ]);
});

it('refuses rules that cannot work, invalid numbers and an overfull window', () => {
  const define = (rule) => () => windowRules({ rule });
  expect(define({ aggregate: 'count' })).toThrow('needs "withinMs" or "last"');
  expect(define({ aggregate: 'sum', last: 3 })).toThrow('"rules.rule.value" is required');
  expect(define({ aggregate: 'stddev', value, last: 1 })).toThrow('needs 2 events');
  expect(define({ aggregate: 'count', last: 1, above: 1, below: 2 })).toThrow('would always fire');
  expect(define(null)).toThrow('must be an object');
  const rules = windowRules({ rule: { aggregate: 'sum', value, withinMs: 10 } });
  for (const bad of [NaN, Infinity, '1', undefined]) {
    expect(() => rules.observe({}, bad, 0)).toThrow('"rule.value(event)" must be');
    expect(() => rules.observe({}, 1, bad)).toThrow('"atMs" must be');
  }
  const { rule } = rules.observe({}, 1, 0).state;
  const full = { rule: { ...rule, events: Array.from({ length: 100_000 }, () => [0, 1]) } };
  expect(() => rules.observe(full, 1, 9)).toThrow('exceeds 100000 events');
  expect(rules.observe(full, 1, 10).values.rule).toBe(1);
});
