/**
 * Parses a user's JSON, and rejects numbers that JavaScript cannot represent instead of silently
 * changing them.
 */

/**
 * A reviver makes parsing several times slower, so it is used only if the text may contain such a
 * number. Long fractions do not match, and hexadecimal ids seldom do.
 */
const SUSPECT = /(?<![\w.])\d{16}|\d[eE]\+?\d{3,}(?![\w"-])/;

/**
 * Throws a `RangeError` for an integer that would be stored or printed with other digits, such as a
 * 64-bit id, and for a number that would become infinite. A fraction becomes the nearest double.
 */
export function parseExactJson(text: string): unknown {
  return SUSPECT.test(text) ? JSON.parse(text, exactNumber) : JSON.parse(text);
}

/**
 * For JSON that other code parses: why `parseExactJson` would refuse one of its numbers, or null.
 */
export function findInexactNumber(text: string): string | null {
  try {
    if (SUSPECT.test(text)) JSON.parse(text, exactNumber);
    return null;
  } catch (error) {
    return error instanceof RangeError ? error.message : null;
  }
}

function exactNumber(
  _key: string,
  value: unknown,
  { source = '' }: { readonly source?: string } = {},
): unknown {
  if (typeof value !== 'number') return value;
  if (!Number.isFinite(value)) {
    throw new RangeError(`the number ${source.slice(0, 40)} is too large; send it as a string`);
  }
  const digits = /^-?(\d{16,})(?:\.0+)?$/.exec(source)?.[1];
  // Compared with the shortest digits that identify the double, which are those that
  // `JSON.stringify` writes.
  if (
    digits !== undefined &&
    digits.replace(/0+$/, '') !== value.toExponential().replaceAll(/e.*|\D/g, '')
  ) {
    throw new RangeError(
      `the integer ${source.slice(0, 40)} would be rounded; send it as a string`,
    );
  }
  return value;
}
