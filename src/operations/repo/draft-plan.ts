/** Drafts a task file from a specification, after the checks that precede a run: halts, disk space and the daily budget. */
import { randomBytes } from 'node:crypto';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import { diskSpaceProblem } from '../../features/run/plan/disk-space.ts';
import { DRAFT_PREFIX, draftWithAgent } from '../../features/run/tasks/drafting/draft-with-agent.ts';
import { checkOutput, readSpec } from '../../features/run/tasks/drafting/files.ts';
import type { DraftOptions, PlanDraft } from '../../features/run/tasks/drafting/types.ts';
import { haltScopes } from '../../features/run/halt-scopes.ts';
import type { RunRequest } from '../../features/run/types.ts';
import type { Site } from './run-records.ts';
import { prepareRun } from './run-start.ts';
import { withinDailyBudget } from './daily-share.ts';

const DRAFT_TIME_MS = 10 * 60_000;
const TASK = 'Split a specification into tasks for coding agents (id: plan)';

/**
 * Has one agent turn the specification `options.from` into the task file `options.out`. The work is planned like a run with the
 * single task `TASK`, which resolves the agent and its limits, but no run is started.
 */
export async function draftPlan(site: Site, request: RunRequest, options: DraftOptions): Promise<Outcome<PlanDraft>> {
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
  const spec = await readSpec(request.cwd, from);
  if (!spec.ok) return spec;
  const { reviewer: _reviewer, senior: _senior, directory: _directory, ...given } = request;
  // A draft is not a change, so the settings for evidence do not apply.
  const rest: RunRequest = {
    ...given,
    reproduce: false,
    defaultReviewer: false,
    candidates: 1,
    require: 'none',
    evidence: 'quick',
  };
  const wallTimeMs = request.wallTimeMs ?? DRAFT_TIME_MS;
  const prepared = await prepareRun(site, { ...rest, wallTimeMs, tasksFile: null, messages: [TASK], goals: [], machines: [] });
  if (!prepared.ok) return prepared;
  const { spec: planned, notes } = prepared.value;
  const problem = (await site.halts.refusal(haltScopes(planned, planned.agents))) ?? (await diskSpaceProblem(site.repository));
  if (problem !== null) return { ok: false, problem };
  const run = `${DRAFT_PREFIX}${randomBytes(4).toString('hex')}`;
  const limits = await withinDailyBudget(site, run, planned, 0, {});
  if (!limits.ok) return limits;
  const draft = await draftWithAgent({
    ...hooks,
    run,
    prepared: { ...planned, limits: limits.value },
    spec: spec.value,
    output: output.value,
  });
  const remarks = notes.map((note) =>
    note.endsWith('not visible to agents') ? `${note}; the specification is given to the agent anyway` : note,
  );
  return { ok: true, value: { ...draft, notes: [...spec.value.notes, ...remarks, ...draft.notes] } };
}
