/**
 * Deletes the outputs that were published before the retention period. An output has only the time at which it was emitted, and it
 * may have waited for an approval since. So this keeps *marks*: the number of the last output at a few points in time.
 */
import { FLOW_ACTOR, OUTPUT_MARKS_KEY, OUTPUT_TABLE, type OutputRange, RANGE_TABLE, USER_TABLE } from '../engine/core/index.ts';
import type { ExpiringPartition } from './partition.ts';

const MARKS_PER_PERIOD = 10;

export async function expireOutputs({ store, expire }: ExpiringPartition, maxAgeMs: number): Promise<void> {
  const read = async (table: string, key: string): Promise<unknown> =>
    JSON.parse((await store.records({ room: FLOW_ACTOR, table, keys: [key] }))[0]?.value ?? 'null');
  const range = (await read(RANGE_TABLE, OUTPUT_TABLE)) as OutputRange | null;
  if (range === null || range.first > range.last) return;
  const stored = ((await read(USER_TABLE, OUTPUT_MARKS_KEY)) ?? []) as (readonly [at: number, last: number])[];
  const now = Date.now();
  const expired = stored.findLastIndex(([at]) => at <= now - maxAgeMs);
  // The newest expired mark stays, because a sink may still hold its outputs.
  const marks = stored.slice(Math.max(0, expired));
  const through = stored[expired]?.[1] ?? 0;
  const [markedAt, marked] = marks.at(-1) ?? [0, 0];
  const isDue = range.last > marked && Math.abs(now - markedAt) >= maxAgeMs / MARKS_PER_PERIOD;
  if (isDue) marks.push([now, range.last]);
  if (isDue || through >= range.first) await expire({ outputs: { marks, through } });
}
