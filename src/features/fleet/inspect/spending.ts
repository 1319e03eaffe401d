/** Reads what a fleet or flow has spent on a range of days. It reads only the records of those days. */
import { userHash, userKey } from '../../../core/protocol/user-key.ts';
import { recordPages } from '../../../runtime/embedded/pages.ts';
import { recordValue } from '../../../core/ports/tables.ts';
import type * as flow from '../engine/core/index.ts';
import { BUDGET_TABLE, ZERO, addAmounts } from '../engine/core/limits/budgets.ts';
import { FLOW_ACTOR, WHOLE } from '../engine/core/plan.ts';
import { SAMPLE_TABLE } from '../engine/core/reports/series.ts';
import { SPENDING_HEAD_TABLE, SPENDING_TABLE, USER_SPENDING_TABLE, dayPrefix } from '../engine/core/limits/spending.ts';
import { readTable } from './read-table.ts';
import type { FleetSource, PartitionReader } from './source.ts';

const DAY_MS = 86_400_000;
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
  query: { readonly from: number; readonly until: number; readonly user?: string | undefined; readonly byUser: boolean },
): Promise<FleetSpending> {
  const { from, until, user } = query;
  const parts = await Promise.all(
    source.partitions.map(async (partition): Promise<FleetSpending> => {
      // Each amount is read before the one that includes it, so that it cannot exceed that while the fleet is spending.
      const earlier = user === undefined ? await readEarlier(partition, from) : null;
      const byUser = query.byUser && user === undefined ? await readDays(partition, USER_SPENDING_TABLE, from, until) : [];
      const totals = await readDays(partition, SPENDING_TABLE, from, until);
      if (user === undefined) {
        const sampled = (earlier ?? []).filter(({ at }) => at >= from && at < until);
        const note = 'Of what an earlier release of Skein spent, only the last 30 days are included, without models or users.';
        return { totals: [...totals, ...notRecorded(sampled, totals)], byUser, notes: earlier === null ? [] : [note] };
      }
      const own: flow.SpendingRecord[] = [];
      const hash = userHash(userKey(user));
      for (const day of new Set(totals.map(({ at }) => dayPrefix(at)))) {
        own.push(...(await readTable<flow.SpendingRecord>(partition, USER_SPENDING_TABLE, `${day}${hash}/`)).values());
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

async function readDays(partition: PartitionReader, table: string, from: number, until: number): Promise<flow.SpendingRecord[]> {
  const end = dayPrefix(until);
  const days = recordPages(PAGE, async (range) => {
    const page = await partition.records({ room: FLOW_ACTOR, table, prefix: '', after: dayPrefix(from), ...range });
    return page.filter(({ key }) => key < end);
  });
  return (await Array.fromAsync(days)).flat().map(({ value }) => recordValue(SPENDING_TABLE, value));
}

/**
 * If an earlier release may have spent something since `from`, returns each agent's spending according to the samples of the
 * fleet's charts, which cover 30 days. Otherwise returns null.
 */
async function readEarlier(partition: PartitionReader, from: number): Promise<flow.SpendingRecord[] | null> {
  const accounts = await readTable<flow.Account>(partition, BUDGET_TABLE);
  const [head] = (await readTable<flow.SpendingHead>(partition, SPENDING_HEAD_TABLE)).values();
  const { total = ZERO, at = 0 } = accounts.get(WHOLE) ?? {};
  if (!(head?.hasEarlier ?? total.tokens + total.nanoUsd > 0) || (head?.since ?? at) < from) return null;
  const stored = await readTable<flow.Sample>(partition, SAMPLE_TABLE, '30d/');
  return [...Map.groupBy(stored, ([key]) => key.split('/')[1]!)].flatMap(([agent, records]) => {
    const samples = records.map(([, sample]) => sample).toSorted((a, b) => a.at - b.at);
    return samples.map((sample, i) => {
      const { tokens, nanoUsd } = samples[i + 1] ?? accounts.get(agent)?.total ?? sample;
      return { agent, at: sample.at, tokens: tokens - sample.tokens, nanoUsd: nanoUsd - sample.nanoUsd };
    });
  });
}

/** For each day and agent, the amount by which the samples exceed the records. */
function notRecorded(sampled: readonly flow.SpendingRecord[], records: readonly flow.SpendingRecord[]): flow.SpendingRecord[] {
  const group = ({ at, agent }: flow.SpendingRecord): string => `${Math.floor(at / DAY_MS)} ${agent}`;
  const recorded = Map.groupBy(records, group);
  return [...Map.groupBy(sampled, group)].flatMap(([key, parts]) => {
    const [all, known] = [parts, recorded.get(key) ?? []].map((list) => list.reduce(addAmounts, ZERO));
    const tokens = Math.max(0, all!.tokens - known!.tokens);
    const nanoUsd = Math.max(0, all!.nanoUsd - known!.nanoUsd);
    return tokens + nanoUsd === 0 ? [] : [{ ...parts[0]!, tokens, nanoUsd, unpricedTokens: nanoUsd === 0 ? tokens : 0 }];
  });
}
