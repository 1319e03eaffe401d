/**
 * Reads what a fleet or flow has spent on a range of days. It reads only the records of those days.
 */
import { userHash, userKey } from '../../../core/protocol/user-key.ts';
import { recordPages } from '../../../runtime/embedded/pages.ts';
import { recordValue } from '../../../core/ports/tables.ts';
import { readSampledSpending } from '../../../migrations/features/fleet/inspect/sampled-spending.ts';
import type * as flow from '../engine/core/index.ts';
import { FLOW_ACTOR } from '../engine/core/plan.ts';
import { SPENDING_TABLE, USER_SPENDING_TABLE, dayPrefix } from '../engine/core/limits/spending.ts';
import { readTable } from './read-table.ts';
import type { FleetSource, PartitionReader } from './source.ts';

const PAGE = 1000;

export interface FleetSpending {
  /** Everything that was spent or, with the option `user`, that user's part. */
  readonly totals: readonly flow.SpendingRecord[];
  /** The part of `totals` that has an end user. Empty unless `byUser` is set. */
  readonly byUser: readonly flow.SpendingRecord[];
  readonly notes: readonly string[];
}

/** `from` is the start of the first day and `until` the end of the last, in epoch milliseconds. */
export async function readFleetSpending(
  source: FleetSource,
  query: {
    readonly from: number;
    readonly until: number;
    readonly user?: string | undefined;
    readonly byUser: boolean;
  },
): Promise<FleetSpending> {
  const { from, until, user } = query;
  const parts = await Promise.all(
    source.partitions.map(async (partition): Promise<FleetSpending> => {
      // Each amount is read before the one that includes it, so that it cannot exceed that while
      // the fleet is spending.
      const withSampled =
        user === undefined ? await readSampledSpending(partition, from, until) : null;
      const byUser =
        query.byUser && user === undefined
          ? await readDays(partition, USER_SPENDING_TABLE, from, until)
          : [];
      const totals = await readDays(partition, SPENDING_TABLE, from, until);
      if (withSampled !== null) return { ...withSampled(totals), byUser };
      const own: flow.SpendingRecord[] = [];
      const hash = userHash(userKey(user!));
      for (const day of new Set(totals.map(({ at }) => dayPrefix(at)))) {
        own.push(
          ...(
            await readTable<flow.SpendingRecord>(partition, USER_SPENDING_TABLE, `${day}${hash}/`)
          ).values(),
        );
      }
      return { totals: own, byUser: own, notes: [] };
    }),
  );
  return {
    totals: parts.flatMap(({ totals }) => totals),
    byUser: parts.flatMap(({ byUser }) => byUser),
    notes: [...source.unread, ...new Set(parts.flatMap(({ notes }) => notes))],
  };
}

async function readDays(
  partition: PartitionReader,
  table: string,
  from: number,
  until: number,
): Promise<flow.SpendingRecord[]> {
  const end = dayPrefix(until);
  const days = recordPages(PAGE, async (range) => {
    const page = await partition.records({
      actor: FLOW_ACTOR,
      table,
      prefix: '',
      after: dayPrefix(from),
      ...range,
    });
    return page.filter(({ key }) => key < end);
  });
  return (await Array.fromAsync(days))
    .flat()
    .map(({ value }) => recordValue(SPENDING_TABLE, value));
}
