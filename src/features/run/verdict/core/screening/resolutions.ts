/**
 * Analyses how the merge conflicts in a text file were resolved, by comparing the result with the text that had the conflict
 * markers.
 */

export type Side = 'ours' | 'theirs';

/** How many lines around a conflict are used to find its place in the resolved text. */
const CONTEXT_LINES = 2;
const EDGE = '\0'; // sentinel line for the start and the end of a file

/**
 * A piece of the file. It is either one conflict, with the lines of each side, or a single line outside any conflict. For a
 * single line, `ours` and `theirs` are the same array, so `ours !== theirs` identifies a conflict.
 */
type Part = Readonly<Record<Side, string[]>>;

/** A file with conflict markers. `labels` are the texts that follow the opening and the closing marker. */
export class ConflictedText {
  readonly #parts: Part[] = [];
  readonly #labels: Readonly<Record<Side, string>>;

  constructor(text: string, labels: Readonly<Record<Side, string>>) {
    this.#labels = labels;
    let side: Side | null = null;
    for (const line of [EDGE, ...significantLines(text), EDGE]) {
      if (side === null && line.startsWith(`<<<<<<< ${labels.ours}`)) {
        this.#parts.push({ ours: [], theirs: [] });
        side = 'ours';
      } else if (side === 'ours' && line === '=======') side = 'theirs';
      else if (side === 'theirs' && line.startsWith(`>>>>>>> ${labels.theirs}`)) side = null;
      else if (side !== null) this.#parts.at(-1)![side].push(line);
      else {
        const both = [line];
        this.#parts.push({ ours: both, theirs: both });
      }
    }
  }

  get hasConflicts(): boolean {
    return this.#parts.some(({ ours, theirs }) => ours !== theirs);
  }

  /**
   * Whether `result` still has a conflict marker. A marker with one of the labels always counts. A bare `=======` may also
   * underline a heading, so unlabelled markers count only if `result` has more of them than the file's own content had.
   */
  hasMarkers(result: string): boolean {
    const lines = significantLines(result);
    const { ours, theirs } = this.#labels;
    if (lines.some((line) => line.includes(`<<<<<<< ${ours}`) || line.includes(`>>>>>>> ${theirs}`))) return true;
    const contentLines = this.#parts.flatMap((part) => (part.ours === part.theirs ? part.ours : [...part.ours, ...part.theirs]));
    const count = (all: readonly string[]): number => all.filter((line) => /^(?:<{7}|={7}|>{7})(?: |$)/.test(line)).length;
    return this.hasConflicts && count(lines) > count(contentLines);
  }

  /** Whether `result` is this text with every conflict resolved in favour of `side`. */
  isResolvedAs(result: string, side: Side): boolean {
    return joined(this.#parts.flatMap((part) => part[side])) === joined([EDGE, ...significantLines(result), EDGE]);
  }

  /**
   * Detects a conflict that was resolved by taking one side verbatim and discarding the other side's edits. Returns the side that
   * `result` took in the first such conflict, or null if there is none.
   */
  onlySide(result: string): Side | null {
    const resultText = joined([EDGE, ...significantLines(result), EDGE]);
    const leadingSharedLines = (parts: readonly Part[]): string[] => {
      const end = parts.findIndex(({ ours, theirs }) => ours !== theirs);
      return (end < 0 ? parts : parts.slice(0, end)).flatMap(({ ours }) => ours);
    };

    for (const [at, part] of this.#parts.entries()) {
      if (part.ours === part.theirs) continue;
      const before = leadingSharedLines(this.#parts.slice(Math.max(0, at - CONTEXT_LINES), at).toReversed()).toReversed();
      const after = leadingSharedLines(this.#parts.slice(at + 1, at + 1 + CONTEXT_LINES));
      for (const [side, other] of [['ours', part.theirs] as const, ['theirs', part.ours] as const]) {
        const kept = new Set(part[side]);
        // If this side already contains the other side's lines, then taking it discards nothing.
        const includesOther = other.length > 0 ? other.every((line) => kept.has(line)) : kept.size === 0;
        if (!includesOther && resultText.includes(joined([...before, ...part[side], ...after]))) return side;
      }
    }
    return null;
  }
}

/** Splits text into trimmed, non-blank lines, so that indentation and blank lines are not compared. */
function significantLines(text: string): string[] {
  return text.split('\n').flatMap((line) => line.trim() || []);
}

function joined(lines: readonly string[]): string {
  return `\n${lines.join('\n')}\n`;
}
