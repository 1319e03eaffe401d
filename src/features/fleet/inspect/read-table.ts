/**
 * Reads a stored table of the flow actor (the engine that runs a fleet's agents) in pages, so that a large one does not block the
 * event loop.
 */
import { FLOW_ACTOR } from '../../flow/core/plan.ts';
import type { PartitionReader } from './source.ts';

const PAGE_RECORDS = 2000;

/** Returns the values by key, in key order. It stops after the page that reaches `recordsMax`. */
export async function readTable<T>(
  partition: PartitionReader,
  table: string,
  prefix = '',
  recordsMax: number = Infinity,
): Promise<Map<string, T>> {
  const records = new Map<string, T>();
  for (let position = {}; ;) {
    // oxlint-disable-next-line no-await-in-loop -- page by page
    const page = await partition.records({ room: FLOW_ACTOR, table, prefix, limit: PAGE_RECORDS, ...position });
    for (const { key, value } of page) records.set(key, value as T);
    if (page.length < PAGE_RECORDS || records.size >= recordsMax) return records;
    position = { after: page.at(-1)!.key };
  }
}
