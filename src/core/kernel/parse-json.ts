/** Parses text that may not be JSON, where that is no error. */
import { isRecord } from './copy.ts';

/** Returns `fallback` if the text is not JSON. */
export function parseJson(text: string, fallback?: unknown): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return fallback;
  }
}

/** Returns null unless the text is a JSON object. */
export function parseJsonObject(text: string): Record<string, unknown> | null {
  const value = parseJson(text);
  return isRecord(value) ? value : null;
}
