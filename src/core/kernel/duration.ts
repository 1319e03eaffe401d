/** Durations as text. This file imports nothing, because the console's page loads it too. */

const UNIT_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/** The milliseconds of a duration such as `30s` or `1.5d`, or null if the text is not one. */
export function parseDuration(text: string): number | null {
  const [, amount, unit] = /^(\d+(?:\.\d+)?)(ms|[smhd])$/.exec(text) ?? [];
  return unit === undefined ? null : Number(amount) * UNIT_MS[unit]!;
}

/** Milliseconds as `0.4 ms`, `230 ms`, `1.5 s`, `45 s`, `2 min 5 s` or `3 h 5 min`. */
export function formatDuration(ms: number): string {
  if (ms < 9.95 && !Number.isInteger(ms)) return `${ms.toFixed(1)} ms`;
  if (ms < 950) return `${Math.round(ms)} ms`;
  if (ms < 59_500) return `${(ms / 1000).toFixed(ms < 9950 ? 1 : 0)} s`;
  const seconds = Math.round(ms / 1000);
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) {
    return seconds % 60 === 0 ? `${minutes} min` : `${minutes} min ${seconds % 60} s`;
  }
  return minutes % 60 === 0
    ? `${minutes / 60} h`
    : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

/**
 * The time limit of a session that has none. Stored runs and JSON output need a number, and no
 * session lasts a year.
 */
export const NO_TIME_LIMIT_MS: number = 365 * 86_400_000;

export function formatTimeLimit(ms: number): string {
  return ms === NO_TIME_LIMIT_MS ? 'no limit' : formatDuration(ms);
}
