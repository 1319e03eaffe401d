/**
 * Until 0.3.0, a fleet kept no daily records of spending. The samples of its charts have each
 * agent's totals for 30 days.
 */
import type * as flow from '../../../../features/fleet/engine/core/index.ts';
import {
  addAmounts,
  BUDGET_TABLE,
  ownSpending,
  ZERO,
} from '../../../../features/fleet/engine/core/limits/budgets.ts';
import { SPENDING_HEAD_TABLE } from '../../../../features/fleet/engine/core/limits/spending.ts';
import { WHOLE } from '../../../../features/fleet/engine/core/plan.ts';
import { SAMPLE_TABLE } from '../../../../features/fleet/engine/core/reports/series.ts';
import { readTable } from '../../../../features/fleet/inspect/read-table.ts';
import type { PartitionReader } from '../../../../features/fleet/inspect/source.ts';

const DAY_MS = 86_400_000;
const NOTE =
  'Of what an earlier release of Skein spent, only the last 30 days are included, without models or users.';

type Totals = readonly flow.SpendingRecord[];

/**
 * Reads the samples, and returns a function that adds them to the daily totals. Read those
 * afterwards.
 */
export async function readSampledSpending(
  partition: PartitionReader,
  from: number,
  until: number,
): Promise<(totals: Totals) => { readonly totals: Totals; readonly notes: readonly string[] }> {
  const earlier = await readEarlier(partition, from);
  const sampled = (earlier ?? []).filter(({ at }) => at >= from && at < until);
  return (totals) => ({
    totals: [...totals, ...notRecorded(sampled, totals)],
    notes: earlier === null ? [] : [NOTE],
  });
}

/**
 * If an earlier release may have spent something since `from`, returns each agent's spending
 * according to the samples of the fleet's charts, which cover 30 days. Otherwise returns null.
 */
async function readEarlier(
  partition: PartitionReader,
  from: number,
): Promise<flow.SpendingRecord[] | null> {
  const accounts = await readTable<flow.Account>(partition, BUDGET_TABLE);
  const [head] = (await readTable<flow.SpendingHead>(partition, SPENDING_HEAD_TABLE)).values();
  const { total = ZERO, at = 0 } = accounts.get(WHOLE) ?? {};
  if (!(head?.hasEarlier ?? total.tokens + total.nanoUsd > 0) || (head?.since ?? at) < from) {
    return null;
  }
  const stored = await readTable<flow.Sample>(partition, SAMPLE_TABLE, '30d/');
  return [...Map.groupBy(stored, ([key]) => key.split('/')[1]!)].flatMap(([agent, records]) => {
    const samples = records.map(([, sample]) => sample).toSorted((a, b) => a.at - b.at);
    const account = accounts.get(agent);
    return samples.map((sample, i) => {
      const { tokens, nanoUsd } =
        samples[i + 1] ?? (account === undefined ? sample : ownSpending(account));
      return {
        agent,
        at: sample.at,
        tokens: tokens - sample.tokens,
        nanoUsd: nanoUsd - sample.nanoUsd,
      };
    });
  });
}

/** For each day and agent, the amount by which the samples exceed the records. */
function notRecorded(
  sampled: readonly flow.SpendingRecord[],
  records: readonly flow.SpendingRecord[],
): flow.SpendingRecord[] {
  const group = ({ at, agent }: flow.SpendingRecord): string =>
    `${Math.floor(at / DAY_MS)} ${agent}`;
  const recorded = Map.groupBy(records, group);
  return [...Map.groupBy(sampled, group)].flatMap(([key, parts]) => {
    const [all, known] = [parts, recorded.get(key) ?? []].map((list) =>
      list.reduce(addAmounts, ZERO),
    );
    const tokens = Math.max(0, all!.tokens - known!.tokens);
    const nanoUsd = Math.max(0, all!.nanoUsd - known!.nanoUsd);
    return tokens + nanoUsd === 0
      ? []
      : [{ ...parts[0]!, tokens, nanoUsd, unpricedTokens: nanoUsd === 0 ? tokens : 0 }];
  });
}
