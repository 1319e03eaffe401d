/**
 * Derives the findings and the verdict of `skein soak` from the measurements of a run. Does no I/O.
 */
import { plural } from '../../../../core/kernel/plural.ts';
import { type Growth, judgeGrowth, type Minimum, totalRise, type Trend } from './growth.ts';
import type { SoakRun } from './run.ts';

export interface Finding {
  readonly kind:
    | Trend['measure']
    | 'lost'
    | 'doubled'
    | 'dead-letters'
    | 'refused'
    | 'crash'
    | 'stalled';
  readonly detail: string;
}

export interface Verdict {
  readonly verdict: 'passed' | 'failed' | 'too-short';
  readonly findings: readonly Finding[];
  readonly growth: Growth | null;
}

export function judgeSoakRun(run: SoakRun, minimum?: Minimum): Verdict {
  const { inputs, forgottenCompletions: forgotten, last, stopped } = run;
  const growth = judgeGrowth(run.samples, minimum);
  const findings: Finding[] = stopped === null ? [] : [stopped];
  const add = (count: number, kind: Finding['kind'], detail: string): void =>
    void (count > 0 && findings.push({ kind, detail }));
  add(
    inputs.lost,
    'lost',
    `the fleet no longer knows ${plural(inputs.lost, 'input')} that it had accepted`,
  );
  add(
    forgotten,
    'lost',
    `the store is missing ${plural(forgotten, 'completion')} that it had committed`,
  );
  add(
    inputs.doubled,
    'doubled',
    `${plural(inputs.doubled, 'message')} accepted or completed a second time`,
  );
  add(
    inputs.refused,
    'refused',
    `the fleet refused ${plural(inputs.refused, 'input')}, first ${run.firstRefusal}`,
  );
  const letters = Math.max(last?.deadLetters ?? 0, inputs.failed);
  add(
    letters,
    'dead-letters',
    `${plural(letters, 'dead letter')}${last?.firstDeadLetter == null ? '' : `, such as ${last.firstDeadLetter}`}`,
  );
  if (growth !== null) {
    for (const trend of growth.trends) {
      add(Number(trend.growing), trend.measure, describeGrowth(trend, growth));
    }
    add(
      Number(inputs.open === inputs.sent),
      'stalled',
      'no input ended, so the end of the handlers was not tested: shorten their waits',
    );
  }
  return {
    verdict: findings.length > 0 ? 'failed' : growth === null ? 'too-short' : 'passed',
    findings,
    growth,
  };
}

export function formatMeasure(measure: Trend['measure'], value: number): string {
  return measure === 'memory' ? `${(value / 1e6).toFixed(1)} MB` : String(value);
}

/**
 * Describes a growing measure, with its growth per input. `floors` has its minimum in each quarter
 * of the judged part of the run, so the first and the last value are about three quarters of the
 * inputs apart.
 */
function describeGrowth({ measure, floors }: Trend, { inputs }: Growth): string {
  const perInput = totalRise(floors) / (0.75 * inputs);
  const rate = measure === 'memory' ? `${Math.round(perInput)} bytes` : perInput.toPrecision(2);
  return `${measure} grew steadily from ${formatMeasure(measure, floors[0]!)} to ${formatMeasure(measure, floors.at(-1)!)}, about ${rate} per input`;
}
