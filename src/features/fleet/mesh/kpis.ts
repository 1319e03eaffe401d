/**
 * Compares a mesh's figures with their targets, and prints them. A figure that was not measured is
 * never met.
 */
import { formatDuration } from '../../../core/kernel/duration.ts';

/**
 * The uptime needed to judge availability. In 15 minutes, one bad second would use up the allowance
 * of 0.1 %.
 */
const UPTIME_MS_MIN = 3_600_000;
const RECOVERY_MINUTES = { cluster: 5, sector: 15 };

export interface Kpi {
  /** Identifies the row, and never changes. */
  readonly name: string;
  /** The name to display, where it differs from `name`. */
  readonly label?: string;
  readonly value: string;
  readonly target: string;
  /** Whether the target is met, or null if there is not enough data. */
  readonly met: boolean | null;
}

export interface ReportLine {
  readonly text: string;
  readonly tone: 'strong' | 'dim';
}

export function percentKpi(
  name: string,
  part: number,
  of: number,
  threshold: number,
  target: string,
  isUpperLimit = false,
): Kpi {
  if (of === 0) return { name, value: 'unknown yet', target, met: null };
  const value = (100 * part) / of;
  return {
    name,
    value: `${value.toFixed(2)} %`,
    target,
    met: isUpperLimit ? value <= threshold : value >= threshold,
  };
}

/** Builds a KPI with an upper limit. A null `value` means that it has not been measured. */
export function atMost(
  name: string,
  value: number | null,
  limit: number,
  unit: string,
  target = `<= ${limit} ${unit}`,
): Kpi {
  if (value === null) return { name, value: 'unknown yet', target, met: null };
  return { name, value: `${Math.round(10 * value) / 10} ${unit}`, target, met: value <= limit };
}

export function availabilityKpi(fullMs: number, upMs: number): Kpi {
  const kpi = percentKpi('time with 95 % of agents active', fullMs, upMs, 99.9, '>= 99.9 %');
  return upMs === 0
    ? kpi
    : {
        ...kpi,
        value: `${kpi.value} of ${formatDuration(upMs)}`,
        met: upMs < UPTIME_MS_MIN ? null : kpi.met,
      };
}

/** An outage that has not ended can miss its target, but not meet it. */
export function outageKpi(
  kind: 'cluster' | 'sector',
  longestMs: number | null,
  isOngoing: boolean,
): Kpi {
  const minutes = RECOVERY_MINUTES[kind];
  const row = {
    name: `${kind} back after an outage, longest`,
    label: `longest ${kind} outage`,
    target: `<= ${minutes} min`,
  };
  if (longestMs === null) return { ...row, value: 'no outage', met: null };
  const isInTime = longestMs <= minutes * 60_000;
  return {
    ...row,
    value: formatDuration(longestMs) + (isOngoing ? ', still down' : ''),
    met: isOngoing && isInTime ? null : isInTime,
  };
}

export function kpiLines(rows: readonly Kpi[]): ReportLine[] {
  const names = 2 + Math.max(...rows.map(({ name, label = name }) => label.length));
  const values = 2 + Math.max(...rows.map(({ value }) => value.length));
  return rows.map(({ name, label = name, value, target, met }) => ({
    text: `${label.padEnd(names)}${value.padEnd(values)}${target}`,
    tone: met === false ? 'strong' : 'dim',
  }));
}

/** `isGood` is null for what was not measured. */
export function checklistLine(isGood: boolean | null, text: string): ReportLine {
  return isGood === false
    ? { text: `warn  ${text}`, tone: 'strong' }
    : { text: `${isGood ? 'ok' : '? '}    ${text}`, tone: 'dim' };
}
