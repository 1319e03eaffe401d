/**
 * Deletes the outputs that were published before the retention period. An output has only the time
 * at which it was emitted, and it may have waited for an approval since. So this keeps *marks*: the
 * number of the last output at a few points in time.
 */
import { READ_RECORDS_MAX } from '../../../core/ports/cold-records.ts';
import {
  FLOW_ACTOR,
  OUTPUT_MARKS_KEY,
  OUTPUT_TABLE,
  type OutputRange,
  RANGE_TABLE,
  USER_TABLE,
} from '../engine/core/index.ts';
import { CURSOR_ACTOR, CURSOR_TABLE, slowestCursor } from '../core/index.ts';
import type { ExpiringPartition } from './partition.ts';

const MARKS_PER_PERIOD = 10;

/**
 * Returns the name of a subscription that keeps expired outputs from being deleted, if there is
 * one.
 */
export async function expireOutputs(
  { store, expire }: ExpiringPartition,
  maxAgeMs: number,
): Promise<string | undefined> {
  const read = async (table: string, key: string): Promise<unknown> =>
    JSON.parse(
      (await store.records({ actor: FLOW_ACTOR, table, keys: [key] }))[0]?.value ?? 'null',
    );
  const range = (await read(RANGE_TABLE, OUTPUT_TABLE)) as OutputRange | null;
  if (range === null || range.first > range.last) return undefined;
  const stored = ((await read(USER_TABLE, OUTPUT_MARKS_KEY)) ?? []) as (readonly [
    at: number,
    last: number,
  ])[];
  const now = Date.now();
  const expired = stored.findLastIndex(([at]) => at <= now - maxAgeMs);
  // The newest expired mark stays, because a sink or a subscription may still hold its outputs.
  const marks = stored.slice(Math.max(0, expired));
  const aged = stored[expired]?.[1] ?? 0;
  const [slowest, lastRead = aged] = slowestCursor(await readCursors(store)) ?? [];
  const through = Math.min(aged, lastRead);
  const [markedAt, marked] = marks.at(-1) ?? [0, 0];
  const isDue = range.last > marked && Math.abs(now - markedAt) >= maxAgeMs / MARKS_PER_PERIOD;
  if (isDue) marks.push([now, range.last]);
  if (isDue || through >= range.first) await expire({ outputs: { marks, through } });
  return through < aged ? slowest : undefined;
}

async function readCursors(store: ExpiringPartition['store']): Promise<Map<string, number>> {
  const query = { actor: CURSOR_ACTOR, table: CURSOR_TABLE, prefix: '', limit: READ_RECORDS_MAX };
  const cursors = new Map<string, number>();
  for (
    let page = await store.records(query);
    ;
    page = await store.records({ ...query, after: page.at(-1)!.key })
  ) {
    for (const { key, value } of page) cursors.set(key, Number(value));
    if (page.length < READ_RECORDS_MAX) return cursors;
  }
}
