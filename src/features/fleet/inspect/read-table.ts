/**
 * Reads a stored table of the flow actor (the engine that runs a fleet's agents) in pages, so that
 * a large one does not block the event loop.
 */
import type { TableOf } from '../../../core/ports/index.ts';
import { recordPages } from '../../../runtime/embedded/pages.ts';
import { FLOW_ACTOR } from '../engine/core/plan.ts';
import type { PartitionReader } from './source.ts';

const PAGE_RECORDS = 2000;

/** Returns the values by key, in key order. It stops after the page that reaches `recordsMax`. */
export async function readTable<T>(
  partition: PartitionReader,
  table: TableOf<string, T>,
  prefix = '',
  recordsMax: number = Infinity,
): Promise<Map<string, T>> {
  const records = new Map<string, T>();
  const pages = recordPages(PAGE_RECORDS, (range) =>
    partition.records({ actor: FLOW_ACTOR, table, prefix, ...range }),
  );
  for await (const page of pages) {
    for (const { key, value } of page) records.set(key, value as T);
    if (records.size >= recordsMax) break;
  }
  return records;
}
