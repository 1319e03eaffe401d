/**
 * Runs the step that applies a change's migrations on the database that the base's job left, and
 * decides whether the change is to blame.
 */
import { canonicalJson } from '../../../../core/kernel/index.ts';
import {
  type Observation,
  ObservationError,
  type ObservedStep,
  type Verdict,
} from '../../checks/io/index.ts';
import { testCounts } from '../core/landing-rule.ts';
import { droppedObjects, schemaDifferences } from '../core/schema-differences.ts';
import type { TrialRuns } from '../trial-runs.ts';
import { type ApplyingStep, hasSameSchema } from './applying-steps.ts';
import { type DatabaseJob, firstSteps, hasWorked, isWorse, observe } from './database-jobs.ts';
import { cached, trialKey } from './trial-cache.ts';

export type Upgrade =
  | { readonly status: 'passed' }
  /** `mayRecover` is set if another try could get further. */
  | { readonly status: 'untested'; readonly why: string; readonly mayRecover?: true }
  | { readonly status: 'failed'; readonly problems: readonly string[]; readonly verdict: Verdict };

interface Base {
  readonly tree: string;
  readonly job: DatabaseJob;
}

const ERROR_MESSAGE = /(?:error|exception)(?: (?:\d+|near)[^:]{0,40})?: +\S/i;

/**
 * Tests often delete the rows of a seed step when they end. So if tests follow the step, the
 * database from before them is tried too, and first, because it costs little.
 */
export async function tryUpgrade(
  runs: TrialRuns,
  step: ApplyingStep,
  tree: string,
  job: DatabaseJob | undefined,
): Promise<Upgrade> {
  const name = step.onEmpty.verdict.check;
  const position = job?.steps.findIndex((spec) => spec.name === name) ?? -1;
  if (hasSameSchema(step.onEmpty)) return untested('the step drops the tables that it creates');
  if (job === undefined || position < 0) return untested('the base does not have this step');
  if (canonicalJson(job.job.services) !== canonicalJson(step.job.job.services)) {
    return untested('the base has other services');
  }

  const firstTests = job.steps.findIndex(({ kind }, at) => at > position && kind === 'tests');
  const stepCounts = firstTests < 0 ? [job.steps.length] : [firstTests, job.steps.length];
  const results: Upgrade[] = [];
  for (const count of stepCounts) {
    const base = { tree, job: await firstSteps(runs, job, count, name) };
    const result = await upgradeFrom(runs, step, base).catch(asUntested);
    if (result.status === 'failed') return result;
    results.push(result);
  }

  // A pass on one copy does not make up for a trial that broke off.
  const brokenOff = results.find(
    (result) => result.status === 'untested' && result.mayRecover === true,
  );
  return brokenOff ?? results.find(({ status }) => status === 'passed') ?? results[0]!;
}

async function upgradeFrom(
  runs: TrialRuns,
  { job, onEmpty }: ApplyingStep,
  base: Base,
): Promise<Upgrade> {
  const name = onEmpty.verdict.check;
  const key = await trialKey(runs, base.tree, [base.job]);
  const isApplyingStep = ({ verdict }: ObservedStep): boolean => verdict.check === name;
  const stepOf = ({ steps }: Observation): ObservedStep => steps.find(isApplyingStep)!;

  // What the base's job leaves, with a copy of its database.
  const left = await cached(
    runs,
    [key, 'copy'],
    () => observe(runs, base.tree, { ...base.job, keepsCopy: true }),
    (observation) => hasWorked(stepOf(observation).verdict),
  );
  const onBase = stepOf(left);
  if (!hasWorked(onBase.verdict)) {
    return { status: 'untested', why: 'the step fails on the base', mayRecover: true };
  }

  const schemas = {
    base: onBase.after.schema,
    copy: left.steps.at(-1)!.after.schema,
    fresh: onEmpty.after.schema,
  };
  const [dropped] = droppedObjects(schemas);
  if (dropped !== undefined) return untested(`the base's job drops ${dropped}`);

  const upgradeCopy = async (): Promise<Upgrade> => {
    const { steps } = await observe(runs, runs.accepted.payload.tree, { ...job, from: left.copy });
    const { verdict, after } = steps.at(-1)!;
    if (isWorse(runs, onEmpty.verdict, verdict)) {
      return { status: 'failed', problems: [await describeFailure(runs, verdict)], verdict };
    }

    const { tables } = steps[0]!.before;
    const isReplaced = tables.length > 0 && !tables.some((table) => after.tables.includes(table));
    if (isReplaced) return untested('the job replaces the database');
    const problems = schemaDifferences({ ...schemas, upgraded: after.schema });
    return problems.length === 0 ? { status: 'passed' } : { status: 'failed', problems, verdict };
  };
  const result = await upgradeCopy();
  if (result.status !== 'failed') return result;

  // The change is not to blame if the base's own step fails on that database too.
  const succeeds = (step: ObservedStep): boolean =>
    isApplyingStep(step) && !isWorse(runs, onBase.verdict, step.verdict);
  const repeatBase = async (): Promise<ObservedStep> => {
    const onCopy = { ...base.job, from: left.copy, isLast: isApplyingStep };
    const { steps } = await observe(runs, base.tree, onCopy);
    return steps.at(-1)!;
  };
  const repeated = await cached(runs, [key, 'repeated', name], repeatBase, succeeds);
  if (!succeeds(repeated)) {
    return untested("the base's own step fails on the database that its job left");
  }

  // Without a migration, the step must leave the schema alone. A test that names its tables at
  // random does not.
  const drift = schemaDifferences({
    ...schemas,
    fresh: schemas.base,
    upgraded: repeated.after.schema,
  });
  if (drift.length > 0 && !isWorse(runs, onEmpty.verdict, result.verdict)) {
    return untested('the step leaves another schema each time');
  }

  const mayBeFlaky = testCounts(onEmpty.verdict) !== null && result.verdict.status === 'red';
  return mayBeFlaky ? upgradeCopy() : result;
}

export function asUntested(error: unknown): Upgrade & { readonly status: 'untested' } {
  if (error instanceof ObservationError) {
    return { status: 'untested', why: error.message, mayRecover: true };
  }
  throw error;
}

/** The database's own message says more than an exit code or the name of a test. */
async function describeFailure(
  { io }: TrialRuns,
  { status, output, cause }: Verdict,
): Promise<string> {
  if (status !== 'red' || output === null) return cause;
  const lines = String(await io.blobs.get(output)).split('\n');
  return lines.find((line) => ERROR_MESSAGE.test(line))?.trim() ?? cause;
}

function untested(why: string): Upgrade {
  return { status: 'untested', why };
}
