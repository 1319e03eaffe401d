/**
 * Computes time series of a fleet's throughput, latency, failures and spending, from the periodic
 * samples of cumulative counters that each partition stores. It reads no history.
 */
import * as flow from '../engine/core/index.ts';
import { readTable } from './read-table.ts';
import type { FleetSource, PartitionReader } from './source.ts';

/**
 * The cumulative counters of a sample: completed messages, failed attempts, dead letters, tokens,
 * and cost in billionths of a dollar.
 */
const FIELDS = ['done', 'failed', 'given_up', 'tokens', 'nanoUsd'] as const;

export type SeriesRange = flow.SeriesRange;

export interface SeriesPoint {
  /** The start of the interval. */
  readonly at: number;
  readonly completed: number;
  /** Messages that became dead letters. */
  readonly failed: number;
  readonly failedAttempts: number;
  readonly tokens: number;
  readonly usd: number;
  readonly p50Ms: number | null;
  readonly p95Ms: number | null;
}

export interface FleetSeries {
  readonly intervalMs: number;
  /** Oldest first. The last interval has not ended. */
  readonly points: readonly SeriesPoint[];
  readonly total: SeriesPoint;
  readonly notes: readonly string[];
}

/** Reads the series of one agent or, without `agent`, of all agents together. */
export async function readSeries(
  source: FleetSource,
  range: flow.SeriesRange,
  now: number,
  agent?: string,
): Promise<FleetSeries> {
  const { intervalMs, slots } = flow.SERIES_RANGES[range];
  const start = (Math.floor(now / intervalMs) - slots + 1) * intervalMs;
  const read = await Promise.all(
    source.partitions.map((partition) => readChanges(partition, range, now, agent)),
  );
  const changes = read.flatMap((one) => one.changes).filter(({ at }) => at >= start);
  // Clamp to the last interval, because a node's clock may be ahead of this process's.
  const bySlot = Map.groupBy(changes, ({ at }) =>
    Math.min(slots - 1, Math.floor((at - start) / intervalMs)),
  );
  const isPartial = read.some(({ since }) => since > start);
  return {
    intervalMs,
    points: Array.from({ length: slots }, (_, slot) =>
      aggregatePoint(start + slot * intervalMs, bySlot.get(slot) ?? []),
    ),
    total: aggregatePoint(start, changes),
    notes: [
      ...source.unread,
      ...(isPartial ? ['Work from before the first sample is not in the charts.'] : []),
    ],
  };
}

/**
 * Returns what each agent (or just the agent `only`) did in each interval, as differences between
 * consecutive samples. For the last interval, the current counters serve as the later sample.
 * `since` is the time at which sampling began.
 */
async function readChanges(
  partition: PartitionReader,
  range: flow.SeriesRange,
  now: number,
  only: string | undefined,
): Promise<{ readonly changes: flow.Sample[]; readonly since: number }> {
  // Read the samples before the current counters, so that no sample is newer than the counters.
  const stored = await readTable(
    partition,
    flow.SAMPLE_TABLE,
    only === undefined ? `${range}/` : `${range}/${only}/`,
  );
  const counts = await readTable<flow.Counts>(partition, 'count');
  const accounts = await readTable(partition, flow.BUDGET_TABLE);
  const series = [...(await readTable(partition, flow.SERIES_TABLE))];
  const heads = new Map(
    series.flatMap(([key, value]) => ('latency' in value ? [[key, value] as const] : [])),
  );
  const recent = new Map(
    series.flatMap(([key, value]) => ('latency' in value ? [] : [[key, value] as const])),
  );
  const changes = [...Map.groupBy(stored, ([key]) => key.split('/')[1]!)].flatMap(
    ([agent, records]) => {
      const samples = records.map(([, sample]) => sample).toSorted((a, b) => a.at - b.at);
      // An agent's current latency histogram is that of its latest sample plus the recent
      // additions.
      const latency = [...heads.get(agent)!.latency, ...recent.get(`${agent}/recent`)!];
      const account = accounts.get(agent);
      const current = {
        ...samples.at(-1)!,
        ...counts.get(agent),
        ...(account && flow.ownSpending(account)),
        latency,
      };
      return samples.map((sample, index) => difference(samples[index + 1] ?? current, sample));
    },
  );
  // `WHOLE` is the key of the fleet's end-to-end counters, not an agent.
  const agents = [...counts.keys()].filter(
    (name) => name !== flow.WHOLE && !flow.isSystemAgent(name) && name === (only ?? name),
  );
  return {
    changes,
    since: Math.max(
      0,
      ...agents.map((name) => (heads.has(name) ? (heads.get(name)!.since ?? 0) : now)),
    ),
  };
}

function difference(after: flow.Sample, before: flow.Sample): flow.Sample {
  const buckets = new Map(before.latency.map(([bucket, count]) => [bucket, -count]));
  for (const [bucket, count] of after.latency) {
    buckets.set(bucket, (buckets.get(bucket) ?? 0) + count);
  }
  const change = { ...before, latency: [...buckets].filter(([, count]) => count > 0) };
  for (const field of FIELDS) change[field] = Math.max(0, after[field] - before[field]);
  return change;
}

function aggregatePoint(at: number, changes: readonly flow.Sample[]): SeriesPoint {
  const sum = (field: (typeof FIELDS)[number]): number =>
    changes.reduce((total, one) => total + one[field], 0);
  const sketch = flow.latencySketch(changes.flatMap(({ latency }) => latency));
  return {
    at,
    completed: sum('done'),
    failed: sum('given_up'),
    failedAttempts: sum('failed'),
    tokens: sum('tokens'),
    usd: sum('nanoUsd') / 1e9,
    // Quantiles are in parts per million.
    p50Ms: sketch.quantile(500_000),
    p95Ms: sketch.quantile(950_000),
  };
}
