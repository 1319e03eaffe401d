/**
 * Returns the source of a regular expression that matches the text literally, outside a character
 * class.
 */
export function escapeRegExp(text: string): string {
  return text.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&');
}
