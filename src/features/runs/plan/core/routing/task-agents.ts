/**
 * Determines from a run's records which agents may work on a task next. The scheduler and the
 * status displays share these rules.
 */
import type { work } from '../../../contracts/index.ts';
import { hasPendingInput } from '../../../agents/core/conversation.ts';
import { withoutHaltedAgents } from '../../../agents/core/halted-agents.ts';
import { currentUsageLimit } from '../../../agents/core/rate-limits.ts';
import { chooseNextAttempt } from '../../../agents/core/rivals.ts';
import { evidenceTurn } from '../../../agents/core/turns.ts';
import { canResolve } from '../../../delivery/core/conflicts.ts';
import { hasLostWork } from '../../../delivery/core/resolutions.ts';
import { mergesAutomatically } from '../../../delivery/core/merges.ts';
import { hasEditsInWorkspace } from '../../../core/records.ts';
import { unassignedAgents } from '../../../tasks/core/found-tasks.ts';
import { eligibleAgents } from './eligibility.ts';
import type { Estimates } from './estimates.ts';
import { chooseRoutes, type Route } from './routes.ts';

/** Returns the agents that may make the task's next attempt. `tasks` are all tasks of the run. */
export function agentsFor(
  run: work.RunRecord,
  tasks: Iterable<work.TaskRecord>,
  task: work.TaskRecord,
): readonly work.AgentSpec[] {
  const author = authorFor(run, task);
  if (author !== undefined) return [author];
  const agents = withoutHaltedAgents(run, eligibleAgents(run.spec, task), task.spec);
  // All these agents qualify if the task is user-written (`given`), was escalated to the senior
  // agent or lists its rivals.
  if (task.spec.given || task.escalated === true || task.spec.rivals.length > 0) return agents;
  // Any other task skips the agents that the user named for specific tasks. A goal's own agents
  // (`only`) always qualify.
  const unassigned = new Set(
    unassignedAgents(
      agents,
      [...tasks].map(({ spec }) => spec).filter(({ given }) => given),
    ),
  );
  return agents.filter(({ name, only }) => only !== null || unassigned.has(name));
}

/**
 * If a person's reply, their edits or a conflict is waiting, returns the agent of the task's last
 * attempt, which must continue the conversation. Otherwise returns undefined.
 */
function authorFor(run: work.RunRecord, task: work.TaskRecord): work.AgentSpec | undefined {
  const last = task.attempts.findLast(({ outcome }) => outcome !== 'interrupted');
  const hasConflict =
    task.conflict !== undefined &&
    last?.outcome === 'conflict' &&
    canResolve(run, task, last.agent);
  const resolves = hasConflict || (last !== undefined && hasLostWork(last));
  if (!(resolves || hasPendingInput(task)) || task.attempts.at(-1)?.role !== undefined) {
    return undefined;
  }
  return run.spec.agents.find(({ name }) => name === task.attempts.at(-1)?.agent);
}

/**
 * Returns the preferred route of an ordinary attempt, followed by those of the agents that may
 * steal the task.
 */
export function taskRoutes(
  run: work.RunRecord,
  agents: readonly work.AgentSpec[],
  task: work.TaskRecord,
  estimates: () => Estimates,
): readonly Route[] {
  if (authorFor(run, task) === undefined) return chooseRoutes(run.spec, agents, task, estimates);
  const detail = hasPendingInput(task)
    ? 'continues its session with a reply'
    : 'resolves the conflict in its own work';
  return [{ ...chooseNextAttempt(agents, task)!, why: { rule: 'continued', detail } }];
}

/**
 * If every agent that could take a ready task has reached its usage limit, returns the limit that
 * resets first. Otherwise returns undefined.
 */
export function awaitedUsageLimit(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  task: work.TaskRecord,
  estimates: () => Estimates,
  now: number,
): work.UsageLimit | undefined {
  const limits = nextAgents(run, tasks, task, estimates).map((agent) =>
    currentUsageLimit(run, agent, now),
  );
  return limits.includes(undefined) ? undefined : limits.toSorted((a, b) => a!.until - b!.until)[0];
}

/**
 * Returns the names of the agents that could take a ready task's next step. The list is empty if
 * that step needs no agent.
 */
export function nextAgents(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  task: work.TaskRecord,
  estimates: () => Estimates,
): readonly string[] {
  if (hasEditsInWorkspace(task)) return [];
  if (task.reviewer != null) return [run.spec.reviewer!.name];
  const agents = agentsFor(run, tasks, task);
  if (
    mergesAutomatically(task, hasPendingInput(task)) ||
    task.edit != null ||
    chooseNextAttempt(agents, task) === null
  ) {
    return [];
  }
  const turn = evidenceTurn(run, agents, task);
  return turn === null
    ? taskRoutes(run, agents, task, estimates).map(({ agent }) => agent)
    : [turn.agent];
}
