/**
 * Finds the work that a conflict resolution loses, by comparing it with the diffs of both sides. What a side added must still be
 * in the result, in any file, and what it removed must not return.
 *
 * A line that the result lacks survives if the lines that the resolver wrote have the words that it added. So two edits of one
 * line, merged import lists and moved code are no loss.
 */
import { findLostNesting } from './lost-nesting.ts';
import { type FileVersions, MergedFile, OPPOSITE, type Side, type Version, type WrittenLine } from './merged-file.ts';
import { allWords, type ChangedLine, type Hunk, type Line, similarity, splitWords, without } from './side-diff.ts';

export interface Loss {
  readonly side: Side;
  readonly path: string;
  /** The lines of one hunk, as in a diff: `+` for those that are missing, and `-` for those that have returned. */
  readonly lines: readonly string[];
}

interface AbsentLine {
  readonly file: MergedFile;
  readonly line: ChangedLine;
}

/** Sequence numbers with their names, timestamps, hashes and UUIDs. */
const NUMBER = /\b(?=[a-f-]*\d)[\da-f]+(?:-[\da-f]+)*\w*|\d+/gi;

export function findLostWork(versions: readonly FileVersions[]): Loss[] {
  const files = versions.map((file) => new MergedFile(file));
  const sides = { other: new SideWork(files, 'other'), own: new SideWork(files, 'own') };
  return (['other', 'own'] as const).flatMap((side) => {
    const returned = sides[side].returnedLines().map((line) => ({ ...line, text: `-${line.text}` }));
    const missing = sides[side].missingLines(sides[OPPOSITE[side]]).map((line) => ({ ...line, text: `+${line.text}` }));
    const byHunk = Map.groupBy([...returned, ...missing], ({ hunk }) => hunk);
    const lostWords = [...byHunk].map(([{ path }, lines]) => ({ side, path, lines: lines.map(({ text }) => text) }));

    const lostNesting = versions
      .filter(({ keeps }) => keeps.includes(side))
      .map((file) => ({ side, path: file.path, lines: findLostNesting(file, side).map((text) => `+${text}`) }))
      .filter(({ lines }) => lines.length > 0);
    return [...lostWords, ...lostNesting];
  });
}

/** Looks for the work of one side in all files of the result. */
class SideWork {
  readonly #files: readonly MergedFile[];
  readonly #side: Side;
  readonly #oppositeHunks: readonly Hunk[];
  readonly #oppositeWords: Readonly<Record<'added' | 'removed', ReadonlySet<string>>>;
  readonly #written: readonly WrittenLine[];
  /** The written lines that are a version of one line of this side, with that line. */
  readonly #versions = new Map<WrittenLine, ChangedLine>();
  readonly #unmatched: readonly AbsentLine[];

  constructor(files: readonly MergedFile[], side: Side) {
    const hunks = files.flatMap((file) => file.hunks[OPPOSITE[side]]);
    const words = (kind: 'added' | 'removed'): Set<string> => new Set(hunks.flatMap((hunk) => changedWords(hunk[kind])));
    this.#files = files;
    this.#side = side;
    this.#oppositeHunks = hunks;
    this.#oppositeWords = { added: words('added'), removed: words('removed') };
    this.#written = files.flatMap(({ written }) => written);
    this.#unmatched = this.#matchLines(files.flatMap((file) => file.absentLines(side).map((line) => ({ file, line }))));
  }

  missingLines(opposite: SideWork): ChangedLine[] {
    // The words that the resolver wrote, apart from those that a line of either side accounts for.
    const spare = new Map(
      this.#written
        .filter(({ isNew }) => isNew)
        .map((written) => {
          const own = this.#versions.get(written)?.words ?? [];
          const others = without(opposite.#versions.get(written)?.words ?? [], own);
          return [written, without(written.words, [...own, ...others])];
        }),
    );
    return this.#unmatched
      .filter(({ file, line }) => !this.#isSeparated(file, line) && !takeWords(spare, line))
      .filter(({ file, line }) => {
        const isAdapted = (written: WrittenLine): boolean => {
          // Taking the opposite side's number or name is no choice of a new one.
          const taken = opposite.#versions.get(written)?.changed ?? [];
          const isChosen = taken.length === 0 || without(written.words, [...line.words, ...taken]).length > 0;
          return (isChosen && this.#hasNewName(file, line, written)) || this.#followsOpposite(line, written);
        };
        const adapted = this.#written.find((written) => written.isNew && !this.#versions.has(written) && isAdapted(written));
        if (adapted !== undefined) this.#versions.set(adapted, line);
        return adapted === undefined && file.keeps.includes(this.#side);
      })
      .map(({ line }) => line);
  }

  returnedLines(): ChangedLine[] {
    const foreign = this.#files.flatMap((file) => file.foreignLines(this.#side));
    const surplus = this.#surplusWords();
    const oppositeKeys = (kind: 'added' | 'removed'): Set<string> =>
      new Set(this.#oppositeHunks.flatMap((hunk) => hunk[kind].map(({ key }) => key)));
    const addedByOpposite = oppositeKeys('added');
    const removedByOpposite = oppositeKeys('removed');

    // The removed words may be back in another version of their line, which the opposite side has edited or moved.
    const hasReturned = (line: ChangedLine): boolean => {
      const removed = significant(line.changed);
      const isBackIn = (words: readonly string[]): boolean => {
        const lacking = without(line.words, words);
        const back = without(removed, lacking);
        const isExplained = without(lacking, line.changed).every((word) => this.#oppositeWords.removed.has(word));
        const isSameLine = 2 * lacking.length <= line.words.length && isExplained;
        return isSameLine && back.length > 0 && back.every((word) => surplus.has(word));
      };
      // If the opposite side has left the line alone, its new lines are no versions of it, and neither is a much longer line.
      const mayBeVersion = ({ key, words }: Line): boolean =>
        removedByOpposite.has(line.key) || (!addedByOpposite.has(key) && words.length < 2 * line.words.length);
      return removed.some((word) => surplus.has(word)) && foreign.some((each) => mayBeVersion(each) && isBackIn(each.words));
    };
    return this.#files
      .filter(({ keeps }) => keeps.includes(this.#side))
      .flatMap((file) =>
        file.hunks[this.#side].flatMap((hunk) => {
          const returned = hunk.removed.filter((line) => file.isRestored(line) || hasReturned(line));
          const lines = returned.length === 0 && file.isReverted(this.#side, hunk) ? hunk.removed : returned;
          return this.#side === 'own' ? lines : lines.filter((line) => !file.isLeftOut(line));
        }),
      );
  }

  /** Pairs each absent line with a copy, or else with the closest line that has its new words. Returns the others. */
  #matchLines(absent: readonly AbsentLine[]): AbsentLine[] {
    const copies = Map.groupBy(this.#written, ({ key }) => key);
    // If several files lack one line, its copy is most likely that of a file which is gone.
    for (const { line } of absent.toSorted((a, b) => Number(b.file.isGone) - Number(a.file.isGone))) {
      const copy = copies.get(line.key)?.pop();
      if (copy !== undefined) this.#versions.set(copy, line);
    }
    const copied = new Set(this.#versions.values());
    const edited = absent.filter(({ line }) => !copied.has(line));

    const candidates = this.#written.filter((written) => !this.#versions.has(written));
    const pairs = edited.flatMap(({ line }) => {
      const needed = significant(line.changed);
      return candidates
        .filter(({ words }) => words.includes(needed[0] ?? line.words[0]!) && without(needed, words).length === 0)
        .filter(({ words }) => 2 * without(line.words, words).length <= line.words.length)
        .map((written) => ({ line, written, score: Number(written.scope === line.scope) + similarity(line, written) }));
    });
    const matched = new Set<ChangedLine>();
    for (const { line, written } of pairs.toSorted((a, b) => b.score - a.score)) {
      if (matched.has(line) || this.#versions.has(written)) continue;
      this.#versions.set(written, line);
      matched.add(line);
    }
    return edited.filter(({ line }) => !matched.has(line) && line.changed.length > 0);
  }

  /** An edit of a left-out commit's line has to do without that line, so only some of its words may still fit. */
  #isSeparated(file: MergedFile, line: ChangedLine): boolean {
    if (this.#side === 'other') return file.predatesBase(line);
    const isKept = (word: string): boolean => file.written.some(({ words }) => words.includes(word));
    return line.hunk.removed.some((edited) => file.isLeftOut(edited)) && significant(line.changed).some(isKept);
  }

  /** Whether `written` is the line with another number, or with another name in place of one that the opposite side has taken. */
  #hasNewName(file: MergedFile, line: ChangedLine, written: WrittenLine): boolean {
    const { path } = line.hunk;
    if (this.#side === 'other') return file.isContested('other', line.hunk) && isRenumbered(line.text, written.text);
    if (isRenumbered(line.text, written.text)) return true;
    if (path !== written.path && line.words[0] === written.words[0] && isRenumbered(path, written.path)) return true;

    const isNewLine = line.changed.length === line.words.length;
    return isNewLine && replacedWords(line, written)?.every((word) => this.#oppositeWords.added.has(word)) === true;
  }

  /** Whether `written` is the line with an edit of the opposite side: a rename, or an edit of the line that this side has moved. */
  #followsOpposite(line: ChangedLine, written: WrittenLine): boolean {
    const lacking = without(line.words, written.words);
    if (!lacking.every((word) => this.#oppositeWords.removed.has(word))) return false;

    const gained = without(written.words, line.words);
    const isEdited = ({ key, changed }: ChangedLine): boolean => key === line.key && without(lacking, changed).length === 0;
    const renames = (word: string, { added, removed }: Hunk): boolean =>
      changedWords(removed).includes(word) && changedWords(added).some((name) => gained.includes(name));
    if (similarity(line, written) >= 0.5 && this.#oppositeHunks.some(({ removed }) => removed.some(isEdited))) return true;
    return replacedWords(line, written)?.every((word) => this.#oppositeHunks.some((hunk) => renames(word, hunk))) === true;
  }

  /** The words of which the result has more copies than both sides' edits give. */
  #surplusWords(): Set<string> {
    const words = (version: Version): string[] => this.#files.flatMap(({ lines }) => allWords(lines[version]));
    const removedTwice = this.#files.flatMap((file) => file.wordsRemovedByBoth());
    return new Set(without([...words('result'), ...words('base')], [...words('own'), ...words('other'), ...removedTwice]));
  }
}

/**
 * Takes the words that a line added from `spare`, for a line that was split or joined with another. A line that becomes an item
 * of a list shares the words of that list.
 */
function takeWords(spare: Map<WrittenLine, string[]>, line: ChangedLine): boolean {
  const taken = new Map<WrittenLine, string[]>();
  let needed = significant(line.changed);
  for (const [written, words] of spare) {
    if (!needed.some((word) => words.includes(word))) continue;
    taken.set(written, without(words, needed));
    needed = without(needed, words);
  }

  const shared = [...taken.keys()].flatMap(({ words, context }) => [...words, ...context]);
  const isNewLine = line.changed.length === line.words.length;
  const isFound = needed.length === 0 || (isNewLine && needed.every((word) => shared.includes(word)));
  if (isFound) for (const [written, words] of taken) spare.set(written, words);
  return isFound;
}

/** Returns the words of `line` for which `written` has others, or null if it is no such version of the line. */
function replacedWords(line: ChangedLine, written: WrittenLine): string[] | null {
  const lacking = without(line.words, written.words);
  const gained = without(written.words, line.words);
  const isSimilar = 2 * lacking.length <= line.words.length || gained.length === lacking.length;
  return isSimilar && gained.length > 0 ? lacking : null;
}

function isRenumbered(text: string, other: string): boolean {
  const [first, second] = [text, other].map((version) => splitWords(version.replaceAll(NUMBER, '0')).join(' '));
  return first === second;
}

function changedWords(lines: readonly ChangedLine[]): string[] {
  return lines.flatMap(({ changed }) => changed);
}

/** Operators decide only where a line changes no name or number. */
function significant(words: readonly string[]): readonly string[] {
  const names = words.filter((word) => /[\p{L}\p{N}]/u.test(word));
  return names.length > 0 ? names : words;
}
