import { expect, it } from 'vitest';
import { seededRandom } from '../../../../src/core/kernel/index.ts';
import { readSeries } from '../../../../src/features/fleet/inspect/series.ts';
import {
  Series,
  SERIES_RANGES,
} from '../../../../src/features/fleet/engine/core/reports/series.ts';
import { Counters } from '../../../../src/features/fleet/engine/core/reports/status.ts';

/** The records of one agent, which `complete` changes as the flow actor does. */
function recorder() {
  const tables = { sample: new Map(), series: new Map(), count: new Map(), budget: new Map() };
  const out = { put: (table, key, value) => tables[table].set(key, structuredClone(value)) };
  const records = async ({ table, prefix }) =>
    [...tables[table]].flatMap(([key, value]) => (key.startsWith(prefix) ? { key, value } : []));
  const counters = new Counters();
  let series = new Series(counters);
  return {
    tables,
    counters,
    read: (range, now) => readSeries({ partitions: [{ records }], unread: [] }, range, now),
    complete: (at, ms) => {
      series.completed('work', ms, at, out);
      out.put('count', 'work', counters.done('work', ms));
    },
    restart: () => {
      series = new Series(counters);
      for (const [key, value] of tables.series) series.load(key, value);
    },
  };
}

it("the metrics time series keeps each interval's message count and latency in bounded storage, across restarts and idle days", async () => {
  const { tables, read, complete, restart } = recorder();
  const random = seededRandom('series');
  const all = [];
  for (let [i, at] = [1, Date.UTC(2026, 0)]; i <= 3000; i++) {
    at += random.below(i % 100 === 0 ? 400_000_000 : 200_000);
    all.push({ at, ms: 1 + random.below(50_000) });
    complete(at, all.at(-1).ms);
    if (i % 7 === 0) restart();
    for (const range of i % 730 === 0 ? Object.keys(SERIES_RANGES) : []) {
      const { points, intervalMs } = await read(range, at);
      for (const { at: start, completed, p50Ms } of points) {
        const times = all
          .filter((one) => one.at >= start && one.at < start + intervalMs)
          .map(({ ms }) => ms);
        const median = times.toSorted((a, b) => a - b)[Math.ceil(times.length / 2) - 1] ?? 0;
        expect(completed).toBe(times.length);
        expect(Math.abs(p50Ms - median)).toBeLessThanOrEqual(median / 16);
      }
    }
  }
  expect(tables.sample.size).toBeLessThanOrEqual(276);
});

it('the metrics time series reports missing data if the requested range starts before the first sample', async () => {
  const { counters, read, complete } = recorder();
  const at = Date.UTC(2026, 0);
  counters.done('work', 5);
  complete(at, 5);
  expect(await read('1h', at)).toMatchObject({
    total: { completed: 1 },
    notes: [expect.stringContaining('before the first sample')],
  });
  expect(await read('1h', at + 7_200_000)).toMatchObject({ total: { completed: 0 }, notes: [] });
});
