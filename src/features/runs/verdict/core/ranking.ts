/**
 * Ranks the assessed changes of one task by their evidence. A *contender* is an attempt whose
 * change passed the checks and may still be chosen: a candidate, or a change that was sent back for
 * more evidence.
 */
import type { work } from '../../contracts/index.ts';
import { type Contender, isContender } from '../../core/records.ts';
import { assessedEvidence, isDiscredited } from './completion.ts';
import { allReviewReasons } from './review.ts';

const DIFFERENCES_MAX = 10;
const LABEL_RANK: Readonly<Record<work.EvidenceLabel, number>> = {
  confirmed: 0,
  verified: 1,
  unverified: 2,
};

/** Returns the contenders, best first. */
export function rankContenders({ attempts }: work.TaskRecord): Contender[] {
  const contenders = attempts.filter(isContender);
  const crossTests = crossTestsAmong(contenders);
  const keys = new Map(contenders.map((attempt) => [attempt, weaknesses(attempt, crossTests)]));
  return contenders.toSorted((a, b) => {
    const first = keys.get(a)!;
    const second = keys.get(b)!;
    return (
      first.map(([, value], at) => value - second[at]![1]).find((difference) => difference !== 0) ??
      0
    );
  });
}

/**
 * Describes the outcome of a round: the order of the candidates that passed the checks, and the
 * tests on which they differ.
 */
export function compareCandidates(task: work.TaskRecord, total: number): work.CandidateComparison {
  const ranked = rankContenders(task);
  const byTest = new Map<string, { passes: Set<number>; fails: Set<number> }>();
  const entry = (test: string): { passes: Set<number>; fails: Set<number> } =>
    byTest.get(test) ?? byTest.set(test, { passes: new Set(), fails: new Set() }).get(test)!;

  for (const { fence: attemptNumber, assessment } of ranked) {
    for (const test of assessment.measured?.reproduction?.failing ?? []) {
      entry(test).fails.add(attemptNumber);
      for (const other of ranked) {
        if (passesReproductionTest(other, test)) entry(test).passes.add(other.fence);
      }
    }
  }

  const crossTests = crossTestsAmong(ranked);
  for (const { codeOf, testsOf, failing } of crossTests) {
    for (const test of failing) {
      entry(test).fails.add(codeOf);
      entry(test).passes.add(testsOf);
    }
  }

  const differences = [...byTest].flatMap(([test, { passes, fails }]) =>
    passes.size === 0 ? [] : [{ test, passes: ascending(passes), fails: ascending(fails) }],
  );
  const unnamed = crossTests.reduce((sum, { failed, failing }) => sum + failed - failing.length, 0);
  return {
    total,
    ranked: ranked.map(({ fence: attemptNumber }) => attemptNumber),
    decidedBy: ranked.slice(1).map((worse, above) => {
      const better = weaknesses(ranked[above]!, crossTests);
      return weaknesses(worse, crossTests).find(([, value], at) => value !== better[at]![1])![0];
    }),
    differences: differences.slice(0, DIFFERENCES_MAX),
    differencesOmitted: Math.max(0, differences.length - DIFFERENCES_MAX) + unnamed,
  };
}

/** Returns what counts against a change, most important first. A lower value is better. */
function weaknesses(
  attempt: work.AttemptRecord,
  crossTests: readonly work.CrossTest[],
): [work.RankingCriterion, number][] {
  const assessment = attempt.assessment!;
  const { reproduction, hunks, mutants } = assessment.measured ?? {};
  const evidence = assessedEvidence(attempt);
  const passesNone =
    reproduction?.status === 'fails' &&
    reproduction.tests.every((test) => reproduction.failing.includes(test));
  return [
    ['screening', Number(isDiscredited(attempt, assessment))],
    ['dependencies', Number(assessment.untested !== undefined)],
    // Tests that do not load count as one failure, which must not beat a change that passes some of
    // them.
    ['reproduction', Number(passesNone)],
    ['reproduction', reproduction?.failed ?? 0],
    // The answer to a reviewer's objection replaces the change that got it.
    ['review', Number(attempt.reviewerTrial !== undefined)],
    // Count rivals rather than tests, so that writing many tests does not win.
    ['rival-tests', crossTests.filter(({ codeOf }) => codeOf === attempt.fence).length],
    ['label', LABEL_RANK[evidence?.label ?? 'unverified']],
    ['review', allReviewReasons(attempt, assessment).length],
    ['hunks', hunks?.survived ?? 0],
    ['mutants', mutants?.survived ?? 0],
    // On a tie, the latest answer to feedback wins, since it has the agent's last word. Among
    // candidates, the first one does.
    ['order', attempt.isCandidate === true ? attempt.fence : -attempt.fence],
  ];
}

function crossTestsAmong(contenders: readonly work.AttemptRecord[]): work.CrossTest[] {
  const attemptNumbers = new Set(contenders.map(({ fence: attemptNumber }) => attemptNumber));
  return contenders
    .flatMap(({ assessment }) => assessment!.crossTests)
    .filter(({ codeOf, testsOf }) => attemptNumbers.has(codeOf) && attemptNumbers.has(testsOf));
}

/**
 * False if that is unknown, because the list of the attempt's failing tests is incomplete or names
 * no test.
 */
function passesReproductionTest({ assessment }: work.AttemptRecord, test: string): boolean {
  const result = assessment!.measured?.reproduction;
  if (result?.status !== 'fails') return result?.status === 'passes';
  return (
    result.failed === result.failing.length &&
    !result.failing.includes(test) &&
    result.failing.every((name) => result.tests.includes(name))
  );
}

function ascending(numbers: ReadonlySet<number>): number[] {
  return [...numbers].toSorted((a, b) => a - b);
}
