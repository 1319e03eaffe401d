/**
 * Decides whether two changes that were combined in one file both still work, from the results of
 * their tests.
 */
import type { work } from '../../contracts/index.ts';
import { testCounts } from '../../verdict/core/landing-rule.ts';
import {
  baseName,
  isCiFile,
  isCode,
  isDocument,
  isManifest,
  isTestData,
} from '../../verdict/core/screening/file-roles.ts';
import { pairTests } from '../../verdict/core/test-names.ts';

/** One check's verdicts on the common base, on each side alone, and on their combination. */
export type SideVerdicts = Readonly<Record<'base' | 'own' | 'other' | 'result', work.CheckVerdict>>;

export interface LostTests {
  /** The tests that a side added or repaired, and that are not seen to pass on the result. */
  readonly own: readonly string[];
  readonly other: readonly string[];
  /** The number of passing tests that neither side had, which may be lost ones under a new name. */
  readonly unmatched: number;
}

/** Whether the file is read only by people, so that the checks suffice for a combination. */
export function isProse(path: string): boolean {
  return (
    (isDocument(path) || /^(?:NEWS|HISTORY|CONTRIBUTORS|THANKS|TODO)$/.test(baseName(path))) &&
    !isTestData(path)
  );
}

/**
 * Whether the file is source or a test. No test need read any other file, so none would notice a
 * key that it has twice.
 */
export function isJudgedByTests(path: string): boolean {
  return isCode(path) && !isTestData(path) && !isManifest(path) && !isCiFile(path);
}

/**
 * Returns null if the runner reports neither names nor counts. If both sides added a test of one
 * name, the result must report two: otherwise one shadows the other, as in Python.
 */
export function findLostTests({ base, own, other, result }: SideVerdicts): LostTests | null {
  if (result.tests === null) {
    const passed = (verdict: work.CheckVerdict): number => testCounts(verdict)?.passed ?? 0;
    const missing = passed(own) + passed(other) - passed(base) - passed(result);
    const unnamed = missing > 0 ? [`${missing} of the tests of ${result.check}`] : [];
    return testCounts(result) === null ? null : { own: unnamed, other: [], unmatched: 0 };
  }

  const lostBy = (side: work.CheckVerdict): string[] => {
    const gained = new Set(
      pairTests(base.tests, side.tests).map(
        ({ before, after }) => before?.state !== 'pass' && after?.name,
      ),
    );
    return pairTests(side.tests, result.tests).flatMap(({ before, after }) =>
      before?.state === 'pass' && gained.has(before.name) && after?.state !== 'pass'
        ? before.name
        : [],
    );
  };
  const added = pairTests(addedTests(base, own), addedTests(other, result));
  const shadowed = added.flatMap(({ before, after }) =>
    before !== null && after === null ? before.name : [],
  );
  return {
    own: [...new Set([...lostBy(own), ...shadowed])],
    other: lostBy(other),
    unmatched: added.filter(({ before }) => before === null).length,
  };
}

function addedTests(from: work.CheckVerdict, to: work.CheckVerdict): work.CheckVerdict['tests'] {
  const pairs = pairTests(from.tests, to.tests);
  return Object.fromEntries(
    pairs.flatMap(({ before, after }) =>
      before === null && after?.state === 'pass' ? [[after.name, 'pass']] : [],
    ),
  );
}
