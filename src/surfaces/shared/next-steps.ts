/** What a user can do about a task that is not done. Pure. */
import { shellWord } from '../../core/kernel/shell-quote.ts';
import { DISMISSED } from '../../core/structures/plain-names.ts';
import type { work } from '../../features/runs/contracts/index.ts';

/**
 * Returns a command or an instruction, or '' for a task that is done, in progress or only waiting
 * for others.
 */
export function nextStep(
  run: string,
  { spec, state, detail, attempts, cancelledBy, follows = spec.id }: work.TaskRecord,
): string {
  if (cancelledBy !== undefined) return '';
  if (state === 'held') return `skein review ${run} ${shellWord(follows)}`;
  const reply = `skein reply ${run} ${shellWord(follows)} -m TEXT`;
  if (state === 'needs-input' || detail === DISMISSED) return reply;
  const last = attempts.at(-1);
  if ((state !== 'open' && state !== 'failed') || last === undefined) return '';
  const logs = `skein logs ${run} ${shellWord(spec.id)}`;
  const retry = `retry with skein resume ${run}`;
  if (last.outcome === 'agent-failed') return `${logs} shows why the agent failed; ${retry}`;
  const [first] = last.violations;
  const change =
    last.change === null ? '' : `git show ${last.change.slice(0, 12)} shows the change; `;
  // The advice depends on the first rule that the last attempt broke. A task in the state `open`
  // has no attempts left.
  switch (first?.rule ?? 'none') {
    case 'outside-claim':
      return `add the file to the task's claims and start a new run, or ${retry}`;
    case 'empty-change':
      return `${logs} shows the agent's output; give the agent a hint with ${reply}, or ${retry}`;
    case 'secret':
      return `withhold the variable from agents (--pass-env), or ${retry}`;
    case 'check-could-not-run':
      return `${change}skein doctor finds missing tools; ${retry}`;
    case 'repository-touched':
      return `inspect your repository with git reflog and git config --list --local; ${retry}`;
    case 'forbidden':
      return `${change}skein policy shows the policy in force; ${retry}`;
    default:
      return `${change}${retry}`;
  }
}
