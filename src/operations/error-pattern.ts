/**
 * Reduces an error message to a pattern that all failures with the same cause share, so that they
 * can be grouped.
 */
const ANY = '*';
const CHARS_MAX = 500; // causes differ at the start, and the rest is often a response body
const VALUE_CHARS_MIN = 3;
const TOKEN = /[\p{L}\p{N}_]+(?:[-.:,+][\p{L}\p{N}_]+)*/gu;
/**
 * Matches the text before an HTTP status or an exit code. Those numbers are kept, because they
 * distinguish causes.
 */
const BEFORE_STATUS =
  /(?:^|\b(?:status|http|code|error|answered|returned|responded|got|with)[\s:=("]*)$/i;

/**
 * Replaces the parts of an error text that vary between failures with `*`. In order, these are: the
 * given `values` (such as the failed message's keys) where they stand as whole words, email
 * addresses, URL paths, quoted text, and words with digits.
 */
export function errorPattern(text: string, values: readonly (string | null)[] = []): string {
  let pattern = text.slice(0, 4 * CHARS_MAX);
  for (const value of values) {
    if (value !== null && value.length >= VALUE_CHARS_MIN) {
      pattern = pattern.replaceAll(value, (found, at: number, whole: string) =>
        /[\p{L}\p{N}]/u.test((whole[at - 1] ?? '') + (whole[at + found.length] ?? '')) ||
        /^\d+$/.test(found)
          ? found
          : ANY,
      );
    }
  }
  pattern = pattern
    .replaceAll(/(?<![^\s"'<(])[^\s"'<(@]+@[\p{L}\p{N}*-]+(?:\.[\p{L}\p{N}*-]+)+/gu, ANY)
    .replaceAll(/(\bhttps?:\/\/[^\s/"']+)\/[^\s"')]*[^\s"'),.:]/g, `$1/${ANY}`)
    .replaceAll(
      /(?<![\p{L}\p{N}])(["'`])(.*?)\1/gu,
      (quoted, mark: string, _, at: number, whole: string) =>
        // Keep quoted text that names a property or a step, or that is part of a JSON body, because
        // it identifies the cause.
        /(?:reading |setting |property |step |[{,]|": ?)$/.test(
          whole.slice(Math.max(0, at - 9), at),
        )
          ? quoted
          : mark + ANY + mark,
    )
    .replaceAll(TOKEN, (token, at: number, whole: string) => {
      // Keep HTTP error statuses, one-digit exit codes, and contract names such as `shop.order.v1`.
      // A single digit is an exit code only after "code" or "status".
      const isStatus =
        /^(?:[45]\d\d|\d)$/.test(token) &&
        BEFORE_STATUS.test(whole.slice(Math.max(0, at - 20), at));
      const isCount =
        token.length === 1 && !/(?:code|status)\W*$/i.test(whole.slice(Math.max(0, at - 20), at));
      return !/\d/.test(token) || (isStatus && !isCount) || /^[a-z.-]+\.v\d+$/.test(token)
        ? token
        : ANY;
    })
    .replaceAll(/\s+/g, ' ')
    .trim();
  return pattern.length > CHARS_MAX ? `${pattern.slice(0, CHARS_MAX).toWellFormed()}…` : pattern;
}
