/**
 * Moves a task to changed settings. A run keeps those that it started with, so the task continues
 * in a new run from its branch.
 */
import { collectWork } from './stored-work.ts';
import type { CurrentRun, TaskCall } from './task-call.ts';
import { withNewRun } from './task-state.ts';

/** Whether the task's work was judged by other checks than the current ones. */
export function hasOutdatedChecks({ workplace, state }: TaskCall): boolean {
  const versions = workplace.settings?.versions;
  return versions !== undefined && versions.checks !== state.settings?.checks;
}

/**
 * Ends the task's run if this call needs newer settings, and nothing is lost with the run. Returns
 * whether it did.
 */
export async function retireOutdatedRun(
  call: TaskCall,
  currentRun: CurrentRun | null,
): Promise<boolean> {
  const { state, request, workplace } = call;
  const { verdict, pushed, settings } = state;
  const versions = workplace.settings?.versions;
  if (versions === undefined || verdict === null || verdict.state === 'held') return false;

  const isNewReply =
    request.reply !== undefined &&
    [...state.earlier, ...state.recent].every(({ id }) => id !== call.ctx.message.id);
  const isDue = isNewReply
    ? settings !== undefined && settings.all !== versions.all
    : request.update === true && verdict.state !== 'not-done' && hasOutdatedChecks(call);
  if (!isDue || (currentRun !== null && !(await isDelivered(call, currentRun)))) return false;

  const unchecked = hasOutdatedChecks(call) ? { isUnchecked: true } : {};
  const work =
    currentRun === null ? state.work : await collectWork(workplace.places, state, currentRun.view);
  await call.save(
    {
      ...withNewRun({ ...state, work }, null),
      verdict: { ...verdict, ...unchecked },
      ...(pushed && { pushed: { ...pushed, ...unchecked } }),
    },
    state.runId === null
      ? []
      : [{ note: 'the task continues in a new run, because its settings have changed' }],
  );
  return true;
}

async function isDelivered(
  { state: { verdict }, workplace: { remote } }: TaskCall,
  { view, version }: CurrentRun,
): Promise<boolean> {
  if (verdict?.version !== version) return false;
  if (view.run.landed === 0) return true;
  return (
    verdict.commit !== null &&
    (await remote.tree(verdict.commit)) === (await remote.tree(view.run.tip))
  );
}
