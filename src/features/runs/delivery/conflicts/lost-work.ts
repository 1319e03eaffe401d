/**
 * Finds the hunks of either side that a conflict resolution may have lost. What a side added must
 * still be in the result, in any file, and what it removed must not return. The agent is asked
 * about each, so a false alarm costs only one call.
 */
import { type Hunk, type Side, SideDiff } from './side-diff.ts';
import { byPlace, type Line, statementAt, toLines, without } from './source-lines.ts';

export type Version = Side | 'base' | 'result';

/** A version is null where the file does not exist. */
export interface FileVersions extends Readonly<Record<Version, string | null>> {
  readonly path: string;
  /**
   * The sides whose work on this file must be kept. The other files only show where code has moved.
   */
  readonly keeps: readonly Side[];
  /**
   * Set if the base has commits that the other side leaves out: the file in the newest commit that
   * both have.
   */
  readonly fork?: string | null;
}

export interface Suspect extends Hunk {
  /** The added lines that the result lacks, and the removed lines that it has. */
  readonly missing: readonly Line[];
  readonly returned: readonly Line[];
}

export type ParsedFile = Pick<FileVersions, 'path' | 'keeps'> &
  Readonly<Record<Version | 'fork', readonly Line[]>>;

const OPPOSITE = { own: 'other', other: 'own' } as const;

export function parseFile({ path, keeps, fork, ...texts }: FileVersions): ParsedFile {
  const base = toLines(path, texts.base);
  const edited = {
    own: toLines(path, texts.own),
    other: toLines(path, texts.other),
    result: toLines(path, texts.result),
  };
  return { path, keeps, base, ...edited, fork: fork === undefined ? base : toLines(path, fork) };
}

export function findSuspects(files: readonly ParsedFile[]): Suspect[] {
  const comparison = new Comparison(files);
  return (['other', 'own'] as const).flatMap((side) =>
    files
      .filter(({ keeps }) => keeps.includes(side))
      .flatMap((file) => comparison.suspects(file, side)),
  );
}

class Comparison {
  readonly #diffs: Readonly<Record<Side, SideDiff>>;
  /** The places at which the result has fewer lines than both diffs give. */
  readonly #absent: ReadonlySet<string>;
  /**
   * By key, the lines of the result that neither diff gives, because the agent wrote or moved them.
   */
  readonly #written: ReadonlyMap<string, readonly Line[]>;
  /** The written lines, and each list that has one as a single line. */
  readonly #statements: readonly (Line & { readonly isList?: true })[];
  /** By key, the expected lines that the result lacks at their place. */
  readonly #absentCopies: ReadonlyMap<string, readonly Line[]>;

  constructor(files: readonly ParsedFile[]) {
    const expected = files.flatMap(expectedLines);
    const result = files.flatMap((file) => file.result);
    const written = new Set(without(result, expected, byPlace));
    const lists = files
      .flatMap((file) => file.result.map((_, at) => statementAt(file.result, at)))
      .filter((lines) => lines.length > 1 && lines.some((line) => written.has(line)))
      .map((lines) => ({
        ...lines[0]!,
        words: lines.flatMap(({ words }) => words),
        isList: true as const,
      }));

    this.#diffs = { own: new SideDiff(files, 'own'), other: new SideDiff(files, 'other') };
    const absent = without(expected, result, byPlace);
    this.#absent = new Set(absent.map(byPlace));
    this.#absentCopies = Map.groupBy(absent, ({ key }) => key);
    this.#written = Map.groupBy(written, ({ key }) => key);
    this.#statements = [...written, ...lists];
  }

  suspects(file: ParsedFile, side: Side): Suspect[] {
    // The other side neither adds nor removes what differs only because it leaves out a commit of
    // the base.
    const start = side === 'own' ? file.base : file.fork;
    const gained = new Set(without(file[side], start, byPlace).map(byPlace));
    const lost = new Set(without(start, file[side], byPlace).map(byPlace));
    const isMissing = (line: Line): boolean =>
      gained.has(byPlace(line)) && !this.#isKept(side, line);
    const hasReturned = (line: Line): boolean =>
      lost.has(byPlace(line)) ? this.#hasReturned(side, line) : isOrderReverted(file, side, line);

    return this.#diffs[side].hunks
      .filter(({ path }) => path === file.path)
      .map((hunk) => ({
        ...hunk,
        missing: hunk.added.filter(isMissing),
        returned: hunk.removed.filter(hasReturned),
      }))
      .filter(({ missing, returned }) => missing.length + returned.length > 0);
  }

  /**
   * Whether the result has an added line: as it is, or in a written line that also has the edits of
   * the opposite side.
   */
  #isKept(side: Side, line: Line): boolean {
    if (!this.#absent.has(byPlace(line))) return true;
    const opposite = this.#diffs[OPPOSITE[side]];
    const origin = this.#diffs[side].counterpart(line);
    const rival = origin && opposite.counterpart(origin);
    const isMovedAndDeleted =
      origin?.key === line.key && opposite.changes(origin) && rival === undefined;
    if (isMovedAndDeleted) return true;

    const needed = rival ? without(line.words, without(origin.words, rival.words)) : line.words;
    const unwanted = without(origin?.words ?? [], line.words);
    const renamed = needed.map((word) => opposite.renames.get(word) ?? word);
    const candidates = this.#statements.filter(({ words, block, isList }) => {
      const isUnrelated =
        words.length > 2 * needed.length + (rival?.words.length ?? 1) ||
        (isList && words[0] !== needed[0]);
      const hasMovedBack = block === origin?.block && block !== line.block;
      if (isUnrelated || hasMovedBack) return false;
      const kept = [needed, renamed].find((wanted) => without(wanted, words).length === 0);
      return kept !== undefined && !without(words, kept).some((word) => unwanted.includes(word));
    });

    // One written line cannot stand for the same line in two files.
    const files = new Set(this.#absentCopies.get(line.key)?.map(({ path }) => path));
    return candidates.length >= Math.max(1, files.size);
  }

  /**
   * Whether the result has a removed line: as it was, or, if it was deleted, as the opposite side
   * has edited or moved it.
   */
  #hasReturned(side: Side, line: Line): boolean {
    const copies = (this.#written.get(line.key) ?? []).filter(({ path }) => path === line.path);
    if (copies.some(({ block }) => block === line.block)) return true;

    const rival = this.#diffs[OPPOSITE[side]].counterpart(line);
    const keepsRival =
      rival !== undefined &&
      (rival.key === line.key
        ? !this.#absent.has(byPlace(rival))
        : this.#isKept(OPPOSITE[side], rival));
    return (copies.length > 0 || keepsRival) && this.#diffs[side].counterpart(line) === undefined;
  }
}

/**
 * The lines that both diffs give together. What both sides add to a block, or remove from it,
 * counts once.
 */
function expectedLines({ base, fork, own, other }: ParsedFile): Line[] {
  const minus = (lines: readonly Line[], taken: readonly Line[]): Line[] =>
    without(lines, taken, byPlace);
  const added = minus(minus(own, base), minus(other, fork));
  const removed = minus(minus(base, own), minus(base, other));
  return [...minus(other, removed), ...added];
}

/**
 * Whether a line that the side has moved within its block is between its earlier neighbours again.
 */
function isOrderReverted(file: ParsedFile, side: Side, line: Line): boolean {
  const surroundings = (lines: readonly Line[], at: number): string =>
    [-1, 0, 1].map((step) => lines[at + step]?.key).join('\n');
  const earlier = surroundings(file.base, file.base.indexOf(line));
  const isIn = (lines: readonly Line[]): boolean =>
    lines.some((other, at) => other.key === line.key && surroundings(lines, at) === earlier);
  return (
    file[side].some((other) => byPlace(other) === byPlace(line)) &&
    !isIn(file[side]) &&
    isIn(file.result)
  );
}
