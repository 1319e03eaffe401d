/** What one side of a merge did to the lines of the base. */
import { findEdits } from '../../verdict/strength/find-edits.ts';
import { byPlace, type Line, without } from './source-lines.ts';

/** `own` is the change whose agent resolves the conflict. */
export type Side = 'own' | 'other';

export interface Hunk {
  readonly side: Side;
  readonly path: string;
  readonly added: readonly Line[];
  readonly removed: readonly Line[];
}

type File = Readonly<Record<Side | 'base', readonly Line[]>> & { readonly path: string };

export class SideDiff {
  readonly hunks: readonly Hunk[];
  /** The words that the side replaces in lines that it otherwise leaves as they are. */
  readonly renames: ReadonlyMap<string, string>;
  /** For each changed line, the opposite half of its hunk, and by key that of all hunks. */
  readonly #candidates = new Map<Line, readonly [readonly Line[], ReadonlyMap<string, Line>]>();

  constructor(files: readonly File[], side: Side) {
    this.hunks = files.flatMap((file) => findHunks(file, side));
    this.renames = new Map(this.hunks.flatMap(findRenames));
    for (const [kind, opposite] of [['added', 'removed'] as const, ['removed', 'added'] as const]) {
      const byKey = new Map(
        this.hunks.flatMap((hunk) => hunk[opposite]).map((line) => [line.key, line]),
      );
      for (const hunk of this.hunks) {
        for (const line of hunk[kind]) this.#candidates.set(line, [hunk[opposite], byKey]);
      }
    }
  }

  changes(line: Line): boolean {
    return this.#candidates.has(line);
  }

  /**
   * The other version of an added or removed line: the most similar one in its hunk, or else a copy
   * that has moved.
   */
  counterpart(line: Line): Line | undefined {
    const [inHunk = [], byKey] = this.#candidates.get(line) ?? [];
    const copy = inHunk.find(({ key }) => key === line.key);
    if (copy !== undefined) return copy;

    const similarity = ({ words }: Line): number => {
      const shared = words.length - without(words, line.words).length;
      const share = shared / Math.max(words.length, line.words.length);
      // A short line may gain or lose many words.
      return shared === Math.min(words.length, line.words.length) ? Math.max(share, 0.5) : share;
    };
    const [closest] = inHunk
      .filter((other) => similarity(other) >= 0.5)
      .toSorted((a, b) => similarity(b) - similarity(a));
    return closest ?? byKey?.get(line.key);
  }
}

function findHunks(file: File, side: Side): Hunk[] {
  const { path, base, [side]: lines } = file;
  const asText = (all: readonly Line[]): string =>
    all.map((line) => `${byPlace(line).replaceAll('\n', '\t')}\n`).join('');
  return findEdits({ path, before: asText(base), after: asText(lines) }).map(
    ({ oldStart, oldEnd, start, end }) => ({
      side,
      path,
      added: lines.slice(start, end),
      removed: base.slice(oldStart, oldEnd),
    }),
  );
}

function findRenames({ added, removed }: Hunk): (readonly [string, string])[] {
  if (added.length !== removed.length) return [];
  return removed.flatMap(({ words: before }, at) => {
    const after = added[at]!.words;
    const pairs = before
      .map((word, index) => [word, after[index]!] as const)
      .filter(([from, to]) => from !== to);
    return before.length === after.length && pairs.length === 1 ? pairs : [];
  });
}
