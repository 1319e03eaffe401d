/**
 * Deletes old records of daily spending. Those that name an end user last as long as the history,
 * and totals at least a year.
 */
import { parseRecordValue } from '../../../core/ports/tables.ts';
import {
  dayPrefix,
  FLOW_ACTOR,
  SPENDING_TABLE,
  USER_SPENDING_TABLE,
} from '../engine/core/index.ts';
import { scanRecords } from '../users/user-data.ts';
import type { ExpiringPartition } from './partition.ts';

const TOTALS_MS_MIN = 367 * 86_400_000;
const BATCH = 500;

export async function expireSpending(
  partitions: readonly ExpiringPartition[],
  maxAgeMs: number,
): Promise<void> {
  for (const { store, expire } of partitions) {
    for (const table of [USER_SPENDING_TABLE, SPENDING_TABLE]) {
      const before = Math.max(
        0,
        Date.now() - Math.max(maxAgeMs, table === SPENDING_TABLE ? TOTALS_MS_MIN : 0),
      );
      const lastDay = dayPrefix(before);
      const keys: string[] = [];
      for await (const { key, value } of scanRecords(store, [FLOW_ACTOR, table])) {
        if (key.slice(0, lastDay.length) > lastDay) break;
        if (parseRecordValue(SPENDING_TABLE, value).at < before && keys.push(key) === BATCH) {
          await expire({ spending: { table, keys: keys.splice(0) } });
        }
      }
      if (keys.length > 0) await expire({ spending: { table, keys } });
    }
  }
}
