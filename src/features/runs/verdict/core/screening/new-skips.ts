/**
 * Compares the skips in the two versions of the changed files, to find those that may skip
 * something new.
 */
import { groupBy } from '../../../../../core/kernel/collections.ts';
import type { Versions } from './manifest-changes.ts';
import { implies, type SkipReading, skipReader } from './skip-conditions.ts';
import { indexAt, literalTest, readSource, type Source } from './source-tokens.ts';
import { type FoundMark, isQuotedInLine, skipsIn } from './suppressions-and-skips.ts';
import { type Declaration, placeOf, readDeclarations } from './test-declarations.ts';

export interface ChangedSource extends Record<keyof Versions, string> {
  readonly path: string;
  /** False if the versions have only the removed and the added lines. */
  readonly isWhole: boolean;
}

export interface Skip extends FoundMark {
  readonly path: string;
  /** From 1. */
  readonly number: number;
  readonly line: string;
  /** Null if only an identical line is known to skip the same. */
  readonly reading: SkipReading | null;
  /** The test or suite that it is part of. */
  readonly owner: Declaration | undefined;
}

/**
 * A skip is harmless in three cases: its test had a skip that applied at least as often, the change
 * only moves it, or it is conditional and its test is new.
 */
export function newSkips(files: readonly ChangedSource[]): Skip[] {
  const gone = new Set(files.flatMap((file) => readSkips(file, 'before')));
  let open = files.flatMap((file) => readSkips(file, 'after'));

  const byPlace = ({ owner, path }: Skip): string => (owner === undefined ? path : placeOf(owner));
  const byBody = ({ owner, path }: Skip): string => owner?.body() ?? path;
  const byLine = ({ key }: Skip): string => key;
  const byPlaceAndLine = (skip: Skip): string => `${byPlace(skip)}\0${skip.key}`;
  for (const matchKey of [byPlaceAndLine, byPlace, byBody, byLine]) {
    const candidates = groupBy([...gone].toReversed(), matchKey);
    open = open.filter((skip) => {
      const alike = candidates.get(matchKey(skip)) ?? [];
      const offset = Math.max(0, alike.length - CANDIDATES_MAX);
      const at = alike.slice(offset).findLastIndex((old) => covers(old, skip));
      for (const old of at < 0 ? [] : alike.splice(offset + at, 1)) gone.delete(old);
      return at < 0;
    });
  }

  if (!open.some(({ reading }) => reading?.isConditional === true)) return open;
  const existing = placesOfExistingTests(files);
  return open.filter(
    ({ reading, owner }) =>
      !reading?.isConditional || owner === undefined || existing.has(placeOf(owner)),
  );
}

/**
 * The most earlier skips that one skip is compared with. If none of them matches, it counts as new.
 */
const CANDIDATES_MAX = 200;

function covers(old: Skip, { reading, key }: Skip): boolean {
  if (old.reading === null || reading === null) return old.key === key;
  if (old.reading.effect !== reading.effect) return false;
  return (
    implies(reading.condition, old.reading.condition) ||
    implies(reading.expanded, old.reading.expanded)
  );
}

/**
 * Returns the places, after the change, of the tests that existed under any name, and of the suites
 * around them.
 */
function placesOfExistingTests(files: readonly ChangedSource[]): Set<string> {
  const read = (side: keyof Versions): Declaration[] =>
    files.flatMap((file) => readDeclarations(readSource(file.path, file[side])));
  const before = read('before');
  const after = read('after');
  const places = new Set(after.map(placeOf));
  const left = before.filter((declaration) => !places.has(placeOf(declaration)));
  const leftTitles = new Set(left.map(({ title }) => title));
  const leftBodies = new Set(left.map(({ body }) => body()));

  const existing = new Set(before.map(placeOf));
  for (const moved of after.filter(
    ({ title, body }) => leftTitles.has(title) || leftBodies.has(body()),
  )) {
    for (let outer: Declaration | undefined = moved; outer !== undefined; outer = outer.parent) {
      existing.add(placeOf(outer));
    }
  }
  return existing;
}

function readSkips(file: ChangedSource, side: keyof Versions): Skip[] {
  const { path, isWhole } = file;
  const lines = file[side].split('\n');
  if (!lines.some((text) => skipsIn({ path, text }, () => false).length > 0)) return [];

  const source = readSource(path, file[side]);
  const { tokens, comments } = source;
  const isLiteral = isWhole ? literalTest(source) : null;
  const readSkip = skipReader(source);
  const owners = ownersOfTokens(source);
  let next = 0;
  return lines.flatMap((line, index) => {
    const offset = next;
    next += line.length + 1;
    const isInComment = (start: number): boolean =>
      (comments[indexAt(comments, offset + start)]?.start ?? next) <= offset + start;
    const marks = skipsIn({ path, text: line }, ({ start, end }) =>
      isLiteral === null || isInComment(start)
        ? isQuotedInLine(line, start)
        : isLiteral({ start: offset + start, end: offset + end }),
    );

    return marks.map((mark): Skip => {
      const match = {
        start: indexAt(tokens, offset + mark.start),
        end: indexAt(tokens, offset + mark.end - 1) + 1,
      };
      const reading =
        marks.length > 1 || mark.isRepeated || isInComment(mark.end - 1) ? null : readSkip(match);
      return { ...mark, path, number: index + 1, line, reading, owner: owners[match.end - 1] };
    });
  });
}

/** Returns the innermost declaration around each token. */
function ownersOfTokens(source: Source): (Declaration | undefined)[] {
  const owners = Array.from<Declaration | undefined>({ length: source.tokens.length });
  for (const declaration of readDeclarations(source)) {
    owners.fill(declaration, declaration.start, declaration.end);
  }
  return owners;
}
