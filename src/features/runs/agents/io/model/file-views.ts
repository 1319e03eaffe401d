/**
 * What the tools `read` and `search` show of files. Whatever does not fit is named, with the way to
 * get it.
 */
import { createContext, Script } from 'node:vm';
import { truncateAfter } from '../../../../../core/kernel/truncate.ts';
import { ToolError } from './files.ts';
import { splitLines } from './text-edit.ts';

export const LINES_MAX = 400;
const MATCHES_MAX = 100;
const FEW_MATCHES = 5; // up to this many, context is shown without being asked for
const CONTEXT_LINES = 2;
const LINE_CHARS_MAX = 500;
const PATTERN_MS_MAX = 2_000; // per file

/** Shows as many whole lines as fit. A longer line is shown in parts, from `column` on. */
export function showLines(
  text: string,
  range: { from?: number; to?: number; column?: number },
  charsMax: number,
): string {
  // Models write 0 for the start, and 0 or -1 for the end.
  const from = Math.max(1, range.from ?? 1);
  const column = Math.max(1, range.column ?? 1);
  const to = range.to !== undefined && range.to > 0 ? range.to : Infinity;
  const lines = splitLines(text);
  if (from > Math.min(to, lines.length)) {
    throw new ToolError(`there are no such lines: the file has ${lines.length} lines`);
  }

  const first = lines[from - 1]!.slice(column - 1);
  let shown = `${from}\t${first.slice(0, charsMax)}`;
  if (first.length > charsMax) {
    return `${shown}\n[line ${from} of ${lines.length} continues: read with from: ${from}, column: ${column + charsMax}]`;
  }

  const wanted = Math.min(to, lines.length);
  let last = from;
  while (
    last < Math.min(wanted, from + LINES_MAX - 1) &&
    shown.length + lines[last]!.length < charsMax
  ) {
    shown += `\n${last + 1}\t${lines[last]}`;
    last += 1;
  }
  return `${shown}\n[lines ${from} to ${last} of ${lines.length}${last < wanted ? `: read on with from: ${last + 1}` : ''}]`;
}

export const isPartialView = (shown: string): boolean => / with from: .*\]$/m.test(shown);

/** Collects the lines that contain a text or match a pattern. */
export class Search {
  readonly #files: {
    readonly path: string;
    readonly lines: readonly string[];
    readonly hits: readonly number[];
  }[] = [];
  readonly #test: (lines: readonly string[]) => boolean[];
  #count = 0;

  constructor(wanted: string | RegExp) {
    // Only a script can be stopped in a pattern that backtracks without end.
    const script = new Script('lines.map((line) => wanted.test(line))');
    const context = createContext({ wanted });
    this.#test = (lines) =>
      typeof wanted === 'string'
        ? lines.map((line) => line.includes(wanted))
        : script.runInContext(Object.assign(context, { lines }), { timeout: PATTERN_MS_MAX });
  }

  /** Returns false once there are enough matches. */
  add(path: string, text: string): boolean {
    const lines = splitLines(text);
    const hits = this.#test(lines).flatMap((isHit, i) => (isHit ? i : []));
    if (hits.length > 0) {
      this.#files.push({ path, lines, hits: hits.slice(0, MATCHES_MAX - this.#count) });
    }
    this.#count += hits.length;
    return this.#count < MATCHES_MAX;
  }

  /** A match is `path:line: text`, and a line of context `line- text`. */
  format(context: number = this.#count <= FEW_MATCHES ? CONTEXT_LINES : 0): string {
    const shown = this.#files.flatMap(({ path, lines, hits }) => {
      const near = hits.flatMap((hit) =>
        Array.from({ length: 2 * context + 1 }, (_, i) => hit - context + i),
      );
      return [...new Set(near)]
        .filter((i) => lines[i] !== undefined)
        .map(
          (i) =>
            `${hits.includes(i) ? `${path}:${i + 1}:` : `${i + 1}-`} ${clip(context === 0 ? lines[i]!.trim() : lines[i]!)}`,
        );
    });
    return shown.join('\n') || 'no line contains it';
  }
}

function clip(line: string): string {
  return truncateAfter(line, LINE_CHARS_MAX, ` [${line.length - LINE_CHARS_MAX} more characters]`);
}
