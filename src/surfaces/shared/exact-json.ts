/** Parses a user's JSON, and rejects numbers that JavaScript cannot represent instead of silently changing them. */

/** Throws for an integer that parsing would round, such as a 64-bit id, and for a number that would become infinite. */
export function parseExactJson(text: string): unknown {
  // A reviver makes parsing several times slower, so use it only if the text may contain such a number.
  return /\d{16}|\d[eE]\+?\d{3}/.test(text) ? JSON.parse(text, exactNumber) : JSON.parse(text);
}

function exactNumber(_key: string, value: unknown, { source = '' }: { readonly source?: string } = {}): unknown {
  if (typeof value !== 'number') return value;
  if (!Number.isFinite(value)) throw new RangeError(`the number ${source.slice(0, 40)} is too large; send it as a string`);
  if (/^-?\d{16,}$/.test(source) && BigInt(source) !== BigInt(value))
    throw new RangeError(`the integer ${source} would be rounded; send it as a string`);
  return value;
}
