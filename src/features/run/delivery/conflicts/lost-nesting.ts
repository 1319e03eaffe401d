/** Finds lines that a side moved into or out of a block by their indentation alone, and that a resolution has moved back. */
import type { FileVersions, Side } from './merged-file.ts';
import { alignLines, type Line, toLines } from './side-diff.ts';

/** The languages in which indentation decides what a line belongs to. */
const INDENTED = /\.(?:py[iwx]?|ya?ml|coffee|sass|styl|pug|haml|slim|nim|gd|elm|fsx?|hs|star|bzl)$/;

/** Stands for the top level. */
const TOP: Line = { text: '', words: [], key: '', scope: '' };

/** Returns each such line as the side wrote it. */
export function findLostNesting({ path, ...texts }: FileVersions, side: Side): string[] {
  if (!INDENTED.test(path) || texts.base === null) return [];
  const base = toLines(texts.base);
  const before = parents(path, base);
  const wanted = new Version(path, base, texts[side]);
  const result = new Version(path, base, texts.result);

  return base.flatMap((line) => {
    const oldParent = before.get(line);
    const parent = wanted.parentOf(line);
    // A block that the side added or removed is a change of words, which lost-work.ts finds.
    const isMoved = oldParent !== undefined && parent !== undefined && parent !== oldParent && wanted.has(oldParent);
    if (!isMoved || result.parentOf(line) !== oldParent) return [];
    return result.copiesUnder(parent, line) < wanted.copiesUnder(parent, line) ? wanted.textOf(line) : [];
  });
}

/** A later version of a file. Its methods take and return lines of the base. */
class Version {
  readonly #fromBase: ReadonlyMap<Line, Line>;
  readonly #toBase: ReadonlyMap<Line, Line>;
  readonly #parents: ReadonlyMap<Line, Line>;

  constructor(path: string, base: readonly Line[], text: string | null) {
    const lines = toLines(text);
    this.#fromBase = alignLines(path, base, lines).set(TOP, TOP);
    this.#toBase = new Map([...this.#fromBase].map(([old, line]) => [line, old]));
    this.#parents = parents(path, lines);
  }

  has(line: Line): boolean {
    return this.#fromBase.has(line);
  }

  textOf(line: Line): string {
    return this.#fromBase.get(line)!.text;
  }

  /** Undefined if the line is gone, or its block is new. */
  parentOf(line: Line): Line | undefined {
    const own = this.#fromBase.get(line);
    return own && this.#toBase.get(this.#parents.get(own)!);
  }

  /** The diff may pair a line with a copy that the other side added, while the line itself is in its place. */
  copiesUnder(parent: Line, line: Line): number {
    const key = this.#fromBase.get(line)!.key;
    return [...this.#parents].filter(([child, above]) => child.key === key && this.#toBase.get(above) === parent).length;
  }
}

/** Maps each line of code to the nearest one above it that is indented less. */
function parents(path: string, lines: readonly Line[]): Map<Line, Line> {
  // YAML's list items need no indentation of their own.
  const isYaml = /\.ya?ml$/.test(path);
  const depth = ({ text }: Line): number => text.search(/\S/) + (isYaml && /^\s*-(?:\s|$)/.test(text) ? 0.5 : 0);
  const found = new Map<Line, Line>();
  const open: Line[] = [];
  for (const line of lines.filter(({ key, text }) => key !== '' && !/^\s*#/.test(text))) {
    while (open.length > 0 && depth(open.at(-1)!) >= depth(line)) open.pop();
    found.set(line, open.at(-1) ?? TOP);
    open.push(line);
  }
  return found;
}
