/**
 * Turns a change's evidence into marks for its diff: the lines that no test ran, and the faults
 * that no test noticed.
 */
import type { work } from '../../features/runs/contracts/index.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';
import { assessedEvidence, taskContent } from '../../features/runs/verdict/evidence-display.ts';

/**
 * Each kind has a symbol, so that colour is never the only cue. A line with several marks shows the
 * first kind's symbol.
 */
export const MARK_KINDS = {
  'not-run': { symbol: '!', meaning: 'no test runs this line' },
  mutant: { symbol: '~', meaning: 'no test notices a fault in this line' },
  hunk: { symbol: '?', meaning: 'no test notices if this change is reverted' },
} as const;

export type MarkKind = keyof typeof MARK_KINDS;

export interface DiffMark extends work.LineRange {
  readonly kind: MarkKind;
  /** For a mutant, a sentence that says which fault survived. */
  readonly note?: string;
}

/** What a diff shows beside one line. */
export interface LineMark {
  readonly symbol: string;
  readonly meaning: string;
  readonly notes: readonly string[];
}

/**
 * The commit to show for an attempt. For the chosen one, it is what lands, with the reproduction
 * and derived files.
 */
export function shownCommit(task: work.TaskRecord, attempt: work.AttemptRecord): string | null {
  return attempt.outcome === task.state
    ? (taskContent(task)?.commit ?? attempt.change)
    : attempt.change;
}

export function diffMarks(evidence: work.TestStrength | undefined): DiffMark[] {
  const { lines, hunks, mutants } = evidence ?? {};
  return [
    ...(lines?.notRun ?? []).map((range): DiffMark => ({ ...range, kind: 'not-run' })),
    ...(mutants?.survivors ?? []).map(({ path, line, change }): DiffMark => {
      return {
        path,
        from: line,
        to: line,
        kind: 'mutant',
        note: `no test would notice if ${change}`,
      };
    }),
    ...(hunks?.survivors ?? []).map((range): DiffMark => ({ ...range, kind: 'hunk' })),
  ];
}

/**
 * The marks for the diff that `shownCommit` names. A task's evidence may have been measured on
 * another base than that commit has, before or after other tasks' changes. Its line numbers then do
 * not fit the files that those changed too, which are returned as `unmarked`.
 */
export function attemptMarks(
  tasks: readonly work.TaskRecord[],
  task: work.TaskRecord,
  attempt: work.AttemptRecord,
): { readonly marks: DiffMark[]; readonly unmarked: string[] } {
  const own = assessedEvidence(attempt);
  const isOwnCommit = shownCommit(task, attempt) === attempt.change;
  if (attempt.outcome !== task.state || (own !== undefined && isOwnCommit)) {
    return { marks: diffMarks(own), unmarked: [] };
  }
  if (own === undefined && !isOwnCommit) return { marks: diffMarks(task.evidence), unmarked: [] };
  const since = Math.min(
    ...task.attempts.filter(({ base }) => base === attempt.base).map(({ startedAt }) => startedAt),
  );
  const readyMeanwhile = tasks
    .flatMap((other) => (other === task ? [] : other.attempts))
    .filter(
      ({ outcome, endedAt }) =>
        outcome === READY && endedAt! >= since && endedAt! <= (attempt.endedAt ?? Infinity),
    );
  const hasMoved = ({ path }: DiffMark): boolean =>
    readyMeanwhile.some(
      ({ files, filesTotal }) =>
        filesTotal > files.length || files.some((file) => file.path === path),
    );
  const all = diffMarks(task.evidence);
  return {
    marks: all.filter((mark) => !hasMoved(mark)),
    unmarked: [...new Set(all.filter(hasMoved).map(({ path }) => path))],
  };
}

/**
 * Moves the marks of the `shifted` files, whose lines have other numbers in a diff of several
 * rounds, to `unmarked`.
 */
export function withoutShifted(
  { marks, unmarked }: ReturnType<typeof attemptMarks>,
  shifted: readonly string[] = [],
): ReturnType<typeof attemptMarks> {
  const lost = shifted.filter((path) => marks.some((mark) => mark.path === path));
  return {
    marks: marks.filter(({ path }) => !lost.includes(path)),
    unmarked: [...unmarked, ...lost],
  };
}

/**
 * The mark of an added line, given the marks of its file. For code that was only removed, `line` is
 * the line that now follows it, and only a reverted hunk applies.
 */
export function lineMark(
  marks: readonly DiffMark[],
  line: number,
  side: 'added' | 'removed',
): LineMark | undefined {
  const found = marks.filter(
    ({ kind, from, to }) => from <= line && line <= to && (side === 'added' || kind === 'hunk'),
  );
  if (found.length === 0) return undefined;
  const { kind } = found[0]!;
  // It goes without saying that no test notices a fault in a line that no test runs.
  return {
    ...MARK_KINDS[kind],
    notes: kind === 'not-run' ? [] : found.flatMap(({ note }) => note ?? []),
  };
}

/** One entry for each kind of mark in `shown`. */
export function markLegend(shown: readonly LineMark[]): Omit<LineMark, 'notes'>[] {
  return Object.values(MARK_KINDS).filter(({ symbol }) =>
    shown.some((mark) => mark.symbol === symbol),
  );
}
