/** Turns the drafts of one list into tasks. */
import type { work } from '../../../../contracts/index.ts';
import { lineage, resolveNeeds } from './dependencies.ts';
import { type Diagnostics, type Draft, EXAMPLE, TASKS_MAX } from './draft.ts';
import { assignIds } from './ids.ts';
import { specOf } from './task-spec.ts';

/** What a sub-task takes from its parent, unless it has its own. */
const INHERITED = ['claims', 'agent', 'allow', 'capabilities'] as const;

/** `outside`: ids of the run's other tasks, which these may need. `reserved`: ids that these must not reuse. */
export function settle(
  drafts: readonly Draft[],
  outside: readonly string[],
  diagnostics: Diagnostics,
  reserved: readonly string[] = outside,
): work.TaskSpec[] {
  const open = drafts.filter((draft) => draft.state === 'open');
  if (open.length > TASKS_MAX) {
    diagnostics.problem(open[TASKS_MAX]!.line, `more than ${TASKS_MAX} tasks`, 'split the file into several runs');
    return [];
  }
  if (drafts.length === 0 && diagnostics.problems.length === 0) diagnostics.problem(1, 'the file contains no task', EXAMPLE);
  const done = drafts.filter((draft) => draft.state === 'done').length;
  if (done > 0) diagnostics.note(0, done === drafts.length ? `all ${done} tasks are done` : `${done} done, left out`);
  for (const { state, line } of drafts) if (state === 'cancelled') diagnostics.note(line, 'cancelled; left out');
  for (const draft of open)
    for (const above of lineage(draft).slice(1)) for (const key of INHERITED) draft.fields[key] ??= above.fields[key];
  const ids = assignIds(drafts, reserved, diagnostics);
  const resolved = resolveNeeds(drafts, ids, outside, diagnostics);
  return [...resolved].map(([draft, needs]) => specOf(draft, ids.get(draft)!, needs, diagnostics));
}
