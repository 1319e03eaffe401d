/**
 * What `skein init` does with the jobs that it has written: it tries them, and has an agent repair
 * one.
 */
import { configuredJobs } from '../../features/runs/config/services.ts';
import {
  type Repair,
  readRepair,
  REPAIR_FILE,
  repairFiles,
  repairText,
} from '../../features/runs/config/job-repair.ts';
import { type JobTrial, type TrialOptions, tryJobs } from '../../features/runs/plan/job-trial.ts';
import {
  type Assignment,
  type Drafted,
  draftWithAgent,
} from '../../features/runs/tasks/drafting/draft-with-agent.ts';
import type { DraftOptions } from '../../features/runs/tasks/drafting/types.ts';
import type { PlannedJob } from '../../features/runs/index.ts';
import type { Prepared, RunRequest } from '../../features/runs/types.ts';
import { NO_TIME_LIMIT_MS } from '../../core/kernel/duration.ts';
import type { Outcome } from '../../platform/types.ts';
import { admitDraft, prepareDraft } from './draft-plan.ts';
import { siteOf } from './open.ts';
import { prepareRun, startProblem } from './run-start.ts';
import type { Runs } from './types.ts';

export interface TriedJobs {
  readonly prepared: Prepared;
  readonly trials: readonly JobTrial[];
}

export interface RepairRequest extends Pick<DraftOptions, 'onAttempt'>, TrialOptions {
  /** The result of `planRepair`. */
  readonly planned: Prepared['spec'];
  readonly job: PlannedJob;
  readonly failure: JobTrial;
}

/** A repair that works, with the results of all jobs once it is applied. */
export type WorkingRepair = Repair & TriedJobs;

/** Tries the jobs of `request` on the last commit. Only the time limits of their steps apply. */
export async function tryRequestedJobs(
  runs: Runs,
  request: RunRequest,
  options: TrialOptions,
): Promise<Outcome<TriedJobs>> {
  const site = siteOf(runs);
  const prepared = await prepareRun(site, { ...request, agents: [], wallTimeMs: NO_TIME_LIMIT_MS });
  if (!prepared.ok) return prepared;

  const { spec } = prepared.value;
  if (!spec.checks.some(({ step }) => step !== undefined)) {
    return { ok: true, value: { prepared: prepared.value, trials: [] } };
  }
  const problem = await startProblem(site, spec);
  if (problem !== null) return { ok: false, problem };
  const trials = await tryJobs(spec, options);
  return trials.ok
    ? { ok: true, value: { prepared: prepared.value, trials: trials.value } }
    : trials;
}

/** Resolves the one agent of `request` and its limits. It starts nothing. */
export function planRepair(runs: Runs, request: RunRequest): Promise<Outcome<Prepared>> {
  return prepareDraft(siteOf(runs), request, 'Repair a job of skein.yaml (id: repair)');
}

/**
 * Has the agent rewrite the job until it reaches its tests and one of them passes, or a limit is
 * reached. It writes no file.
 */
export async function repairJob(
  runs: Runs,
  request: RunRequest,
  { planned, job, failure, known, ...hooks }: RepairRequest,
): Promise<Outcome<Drafted<WorkingRepair>>> {
  const admitted = await admitDraft(siteOf(runs), planned);
  if (!admitted.ok) return admitted;

  const validate: Assignment<WorkingRepair>['validate'] = async (text) => {
    const repair = readRepair(text, job.definition);
    if ('errors' in repair) return repair;
    const others = (request.jobs ?? []).filter(({ name }) => name !== job.name);
    const jobs = [...others, ...configuredJobs({ [job.name]: repair.entry })];
    const tried = await tryRequestedJobs(
      runs,
      { ...request, jobs },
      { known, signal: hooks.signal },
    );
    if (!tried.ok) return tried.problem;
    const errors = remainingErrors(tried.value.trials.find(({ name }) => name === job.name));
    return errors.length > 0 ? { errors } : { value: { ...repair, ...tried.value } };
  };
  const assignment = {
    subject: 'the repair',
    activity: 'the repair',
    wanted: 'working job',
    file: REPAIR_FILE,
    text: repairText(job.definition),
    inputs: repairFiles(job.definition, failure),
    validate,
  };
  return { ok: true, value: await draftWithAgent({ ...hooks, ...admitted.value, assignment }) };
}

function remainingErrors(trial: JobTrial | undefined): string[] {
  if (trial === undefined) return ['no step of the job runs'];
  if (trial.unusable.length > 0) {
    return trial.unusable.map(({ check, cause, output = '' }) =>
      `${check}: ${cause}\n${output}`.trim(),
    );
  }
  return trial.steps.some(({ passed }) => passed > 0) ? [] : ['no test of the job passes'];
}
