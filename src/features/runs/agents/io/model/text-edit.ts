/**
 * Replaces a part of a text and keeps every other character, including line endings. Does no I/O.
 */

export type EditResult =
  | {
      readonly kind: 'replaced';
      readonly text: string;
      readonly count: number;
      readonly isExact: boolean;
    }
  | { readonly kind: 'ambiguous'; readonly count: number }
  /** `nearest` is the number of the line at which the most similar lines start. */
  | { readonly kind: 'absent'; readonly nearest: number };

type Span = readonly [start: number, end: number];

const COMPARED_LINES_MAX = 10;

/** Without an exact match, one match that differs only in whitespace will do. */
export function replaceText(
  text: string,
  old: string,
  replacement: string,
  all: boolean,
): EditResult {
  const exact = findSpans(text, old, /\r\n|[^]/g);
  const isExact = exact.length > 0;
  const spans = isExact ? exact : findIgnoringWhitespace(text, old);
  if (spans.length === 0) return { kind: 'absent', nearest: nearestLine(text, old) };
  if (spans.length > 1 && !(all && isExact)) return { kind: 'ambiguous', count: spans.length };

  let result = '';
  let done = 0;
  for (const span of spans) {
    const [start, end] = isExact ? span : withIndentation(text, span);
    const found = text.slice(start, end);
    const fitted = isExact ? replacement : reindent(found, old, replacement);
    result += text.slice(done, start) + withLineEndings(fitted, found, lineEndingAt(text, start));
    done = end;
  }
  return { kind: 'replaced', text: result + text.slice(done), count: spans.length, isExact };
}

/**
 * A line that `original` has too keeps its ending. Any other gets `ending`, unless it has a
 * carriage return of its own.
 */
export function withLineEndings(
  text: string,
  original: string,
  ending: string = lineEndingAt(original, 0),
): string {
  const originals = new Map<string, string[]>();
  for (const line of original.split(/(?<=\n)/)) {
    const key = line.replace('\r\n', '\n');
    if (!originals.has(key)) originals.set(key, []);
    originals.get(key)?.push(line);
  }
  return text.replaceAll(
    /(?<![^\n])[^\n]*(?<!\r)\n/g,
    (line) => originals.get(line)?.shift() ?? line.slice(0, -1) + ending,
  );
}

function lineEndingAt(text: string, position: number): string {
  const next = text.indexOf('\n', position);
  const lineFeed = next < 0 ? text.lastIndexOf('\n') : next;
  return text[lineFeed - 1] === '\r' ? '\r\n' : '\n';
}

/** Skips the matches that start or end inside a word. */
function findIgnoringWhitespace(text: string, wanted: string): Span[] {
  return findSpans(text, wanted, /\S/g).filter(
    ([start, end]) => !isInsideWord(text, start) && !isInsideWord(text, end),
  );
}

/** Compares only the matches of `unit`, each by its last character. */
function findSpans(text: string, wanted: string, unit: RegExp): Span[] {
  const condense = (source: string): string =>
    Array.from(source.matchAll(unit), ([match]) => match.at(-1)).join('');
  const units = Array.from(text.matchAll(unit), ({ index, 0: match }): Span => [
    index,
    index + match.length,
  ]);
  const haystack = condense(text);
  const needle = condense(wanted);

  const spans: Span[] = [];
  if (needle === '') return spans;
  let at = haystack.indexOf(needle);
  while (at >= 0) {
    const [start] = units[at]!;
    const [, end] = units[at + needle.length - 1]!;
    spans.push([start, end]);
    at = haystack.indexOf(needle, at + needle.length);
  }
  return spans;
}

function isInsideWord(text: string, position: number): boolean {
  return /^\w\w$/.test(text.slice(position - 1, position + 1));
}

function withIndentation(text: string, [start, end]: Span): Span {
  const lineStart = text.lastIndexOf('\n', start) + 1;
  const startsLine = /^[ \t]*$/.test(text.slice(lineStart, start));
  return [startsLine ? lineStart : start, end];
}

/** Gives the replacement the whitespace that the file has where the model wrote that of `old`. */
function reindent(found: string, old: string, replacement: string): string {
  const actual = splitLines(found).filter((line) => line.trim() !== '');
  const written = splitLines(old).filter((line) => line.trim() !== '');
  const pairs = written.map((line, i) => ({ line, inFile: actual[i] ?? '' }));
  const aligned = pairs.filter(
    ({ line, inFile }) => line.replaceAll(/\s/g, '') === inFile.replaceAll(/\s/g, ''),
  );

  let next = 0;
  const fitLine = (line: string): string => {
    if (line.trim() === '') return line;
    const same = aligned.findIndex(
      (pair, i) => i >= next && pair.line.trimEnd() === line.trimEnd(),
    );
    if (same >= 0) {
      next = same + 1;
      return aligned[same]!.inFile;
    }

    // A changed line follows the closest line of its depth, or else of a lesser one.
    const closestFirst = [
      ...aligned.slice(next),
      ...aligned.slice(0, next).toReversed(),
      pairs[0]!,
    ];
    const [reference] = closestFirst
      .filter((pair) => line.startsWith(indentation(pair.line)))
      .toSorted((a, b) => indentation(b.line).length - indentation(a.line).length);
    if (reference === undefined) return line;
    return indentation(reference.inFile) + line.slice(indentation(reference.line).length);
  };
  return splitLines(replacement.replace(/^\s*\n/, '').trimEnd())
    .map(fitLine)
    .join('\n');
}

function nearestLine(text: string, old: string): number {
  const words = (line: string): Set<string> => new Set(line.match(/\w+|\S/g));
  const wanted = splitLines(old.trim()).slice(0, COMPARED_LINES_MAX).map(words);
  const lines = splitLines(text).map(words);
  const similarity = (a: Set<string>, b: Set<string> = new Set()): number =>
    [...b].filter((word) => a.has(word)).length / (a.size + b.size + 1);

  const scores = lines.map((_, start) =>
    wanted.reduce((sum, line, i) => sum + similarity(line, lines[start + i]), 0),
  );
  return scores.indexOf(scores.reduce((a, b) => Math.max(a, b))) + 1;
}

export const splitLines = (text: string): string[] => text.split(/\r?\n/);
const indentation = (line: string): string => /^[ \t]*/.exec(line)![0];
