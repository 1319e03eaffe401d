/** Compares the four versions of one file by counting their lines, block by block. The order and layout of lines do not count. */
import { allWords, type ChangedLine, count, findHunks, type Hunk, type Line, toLines, without } from './side-diff.ts';

/** `own` is the change whose agent resolves the conflict. */
export type Side = 'own' | 'other';
export type Version = Side | 'base' | 'result';

/** A version is null where the file does not exist. */
export interface FileVersions extends Readonly<Record<Version, string | null>> {
  readonly path: string;
  /** The sides whose work on this file must be kept. The other files only show where code has moved. */
  readonly keeps: readonly Side[];
  /** Set if the base has commits that the other side leaves out: the file in the newest commit that both have. */
  readonly fork?: string | null;
}

/** A line of the result for which the two diffs do not account, because the resolver wrote or moved it. */
export interface WrittenLine extends Line {
  readonly path: string;
  /** False if the file has this line anyway, and only its block or the name of that has changed. */
  readonly isNew: boolean;
  /** The words of the list that it is an item of. */
  readonly context: readonly string[];
}

type Counts = Readonly<Record<Version, ReadonlyMap<string, number>>>;

export const OPPOSITE = { own: 'other', other: 'own' } as const;
/** Stands for the start and the end of a file. */
const EDGE = '\0';
const OPENS_LIST = /^[^()]*[([{]$/;

export class MergedFile {
  readonly keeps: readonly Side[];
  readonly isGone: boolean;
  readonly lines: Readonly<Record<Version, readonly Line[]>>;
  readonly hunks: Readonly<Record<Side, readonly Hunk[]>>;
  readonly written: readonly WrittenLine[];
  readonly #inBlock: Counts;
  readonly #inFile: Counts;
  readonly #inFork: ReadonlySet<string>;
  readonly #flattened: Readonly<Record<Version, string>>;

  constructor({ path, keeps, fork, ...texts }: FileVersions) {
    const lines = byVersion((version) => toLines(texts[version]));
    this.keeps = keeps;
    this.isGone = texts.result === null;
    this.lines = lines;
    this.hunks = { own: findHunks(path, lines.base, lines.own), other: findHunks(path, lines.base, lines.other) };
    this.#inBlock = byVersion((version) => count(lines[version].map(idInBlock)));
    this.#inFile = byVersion((version) => count(lines[version].map(({ key }) => key)));
    this.#inFork = new Set((fork === undefined ? lines.base : toLines(fork)).map(({ key }) => key));
    this.#flattened = byVersion((version) => `${EDGE}${flatten(lines[version])}${EDGE}`);

    let context: readonly string[] = [];
    this.written = lines.result.flatMap((line, at) => {
      if (line.scope === '' && line.key !== '') context = statementWords(lines.result, at);
      if (line.key === '' || !isSurplus(this.#inBlock, idInBlock(line))) return [];
      return { ...line, path, isNew: isSurplus(this.#inFile, line.key), context };
    });
  }

  /** The side's added lines of which the result has too few copies. What both sides add to one block is needed once. */
  absentLines(side: Side): ChangedLine[] {
    const seen = new Map<string, number>();
    return this.hunks[side]
      .flatMap(({ added }) => added)
      .filter((line) => {
        const id = idInBlock(line);
        const copies = byVersion((version) => this.#inBlock[version].get(id) ?? 0);
        const lacking = copies[side] + Math.min(0, copies[OPPOSITE[side]] - copies.base) - copies.result;
        seen.set(id, (seen.get(id) ?? 0) + 1);
        return seen.get(id)! <= lacking && !this.#isIncluded(side, line);
      });
  }

  /** Whether a line of the base is from a commit that is left out. The other side lacks it, but did not remove it. */
  isLeftOut({ key }: Line): boolean {
    return !this.#inFork.has(key) && !this.#inFile.other.has(key);
  }

  /** Whether the other side has a line only because it lacks the commit that removed it. */
  predatesBase({ key }: Line): boolean {
    return this.#inFork.has(key) && !this.#inFile.base.has(key);
  }

  /** Whether the result has a removed line as it was. */
  isRestored(line: ChangedLine): boolean {
    return line.changed.length > 0 && isSurplus(this.#inBlock, idInBlock(line));
  }

  /** Whether the result has the base's text at the place of a hunk. This finds what counting cannot, such as a change of order. */
  isReverted(side: Side, { oldStart, oldEnd, added, removed }: Hunk): boolean {
    const addsOnly = added.some(({ changed }) => changed.length > 0) && removed.every(({ changed }) => changed.length === 0);
    if (addsOnly || removed.length === 0) return false;

    const { base } = this.lines;
    let start = oldStart - 1;
    let end = oldEnd;
    while (base[start]?.key === '') start -= 1;
    while (base[end]?.key === '') end += 1;
    const place = `${start < 0 ? EDGE : ''}${flatten(base.slice(Math.max(0, start), end + 1))}${end < base.length ? '' : EDGE}`;
    const copies = (version: Version): number => this.#flattened[version].split(place).length - 1;
    return copies('result') > copies(side) + Math.max(0, copies(OPPOSITE[side]) - copies('base'));
  }

  /** The lines of the result that the side does not have. */
  foreignLines(side: Side): Line[] {
    return this.lines.result.filter(({ key }) => this.#inFile.result.get(key)! > (this.#inFile[side].get(key) ?? 0));
  }

  /** The words that both sides remove by the same edit. A deletion is no such edit, because one side may have moved the lines. */
  wordsRemovedByBoth(): string[] {
    const describe = ({ oldStart, oldEnd, added }: Hunk): string => [oldStart, oldEnd, ...added.map(({ key }) => key)].join('\n');
    const others = new Set(this.hunks.other.map(describe));
    const shared = this.hunks.own.filter((hunk) => hunk.added.length > 0 && others.has(describe(hunk)));
    return shared.flatMap(({ removed }) => removed.flatMap(({ changed }) => changed));
  }

  /** Whether the opposite side replaces some of the lines that this hunk replaces. */
  isContested(side: Side, { oldStart, oldEnd }: Hunk): boolean {
    return this.hunks[OPPOSITE[side]].some((hunk) => Math.max(hunk.oldStart, oldStart) < Math.min(hunk.oldEnd, oldEnd));
  }

  /** Whether the opposite side has added a longer version of the line to its block, and the result keeps that. */
  #isIncluded(side: Side, line: ChangedLine): boolean {
    return this.lines.result.some((candidate, at) => {
      if (candidate.words[0] !== line.words[0] || candidate.scope !== line.scope || candidate.key === line.key) return false;
      const copies = (version: Version): number => this.#inBlock[version].get(idInBlock(candidate)) ?? 0;
      return copies(OPPOSITE[side]) > copies('base') && without(line.words, statementWords(this.lines.result, at)).length === 0;
    });
  }
}

function byVersion<T>(value: (version: Version) => T): Record<Version, T> {
  return { base: value('base'), own: value('own'), other: value('other'), result: value('result') };
}

function idInBlock({ scope, key }: Line): string {
  return `${scope}\0${key}`;
}

function isSurplus(counts: Counts, id: string): boolean {
  const { base, own, other, result } = byVersion((version) => counts[version].get(id) ?? 0);
  // If both sides remove a copy, it may be the same one.
  return result > (own < base && other < base ? Math.min(own, other) : own + other - base);
}

/** The words of a line, with those of the list that it opens, as in an import of several lines. */
function statementWords(lines: readonly Line[], at: number): readonly string[] {
  const { text, words } = lines[at]!;
  if (!OPENS_LIST.test(text)) return words;
  let end = at + 1;
  while (end < lines.length && (lines[end]!.text === '' || lines[end]!.text.search(/\S/) > text.search(/\S/))) end += 1;
  return allWords(lines.slice(at, end + 1));
}

function flatten(lines: readonly Line[]): string {
  return lines.map(({ text }) => text.replaceAll(/\s+|,$/g, '')).join('');
}
