/**
 * Computes a mesh's key performance indicators and compares them with their targets. Most come from the ledger, which has one
 * entry per operation. The entry has the numbers of agents that were invited, were ready, rejected the operation (`conflict`),
 * and committed within the window around the target time T. A KPI without data is reported as unknown, never as met.
 */
import type { Accuracy, Calibration, Job, AvailabilityReport } from './core/index.ts';
import type { Cost } from './root-cost.ts';
import { formatDuration } from '../../core/kernel/duration.ts';
import { atMost, availabilityKpi, type Kpi, outageKpi, percentKpi } from '../../features/mesh/kpis.ts';

export type { Kpi };

export interface OperationEntry {
  readonly operation: string;
  readonly at: number;
  readonly status: string;
  /** The duration of the operation in milliseconds. */
  readonly took: number;
  readonly invited: number;
  readonly ready: number;
  readonly committed: number;
  readonly conflict: number;
  /** The number of additional instructions sent to standby agents, which fill in for slow or failed ones. */
  readonly extra: number;
  /** The clusters in which some agent did not commit in the window. */
  readonly clusters: readonly (readonly [cluster: number, invited: number, committed: number])[];
  /** The agents that did not commit in the window. Empty if there were many. */
  readonly missed: readonly number[];
  /** The number of agents that were instructed and never responded. */
  readonly silent: number;
  /** The number of ready agents that was forecast before T. */
  readonly forecast: number;
  /**
   * `lead` is the time from the request to T, and `held` is the mean time that a prepared agent waited for T. Both are in
   * milliseconds.
   */
  readonly lead: number;
  readonly held: number;
  /** True if the mesh did not predict T: either the caller chose it, or the operation waited for a user's module. */
  readonly given: boolean;
  /** The number of phases, each with its own T. Absent in older entries. */
  readonly phases?: number;
  /**
   * What the operation cost the root: `said` is the bytes that it sent, and `planned` is the CPU microseconds that it took to
   * plan `sends` messages. Absent in older entries.
   */
  readonly cost?: Cost;
}

export interface Kpis {
  readonly operations: number;
  readonly rows: readonly Kpi[];
  /** The clusters with the lowest share of commits. */
  readonly weakest: readonly { readonly cluster: number; readonly invited: number; readonly committed: number }[];
}

/** Display names by KPI name. The names themselves are stable identifiers, so they cannot be reworded. */
const LABELS: Readonly<Record<string, string>> = {
  'agents ready at T, over invited': 'invited agents that committed on time',
  'asked and never heard': 'agents that never responded',
  'ready as counted before T, off by': 'error of the readiness forecast',
  'agents late again and again': 'repeatedly late agents',
  'cascade, p95': 'mesh-wide operation latency, p95',
  'from asking all to T, p95': 'time from request to T, p95',
  'ready and waiting for T, p95': 'time spent waiting for T, p95',
  'predictions, furthest from promised': 'worst calibration error of predictions',
  'new agents, until 95 % are ready as planned': 'warm-up of new agents to 95 % on time',
  'after a change, until as many are as planned': 'adaptation after a latency change',
  'said by the root for one operation, p95': 'bytes sent by the root per operation, p95',
};

/** An operation counts as mesh-wide if it invited at least this share of the agents. */
const MESH_WIDE = 0.5;
const CHRONIC_MIN = 20;
/**
 * How many planned sends are needed to estimate the planning time. It takes many, because a thread's CPU clock has only
 * millisecond resolution.
 */
const PLANNED_MIN = 100_000;
/**
 * How many predictions an agent class needs before its calibration is judged. With fewer, chance or the start-up measurements
 * would dominate.
 */
const PREDICTIONS_MIN = 20_000;
/** The id prefix of operations that only measure latency. The KPIs ignore them. */
export const MEASURE = 'measure';

export interface KpiInputs {
  readonly entries: readonly OperationEntry[];
  readonly agents: number;
  readonly service: AvailabilityReport;
  readonly accuracy: Accuracy;
  readonly calibration: readonly Calibration[];
  /** The clock error bound of each host, in milliseconds. */
  readonly clockBoundsMs: readonly number[];
  readonly jobs: readonly Job[];
}

export function computeKpis({ entries, agents, service, accuracy, calibration, clockBoundsMs, jobs }: KpiInputs): Kpis {
  const operations = entries.filter(({ invited, operation }) => invited > 0 && !operation.startsWith(MEASURE));
  const sum = (of: (entry: OperationEntry) => number): number => operations.reduce((total, entry) => total + of(entry), 0);
  const invited = sum((entry) => entry.invited);
  // The latency and cost targets apply to mesh-wide operations with one phase and an automatic T.
  const meshWide = operations.filter(
    ({ invited: all, given, phases = 1 }) => all >= MESH_WIDE * agents && !given && phases === 1,
  );
  const p95Kpi = (name: string, values: readonly number[], limit: number): Kpi => {
    const value = values.toSorted((a, b) => a - b)[Math.min(values.length - 1, Math.floor(0.95 * values.length))];
    const target = `<= ${limit.toLocaleString('en')} ms`;
    if (value === undefined) return { name, value: 'unknown yet', target, met: null };
    return { name, value: `${value} ms (n = ${values.length})`, target, met: value <= limit };
  };
  const byCluster = new Map<number, { invited: number; committed: number }>();
  for (const { clusters } of operations) {
    for (const [cluster, of, committed] of clusters) {
      const known = byCluster.get(cluster) ?? { invited: 0, committed: 0 };
      byCluster.set(cluster, { invited: known.invited + of, committed: known.committed + committed });
    }
  }
  const succeeded = operations.filter(({ status }) => status === 'SUCCESS' || status === 'COMPLETE').length;
  return {
    operations: operations.length,
    rows: [
      percentKpi('operations that reached quorum', succeeded, operations.length, 99, '>= 99 %'),
      percentKpi(
        'agents ready at T, over invited',
        sum((entry) => entry.committed),
        invited,
        99.9,
        '>= 99.9 % in the window',
      ),
      percentKpi(
        'answers in conflict',
        sum((entry) => entry.conflict),
        invited,
        1,
        '<= 1 %',
        true,
      ),
      percentKpi(
        'extra sends',
        sum((entry) => entry.extra),
        invited,
        5,
        '<= 5 %',
        true,
      ),
      percentKpi(
        'asked and never heard',
        sum((entry) => entry.silent),
        invited,
        0.05,
        '<= 0.05 %',
        true,
      ),
      percentKpi(
        'ready as counted before T, off by',
        sum((entry) => Math.abs(entry.forecast - entry.committed)),
        invited,
        0.5,
        '<= 0.5 %',
        true,
      ),
      chronicLatenessKpi(operations, agents),
      p95Kpi(
        'cascade, p95',
        meshWide.map(({ took }) => took),
        1_000,
      ),
      p95Kpi(
        'from asking all to T, p95',
        meshWide.map(({ lead }) => lead),
        1_200,
      ),
      p95Kpi(
        'ready and waiting for T, p95',
        meshWide.map(({ held }) => held),
        500,
      ),
      percentKpi(
        'clocks known within 5 ms',
        clockBoundsMs.filter((bound) => bound <= 5).length,
        clockBoundsMs.length,
        90,
        '>= 90 %',
      ),
      calibrationKpi(calibration),
      ...predictionKpis(accuracy),
      ...rootCosts(meshWide),
      availabilityKpi(
        service.days.reduce((total, day) => total + day.full_ms, 0),
        service.days.reduce((total, day) => total + day.up_ms, 0),
      ),
      longestOutage(service, 'cluster'),
      longestOutage(service, 'sector'),
      ...responseKpis(jobs),
    ].map(withLabel),
    weakest: [...byCluster]
      .map(([cluster, each]) => ({ cluster, ...each }))
      .toSorted((a, b) => a.committed / a.invited - b.committed / b.invited)
      .slice(0, 10),
  };
}

function withLabel(kpi: Kpi): Kpi {
  const label = LABELS[kpi.name];
  return label === undefined ? kpi : { ...kpi, label };
}

/** The share of agents that miss T in more than 5 % of the operations. It needs at least `CHRONIC_MIN` operations. */
function chronicLatenessKpi(operations: readonly OperationEntry[], agents: number): Kpi {
  const name = 'agents late again and again';
  const target = '<= 1 %';
  if (operations.length < CHRONIC_MIN) return { name, value: 'unknown yet', target, met: null };
  const missed = new Map<number, number>();
  for (const entry of operations) for (const agent of entry.missed) missed.set(agent, (missed.get(agent) ?? 0) + 1);
  const late = [...missed.values()].filter((times) => times > 0.05 * operations.length).length;
  return { name, value: `${((100 * late) / agents).toFixed(2)} %`, target, met: late <= 0.01 * agents };
}

/**
 * The worst calibration error over all classes and quantiles. A latency prediction at the quantile `tau`, such as 0.95, should
 * hold for that share of the samples. `covered` is the share for which it did.
 */
function calibrationKpi(calibration: readonly Calibration[]): Kpi {
  const errors = calibration
    .filter(({ predictions }) => predictions >= PREDICTIONS_MIN)
    .map(({ tau, covered }) => 100 * Math.abs(covered - tau));
  const name = 'predictions, furthest from promised';
  const target = '<= 1 point';
  if (errors.length === 0) return { name, value: 'unknown yet', target, met: null };
  const worstError = Math.max(...errors);
  return { name, value: `${worstError.toFixed(1)} points`, target, met: worstError <= 1 };
}

/**
 * The accuracy of the latency predictions.
 * - `near`: the share of class A (edge) agents that were within 50 ms of their prediction.
 * - `coldStart`: the number of observations after which 95 % of a new agent's predictions hold.
 * - `recovery`: the most consecutive rounds of operations with more late agents than planned.
 */
function predictionKpis({ near, coldStart, recovery }: Accuracy): readonly Kpi[] {
  const name = 'class A within 50 ms of its prediction';
  const target = '>= 98 %';
  return [
    near === null
      ? { name, value: 'unknown yet', target, met: null }
      : { name, value: `${(100 * near).toFixed(2)} %`, target, met: near >= 0.98 },
    atMost('new agents, until 95 % are ready as planned', coldStart, 5, 'observations'),
    atMost('after a change, until as many are as planned', recovery, 3, 'observations'),
  ];
}

/**
 * The root's CPU time and traffic. Only mesh-wide operations count, because the cost of the others depends on their list of
 * targets.
 */
function rootCosts(meshWide: readonly OperationEntry[]): readonly Kpi[] {
  const costs = meshWide.flatMap(({ cost }) => (cost === undefined ? [] : [cost]));
  const sentBytes = costs.map((cost) => cost.said).toSorted((a, b) => a - b)[Math.floor(0.95 * costs.length)] ?? null;
  const sends = costs.reduce((sum, cost) => sum + cost.sends, 0);
  const plannedMs = costs.reduce((sum, { planned }) => sum + planned, 0) / 1_000;
  const planning = sends < PLANNED_MIN ? null : (30_000 * plannedMs) / sends;
  return [
    atMost('planning 30,000 sends, CPU', planning, 5, 'ms', '<= 5 ms with standbys'),
    atMost('said by the root for one operation, p95', sentBytes, 256, 'bytes', '<= 256 bytes and the payload'),
  ];
}

/**
 * How many questions people answered in time. This takes minutes or hours, so it is kept apart from the millisecond latencies.
 */
function responseKpis(jobs: readonly Job[]): readonly Kpi[] {
  const questions = jobs.filter(({ agent, state }) => agent === null && (state === 'done' || state === 'expired'));
  if (questions.length === 0) return [];
  const took = questions
    .flatMap(({ state, at, ended_at: endedAt }) => (state === 'done' ? [endedAt! - at] : []))
    .toSorted((a, b) => a - b);
  const medianText = took.length === 0 ? '' : `, half within ${formatDuration(took[took.length >> 1]!)}`;
  const value = `${took.length} of ${questions.length}${medianText}`;
  return [{ name: 'people who answered in time', value, target: '>= 90 %', met: took.length >= 0.9 * questions.length }];
}

/** The longest outage, from its detection until 95 % of the agents were back. An ongoing outage counts until now. */
function longestOutage({ outages, open, at }: AvailabilityReport, kind: 'cluster' | 'sector'): Kpi {
  const ongoingMs = open.filter(({ where }) => where.startsWith(kind)).map(({ since }) => at - since);
  const longest = Math.max(-1, ...ongoingMs, ...outages.filter((each) => each.kind === kind).map((each) => each.longest_ms));
  return outageKpi(kind, longest === -1 ? null : longest, ongoingMs.length > 0);
}
