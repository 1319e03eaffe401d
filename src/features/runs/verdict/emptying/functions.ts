/**
 * Shared types and helpers for finding the functions in a source file, with one finder per
 * language. To verify a change, Skein "empties" its new functions, making each return at once, and
 * sees whether the tests notice. The helpers are for languages that are scanned without a parser.
 */

/** Text that replaces the range from `start` to `end`. */
export interface Edit {
  readonly start: number;
  readonly end: number;
  readonly text: string;
  /**
   * The same edit in conventional formatting and with lint suppressions, for a build whose linter
   * rejects `text`.
   */
  readonly lintSafe?: string;
}

export interface SourceFunction {
  readonly name: string;
  /**
   * Identifies the function across versions of the file: its name, with its class or receiver if
   * known.
   */
  readonly key: string;
  /** The body without comments. */
  readonly body: string;
  readonly parameters: string;
  /**
   * Edits that make the function return an empty value immediately. The original body stays after
   * the return, so that the compiler does not report unused imports or variables. The list is empty
   * if the function is called while its module loads, because emptying it could break the module.
   */
  readonly edits: readonly Edit[];
  /**
   * True if the return type has no known empty value, so the edits make the function panic instead.
   */
  readonly panics?: boolean;
}

export const insertion = (at: number, text: string, lintSafe: string = text): Edit => ({
  start: at,
  end: at,
  text,
  lintSafe,
});

/**
 * Formats lines for insertion after the opening brace that ends at `at`, indented like the body. A
 * leading tab in a line stands for one more level of the file's own indentation.
 */
export function bodyLines(source: string, at: number, lines: readonly string[]): string {
  const [, newline, indent = ''] =
    /^[ \t]*(?:\/\/.*)?(\r?\n)(?:[ \t]*\r?\n)*([ \t]*)/.exec(source.slice(at)) ?? [];
  const level = /^(?:\t| {2,})(?=[^\s*])/m.exec(source)?.[0] ?? '    ';
  const text = lines
    .map((line) => `${newline ?? '\n'}${indent}${line.replace(/^\t/, level)}`)
    .join('');
  return newline === undefined ? `${text}\n` : text;
}

/**
 * Returns the position of the bracket that closes the one at `open`, or -1. `code` must have its
 * comments and strings blanked out.
 */
export function closingBracket(code: string, open: number): number {
  let depth = 0;
  for (let at = open; at < code.length; at += 1) {
    if ('([{'.includes(code[at]!)) depth += 1;
    else if (')]}'.includes(code[at]!) && (depth -= 1) === 0) return at;
  }
  return -1;
}

/** Splits a list of types at top-level commas. */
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
