/**
 * Lists the faults of a change, which are its reverted hunks and its mutants, and tries them in
 * order.
 */
import type { work } from '../../contracts/index.ts';
import {
  type ChangedSource,
  changedImportNames,
  type Hunk,
  hunkRange,
  revertCode,
} from '../core/strength/hunks.ts';
import { applyMutant, chooseMutants, type Mutant } from '../core/strength/mutants.ts';
import {
  type FileCoverage,
  neverRan,
  type FaultOutcome,
} from '../core/strength/strength-summary.ts';
import type { FaultRunner } from './fault-runner.ts';

interface Fault<Place> {
  readonly file: ChangedSource;
  readonly place: Place;
  /** Null until it has been tried. */
  outcome: FaultOutcome | null;
}

type HunkFault = Fault<work.LineRange> & { readonly hunk: Hunk };

export interface Faults {
  readonly hunks: readonly HunkFault[];
  readonly mutants: readonly (Fault<work.SurvivingMutant> & { readonly mutant: Mutant })[];
}

/** Returns the test files that are most likely to notice a fault in this file. */
type LikelyTests = (path: string) => readonly string[];

export function listFaults(files: readonly ChangedSource[]): Faults {
  return {
    hunks: files.flatMap((file) =>
      file.hunks.map((hunk) => ({ file, hunk, place: hunkRange(file.path, hunk), outcome: null })),
    ),
    mutants: chooseMutants(files).map((mutant) => {
      const { path, line, change } = mutant;
      return {
        file: files.find((file) => file.path === path)!,
        mutant,
        place: { path, line, change },
        outcome: null,
      };
    }),
  };
}

/**
 * Marks the faults in code that no test runs. A hunk that replaces code is still tried, since the
 * old code may have run.
 */
export function markUnreached({ hunks, mutants }: Faults, coverage: FileCoverage): void {
  for (const fault of hunks) {
    if (fault.hunk.isAddition && neverRan(coverage, fault.file.path, fault.hunk.lines)) {
      fault.outcome = { result: 'survived' };
    }
  }
  for (const fault of mutants) {
    if (neverRan(coverage, fault.file.path, [fault.mutant.line])) {
      fault.outcome = { result: 'survived' };
    }
  }
}

/**
 * Sets the outcome of the faults that have none. If it throws, it sets none. The hunks of the
 * `unloaded` files are tried even if they are marked as unreached. Returns those files in which one
 * is caught: their marks are wrong, and are replaced.
 */
export async function tryFaults(
  { hunks, mutants }: Faults,
  runner: FaultRunner,
  likely: LikelyTests,
  unloaded: ReadonlySet<string>,
): Promise<Set<string>> {
  const outcomes = new Map<Fault<unknown>, FaultOutcome>();
  const revert = (group: readonly HunkFault[], withImports: boolean): Promise<FaultOutcome> => {
    const files = [...new Set(group.map(({ file }) => file))];
    const edits = files.map((file) => {
      const own = group.flatMap((fault) => (fault.file === file ? [fault.hunk] : []));
      return { file, text: revertCode(file, withImports ? [...own, ...file.imports] : own) };
    });
    const tests = new Set(files.flatMap(({ path }) => likely(path)));
    return runner.try(
      edits,
      [...tests],
      new Set(files.flatMap((file) => [...changedImportNames(file)])),
    );
  };

  for (const fault of hunks) {
    if (fault.outcome !== null && !unloaded.has(fault.file.path)) continue;
    if (runner.isOutOfTime) break;
    const alone = await revert([fault], false);
    outcomes.set(
      fault,
      alone.result === 'unbuildable' && fault.file.imports.length > 0
        ? await revert([fault], true)
        : alone,
    );
  }

  // Hunks may only build together, such as a variable and its use. Try those of each file, and then
  // those of all files.
  const unbuildable = (): HunkFault[] =>
    hunks.filter((fault) => outcomes.get(fault)?.result === 'unbuildable');
  const revertTogether = async (group: readonly HunkFault[]): Promise<void> => {
    if (group.length < 2) return;
    const outcome = await revert(group, true);
    // In a larger group, a failing test does not show that each hunk matters.
    if (outcome.result !== 'caught' || group.length === 2) {
      for (const fault of group) outcomes.set(fault, outcome);
    }
  };
  for (const file of new Set(unbuildable().map((fault) => fault.file))) {
    await revertTogether(unbuildable().filter((fault) => fault.file === file));
  }
  if (new Set(unbuildable().map((fault) => fault.file)).size > 1) {
    await revertTogether(unbuildable());
  }

  const caught = hunks.filter((fault) => outcomes.get(fault)?.result === 'caught');
  const reached = new Set(caught.map(({ file }) => file.path).filter((path) => unloaded.has(path)));
  const isOpen = ({ outcome, file }: Fault<unknown>): boolean =>
    outcome === null || reached.has(file.path);
  for (const fault of mutants) {
    const { file, mutant } = fault;
    if (isOpen(fault)) {
      outcomes.set(
        fault,
        await runner.try([{ file, text: applyMutant(file.after!, mutant) }], likely(file.path)),
      );
    }
  }

  const replaced = await runner.findVoidOutcomes();
  for (const [fault, outcome] of outcomes) {
    if (isOpen(fault)) fault.outcome = replaced.get(outcome) ?? outcome;
  }
  return reached;
}
