/**
 * What a reviewer finds in published patches that pass their old tests and a blind reproduction. It
 * needs no labels, and replays the folder in SKEIN_REVIEW_SET through the `skein` on PATH. That has
 * a folder for each issue, with `tree/`, `task.txt` and `check` as in verdict/patch-set.ts,
 * `patches/NAME.diff` and `upstream.diff`. Remove its `results/` after changing Skein.
 *
 * A missing recording waits for a model in `results/unanswered/` (see review/recording.ts). That
 * needs runs without the sandbox.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Measurement } from '../tools/bench/measurement.ts';
import { ReviewCase, type ReviewedTask } from './review/review-case.ts';

interface Reviewed {
  readonly isUpstream: boolean;
  readonly task: ReviewedTask;
  /**
   * For each test file that shows an objection to a model's patch: whether upstream's fix passes
   * it.
   */
  readonly upstreamPasses: readonly boolean[];
}

export default async function reviewBench(): Promise<readonly Measurement[]> {
  if (process.env.SKEIN_REVIEW_SET === undefined) {
    throw new Error('set SKEIN_REVIEW_SET: see bench/review.bench.ts');
  }
  const reviews: Promise<Reviewed>[] = [];
  for (const one of await selectCases(resolve(process.env.SKEIN_REVIEW_SET))) {
    const reviewing = review(one);
    reviews.push(reviewing);
    while (await Promise.race([reviewing.then(() => false), sleep(500, !one.waitsForModel)]));
    if (one.waitsForModel) console.log(`${one.id} waits for a model`);
  }

  const reviewed = (await Promise.all(reviews)).filter(
    ({ task }) => task.state === 'landed' || task.state === 'held',
  );
  const patches = reviewed.filter(
    ({ isUpstream, task }) => !isUpstream && task.evidence?.reproduction?.status === 'passes',
  );
  const controls = reviewed.filter(({ isUpstream }) => isUpstream);
  const objected = patches.filter(({ task }) => objections(task).length > 0);
  const compared = (name: string, holds: (task: ReviewedTask) => boolean): Measurement => {
    const control = share(
      "upstream's fixes",
      controls.map(({ task }) => holds(task)),
    );
    return {
      ...share(
        name,
        patches.map(({ task }) => holds(task)),
      ),
      baseline: { name: control.name, samples: control.samples },
    };
  };
  const attempts = patches.reduce((sum, { task }) => sum + task.attempts.length + 1, 0);

  return [
    {
      ...compared('Patches with a shown objection', (task) => objections(task).length > 0),
      target: { value: 15 },
    },
    compared('Patches with a shown regression', (task) =>
      objections(task).some(({ isRegression }) => isRegression),
    ),
    compared('Patches held for an opinion', ({ needsReview = [] }) =>
      needsReview.some(({ detail }) => detail.includes('(an opinion')),
    ),
    {
      ...share(
        "Failing test files that upstream's fix passes",
        objected.flatMap(({ upstreamPasses }) => upstreamPasses),
      ),
      target: { value: 50 },
    },
    share(
      'Patches that are repaired after an objection',
      objected.map(({ task }) => task.evidence!.reviewer!.repaired.length > 0),
    ),
    {
      name: `Paid attempts for each patch (${attempts} in all)`,
      unit: 'attempts',
      samples: [attempts / patches.length],
      baseline: { name: 'reproduction and patch', samples: [2] },
    },
  ];
}

/**
 * Takes the patches of each issue that pass its reproduction, and upstream's fix. Cases of one
 * issue are far apart.
 */
async function selectCases(set: string): Promise<ReviewCase[]> {
  const rounds: ReviewCase[][] = [];
  for (const issue of readdirSync(set).map((name) => join(set, name))) {
    if (!existsSync(join(issue, 'task.txt'))) continue;
    const cases: ReviewCase[] = [];
    for (const name of readdirSync(join(issue, 'patches'))) {
      const one = new ReviewCase(issue, `patches/${name}`, join(set, 'results'));
      if (await one.passesReproduction()) cases.push(one);
    }
    if (cases.length > 0) cases.push(new ReviewCase(issue, 'upstream.diff', join(set, 'results')));
    for (const [round, one] of cases.toSorted((a, b) => a.id.localeCompare(b.id)).entries()) {
      (rounds[round] ??= []).push(one);
    }
  }
  return rounds.flat();
}

async function review(one: ReviewCase): Promise<Reviewed> {
  const { isUpstream } = one;
  const task = await one.review();
  if (isUpstream || objections(task).length === 0) return { isUpstream, task, upstreamPasses: [] };
  const own = await one.testResults('own');
  return {
    isUpstream,
    task,
    upstreamPasses: (await one.testResults('upstream')).filter((_, at) => !own[at]),
  };
}

/** Those to the patch as it was published. */
function objections({
  attempts,
  evidence,
}: ReviewedTask): readonly { readonly isRegression: boolean }[] {
  return (
    (attempts.find(({ outcome }) => outcome === 'sent-back')?.evidence ?? evidence)?.reviewer
      ?.objections ?? []
  );
}

function share(name: string, outcomes: readonly boolean[]): Measurement {
  const count = outcomes.filter(Boolean).length;
  const percent = Math.round((100 * count) / Math.max(1, outcomes.length));
  return {
    name: `${name} (${count} of ${outcomes.length})`,
    unit: '%',
    better: 'higher',
    samples: [percent],
  };
}
