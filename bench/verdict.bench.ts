/**
 * How well the verdict tells right from wrong patches that models wrote for real issues. It replays
 * the folder in SKEIN_VERDICT_SET (see verdict/patch-set.ts) through the `skein` on PATH. Results
 * are kept in SKEIN_VERDICT_RESULTS, by default the folder's `results`; remove them after changing
 * Skein. SKEIN_VERDICT_SPLIT=development leaves the held-out issues untouched.
 */
import { availableParallelism } from 'node:os';
import { join, resolve } from 'node:path';
import type { Measurement } from '../tools/bench/measurement.ts';
import { type Issue, readPatchSet } from './verdict/patch-set.ts';
import { Replay } from './verdict/replay.ts';
import { readReviews, type Reviews } from './verdict/reviews.ts';

/** The cost of the default measurements is timed on every sixth issue. */
const TIMED_EVERY = 6;
/** The ranking's criteria that say nothing about the task. */
const TIE_BREAKERS: ReadonlySet<string | undefined> = new Set(['hunks', 'mutants', 'order']);

interface Judged {
  readonly isRight: boolean;
  readonly differsOnlyInWording: boolean;
  readonly passesTests: boolean;
  /** Absent if Skein rejected the patch. */
  readonly label: string | undefined;
  readonly passesReproduction: boolean;
  /** Whether it is the candidate that Skein landed or held. */
  readonly isChosen: boolean;
  readonly isTied: boolean;
  readonly passesReview: boolean;
  readonly winsComparison: boolean;
  /**
   * Whether it lands with the default settings. Only right patches that pass the tests are tried.
   */
  readonly lands: boolean;
}

/** What became of a feature's upstream change, and of the same change without one requirement. */
interface Pair {
  readonly isCompleteHeld: boolean;
  readonly isGapNamed: boolean;
}

export default async function verdictBench(): Promise<readonly Measurement[]> {
  const {
    SKEIN_VERDICT_SET: set,
    SKEIN_VERDICT_SPLIT: split,
    SKEIN_VERDICT_RESULTS: kept,
  } = process.env;
  if (set === undefined) {
    throw new Error(
      'set SKEIN_VERDICT_SET to a folder of issues and patches: see bench/verdict/patch-set.ts',
    );
  }
  const results = resolve(kept ?? join(set, 'results'));
  const issues = readPatchSet(resolve(set)).filter(
    ({ isHeldOut }) => split !== 'development' || !isHeldOut,
  );
  const reviews = readReviews(issues, join(results, 'unanswered'));
  const judged = new Map<Issue, Judged[]>();
  const pairs: Pair[] = [];
  const waiting = issues.values();
  const worker = async (): Promise<void> => {
    for (const issue of waiting) {
      const replay = new Replay(issue, results);
      if (issue.patches.length > 0) judged.set(issue, await judge(issue, replay, reviews));
      if (issue.removed !== null) pairs.push(await judgeUpstream(issue.removed, replay));
    }
  };
  await Promise.all(Array.from({ length: availableParallelism() }, worker));
  const where = (holds: (issue: Issue) => boolean): Judged[][] =>
    [...judged].flatMap(([issue, own]) => (holds(issue) ? [own] : []));
  const heldOut = where(({ isHeldOut }) => isHeldOut);
  const withoutWording = heldOut.map((own) =>
    own.filter(({ differsOnlyInWording }) => !differsOnlyInWording),
  );
  const hasFeatures = issues.some(({ isFeature }) => isFeature);
  const labelFigures = (name: string, own: readonly Judged[][]): Measurement[] =>
    figures(name, own, false).slice(0, 2);
  return [
    ...(heldOut.length === 0 ? [] : figures('Held out', heldOut, true)),
    ...(withoutWording.flat().length === heldOut.flat().length
      ? []
      : labelFigures('Without those wrong only in a name or wording', withoutWording).slice(0, 1)),
    ...(hasFeatures
      ? labelFigures(
          'Bug fixes',
          where(({ isFeature }) => !isFeature),
        )
      : []),
    ...(hasFeatures
      ? labelFigures(
          'Features',
          where(({ isFeature }) => isFeature),
        )
      : []),
    ...(heldOut.length === judged.size
      ? []
      : figures(split === 'development' ? 'Development' : 'All', [...judged.values()], false)),
    ...reviewFigures([...judged.values()]),
    ...requirementFigures(pairs),
    await defaultCost(
      issues.filter(({ patches }) => patches.length > 0).filter((_, at) => at % TIMED_EVERY === 0),
      results,
    ),
  ];
}

async function judge(issue: Issue, replay: Replay, reviews: Reviews): Promise<Judged[]> {
  const task = await replay.withEvidence();
  const judged: Judged[] = [];
  for (const [at, patch] of issue.patches.entries()) {
    const attempt = task.attempts.find(({ agent }) => agent === `patch-${at}`)!;
    const { evidence, outcome } = attempt;
    // An exit code says nothing if the check already fails at the base. Skein's comparison by test
    // decides then.
    const passesTests =
      (await replay.testsAlone(patch)).exitCode === 0 ||
      (evidence !== undefined && (await replay.testsAlone(null)).exitCode !== 0);
    judged.push({
      isRight: patch.isRight,
      differsOnlyInWording: patch.differsOnlyInWording === true,
      passesTests,
      label: evidence?.label,
      passesReproduction: evidence?.reproduction?.status === 'passes',
      isChosen: outcome === 'landed' || outcome === 'held',
      isTied: TIE_BREAKERS.has(task.evidence?.candidates?.decidedBy?.[0]),
      passesReview: reviews.passed.has(patch),
      winsComparison: reviews.preferred.has(patch),
      lands: patch.isRight && passesTests && (await replay.alone(patch)).task.state === 'landed',
    });
  }
  return judged;
}

async function judgeUpstream(removed: RegExp, replay: Replay): Promise<Pair> {
  const complete = await replay.upstream('complete');
  const { state, evidence } = await replay.upstream('incomplete');
  const requirements = evidence?.reproduction?.requirements ?? [];
  return {
    isCompleteHeld: complete.state !== 'landed',
    isGapNamed:
      state === 'held' &&
      requirements.some(({ text, status }) => status === 'failing' && removed.test(text)),
  };
}

/** What a review adds to the reproduction, and a comparison to the ranking. */
function reviewFigures(issues: readonly (readonly Judged[])[]): Measurement[] {
  const passing = issues.flat().filter(({ passesTests }) => passesTests);
  const rightAndPassing = passing.filter(isRight);
  const passesBoth = (patch: Judged): boolean => isConfirmed(patch) && patch.passesReview;
  const rightInPairs = issues.filter(isMixed).flat().filter(isRight);
  const comparison = (name: string, right: readonly Judged[]): Measurement =>
    compared(
      `Comparison: ${name}`,
      counts(right, ({ winsComparison }) => winsComparison),
      "Skein's ranking",
      counts(right, ({ isChosen }) => isChosen),
    );

  return [
    compared(
      'With a review: accepted patches that are right',
      counts(passing.filter(passesBoth), isRight),
      'reproduction alone',
      counts(passing.filter(isConfirmed), isRight),
    ),
    compared(
      'With a review: right, passing patches that are accepted',
      counts(rightAndPassing, passesBoth),
      'reproduction alone',
      counts(rightAndPassing, isConfirmed),
    ),
    {
      ...comparison(
        'picks the right patch of a tie',
        rightInPairs.filter(({ isTied }) => isTied),
      ),
      target: { value: 75 },
    },
    comparison('picks the right patch of any pair', rightInPairs),
  ];
}

function requirementFigures(pairs: readonly Pair[]): Measurement[] {
  if (pairs.length === 0) return [];
  const [named, total] = counts(pairs, ({ isGapNamed }) => isGapNamed);
  const [held] = counts(pairs, ({ isCompleteHeld }) => isCompleteHeld);
  return [
    {
      name: `Incomplete features that are held with the missing requirement named (${named} of ${total})`,
      unit: '%',
      better: 'higher',
      samples: [percent(named, total)],
      target: { value: 80 },
    },
    {
      name: `Complete features that do not land (${held} of ${total})`,
      unit: '%',
      samples: [percent(held, total)],
      target: { value: 10 },
    },
  ];
}

function figures(
  split: string,
  issues: readonly (readonly Judged[])[],
  hasTargets: boolean,
): Measurement[] {
  const patches = issues.flat();
  const passing = patches.filter(({ passesTests }) => passesTests);
  const mixed = issues.filter(isMixed);
  // The tests alone take any passing patch, so each issue counts with the chance that this one is
  // right.
  const byChance = mixed.reduce((sum, issue) => {
    const choices = issue.filter(({ passesTests }) => passesTests);
    return sum + choices.filter(isRight).length / Math.max(1, choices.length);
  }, 0);
  const share = (name: string, ours: Counts, alone: Counts, target?: number): Measurement => ({
    ...compared(`${split}: ${name}`, ours, 'tests alone', alone),
    ...(target === undefined || !hasTargets ? {} : { target: { value: target } }),
  });
  const precision = counts(passing, isRight);
  const rightAndPassing = passing.filter(isRight);
  const recall = counts(rightAndPassing, () => true);
  return [
    share(
      'confirmed patches that are right',
      counts(patches.filter(isConfirmed), isRight),
      precision,
    ),
    share(
      'right, passing patches that are confirmed',
      counts(rightAndPassing, isConfirmed),
      recall,
    ),
    share(
      'best of N picks a right patch',
      counts(mixed, (issue) => issue.some((patch) => patch.isChosen && patch.isRight)),
      [byChance, mixed.length],
      80,
    ),
    share(
      'patches that pass the reproduction and are right',
      counts(
        patches.filter(({ passesReproduction }) => passesReproduction),
        isRight,
      ),
      precision,
    ),
    share(
      'right, passing patches that land by default',
      counts(rightAndPassing, ({ lands }) => lands),
      recall,
    ),
  ];
}

/** Runs one patch at a time, so that nothing else competes for the processor. */
async function defaultCost(issues: readonly Issue[], results: string): Promise<Measurement> {
  const samples: number[] = [];
  for (const issue of issues) {
    const replay = new Replay(issue, join(results, 'timed'));
    const patch = issue.patches.find((candidate) => candidate.isRight) ?? issue.patches[0]!;
    const on = await replay.alone(patch);
    const off = await replay.alone(patch, false);
    const check = await replay.testsAlone(patch);
    if (on.task.evidence !== undefined) {
      samples.push((on.cpuSeconds - off.cpuSeconds) / check.cpuSeconds);
    }
  }
  return {
    name: 'CPU time that the default measurements add',
    unit: 'runs of the checks',
    samples,
    target: { value: 2 },
  };
}

type Counts = readonly [count: number, of: number];

const isRight = (patch: Judged): boolean => patch.isRight;
const isConfirmed = ({ label }: Judged): boolean => label === 'confirmed';
const isMixed = (issue: readonly Judged[]): boolean => issue.some(isRight) && !issue.every(isRight);

function compared(
  name: string,
  [count, of]: Counts,
  baseline: string,
  [theirs, theirsOf]: Counts,
): Measurement {
  return {
    name: `${name} (${count} of ${of})`,
    unit: '%',
    better: 'higher',
    samples: [percent(count, of)],
    baseline: {
      name: `${baseline} (${Number(theirs.toFixed(1))} of ${theirsOf})`,
      samples: [percent(theirs, theirsOf)],
    },
  };
}

function counts<T>(items: readonly T[], holds: (item: T) => boolean): Counts {
  return [items.filter(holds).length, items.length];
}

function percent(count: number, of: number): number {
  return of === 0 ? 0 : Math.round((100 * count) / of);
}
