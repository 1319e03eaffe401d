/**
 * Quotes the lines of hidden tests that a failure's output points to, because a runner's message
 * often lacks the input.
 */
import { truncate } from '../../../../core/kernel/truncate.ts';
import { baseName } from './screening/file-roles.ts';

const CONTEXT_LINES_MAX = 8;
const LINE_CHARS_MAX = 200;
/** Follows a file's name in a stack trace: `:12`, or Python's `", line 12`. */
const LINE_NUMBER = /^(?::|", line )(\d+)/;

/**
 * Each line comes with those before it in its block, which usually prepare the input, and with the
 * rest of its statement.
 */
export function quoteFailingLines(
  output: string,
  files: readonly { readonly path: string; readonly text: string }[],
): string {
  const quotes = files.flatMap(({ path, text }) => {
    const lines = text.split(/\r?\n/);
    const mentions = output.split(baseName(path)).slice(1);
    const named = mentions
      .map((after) => Number(LINE_NUMBER.exec(after)?.[1]) - 1)
      .filter((at) => at in lines);
    const quoted = [...new Set(named.flatMap((at) => statementWithSetUp(lines, at)))].toSorted(
      (a, b) => a - b,
    );
    return quoted.length === 0
      ? []
      : [
          `${path}:`,
          ...quoted.map((at) => `${at + 1}  ${truncate(lines[at]!, LINE_CHARS_MAX, '...')}`),
        ];
  });
  return quotes.join('\n');
}

function statementWithSetUp(lines: readonly string[], at: number): number[] {
  const indent = (index: number): number => lines[index]?.search(/\S/) ?? -1;
  const isInBlock = (index: number): boolean => indent(index) < 0 || indent(index) >= indent(at);
  let from = at;
  let to = at;
  while (indent(at) > 0 && from > Math.max(0, at - CONTEXT_LINES_MAX) && isInBlock(from)) from -= 1;
  while (to < at + CONTEXT_LINES_MAX && indent(to + 1) > indent(at)) to += 1;
  return Array.from({ length: to - from + 1 }, (_, offset) => from + offset);
}
