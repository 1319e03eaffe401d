/**
 * Finds the hunks of either side that a conflict resolution may have lost. What a side added must still be in the result, in any
 * file, and what it removed must not return. The agent is asked about each, so a false alarm costs only one call.
 */
import { findEdits } from '../../verdict/strength/find-edits.ts';
import { type Line, statementAt, toLines, without } from './source-lines.ts';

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

export interface Hunk {
  readonly side: Side;
  readonly path: string;
  readonly added: readonly Line[];
  readonly removed: readonly Line[];
}

export interface Suspect extends Hunk {
  /** The added lines that the result lacks, and the removed lines that it has. */
  readonly missing: readonly Line[];
  readonly returned: readonly Line[];
}

export type ParsedFile = Pick<FileVersions, 'path' | 'keeps'> & Readonly<Record<Version | 'fork', readonly Line[]>>;

const OPPOSITE = { own: 'other', other: 'own' } as const;

const byPlace = ({ block, key }: Line): string => `${block}\0${key}`;

export function parseFile({ path, keeps, fork, ...texts }: FileVersions): ParsedFile {
  const base = toLines(path, texts.base);
  const edited = { own: toLines(path, texts.own), other: toLines(path, texts.other), result: toLines(path, texts.result) };
  return { path, keeps, base, ...edited, fork: fork === undefined ? base : toLines(path, fork) };
}

export function findSuspects(files: readonly ParsedFile[]): Suspect[] {
  const comparison = new Comparison(files);
  return (['other', 'own'] as const).flatMap((side) =>
    files.filter(({ keeps }) => keeps.includes(side)).flatMap((file) => comparison.suspects(file, side)),
  );
}

class Comparison {
  readonly #hunks: Readonly<Record<Side, readonly Hunk[]>>;
  /** The places at which the result has fewer lines than both diffs give. */
  readonly #absent: ReadonlySet<string>;
  /** The lines of the result that neither diff gives, because the agent wrote or moved them. */
  readonly #written: ReadonlySet<Line>;
  /** The written lines, also as a whole with the list that has them. */
  readonly #statements: readonly Line[];

  constructor(files: readonly ParsedFile[]) {
    const expected = files.flatMap(expectedLines);
    const result = files.flatMap((file) => file.result);
    const written = new Set(without(result, expected, byPlace));
    this.#hunks = { own: files.flatMap((file) => diff(file, 'own')), other: files.flatMap((file) => diff(file, 'other')) };
    this.#absent = new Set(without(expected, result, byPlace).map(byPlace));
    this.#written = written;
    this.#statements = files.flatMap(({ result: lines }) =>
      lines.flatMap((line, at) => {
        const statement = statementAt(lines, at);
        if (!statement.some((part) => written.has(part))) return [];
        const whole = { ...line, words: statement.flatMap(({ words }) => words) };
        return written.has(line) ? [line, whole] : whole;
      }),
    );
  }

  suspects(file: ParsedFile, side: Side): Suspect[] {
    // The other side neither adds nor removes what differs only because it leaves out a commit of the base.
    const start = side === 'own' ? file.base : file.fork;
    const gained = new Set(without(file[side], start, byPlace).map(byPlace));
    const lost = new Set(without(start, file[side], byPlace).map(byPlace));

    return this.#hunks[side]
      .filter(({ path }) => path === file.path)
      .map((hunk) => ({
        ...hunk,
        missing: hunk.added.filter((line) => gained.has(byPlace(line)) && !this.#isKept(hunk, line)),
        returned: hunk.removed.filter((line) =>
          lost.has(byPlace(line)) ? this.#hasReturned(file, hunk, line) : isOrderReverted(file, side, line),
        ),
      }))
      .filter(({ missing, returned }) => missing.length + returned.length > 0);
  }

  /** Whether the result has the line, as it is or with the edits of the opposite side. */
  #isKept(hunk: Hunk, line: Line): boolean {
    if (!this.#absent.has(byPlace(line))) return true;
    const opposite = this.#hunks[OPPOSITE[hunk.side]];
    const origin = findVersion(line, hunk, this.#hunks[hunk.side], 'removed');
    const contesting = origin && opposite.find(({ removed }) => removed.includes(origin));
    const rival = contesting && findVersion(origin, contesting, opposite, 'added');
    if (contesting && !rival && origin.key === line.key) return true;

    const needed = rival ? without(line.words, without(origin.words, rival.words)) : line.words;
    const unwanted = without(origin?.words ?? [], line.words);
    const hasMovedBack = ({ block }: Line): boolean => block === origin?.block && block !== line.block;
    const isVersion = (words: readonly string[], written: Line): boolean =>
      written.words.length <= 2 * words.length + (rival?.words.length ?? 0) &&
      (written.words[0] === words[0] || this.#written.has(written)) &&
      without(words, written.words).length === 0 &&
      without(unwanted, without(written.words, words)).length === unwanted.length &&
      !hasMovedBack(written);
    return [needed, withRenames(needed, opposite)].some((words) => this.#statements.some((written) => isVersion(words, written)));
  }

  /** Whether the result has a removed line as it was, or as the opposite side has edited or moved it. */
  #hasReturned({ result }: ParsedFile, hunk: Hunk, line: Line): boolean {
    if (findVersion(line, hunk, this.#hunks[hunk.side], 'added') !== undefined) {
      return result.some((other) => this.#written.has(other) && byPlace(other) === byPlace(line));
    }
    const opposite = this.#hunks[OPPOSITE[hunk.side]];
    const contesting = opposite.find(({ removed }) => removed.includes(line));
    const rival = contesting && findVersion(line, contesting, opposite, 'added');
    if (rival !== undefined && !this.#absent.has(byPlace(rival))) return true;
    return [...this.#written].some((other) => other.key === line.key && other.path === line.path);
  }
}

/** The lines that both diffs give together. What both sides add to a block, or remove from it, counts once. */
function expectedLines({ base, fork, own, other }: ParsedFile): Line[] {
  const minus = (lines: readonly Line[], taken: readonly Line[]): Line[] => without(lines, taken, byPlace);
  const added = minus(minus(own, base), minus(other, fork));
  const removed = minus(minus(base, own), minus(base, other));
  return [...minus(other, removed), ...added];
}

function diff(file: ParsedFile, side: Side): Hunk[] {
  const { path, base, [side]: lines } = file;
  const asText = (all: readonly Line[]): string => all.map((line) => `${byPlace(line).replaceAll('\n', '\t')}\n`).join('');
  return findEdits({ path, before: asText(base), after: asText(lines) }).map(({ oldStart, oldEnd, start, end }) => ({
    side,
    path,
    added: lines.slice(start, end),
    removed: base.slice(oldStart, oldEnd),
  }));
}

/** The line's counterpart in a side's diff: the most similar one of its hunk, or else a copy that has moved. */
function findVersion(line: Line, hunk: Hunk, all: readonly Hunk[], kind: 'added' | 'removed'): Line | undefined {
  const similarity = ({ words }: Line): number =>
    1 -
    Math.max(without(words, line.words).length, without(line.words, words).length) / Math.max(words.length, line.words.length);
  const [closest] = hunk[kind].filter((other) => similarity(other) >= 0.5).toSorted((a, b) => similarity(b) - similarity(a));
  return closest ?? all.flatMap((other) => other[kind]).find(({ key }) => key === line.key);
}

/** Applies each edit of the hunks that replaces one word of a line with another. */
function withRenames(words: readonly string[], hunks: readonly Hunk[]): string[] {
  const renames = new Map<string, string>();
  for (const { added, removed } of hunks.filter((hunk) => hunk.added.length === hunk.removed.length)) {
    for (const [at, { words: before }] of removed.entries()) {
      const after = added[at]!.words;
      const changed = [...before.keys()].filter((index) => before[index] !== after[index]);
      if (before.length === after.length && changed.length === 1) renames.set(before[changed[0]!]!, after[changed[0]!]!);
    }
  }
  return words.map((word) => renames.get(word) ?? word);
}

/** Whether a line that the side has moved within its block is between its earlier neighbours again. */
function isOrderReverted(file: ParsedFile, side: Side, line: Line): boolean {
  const surroundings = (lines: readonly Line[], at: number): string => [-1, 0, 1].map((step) => lines[at + step]?.key).join('\n');
  const earlier = surroundings(file.base, file.base.indexOf(line));
  const isIn = (lines: readonly Line[]): boolean =>
    lines.some((other, at) => other.key === line.key && surroundings(lines, at) === earlier);
  return file[side].some((other) => byPlace(other) === byPlace(line)) && !isIn(file[side]) && isIn(file.result);
}
