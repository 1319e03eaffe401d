/**
 * Shortens text for a message, a record or a prompt. Lengths are in UTF-16 code units, and a
 * surrogate pair is never split.
 */

/**
 * Returns at most `max` code units. A longer text ends with the marker, which counts towards them.
 */
export function truncate(text: string, max: number, marker = '…'): string {
  return text.length <= max ? text : truncateAfter(text, Math.max(0, max - marker.length), marker);
}

/** Returns the first `count` code units, followed by the marker if there were more. */
export function truncateAfter(text: string, count: number, marker = '…'): string {
  return text.length <= count
    ? text
    : text.slice(0, count).replace(/[\uD800-\uDBFF]$/, '') + marker;
}

/** Like `truncateAfter`, with a marker that says how long the whole text is. */
export function truncateWithLength(text: string, count: number): string {
  return truncateAfter(text, count, `... (${text.length} characters)`);
}
