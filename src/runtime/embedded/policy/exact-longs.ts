/**
 * Preserves integer literals beyond 2^53 when a Cedar policy is converted to JSON. JavaScript would
 * round them, so the policy would compare against a different number. `markLongs` replaces each
 * such literal with a `decimal(...)` call that carries its digits behind a unique marker. After the
 * conversion, `unmarkLongs` replaces the call with `{ Long: digits }`. Strings and comments are
 * left unchanged.
 */

const TOKEN = /"(?:[^"\\]|\\.)*"|\/\/[^\n]*|[A-Za-z_][A-Za-z0-9_]*|[0-9]+/gs;

export interface Marked {
  readonly text: string;
  readonly mark: string;
}

/** The text must already have been accepted by Cedar's parser. */
export function markLongs(text: string): Marked {
  let mark = 'long:';
  while (text.includes(mark)) mark = `_${mark}`;
  return {
    mark,
    text: text.replace(TOKEN, (token) =>
      /^[0-9]/.test(token) && !Number.isSafeInteger(Number(token))
        ? `decimal("${mark}${BigInt(token)}")`
        : token,
    ),
  };
}

/** Restores the marked literals in the JSON form of a policy. */
export function unmarkLongs(json: unknown, mark: string): unknown {
  if (Array.isArray(json)) return json.map((each: unknown) => unmarkLongs(each, mark));
  if (typeof json !== 'object' || json === null) return json;
  const digits = markedDigits(json, mark);
  if (digits !== null) return { Long: digits };
  return Object.fromEntries(
    Object.entries(json).map(([name, each]) => [name, unmarkLongs(each, mark)]),
  );
}

function markedDigits({ decimal }: { readonly decimal?: unknown }, mark: string): string | null {
  if (!Array.isArray(decimal)) return null;
  const [argument] = decimal as readonly { readonly Value?: unknown }[];
  const text = argument?.Value;
  return typeof text === 'string' && text.startsWith(mark) ? text.slice(mark.length) : null;
}
