/**
 * Drafts a task file from a specification, after the checks that precede a run: halts, the sandbox,
 * disk space and the daily budget.
 */
import { randomBytes } from 'node:crypto';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import { draftTaskFile } from '../../features/runs/tasks/drafting/draft-task-file.ts';
import { checkOutput, readSpec } from '../../features/runs/tasks/drafting/files.ts';
import type { DraftOptions, PlanDraft } from '../../features/runs/tasks/drafting/types.ts';
import { haltScopes } from '../../features/runs/halt-scopes.ts';
import type { Prepared, RunRequest } from '../../features/runs/types.ts';
import type { Site } from './run-records.ts';
import { withFileSettings } from './file-settings.ts';
import { prepareRun, startProblem } from './run-start.ts';
import { withinDailyBudget } from './daily-share.ts';

const DRAFT_TIME_MS = 10 * 60_000;
const TASK = 'Split a specification into tasks for coding agents (id: plan)';

/** Has one agent turn the specification `options.from` into the task file `options.out`. */
export async function draftPlan(
  site: Site,
  request: RunRequest,
  options: DraftOptions,
): Promise<Outcome<PlanDraft>> {
  const { from, out = 'tasks.md', force = false, ...hooks } = options;
  if (request.agents?.length !== 1) {
    return refuse({
      kind: 'usage',
      what: `drafting needs exactly one agent, but got ${request.agents?.length ?? 0}`,
      next: 'name one with --agent, such as --agent claude',
    });
  }

  const output = await checkOutput(request.cwd, from, out, force);
  if (!output.ok) return output;
  const specification = await readSpec(request.cwd, from);
  if (!specification.ok) return specification;
  const prepared = await prepareDraft(site, request, TASK);
  if (!prepared.ok) return prepared;
  const admitted = await admitDraft(site, prepared.value.spec);
  if (!admitted.ok) return admitted;

  const draft = await draftTaskFile(
    { ...hooks, ...admitted.value },
    specification.value,
    output.value,
  );
  const remarks = prepared.value.notes.map((note) =>
    note.endsWith('not visible to agents')
      ? `${note}; the specification is given to the agent anyway`
      : note,
  );
  return { ok: true, value: { ...draft, notes: [...remarks, ...draft.notes] } };
}

/**
 * Plans the work like a run with this single task, which resolves the agent and its limits. No run
 * is started.
 */
export async function prepareDraft(
  site: Site,
  request: RunRequest,
  task: string,
): Promise<Outcome<Prepared>> {
  const complete = await withFileSettings(site, request);
  if (!complete.ok) return complete;
  const { reviewer: _reviewer, senior: _senior, directory: _directory, ...given } = complete.value;
  // A draft is not a change, so the settings for evidence do not apply.
  const rest: RunRequest = {
    ...given,
    reproduce: false,
    defaultReviewer: false,
    candidates: 1,
    require: 'none',
    evidence: 'quick',
  };
  const wallTimeMs = given.wallTimeMs ?? DRAFT_TIME_MS;
  return prepareRun(site, {
    ...rest,
    wallTimeMs,
    tasksFile: null,
    messages: [task],
    goals: [],
    machines: [],
  });
}

/** Checks that the work may start, names it, and reserves its share of the daily budget. */
export async function admitDraft(
  site: Site,
  runSpec: Prepared['spec'],
): Promise<Outcome<{ readonly run: string; readonly prepared: Prepared['spec'] }>> {
  const problem = await startProblem(site, runSpec, haltScopes(runSpec, runSpec.agents));
  if (problem !== null) return { ok: false, problem };

  const run = `draft-${randomBytes(4).toString('hex')}`;
  const spentSoFar = 0;
  const limits = await withinDailyBudget(site, run, runSpec, spentSoFar, {});
  if (!limits.ok) return limits;
  return { ok: true, value: { run, prepared: { ...runSpec, limits: limits.value } } };
}
