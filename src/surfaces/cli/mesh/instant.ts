/** `+30s`, `+2m`, `14:30`, `14:30:05`: an instant of today or soon, as people write it. Pure, but for the local time of this machine. */
const UNITS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000 };

/** Host time in ms; null: it cannot be read. */
export function instantOf(text: string, now: number): number | null {
  const [, amount, unit = 's'] = /^\+(\d+(?:\.\d+)?)(ms|s|m)?$/.exec(text) ?? [];
  if (amount !== undefined) return Math.round(now + Number(amount) * UNITS[unit]!);
  const [, hours, minutes, seconds = '0'] = /^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/.exec(text) ?? [];
  return hours === undefined ? null : new Date(now).setHours(Number(hours), Number(minutes), Number(seconds), 0);
}

/** `500ms`, `30s` or `2m` in milliseconds; null if it is none of these, or zero. */
export function durationOf(text: string): number | null {
  const [, amount, unit] = /^(\d+(?:\.\d+)?)(ms|s|m)$/.exec(text) ?? [];
  return unit === undefined ? null : Math.ceil(Number(amount) * UNITS[unit]!) || null;
}
