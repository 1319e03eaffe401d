/**
 * Condenses coverage and trial results into the bounded lists and exact counts of `TestStrength`.
 */
import type { work } from '../../../contracts/index.ts';
import type { ChangedSource } from './hunks.ts';
import type { TrialResult } from './trial-outcome.ts';

/** A fault's result, or the reason why it has none. */
export type FaultOutcome =
  | { readonly result: TrialResult }
  | { readonly result: null; readonly why: string };

export type FileCoverage = ReadonlyMap<
  string,
  { readonly executable: ReadonlySet<number>; readonly ran: ReadonlySet<number> }
>;

const RANGES_MAX = 30;
const SURVIVORS_MAX = 20;
/**
 * Long paths shorten a list further, so that the three lists together stay small in a task's
 * record.
 */
const LIST_BYTES_MAX = 2500;
const REASONS_MAX = 2;

export function summarizeLines(
  files: readonly ChangedSource[],
  coverage: FileCoverage,
): work.LineCoverage {
  const counts = { total: 0, ran: 0 };
  const notRun: { path: string; from: number; to: number }[] = [];
  for (const { path, hunks } of files) {
    const file = coverage.get(path);
    if (file === undefined) continue;
    for (const { lines } of hunks) {
      let isInRange = false;
      for (const line of lines.filter((one) => file.executable.has(one))) {
        counts.total += 1;
        if (file.ran.has(line)) counts.ran += 1;
        else if (isInRange) notRun.at(-1)!.to = line;
        else notRun.push({ path, from: line, to: line });
        isInRange = !file.ran.has(line);
      }
    }
  }
  return { ...counts, notRun: bounded(notRun, RANGES_MAX) };
}

/** Whether coverage shows that some of these lines are executable and that none ran. */
export function neverRan(coverage: FileCoverage, path: string, lines: readonly number[]): boolean {
  const file = coverage.get(path);
  return (
    file !== undefined &&
    lines.some((line) => file.executable.has(line)) &&
    !lines.some((line) => file.ran.has(line))
  );
}

export function summarizeTrials<Place>(
  faults: readonly { readonly place: Place; readonly outcome: FaultOutcome }[],
): work.Trials<Place> {
  const places = (result: TrialResult): Place[] =>
    faults.flatMap(({ place, outcome }) => (outcome.result === result ? [place] : []));
  const survivors = places('survived');
  return {
    total: faults.length,
    caught: places('caught').length,
    survived: survivors.length,
    unbuildable: places('unbuildable').length,
    survivors: bounded(survivors, SURVIVORS_MAX),
  };
}

/** Returns the entries of `notMeasured` for the first few distinct reasons. */
export function notMeasured(
  what: 'lines' | 'hunks' | 'mutants',
  reasons: readonly string[],
): work.TestStrength['notMeasured'] {
  return [...new Set(reasons)].slice(0, REASONS_MAX).map((why) => ({ what, why }));
}

function bounded<Item>(items: readonly Item[], max: number): Item[] {
  let bytes = 0;
  return items.slice(0, max).filter((item) => {
    // A code unit outside ASCII takes at most three bytes in UTF-8.
    bytes += JSON.stringify(item).replaceAll(/[^ -~]/g, '...').length;
    return bytes <= LIST_BYTES_MAX;
  });
}
