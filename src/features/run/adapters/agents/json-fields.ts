/** Reads fields of JSON lines that an untrusted program printed. Nothing here throws; whatever does not fit is null. */

export type Fields = Record<string, unknown>;

export function parse(line: string): Fields | null {
  if (!line.trimStart().startsWith('{')) return null;
  try {
    return object(JSON.parse(line));
  } catch {
    return null;
  }
}

export function object(value: unknown): Fields | null {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Fields) : null;
}

/** A short string, such as an id or a name. */
export function text(value: unknown): string | null {
  return typeof value === 'string' && value !== '' && value.length <= 500 ? value : null;
}

export function micros(usd: unknown): number | null {
  if (typeof usd !== 'number' || !Number.isFinite(usd) || usd < 0 || usd > 1e9) return null;
  return Math.round(usd * 1e6);
}

/** Null when no part is a count: a sum of nothing is not zero tokens. */
export function sum(...parts: readonly unknown[]): number | null {
  const counts = parts.filter((part): part is number => typeof part === 'number' && Number.isFinite(part) && part >= 0);
  if (counts.length === 0) return null;
  const total = Math.round(counts.reduce((all, n) => all + n, 0));
  return Number.isSafeInteger(total) ? total : null;
}
