/** Follows brackets in source text whose comments and strings have been blanked. */

/** Bounds the search in text whose brackets do not balance. */
const SEARCH_CHARS_MAX = 20_000;

/**
 * Returns the offset of the first character from `from` on that is one of `stops` and outside
 * brackets, or that closes a bracket which was opened before `from`. With `hasGenerics`, angle
 * brackets count too.
 */
export function findOutsideBrackets(
  code: string,
  from: number,
  stops: string,
  hasGenerics: boolean = false,
): number {
  const end = Math.min(code.length, from + SEARCH_CHARS_MAX);
  for (let at = from, depth = 0; at < end; at += 1) {
    const char = code[at]!;
    if (hasGenerics && code.startsWith('=>', at)) at += 1;
    else if (depth === 0 && stops.includes(char)) return at;
    else if ('([{'.includes(char) || (hasGenerics && char === '<')) depth += 1;
    else if ((')]}'.includes(char) || (hasGenerics && char === '>')) && (depth -= 1) < 0) return at;
  }
  return end === code.length ? end : from;
}

/**
 * Replaces the spans `[start, end)` with spaces, and keeps their line breaks. Spans may overlap.
 */
export function blankSpans(code: string, spans: readonly (readonly [number, number])[]): string {
  let result = '';
  for (const [start, end] of spans.toSorted((a, b) => a[0] - b[0])) {
    const from = Math.max(start, result.length);
    if (end > from) {
      result += code.slice(result.length, from) + code.slice(from, end).replaceAll(/[^\n]/g, ' ');
    }
  }
  return result + code.slice(result.length);
}
