/** What the reader of each language reports about a function, and helpers for the languages that are read without a parser. */

/** Text that replaces the range from `start` to `end`. */
export interface Edit {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

export interface SourceFunction {
  readonly name: string;
  /** The same in every version of the file: the name, with its class or receiver where that is known. */
  readonly key: string;
  /** Without comments. */
  readonly body: string;
  readonly parameters: string;
  /**
   * Make it return at once with an empty value. The body stays behind the return, so that its imports and variables are still used.
   * None for a function that its module needs in order to load.
   */
  readonly edits: readonly Edit[];
  /** True when its type has no empty value, so that the edits make it panic. */
  readonly panics?: boolean;
}

export const insertion = (at: number, text: string): Edit => ({ start: at, end: at, text });

/** The position of the bracket that closes the one at `open`, in text without comments and strings; -1 when there is none. */
export function closingBracket(code: string, open: number): number {
  let depth = 0;
  for (let at = open; at < code.length; at += 1) {
    if ('([{'.includes(code[at]!)) depth += 1;
    else if (')]}'.includes(code[at]!) && (depth -= 1) === 0) return at;
  }
  return -1;
}

/** Splits a list of types at the commas that are outside all brackets. */
export function splitTypes(list: string): string[] {
  const parts = [''];
  let depth = 0;
  for (const token of list.match(/->|<-|[^]/g) ?? []) {
    if (/^[([{<]$/.test(token)) depth += 1;
    else if (/^[)\]}>]$/.test(token)) depth -= 1;
    if (token === ',' && depth === 0) parts.push('');
    else parts[parts.length - 1] += token;
  }
  return parts.map((part) => part.trim()).filter((part) => part !== '');
}
