/**
 * `skein run`: prepares a run, shows its plan and limits, starts it, and supervises it until it
 * ends.
 */
import { plural } from '../../../../core/kernel/plural.ts';
import type { Prepared } from '../../../../features/runs/index.ts';
import type { Problem } from '../../../../platform/index.ts';
import { planId } from '../../../../features/runs/plan/plan-id.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { prepareRunFromFlags } from '../request.ts';
import { failUnprepared, failWithEstimate } from '../estimate.ts';
import { superviseRun, createRunDisplay } from '../supervise.ts';
import { type ExitCode, type Surface, wantsJson } from '../../../shared/surface.ts';

export async function runCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const ready = await prepareRunFromFlags(flags, surface, {
    mayAsk: !json && flags.text('plan') === null,
  });
  if (!ready.ok) return failUnprepared(flags, ready.problem, surface, json);
  const { fleet: runs, prepared, settings } = ready.value;
  const missingAgent = missingAgentProblem(prepared, flags);
  if (missingAgent !== null) return failWithEstimate(ready.value, missingAgent, surface, json);

  const refusal = prepared.refusal ?? prepared.costRefusal;
  if (refusal !== undefined) throw new ProblemError(refusal);
  if ((flags.text('plan') ?? planId(prepared)) !== planId(prepared)) {
    throw new ProblemError({
      kind: 'refused',
      what: 'nothing was started: the tasks, the commit, the agents or the settings have changed since the plan was made',
      next: 'review the new plan, then start it',
    });
  }

  const display = createRunDisplay(surface, json);
  display.plan(prepared);
  const request = {
    by: surface.env['SKEIN_ON_BEHALF_OF'],
    id: flags.text('id') ?? undefined,
    ...(flags.on('no-verify') && { hooks: false }),
  };
  const live = unwrap(
    await runs.start(prepared, {
      record: flags.on('record'),
      listen: flags.number('listen'),
      ...request,
    }),
  );
  const { agentsFound, notes } = prepared;
  return superviseRun(live, display, surface, {
    fleet: runs,
    json,
    failOnOpen: settings.failOnOpen,
    agentsFound,
    notes,
  });
}

/**
 * Returns a problem if there are tasks but no agent that may work on any task (`only === null`;
 * other agents are restricted to one goal). Agents found on PATH are suggested and never started,
 * because they cost money.
 */
function missingAgentProblem(prepared: Prepared, flags: Parsed): Problem | null {
  const { tasks, agents } = prepared.spec;
  if (tasks.length === 0 || agents.some((agent) => agent.only === null)) return null;
  const found = prepared.agentsFound.map(
    (agent) => `${flags.commandLine('--agent', agent.name)}    # runs: ${agent.command}`,
  );
  return {
    kind: 'missing',
    what: `no agent was selected for ${plural(tasks.length, 'task')}: Skein starts an agent only if you name it with --agent`,
    details:
      found.length > 0
        ? ['to use an agent found on PATH:', ...found]
        : ['no agent program was found on PATH'],
    next:
      found.length > 0
        ? 'run one of these commands, or pass your own command to --agent'
        : flags.commandLine('--agent', './your-agent.sh {task}'),
  };
}
