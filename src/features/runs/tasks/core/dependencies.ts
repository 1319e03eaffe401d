/**
 * Resolves the dependencies of the open (unfinished) tasks in a task list. A "draft" is a task as
 * it was read from the list. Its dependencies have four sources:
 *
 * - Its `needs` attribute.
 * - Links in prose or in an issue tracker (`dependsOn`, `blocks`).
 * - Its parent and its sub-tasks.
 * - The order of the list (`after`).
 */
import { groupBy } from '../../../../core/kernel/collections.ts';
import { buildDependencyDag } from '../../../../core/structures/index.ts';
import { clip, type Diagnostics, type Draft, NEEDS_MAX, type Reference } from './draft.ts';
import { titleSlug } from './ids.ts';
import { closest } from './spelling.ts';
import { readListField } from './task-spec.ts';

const SUGGESTIONS_MAX = 20; // each one compares a name with many ids
const NAMED_MAX = 20; // tasks in one note

/**
 * Returns the drafts that become tasks, in order, each with the ids that it depends on. `outside`
 * has the ids of the run's other tasks.
 */
export function resolveNeeds(
  drafts: readonly Draft[],
  ids: ReadonlyMap<Draft, string>,
  outside: readonly string[],
  diagnostics: Diagnostics,
  onDoneNeeds: (draft: Draft, done: readonly Draft[]) => void,
): Map<Draft, string[]> {
  const open = drafts.filter((draft) => draft.state === 'open');
  const { stated, external, waiting } = resolveStatedNeeds(
    drafts,
    ids,
    new Set(outside),
    diagnostics,
  );
  const children = new Map<Draft, Draft[]>();
  for (const draft of drafts) if (draft.parent !== null) append(children, draft.parent, draft);
  // A group is a parent without work of its own. It does not become a task.
  const isGroup = (draft: Draft): boolean => children.has(draft) && !draft.hasOwnWork;
  // Returns the tasks that a dependency on `draft` stands for: none if it is finished, and its
  // sub-tasks if it is a group.
  const expandToTasks = (draft: Draft): Draft[] => {
    if (isFinished(draft)) return [];
    return isGroup(draft) ? requiredSubtasks(draft).flatMap(expandToTasks) : [draft];
  };
  // Returns a draft's sub-tasks, except the optional ones (`given: false`).
  const requiredSubtasks = (draft: Draft): Draft[] =>
    (children.get(draft) ?? []).filter((child) => child.fields.given !== false);

  const needs = new Map<Draft, Draft[]>();
  let fulfilled = 0;
  for (const draft of open) {
    fulfilled += (stated.get(draft) ?? []).filter(isFinished).length;
    if (isGroup(draft)) {
      diagnostics.note(draft.line, 'has sub-tasks, which run in its place');
      continue;
    }

    // A sub-task inherits the dependencies of its ancestors. Links between a parent and its own
    // sub-tasks are redundant and are ignored.
    const line = lineage(draft);
    const targets = line.flatMap((ancestor) => {
      const isRedundant = (need: Draft): boolean =>
        need !== ancestor && (line.includes(need) || lineage(need).includes(ancestor));
      return (stated.get(ancestor) ?? []).filter((need) => !isRedundant(need));
    });
    needs.set(draft, [...targets, ...requiredSubtasks(draft)].flatMap(expandToTasks));
    const done = targets.filter(({ state }) => state === 'done');
    onDoneNeeds(draft, done);

    const [awaited] = line.flatMap((ancestor) => waiting.get(ancestor) ?? []);
    if (awaited !== undefined) waiting.set(draft, awaited);
  }
  if (fulfilled > 0) {
    const subject = fulfilled === 1 ? 'dependency is' : 'dependencies are';
    diagnostics.note(0, `${fulfilled} ${subject} already done`);
  }

  // Add the dependencies that follow from the order of the list, unless that creates a cycle.
  const withOrder = new Map(
    [...needs].map(([draft, own]) => [draft, [...own, ...draft.after.slice(0, NEEDS_MAX + 1)]]),
  );
  const hasOrder = open.some((draft) => draft.after.length > 0);
  const contradicts = hasOrder && findCycles(withOrder, ids).length > 0;
  if (contradicts) {
    diagnostics.note(
      0,
      'the stated dependencies contradict the order of the list, so only they are followed',
    );
  }
  const graph = contradicts ? needs : withOrder;
  if (!diagnostics.isPerTask) leaveOutObstructed(graph, ids, diagnostics);
  leaveOutWaiting(graph, waiting, ids, diagnostics);
  reportCycles(graph, ids, diagnostics);

  const resolved = new Map<Draft, string[]>();
  for (const [draft, own] of graph) {
    const inList = own.map((need) => ids.get(need)!);
    const inRun = lineage(draft).flatMap((ancestor) => external.get(ancestor) ?? []);
    const names = [...new Set([...inList, ...inRun])];
    if (names.length > NEEDS_MAX) {
      diagnostics.taskProblem(
        draft,
        `\`${ids.get(draft)}\` waits for more than ${NEEDS_MAX} tasks`,
        'split the list into several runs',
      );
    }
    resolved.set(draft, names);
  }
  return resolved;
}

/** Returns the draft followed by its ancestors. */
export function lineage(draft: Draft): Draft[] {
  const line = [draft];
  for (let above = draft.parent; above !== null; above = above.parent) line.push(above);
  return line;
}

function isFinished({ state }: Draft): boolean {
  return state === 'done' || state === 'cancelled';
}

function append<K, V>(map: Map<K, V[]>, key: K, value: V): void {
  const list = map.get(key);
  if (list === undefined) map.set(key, [value]);
  else list.push(value);
}

interface StatedNeeds {
  /** For each draft, the drafts of this list that it explicitly depends on. */
  readonly stated: Map<Draft, Draft[]>;
  /** Dependencies on the run's other tasks, which are not in this list. */
  readonly external: Map<Draft, string[]>;
  /**
   * The drafts that wait for an unfinished task which this run will not do, each with that task's
   * name.
   */
  readonly waiting: Map<Draft, string>;
}

/**
 * Looks up the dependencies that the drafts state explicitly. An unknown name in `needs` rejects
 * the list. An unknown name in prose or in a tracker's link gets at most a note.
 */
function resolveStatedNeeds(
  drafts: readonly Draft[],
  ids: ReadonlyMap<Draft, string>,
  outside: ReadonlySet<string>,
  out: Diagnostics,
): StatedNeeds {
  const findDraft = createDraftLookup(drafts, ids);
  const result: StatedNeeds = { stated: new Map(), external: new Map(), waiting: new Map() };
  let suggestions = 0;

  // Handles a link to a task that is not in the list. `state` is that task's state, if the source
  // gives it. `tentative` means that the words may not refer to a task at all.
  const handleMissingReference = (draft: Draft, { name, state, tentative }: Reference): void => {
    if (state === 'open' || state === 'postponed') {
      result.waiting.set(draft, name);
    } else if (state === undefined && tentative !== true) {
      const what = `depends on \`${clip(name)}\`, which matches no single task in this list`;
      if (out.isPerTask) {
        out.taskProblem(draft, what, 'name a task of the list, or remove or reword the dependency');
      } else {
        out.note(draft.line, `${what}; it runs without waiting`);
      }
    }
  };

  const reportUnknownNeed = (draft: Draft, name: string): void => {
    suggestions += 1;
    let todo = 'give the id of a task in this file, or remove it from `needs`';
    if (suggestions <= SUGGESTIONS_MAX) {
      const close = closest(name, [...ids.values(), ...outside].slice(0, 1_000));
      if (close !== null) todo = `did you mean \`${close}\`?`;
    }
    const what = `\`${ids.get(draft)}\` needs \`${clip(name)}\`, which is not a task`;
    out.taskProblem(draft, what, todo);
  };

  for (const draft of drafts) {
    for (const { name } of draft.blocks) {
      const blocked = findDraft(name);
      if (blocked !== undefined && blocked !== draft) append(result.stated, blocked, draft);
    }

    if (draft.state !== 'open') continue;
    const names = out.collect(draft.problems, () =>
      readListField(draft.fields.needs, 'needs', draft.line, out),
    );
    for (const name of names) {
      const need = findDraft(name);
      // If a draft's own name is also the id of one of the run's other tasks, `needs` means that
      // other task.
      if (need !== undefined && !(need === draft && outside.has(name))) {
        append(result.stated, draft, need);
      } else if (outside.has(name)) {
        append(result.external, draft, name);
      } else {
        reportUnknownNeed(draft, name);
      }
    }

    for (const reference of draft.dependsOn) {
      const need = findDraft(reference.name);
      if (need === undefined && outside.has(reference.name)) {
        append(result.external, draft, reference.name);
      } else if (need === undefined) {
        handleMissingReference(draft, reference);
      } else if (need !== draft) {
        append(result.stated, draft, need);
      }
    }
  }

  for (const [draft, own] of result.stated) result.stated.set(draft, [...new Set(own)]);
  return result;
}

/**
 * Returns a function that looks up a task by id, then by alias, then by title. An ambiguous name
 * finds nothing.
 */
function createDraftLookup(
  drafts: readonly Draft[],
  ids: ReadonlyMap<Draft, string>,
): (name: string) => Draft | undefined {
  // Maps lower-case names to drafts, or to null if several drafts share the name.
  const index = (getNames: (draft: Draft) => readonly unknown[]): Map<string, Draft | null> => {
    const found = new Map<string, Draft | null>();
    for (const draft of drafts) {
      for (const name of getNames(draft)) {
        if (typeof name !== 'string' || name === '') continue;
        const key = name.toLowerCase();
        const isAmbiguous = found.has(key) && found.get(key) !== draft;
        found.set(key, isAmbiguous ? null : draft);
      }
    }
    return found;
  };

  const byId = index((draft) => [ids.get(draft)]);
  let others: Map<string, Draft | null>[] | undefined;
  return (name) => {
    const key = name.toLowerCase().replace(/^#/, '');
    const found = byId.get(key);
    if (found) return found;
    others ??= [
      index((draft) => [draft.fields.id, ...draft.aliases]),
      index((draft) => [draft.fields.title, titleSlug(draft)]),
    ];
    return others.find((names) => names.has(key))?.get(key) ?? undefined;
  };
}

/** Removes the tasks that have an obstacle, or whose parent has one, and names them. */
function leaveOutObstructed(
  graph: Map<Draft, Draft[]>,
  ids: ReadonlyMap<Draft, string>,
  diagnostics: Diagnostics,
): void {
  const findObstacle = (draft: Draft): Draft['obstacle'] =>
    lineage(draft).find(({ obstacle }) => obstacle !== undefined)?.obstacle;
  for (const [what, drafts] of groupBy(graph.keys(), (draft) => findObstacle(draft)?.what)) {
    if (what === undefined) continue;
    const shown = drafts.slice(0, NAMED_MAX).map((draft) => ids.get(draft));
    const more = drafts.length > NAMED_MAX ? ` and ${drafts.length - NAMED_MAX} more` : '';
    const { todo } = findObstacle(drafts[0]!)!;
    const note = `${what}, so left out: ${shown.join(', ')}${more}; ${todo}`;
    for (const draft of drafts) {
      diagnostics.note(draft.line, note);
      graph.delete(draft);
    }
  }
}

/**
 * Removes the tasks that depend, directly or indirectly, on something that this run will not do.
 */
function leaveOutWaiting(
  graph: Map<Draft, Draft[]>,
  waiting: ReadonlyMap<Draft, string>,
  ids: ReadonlyMap<Draft, string>,
  diagnostics: Diagnostics,
): void {
  const dependents = new Map<Draft, Draft[]>();
  for (const [draft, own] of graph) for (const need of own) append(dependents, need, draft);

  // A worklist of the tasks that will not run. It grows while the last loop iterates over it.
  const removed = [...dependents.keys()].filter((need) => !graph.has(need));
  const leaveOut = (draft: Draft, name: string): void => {
    if (!graph.delete(draft)) return;
    diagnostics.note(
      draft.line,
      `waits for \`${clip(name)}\`, which is not done and not part of this run; left out`,
    );
    removed.push(draft);
  };

  for (const [draft, name] of waiting) leaveOut(draft, name);
  for (const need of removed) {
    for (const draft of dependents.get(need) ?? []) leaveOut(draft, ids.get(need)!);
  }
}

function reportCycles(
  graph: ReadonlyMap<Draft, readonly Draft[]>,
  ids: ReadonlyMap<Draft, string>,
  diagnostics: Diagnostics,
): void {
  for (const { first, path, members } of findCycles(graph, ids)) {
    const lines = [...new Set(members.map(({ line }) => line))].toSorted((a, b) => a - b);
    let where = `lines ${lines.slice(0, 12).join(', ')}`;
    if (diagnostics.sources.length > 0) where = diagnostics.formatPlaces(lines);

    const shown = path.length > 12 ? [...path.slice(0, 6), '...', ...path.slice(-5)] : path;
    const what = `tasks have a circular dependency: ${shown.join(' -> ')} (${where})`;
    for (const draft of diagnostics.isPerTask ? members : [first]) {
      diagnostics.taskProblem(draft, what, 'remove one of these `needs`');
    }
  }
}

function findCycles(
  graph: ReadonlyMap<Draft, readonly Draft[]>,
  ids: ReadonlyMap<Draft, string>,
): { first: Draft; path: readonly string[]; members: Draft[] }[] {
  const nodes = [...graph].map(([draft, needs]) => {
    const neededIds = needs.filter((need) => graph.has(need)).map((need) => ids.get(need)!);
    return { id: ids.get(draft)!, needs: [...new Set(neededIds)] };
  });
  const dag = buildDependencyDag(nodes);
  if (dag.ok) return [];

  const drafts = [...graph.keys()];
  return dag.problems
    .filter((problem) => problem.kind === 'cycle')
    .map(({ at, path, positions }) => ({
      first: drafts[at]!,
      path,
      members: positions.map((position) => drafts[position]!),
    }));
}
