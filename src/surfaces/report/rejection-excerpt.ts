/**
 * Finds the lines that explain why an agent's change was rejected, for a run's HTML report. If the reason for the rejection names
 * a line, they come from the change's diff. Otherwise they come from the output of the checks. Both functions return null instead
 * of guessing. Pure.
 */
import type { FileDiff } from './diff.ts';

export interface Excerpt {
  /** The source of the excerpt, such as `lib/parse.js:12` or the output of a check. */
  readonly at: string;
  /** True if the excerpt is a check's output, false if it is part of the change. */
  readonly printed: boolean;
  /** The relevant line, which `hit` marks, and its context. */
  readonly lines: readonly { readonly text: string; readonly hit: boolean; readonly mark: '+' | '-' | ' ' }[];
}

const CONTEXT_LINES = 2; // lines of context before and after
const OUTPUT_LINES = 12; // enough for a failed assertion with its expected value
const LINE_MAX = 300;
const NAME_MIN = 4; // a shorter test name would match unrelated lines
const PASSED = /^\s*(?:#|ok\b|\u2713|\u2714)/u;
const FAILED = /\b(?:AssertionError|Error:|error TS\d+|not ok|FAIL)|\u2717|\u2716/u;

/**
 * Finds the line of the diff that a reason for rejection refers to. `detail` is that reason, and names a file followed by a line
 * number or the line's text, as in `lib/parse.js:12` or `lib/parse.js: it.skip(...)`.
 */
export function excerptFromChange(detail: string, files: readonly FileDiff[]): Excerpt | null {
  const file = files
    .filter(({ path, from }) => mentionsPath(detail, path) || (from !== null && mentionsPath(detail, from)))
    .toSorted((a, b) => b.path.length - a.path.length)[0];
  if (file === undefined) return null;
  // The path is followed by a line `number`, by the line's text (`quotedText`), or by both. The text may end in an ellipsis.
  const at = detail.indexOf(file.path) + file.path.length;
  const rest = detail.slice(at).replace(/^:(?:\d+(?::\d+)?)?/, '');
  const number = Number(/^:(\d+)/.exec(detail.slice(at))?.[1] ?? Number.NaN);
  const quotedText = rest
    .replace(/^[\s:]+/, '')
    .replace(/(?:\.\.\.|\u2026)$/, '')
    .trim();
  for (const { rows } of file.hunks) {
    const lines: Line[] = rows.flatMap(({ before, after, same }): Line[] => {
      const text = (side: NonNullable<typeof before>): string => side.parts.map((part) => part.text).join('');
      if (same) return after === null ? [] : [{ number: after.number, text: text(after), mark: ' ' }];
      return [
        ...(before === null ? [] : [{ number: before.number, text: text(before), mark: '-' as const }]),
        ...(after === null ? [] : [{ number: after.number, text: text(after), mark: '+' as const }]),
      ];
    });
    const matches = ({ text, number: lineNumber }: Line): boolean =>
      lineNumber === number || (quotedText.length > 2 && isSimilarLine(text, quotedText));
    // Added lines first, because line numbers refer to the new file.
    const added = lines.findIndex((line) => line.mark === '+' && matches(line));
    const hit = added >= 0 ? added : lines.findIndex((line) => line.mark === '-' && matches(line));
    if (hit < 0) continue;
    const first = Math.max(0, hit - CONTEXT_LINES);
    return {
      at: `${file.path}:${lines[hit]!.number}`,
      printed: false,
      lines: lines.slice(first, hit + CONTEXT_LINES + 1).map((line, i) => ({
        text: line.text.slice(0, LINE_MAX),
        hit: first + i === hit,
        mark: line.mark,
      })),
    };
  }
  return null;
}

interface Line {
  readonly number: number;
  readonly text: string;
  readonly mark: '+' | '-' | ' ';
}

/** Whether `detail` contains the path by itself, and not as part of a longer path. */
function mentionsPath(detail: string, path: string): boolean {
  const at = detail.indexOf(path);
  return at >= 0 && !/[\w./-]/.test(detail[at - 1] ?? ' ') && !/[\w/-]/.test(detail[at + path.length] ?? ' ');
}

/**
 * Whether the line contains `quotedText`, or `quotedText` contains the line. The second case needs more than eight characters, so
 * that a short line cannot match by chance.
 */
function isSimilarLine(text: string, quotedText: string): boolean {
  const line = text.trim();
  return line !== '' && (line.includes(quotedText) || (quotedText.length > 8 && quotedText.includes(line) && line.length > 8));
}

/**
 * Finds the relevant lines in the output of a failed check. `failure` contains the output of the checks, and `details` are the
 * reasons for the rejection. The excerpt starts at a failed test that a reason names, or else at the first line that looks like a
 * failure.
 */
export function excerptFromOutput(details: readonly string[], failure: string): Excerpt | null {
  for (const { check, lines } of parseCheckOutputs(failure)) {
    // Extract the test's name from each reason, such as `parses dates` from `...: suite > parses dates (new)`.
    const tests = details.map((detail) =>
      detail
        .replace(/ \(new\)$/, '')
        .split(': ')
        .at(-1)!
        .split(' > ')
        .at(-1)!
        .trim(),
    );
    const findTestLine = (name: string): number =>
      name.length < NAME_MIN ? -1 : lines.findIndex((line) => line.includes(name) && !PASSED.test(line));
    const namedTestLine = tests.map(findTestLine).find((at) => at >= 0);
    const hit = namedTestLine ?? lines.findIndex((line) => FAILED.test(line));
    if (hit < 0) continue;
    return {
      at: `output of ${check}`,
      printed: true,
      lines: lines
        .slice(hit, hit + OUTPUT_LINES)
        .map((text, i) => ({ text: text.slice(0, LINE_MAX), hit: i === 0, mark: ' ' as const })),
    };
  }
  return null;
}

/** Extracts the output of each check from the failure text that the agent was given. */
function parseCheckOutputs(failure: string): { readonly check: string; readonly lines: readonly string[] }[] {
  const outputs = failure.matchAll(/^Output of `(.+)` \([^\n]*\):\n(`{3,})\n([\s\S]*?)\n\2$/gm);
  return [...outputs].map(([, check, , text]) => ({ check: check!, lines: text!.split('\n').map((line) => line.trimEnd()) }));
}
