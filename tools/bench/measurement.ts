/**
 * What a benchmark returns, and the table made from it. A benchmark hands over all of its samples.
 * The median, the worst sample, the ratio and the verdict are computed here, so that no benchmark
 * can choose its best round.
 */
import { median } from './figures.ts';

export interface Series {
  readonly name: string;
  /** One for each round. */
  readonly samples: readonly number[];
}

export interface Measurement extends Series {
  readonly unit: string;
  /** Default: `lower`. */
  readonly better?: 'lower' | 'higher';
  /** The peer or the plain alternative, measured in the same run and in the same unit. */
  readonly baseline?: Series;
  /**
   * A bound on the median: `ratio` to the baseline's median, or a `value` that does not depend on
   * the machine's speed, such as a count. Without a target the figure is only reported.
   */
  readonly target?: { readonly ratio: number } | { readonly value: number };
}

/** Throws unless `value` is a list of complete measurements. */
export function checkMeasurements(benchmark: string, value: unknown): readonly Measurement[] {
  if (!Array.isArray(value) || value.length === 0) {
    throw new Error(`${benchmark}: a benchmark must return at least one measurement`);
  }
  for (const one of value as Measurement[]) {
    if (typeof one.name !== 'string' || typeof one.unit !== 'string') {
      throw new Error(
        `${benchmark}: a measurement needs a name and a unit: ${JSON.stringify(one)}`,
      );
    }
    for (const { samples } of [one, ...(one.baseline === undefined ? [] : [one.baseline])]) {
      if (
        !Array.isArray(samples) ||
        samples.length === 0 ||
        !samples.every((sample) => Number.isFinite(sample))
      ) {
        throw new Error(
          `${benchmark}: "${one.name}" needs at least one sample, and only finite numbers`,
        );
      }
    }
    if (one.target !== undefined && 'ratio' in one.target && one.baseline === undefined) {
      throw new Error(`${benchmark}: "${one.name}" has a ratio as its target but no baseline`);
    }
  }
  return value as readonly Measurement[];
}

export function missesTarget(measurement: Measurement): boolean {
  const { target, better, samples } = measurement;
  if (target === undefined) return false;
  const [actual, bound] =
    'ratio' in target ? [ratioOf(measurement), target.ratio] : [median(samples), target.value];
  return !(better === 'higher' ? actual >= bound : actual <= bound);
}

/** A Markdown table. Columns that no measurement fills are left out. */
export function table(measurements: readonly Measurement[]): string {
  const rows = measurements.map(cellsOf);
  const filled = (cells: readonly string[]): string[] =>
    cells.filter((_, column) => rows.some((row) => row[column] !== ''));
  const head = filled(['Measurement', 'Median', 'Worst', 'Baseline', 'Ratio', 'Target']);
  return [
    `| ${head.join(' | ')} |`,
    `|${'---|'.repeat(head.length)}`,
    ...rows.map((row) => `| ${filled(row).join(' | ')} |`),
  ].join('\n');
}

/** The table for the manual, which gives results only: targets are for those who work on Skein. */
export function tableWithoutTargets(measurements: readonly Measurement[]): string {
  return table(measurements.map(({ target: _target, ...result }) => result));
}

function cellsOf(measurement: Measurement): string[] {
  const { name, unit, samples, better, baseline, target } = measurement;
  const amount = (value: number): string =>
    `${figure(value, unit === '%' ? 4 : 3)}${unit === '' ? '' : ` ${unit}`}`;
  const worst = samples.reduce((a, b) => (better === 'higher' ? Math.min(a, b) : Math.max(a, b)));
  const ratio = ratioOf(measurement);
  const bound =
    target === undefined ? '' : 'ratio' in target ? `${target.ratio}×` : amount(target.value);
  return [
    name,
    amount(median(samples)),
    samples.length === 1 ? '' : amount(worst),
    baseline === undefined ? '' : `${baseline.name}: ${amount(median(baseline.samples))}`,
    Number.isFinite(ratio) ? `${figure(ratio, 2)}×` : '',
    bound === ''
      ? ''
      : `${better === 'higher' ? '≥' : '≤'} ${bound}, ${missesTarget(measurement) ? '**missed**' : 'met'}`,
  ];
}

function ratioOf({ samples, baseline }: Measurement): number {
  return baseline === undefined ? Number.NaN : median(samples) / median(baseline.samples);
}

function figure(value: number, digits: number): string {
  return value.toLocaleString(
    'en-US',
    Number.isInteger(value) ? {} : { maximumSignificantDigits: digits },
  );
}
