/** Decides from a reproduction's results which of the task's requirements it shows. */
import type { work } from '../../contracts/index.ts';

/** The one requirement of a reproduction that has no list. */
export const WHOLE_TASK = 'the task';
const NO_SUCH_TEST = 'none of the tests listed for it ran';
const PASSED_BEFORE = 'its tests pass without the change too';

/** The reproduction's tests with the change, by name. */
export interface TestOutcomes {
  /** Those that fail without the change, or do not load, and pass with it. */
  readonly repaired: readonly string[];
  readonly failing: readonly string[];
  /** All that pass. */
  readonly passing: readonly string[];
  /** The repository's own tests that ran beside them and pass. A requirement may list one. */
  readonly existing?: readonly string[];
  /**
   * Set if the runner names no tests, or if they do not load, so that there is only one result for
   * all.
   */
  readonly whole: 'passes' | 'fails' | null;
}

export function requirementResults(
  listed: readonly work.Requirement[] | undefined,
  { repaired, failing, passing, existing = [], whole }: TestOutcomes,
): work.RequirementResult[] {
  if (listed === undefined) {
    const isFailing = whole === 'fails' || failing.length > 0;
    const tests = Math.max(1, (isFailing ? failing : repaired).length);
    return [{ text: WHOLE_TASK, status: isFailing ? 'failing' : 'shown', tests }];
  }

  const all = [...failing, ...passing].map((name) => ({ name, words: words(name) }));
  return listed.map(({ text, tests, untestable = '' }): work.RequirementResult => {
    if (tests.length === 0) return { text, status: 'left', tests: 0, why: untestable };
    if (whole !== null) {
      return { text, status: whole === 'passes' ? 'shown' : 'failing', tests: tests.length };
    }

    const matches = tests.map((test) => findTests(test, all));
    const own = new Set(matches.flat());
    const failed = failing.filter((name) => own.has(name)).length;
    if (failed > 0) return { text, status: 'failing', tests: failed };

    const absent = tests.find(
      (test, index) => matches[index]!.length === 0 && namesOfTest(test, existing).length === 0,
    );
    if (absent !== undefined) {
      return {
        text,
        status: 'left',
        tests: own.size,
        why: own.size === 0 ? NO_SUCH_TEST : `its test "${absent}" did not run`,
        hasUnrunTest: true,
      };
    }
    if (!repaired.some((name) => own.has(name))) {
      return { text, status: 'left', tests: own.size, why: PASSED_BEFORE };
    }
    return { text, status: 'shown', tests: own.size };
  });
}

/** The results if no test was run. */
export function untestedRequirements(
  listed: readonly work.Requirement[],
): work.RequirementResult[] {
  return listed.map(({ text, untestable = NO_SUCH_TEST }) => ({
    text,
    status: 'left',
    tests: 0,
    why: untestable,
  }));
}

/**
 * Returns the names that are this test, which another runner or command may report with its file,
 * suite or parameters.
 */
export function namesOfTest(test: string, names: readonly string[]): string[] {
  return findTests(
    test,
    names.map((name) => ({ name, words: words(name) })),
  );
}

/** Names that end like the test take precedence, so that `adds` is not also `adds zero`. */
function findTests(
  test: string,
  all: readonly { readonly name: string; readonly words: string }[],
): string[] {
  const wanted = words(test);
  const ending = all.filter((each) => each.words.endsWith(wanted));
  return (ending.length > 0 ? ending : all.filter((each) => each.words.includes(wanted))).map(
    ({ name }) => name,
  );
}

/**
 * Runners differ in their separators, and Go replaces spaces. A name without letters or digits is
 * compared as it is.
 */
function words(name: string): string {
  return ` ${(name.match(/[\p{L}\p{N}]+/gu) ?? [name]).join(' ')} `;
}
