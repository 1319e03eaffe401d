/**
 * Finds the step of a job that applies a migration: it changes the schema, and fails when that file
 * is made invalid.
 */
import type { ChangedFile, ObservedStep } from '../../checks/io/index.ts';
import type { TrialRuns } from '../trial-runs.ts';
import { type DatabaseJob, firstSteps, hasWorked, isWorse, observe } from './database-jobs.ts';

export interface ApplyingStep {
  /** The job as far as this step. */
  readonly job: DatabaseJob;
  /** The step's result on an empty database. */
  readonly onEmpty: ObservedStep;
  readonly paths: readonly string[];
}

/** No language accepts this, and a runner that splits SQL into statements finds a whole one. */
const INVALID = ') this migration is invalid (;\n';

/**
 * The job runs only as far as the next step that changes the schema, so a migration step spares the
 * tests after it.
 */
export async function findApplyingSteps(
  runs: TrialRuns,
  whole: DatabaseJob,
  files: readonly ChangedFile[],
): Promise<ApplyingStep[]> {
  const found: ApplyingStep[] = [];
  const tried = new Set<string>();
  const isCandidate = (step: ObservedStep): boolean =>
    !tried.has(step.verdict.check) && hasWorked(step.verdict) && changesSchema(step);

  for (let open = files; open.length > 0 && !tried.has(whole.steps.at(-1)!.name);) {
    const { steps } = await observe(runs, runs.accepted.payload.tree, {
      ...whole,
      isLast: isCandidate,
    });
    const onEmpty = steps.at(-1)!;
    if (!isCandidate(onEmpty)) break;
    tried.add(onEmpty.verdict.check);

    const job = await firstSteps(runs, whole, steps.length, onEmpty.verdict.check);
    const paths: string[] = [];
    for (const file of open) {
      if (await failsIfInvalid(runs, job, onEmpty, file)) paths.push(file.path);
    }
    if (paths.length > 0) found.push({ job, onEmpty, paths });
    open = open.filter(({ path }) => !paths.includes(path));
  }
  return found;
}

export function hasSameSchema({ before, after }: Pick<ObservedStep, 'before' | 'after'>): boolean {
  return before.schema.join('\n') === after.schema.join('\n');
}

/** A test runner such as Django's migrates a database of its own, and drops it afterwards. */
function changesSchema(step: ObservedStep): boolean {
  return !hasSameSchema(step) || step.after.created > step.before.created;
}

async function failsIfInvalid(
  runs: TrialRuns,
  job: DatabaseJob,
  onEmpty: ObservedStep,
  file: ChangedFile,
): Promise<boolean> {
  const trees = await runs.trees();
  const invalid = await trees.store(INVALID, file.after!.mode === '100755' ? '100755' : '100644');
  const tree = await trees.edited(runs.accepted.payload.tree, new Map([[file.path, invalid]]));
  const { verdict } = (await observe(runs, tree, job)).steps.at(-1)!;
  return verdict.check === onEmpty.verdict.check && isWorse(runs, onEmpty.verdict, verdict);
}
