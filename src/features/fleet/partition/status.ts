/** Merges the statuses of a clustered fleet's partitions into the status of the whole fleet. */
import { sum } from '../../../core/kernel/collections.ts';
import { estimateFlag } from '../../../core/kernel/cost-estimate.ts';
import {
  type AgentStatus,
  type BudgetStatus,
  type FlowStatus,
  sumTallies,
} from '../engine/core/index.ts';

/**
 * Counts are summed, and a latency is the highest of any partition. In a status, `whole` has the
 * end-to-end figures of the fleet, and `pressed` indicates backpressure.
 */
export function mergeStatus(parts: readonly FlowStatus[]): FlowStatus {
  const agents = Map.groupBy(
    parts.flatMap((part) => part.agents),
    ({ name }) => name,
  );
  const wholes = parts.map(({ whole }) => whole);
  const heldToolCalls = sum(parts, (part) => part.heldToolCalls ?? 0);
  const heldOutputs = sum(parts, (part) => part.heldOutputs ?? 0);
  return {
    ...(heldToolCalls > 0 && { heldToolCalls }),
    ...(heldOutputs > 0 && { heldOutputs }),
    open: sum(parts, ({ open }) => open),
    pressed: parts.some(({ pressed }) => pressed),
    agents: [...agents.values()].map(mergeAgent),
    whole: {
      ...latencies(wholes),
      done: sum(wholes, ({ done }) => done),
      slo: wholes[0]?.slo ?? null,
    },
    budget: mergeBudget(parts),
    // Only one partition holds the output log. The fallback is an empty range.
    outputs: parts.find(({ outputs }) => outputs.last > 0)?.outputs ?? { first: 1, last: 0 },
  };
}

function mergeAgent(parts: readonly AgentStatus[]): AgentStatus {
  const counts = [
    'waiting',
    'running',
    'suspended',
    'awaitingApproval',
    'done',
    'failed',
    'given_up',
  ] as const;
  const sums = Object.fromEntries(counts.map((name) => [name, sum(parts, (part) => part[name])]));
  const awaitingBudget = sum(parts, (part) => part.awaitingBudget ?? 0);
  const overrun = sum(parts, (part) => part.overrun ?? 0);
  const [breaker] = parts
    .flatMap((part) => part.breaker ?? [])
    .toSorted((a, b) => a.since - b.since);
  const stalls = {
    ...(awaitingBudget === 0 ? {} : { awaitingBudget }),
    ...(overrun === 0 ? {} : { overrun }),
    ...(breaker === undefined ? {} : { breaker }),
    ...(parts.some(({ retired }) => retired) && { retired: true as const }),
  };
  return {
    ...parts[0]!,
    ...sums,
    ...stalls,
    ...latencies(parts),
    release: mergeRelease(parts),
    budget: mergeBudget(parts),
  };
}

/**
 * Merges the state of an agent's canary. It stays `trying` until every partition has promoted it,
 * or every partition has rolled it back. `now` and `next` are the statistics of the current version
 * and of the canary.
 */
function mergeRelease(parts: readonly AgentStatus[]): AgentStatus['release'] {
  const all = parts.flatMap(({ release }) => release ?? []);
  const same = all.filter(({ edition: version }) => version === all[0]!.edition);
  const shown = same.find(({ state }) => state === 'trying') ?? same[0];
  if (shown === undefined) return null;
  const state = same.every((one) => one.state === shown.state) ? shown.state : 'trying';
  return {
    ...shown,
    state,
    now: sumTallies(same.map(({ now }) => now)),
    next: sumTallies(same.map(({ next }) => next)),
  };
}

/**
 * Sums the partitions' spending. An exhausted budget with a time window (`perMs`) resumes when the
 * next window starts.
 */
function mergeBudget(
  parts: readonly { readonly budget: BudgetStatus | null }[],
): BudgetStatus | null {
  const accounts = parts.flatMap(({ budget }) => budget ?? []);
  const amount = (name: 'used' | 'total' | 'reserved'): BudgetStatus['used'] => ({
    tokens: sum(accounts, (account) => account[name]?.tokens ?? 0),
    usd: Math.round(sum(accounts, (account) => account[name]?.usd ?? 0) * 1e9) / 1e9,
  });
  if (accounts.length === 0) return null;
  const { limit } = accounts[0]!;
  const used = amount('used');
  const now = Date.now();
  const { tokens = Infinity, usd = Infinity, perMs } = limit ?? {};
  const exhausted = used.tokens >= tokens || used.usd >= usd;
  const resumesAt =
    exhausted && perMs !== undefined && tokens > 0 && usd > 0 ? now - (now % perMs) + perMs : null;
  const reserved = accounts.some((account) => account.reserved !== undefined)
    ? { reserved: amount('reserved') }
    : {};
  return {
    limit,
    used,
    total: amount('total'),
    ...reserved,
    ...estimateFlag(accounts),
    exhausted,
    resumesAt,
  };
}

function latencies(
  parts: readonly Pick<AgentStatus, 'p50' | 'p95'>[],
): Pick<AgentStatus, 'p50' | 'p95'> {
  const highest = (name: 'p50' | 'p95'): number | null => {
    const values = parts.flatMap((part) => part[name] ?? []);
    return values.length === 0 ? null : Math.max(...values);
  };
  return { p50: highest('p50'), p95: highest('p95') };
}
