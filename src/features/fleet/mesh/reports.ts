/** The KPIs and the daily check of a fleet's mesh, from its history and its present health. */
import { LOST_MS, type MeshHealth } from './core/index.ts';
import { atMost, availabilityKpi, type Kpi, outageKpi, percentKpi } from './kpis.ts';
import { type Counter, type History, type Hour, SAMPLE_MS } from './history.ts';

/** A cluster is slow if its p95 impedance exceeds twice the median of all clusters by this much. */
const SLOW_MS = 50;
const CRITICAL_PRIORITY = 4;

export interface DailyCheck {
  readonly name: string;
  /** Null if it was not measured. */
  readonly ok: boolean | null;
  readonly detail: string;
}

export function meshKpis({ hours, sample }: History): {
  readonly operations: number;
  readonly rows: readonly Kpi[];
} {
  const total = (name: Counter): number => sum(hours, name);
  const outages = (['cluster', 'sector'] as const).map((kind): Kpi => {
    const longestMs = Math.max(
      0,
      ...hours.map(({ longestOutageMs }) => longestOutageMs[kind] ?? 0),
    );
    const kpi = outageKpi(
      kind,
      longestMs || null,
      Object.keys(sample?.downMs ?? {}).some((name) => name.startsWith(kind)),
    );
    if (total('upMs') === 0) return { ...kpi, value: 'unknown yet' };
    // Lost members are forgotten after a while, which looks like a recovery. A change of the root
    // costs a few samples.
    const mayHaveContinued = kpi.met === true && longestMs >= LOST_MS - 6 * SAMPLE_MS;
    return mayHaveContinued ? { ...kpi, value: `at least ${kpi.value}`, met: null } : kpi;
  });
  const rows = [
    percentKpi(
      'operations that reached quorum',
      total('reached'),
      total('operations'),
      99,
      '>= 99 %',
    ),
    percentKpi(
      'invited members inside the window',
      total('inWindow'),
      total('invited'),
      95,
      '>= 95 %',
    ),
    percentKpi('commits within 50 ms of T', total('near'), total('timed'), 90, '>= 90 %'),
    percentKpi('answers in conflict', total('conflicts'), total('answers'), 1, '<= 1 %', true),
    availabilityKpi(total('fullMs'), total('upMs')),
    atMost('cascade, p95', p95Duration(hours), 1_000, 'ms'),
    ...outages,
  ];
  return { operations: total('operations'), rows };
}

export function dailyChecks(
  { hours }: History,
  { members, active, sectors, conflicts, away = [] }: MeshHealth,
): DailyCheck[] {
  const total = (name: Counter): number => sum(hours, name);
  const check = (
    name: string,
    problems: number,
    isMeasured: boolean,
    detail: string,
  ): DailyCheck => ({
    name,
    ok: problems === 0 && !isMeasured ? null : problems === 0,
    detail,
  });
  const tripped = sectors.flatMap(({ name, breaker, trippedClusters }) =>
    breaker === 'closed' ? trippedClusters : [name],
  ).length;
  const clusters = sectors
    .flatMap(({ clusterSummaries = [] }) => clusterSummaries)
    .toSorted((a, b) => b.p95ImpedanceMs - a.p95ImpedanceMs);
  const usualMs =
    clusters.map((cluster) => cluster.medianImpedanceMs).toSorted((a, b) => b - a)[
      clusters.length >> 1
    ] ?? 0;
  const slow = clusters.filter(({ p95ImpedanceMs }) => p95ImpedanceMs > 2 * usualMs + SLOW_MS);
  const slowest =
    slow.length === 0 ? '' : `, most of all ${slow[0]!.name} with ${slow[0]!.slowest}`;
  const critical = conflicts.filter(({ priority }) => priority >= CRITICAL_PRIORITY).length;
  const hasAnswers = total('answers') > 0;
  const isSampled = total('upMs') > 0;
  const unstored = sectors.find(({ storeError }) => storeError !== undefined);
  return [
    check(
      'breakers',
      tripped + total('trips'),
      members > 0,
      `${tripped} tripped now, ${total('trips')} in 24 h`,
    ),
    check(
      'members',
      members - active + away.length,
      members > 0,
      `${active} of ${members} active, ${away.length} away`,
    ),
    check(
      'churn',
      Number(total('lost') > total('gained')),
      isSampled,
      isSampled ? `${total('gained')} gained and ${total('lost')} lost in 24 h` : 'unknown yet',
    ),
    check(
      'impedance',
      slow.length,
      hasAnswers && clusters.length > 0,
      `${slow.length} of ${clusters.length} clusters are slow${slowest}`,
    ),
    check(
      'conflicts',
      conflicts.length,
      hasAnswers,
      `${conflicts.length} open, ${critical} critical; ${total('conflicts')} reported during actions in 24 h`,
    ),
    check(
      'backup',
      Number(unstored !== undefined),
      false,
      unstored === undefined
        ? 'not recorded; check where skein backup writes'
        : `${unstored.name} is not stored: ${unstored.storeError}`,
    ),
  ];
}

function sum(hours: readonly Hour[], name: Counter): number {
  return hours.reduce((total, { counts }) => total + (counts[name] ?? 0), 0);
}

function p95Duration(hours: readonly Hour[]): number | null {
  const counts = hours
    .flatMap(({ durations }) => Object.entries(durations))
    .toSorted(([a], [b]) => Number(a) - Number(b));
  let remaining = Math.ceil(0.95 * counts.reduce((total, [, count]) => total + count, 0));
  for (const [ms, count] of counts) {
    remaining -= count;
    if (remaining <= 0) return Number(ms);
  }
  return null;
}
