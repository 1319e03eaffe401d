/** Describes what becomes of each job and step, for the plan and the verdict. */
import type { work } from '../../../contracts/index.ts';
import { truncate } from '../../../../../core/kernel/truncate.ts';
import type { SortedJob, StepFate } from './plan-jobs.ts';

/** A job of CI or `skein.yaml`, with every one of its steps. */
export interface PlannedJob {
  readonly name: string;
  /** The file that defines it. */
  readonly source: string;
  /** Why none of its steps runs, or null. */
  readonly leftOut: string | null;
  /** The services that it is tried without, each with the remedy. */
  readonly missingServices: readonly string[];
  /**
   * `reason` says why a step is `left-out`, or where the `same` one runs. `setup` installs or
   * prints, and is not needed.
   */
  readonly steps: readonly {
    readonly name: string;
    readonly fate: StepFate;
    readonly reason: string;
    readonly run?: string;
  }[];
  /** The job as `skein init` writes it. */
  readonly definition: work.Job;
}

const LINE_MAX = 1000;
const LINES_MAX = 40;

export function describeJob({ job, services, steps, obstacle }: SortedJob): PlannedJob {
  const { file, omitted, inputs: _inputs, ...definition } = job;
  const others = omitted.map(
    ({ name, reason }) =>
      ({ name, fate: reason === null ? 'setup' : 'left-out', reason: reason ?? '' }) as const,
  );
  return {
    name: job.name,
    source: file,
    leftOut: obstacle ?? null,
    missingServices: services.missing,
    steps:
      obstacle === undefined
        ? [
            ...steps.map(({ name, fate, reason, step }) => ({ name, fate, reason, run: step.run })),
            ...others,
          ]
        : [],
    definition,
  };
}

/**
 * One line for each job that runs in part, and then one for all that are left out for the same
 * reason. Every verdict has a copy.
 */
export function omissionLines(jobs: readonly PlannedJob[]): string[] {
  const runs = ({ steps }: PlannedJob): number => Number(steps.some(({ fate }) => fate === 'runs'));
  const partial = jobs
    .toSorted((a, b) => runs(b) - runs(a))
    .flatMap(({ name, missingServices, steps }) => {
      const omitted = steps.filter(({ fate }) => fate === 'left-out');
      const parts = [
        ...missingServices.map((service) => `without ${service}`),
        ...byReason(omitted),
      ];
      return parts.length === 0 ? [] : `${name}: ${parts.join('; ')}`;
    });
  const whole = byReason(
    jobs.flatMap(({ name, leftOut }) => (leftOut === null ? [] : { name, reason: leftOut })),
  );

  const lines = [...partial, ...whole].map((line) => truncate(line, LINE_MAX));
  return lines.length <= LINES_MAX
    ? lines
    : [...lines.slice(0, LINES_MAX - 1), 'and others, which skein plan lists'];
}

function byReason(parts: readonly { readonly name: string; readonly reason: string }[]): string[] {
  const groups = Map.groupBy(parts, ({ reason }) => reason);
  return [...groups].map(
    ([reason, own]) => `${[...new Set(own.map(({ name }) => name))].join(', ')} (${reason})`,
  );
}
