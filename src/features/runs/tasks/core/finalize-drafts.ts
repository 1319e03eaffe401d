/**
 * Turns the drafts of one task list (tasks as they were read) into final tasks: it applies
 * inheritance from parents, assigns ids, resolves dependencies and validates the fields.
 */
import type { work } from '../../contracts/index.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { lineage, resolveNeeds } from './dependencies.ts';
import { readTaskDirectory } from './directory.ts';
import { type Diagnostics, type Draft, EXAMPLE, type ReadOptions, TASKS_MAX } from './draft.ts';
import { taskOrigin } from './identity.ts';
import { assignIds, titleSlug } from './ids.ts';
import { buildTaskSpec } from './task-spec.ts';

/** The fields that a sub-task inherits from its parent, unless it sets them itself. */
const INHERITED = ['claims', 'agent', 'allow', 'capabilities', 'directory'] as const;

/**
 * Returns the specs of the open tasks. They may depend on the run's other tasks, whose ids are in
 * `outside`, and must not reuse an id in `reserved`. `directory` is the working directory of tasks
 * that name none.
 */
export function finalizeDrafts(
  drafts: readonly Draft[],
  outside: readonly string[],
  diagnostics: Diagnostics,
  reserved: readonly string[] = outside,
  directory = '',
  { hasStableIds = false, onOrigin }: Pick<ReadOptions, 'hasStableIds' | 'onOrigin'> = {},
): work.TaskSpec[] {
  const open = drafts.filter((draft) => draft.state === 'open');
  if (open.length > TASKS_MAX) {
    diagnostics.problem(
      open[TASKS_MAX]!.line,
      `more than ${TASKS_MAX} tasks`,
      'split the file into several runs',
    );
    return [];
  }

  if (drafts.length === 0 && diagnostics.problems.length === 0) {
    diagnostics.problem(1, 'the file contains no task', EXAMPLE);
  }
  const done = drafts.filter((draft) => draft.state === 'done').length;
  if (done > 0) {
    diagnostics.note(
      0,
      done === drafts.length ? `all ${done} tasks are done` : `${done} done, left out`,
    );
  }
  for (const { state, line } of drafts) {
    if (state === 'cancelled') diagnostics.note(line, 'cancelled; left out');
  }

  // Inherited claims (the paths that a task may change) stay relative to the directory of the task
  // that declares them.
  const claimOwners = new Map(
    open.map((draft) => [
      draft,
      lineage(draft).find(({ fields }) => fields.claims !== undefined) ?? draft,
    ]),
  );
  for (const draft of open) {
    for (const above of lineage(draft).slice(1)) {
      for (const key of INHERITED) draft.fields[key] ??= above.fields[key];
    }
  }

  const taskDirectory = (draft: Draft): string =>
    (draft.fields.directory ?? '') === '' ? directory : readTaskDirectory(draft, diagnostics);

  const ids = assignIds(drafts, reserved, diagnostics);
  const doneNeeds = new Map<Draft, readonly Draft[]>();
  const resolved = resolveNeeds(
    drafts,
    ids,
    outside,
    diagnostics,
    (draft, finished) => void doneNeeds.set(draft, finished),
  );
  const stable = hasStableIds ? stableIds(ids) : new Map<string, string>();
  const final = (id: string): string => stable.get(id) ?? id;

  return [...resolved].map(([draft, needs]) => {
    const place = {
      directory: taskDirectory(draft),
      claimsFrom: taskDirectory(claimOwners.get(draft)!),
    };
    const id = ids.get(draft)!;
    const finished = (doneNeeds.get(draft) ?? []).map((one) => final(ids.get(one)!));
    onOrigin?.(final(id), {
      ...taskOrigin(draft, isOwnId(draft, id), diagnostics.locate(draft.line).file),
      ...(finished.length > 0 && { doneNeeds: finished }),
    });
    return buildTaskSpec(draft, { id: final(id), needs: needs.map(final), ...place }, diagnostics);
  });
}

function isOwnId({ fields }: Draft, id: string): boolean {
  return fields.id === id || fields.id === Number(id);
}

/**
 * Maps each id that was derived from a title to a stable id, which depends only on the titles of
 * the task and its ancestors. It therefore stays the same when tasks with other titles are added,
 * moved or removed. Stored tickets have these ids, so the formula must not change.
 */
function stableIds(ids: ReadonlyMap<Draft, string>): Map<string, string> {
  const repeats = new Map<string, number>();
  const derived = [...ids].filter(([draft, id]) => !isOwnId(draft, id));
  return new Map(
    derived
      .toSorted(([a], [b]) => a.line - b.line)
      .map(([draft, id]) => {
        const titles = JSON.stringify(lineage(draft).map(({ fields }) => fields.title));
        repeats.set(titles, (repeats.get(titles) ?? 0) + 1);
        return [
          id,
          `${titleSlug(draft) || 'task'}-${sha256Hex(`${titles} ${repeats.get(titles)}`).slice(0, 6)}`,
        ];
      }),
  );
}
