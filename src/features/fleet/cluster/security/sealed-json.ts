/**
 * Encrypts ("seals") values inside JSON text, and decrypts them. It works on the text and not on
 * parsed values, so that the original is restored byte for byte.
 *
 *   "sealed.2.<base 64>"   replaces the JSON text of one value
 *
 * A stored envelope is JSON inside a string, so both directions descend into such strings.
 */
const PREFIX = 'sealed.2.';
const SEALED = /^"sealed\.2\.[A-Za-z0-9+/=]+"$/;
/**
 * If encrypting single fields would add more than this, the whole text is encrypted instead. A
 * ledger entry has a size limit, which thousands of small fields could exceed.
 */
const GROWTH_CHARS_MAX = 64 * 1024;
const SCALAR_END = /[,\]}]|$/g;

export function sealWhole(json: string, seal: (text: string) => string): string {
  return `"${PREFIX}${seal(json)}"`;
}

/**
 * Returns a function that encrypts the value of every property with one of these names, at any
 * depth.
 */
export function fieldSealer(
  names: readonly string[],
  seal: (text: string) => string,
): (json: string) => string {
  const keys = new Set(names.map((name) => JSON.stringify(name)));
  // In JSON that is nested inside a string, a property name is followed by an escaped quote, so
  // these patterns are a name plus a backslash.
  const nestedKeys = [...keys].map((key) => `${key.slice(1, -1)}\\`);
  const markers = [PREFIX, ...keys, ...nestedKeys];
  const sealFields = (json: string): string => {
    if (!markers.some((marker) => json.includes(marker))) return json;
    let result = '';
    let copiedUpTo = 0;
    for (let start = json.indexOf('"'); start !== -1;) {
      let end = stringEnd(json, start);
      const text = json.slice(start, end);
      const isField = json[end] === ':' && keys.has(text);
      if (isField) {
        start = end + 1;
        end = valueEnd(json, start);
      }
      // Encrypt the whole value if it belongs to a listed field. Also encrypt a user's string that
      // looks like ciphertext, so that decryption restores it unchanged.
      const sealsWholeValue = isField || text.includes(PREFIX);
      if (sealsWholeValue || nestedKeys.some((name) => text.includes(name))) {
        // Otherwise the string may be JSON text that contains a listed field. Descend into it if
        // possible, or else seal it whole.
        const inner = sealsWholeValue ? null : jsonInside(text);
        result += json.slice(copiedUpTo, start);
        result +=
          inner === null
            ? sealWhole(json.slice(start, end), seal)
            : JSON.stringify(sealFields(inner));
        copiedUpTo = end;
        if (result.length - copiedUpTo > GROWTH_CHARS_MAX) return sealWhole(json, seal);
      }
      start = json.indexOf('"', end);
    }
    return result + json.slice(copiedUpTo);
  };
  return sealFields;
}

/**
 * Replaces every sealed value in JSON text with its original. `open` decrypts one base 64 value.
 */
export function openSealed(json: string, open: (base64: string) => string): string {
  if (!json.includes(PREFIX)) return json;
  let result = '';
  let copiedUpTo = 0;
  for (let start = json.indexOf('"'); start !== -1;) {
    const end = stringEnd(json, start);
    const text = json.slice(start, end);
    if (text.includes(PREFIX)) {
      result += json.slice(copiedUpTo, start);
      if (SEALED.test(text)) {
        result += open(text.slice(PREFIX.length + 1, -1));
      } else {
        result += text.includes(`\\"${PREFIX}`)
          ? JSON.stringify(openSealed(JSON.parse(text) as string, open))
          : text;
      }
      copiedUpTo = end;
    }
    start = json.indexOf('"', end);
  }
  return result + json.slice(copiedUpTo);
}

/**
 * Returns the JSON text inside a string literal. Returns null unless both the literal and the JSON
 * in it are formatted as `JSON.stringify` would format them, because `sealFields` relies on there
 * being no white space.
 */
function jsonInside(literal: string): string | null {
  try {
    const inner = JSON.parse(literal) as string;
    const isCompact = JSON.stringify(JSON.parse(inner)).length === inner.length;
    return isCompact && JSON.stringify(inner) === literal ? inner : null;
  } catch {
    return null;
  }
}

/** The index after the string that starts at `start`. */
function stringEnd(json: string, start: number): number {
  let at = start + 1;
  while (at < json.length && json[at] !== '"') at += json[at] === '\\' ? 2 : 1;
  return at + 1;
}

function valueEnd(json: string, start: number): number {
  if (json[start] === '"') return stringEnd(json, start);
  if (json[start] !== '{' && json[start] !== '[') {
    SCALAR_END.lastIndex = start;
    return SCALAR_END.exec(json)!.index;
  }
  let at = start;
  let depth = 0;
  do {
    const char = json[at];
    if (char === '{' || char === '[') depth += 1;
    else if (char === '}' || char === ']') depth -= 1;
    at = char === '"' ? stringEnd(json, at) : at + 1;
  } while (depth > 0 && at < json.length);
  return at;
}
