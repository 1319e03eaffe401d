/**
 * Reads fields from JSON lines printed by an untrusted program. These functions never throw, and
 * return null for an invalid value.
 */
import { parseJsonObject } from '../../../../core/kernel/parse-json.ts';

export type Fields = Record<string, unknown>;

export function parse(line: string): Fields | null {
  return line.trimStart().startsWith('{') ? parseJsonObject(line) : null;
}

export function object(value: unknown): Fields | null {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
    ? (value as Fields)
    : null;
}

/** Accepts a non-empty string of at most 500 characters, such as an id or a name. */
export function text(value: unknown): string | null {
  return typeof value === 'string' && value !== '' && value.length <= 500 ? value : null;
}

/** Converts a USD amount to micro-USD. */
export function micros(usd: unknown): number | null {
  if (typeof usd !== 'number' || !Number.isFinite(usd) || usd < 0 || usd > 1e9) return null;
  return Math.round(usd * 1e6);
}

/**
 * Adds up the parts that are valid counts. Returns null if there are none, because unreported usage
 * is not zero usage.
 */
export function sum(...parts: readonly unknown[]): number | null {
  const counts = parts.filter(
    (part): part is number => typeof part === 'number' && Number.isFinite(part) && part >= 0,
  );
  if (counts.length === 0) return null;
  const total = Math.round(counts.reduce((all, n) => all + n, 0));
  return Number.isSafeInteger(total) ? total : null;
}
