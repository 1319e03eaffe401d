/**
 * Keeps the ticket ids of the tasks in a task file that have no id of their own. An id derived from
 * the file alone would pass to another task of the same title when tasks are deleted or reordered,
 * so each id is stored with the task that got it.
 *
 * The reader derives ids from titles (`hasStableIds`). A task gets that id unless another has it,
 * and until the list has been read whole, even if it is that of a merged ticket. So tickets keep
 * their ids if the file of ids is missing.
 */
import { mkdir, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { errorMessage, sha256Hex } from '../../core/kernel/index.ts';
import { ForgeError } from '../../features/runs/forges/index.ts';
import { type ListedTasks, withoutPosition } from '../../features/runs/index.ts';
import { writeAtomic } from '../../runtime/embedded/index.ts';

interface Entry {
  readonly id: string;
  readonly section: readonly string[];
  readonly title: string;
  /** A hash of the task's own text, or '' if it has none. */
  readonly text: string;
  /** Whether the task was open at the last reading. */
  readonly isListed: boolean;
}

interface Stored {
  readonly format: number;
  /** Whether the list has ever been read without an unreadable part. */
  readonly isComplete: boolean;
  readonly entries: readonly Entry[];
}

const FORMAT = 1;

/**
 * Returns the list with ticket ids in each task's `id` and `needs`, and stores them in the file
 * `path`. `merged` has the ids of the merged tickets. Calls must not overlap. Rejects with
 * `ForgeError` if the file is damaged.
 */
export async function withTicketIds(
  list: ListedTasks,
  path: string,
  merged: ReadonlySet<string>,
): Promise<ListedTasks> {
  const stored = await readStored(path);
  // An editor may empty the file while it saves it.
  if (list.tasks.length === 0 && stored.isComplete) return list;
  const listed = list.tasks.flatMap(
    ({ spec: { id, title }, origin: { hasOwnId, section, text } }): Entry[] =>
      hasOwnId
        ? []
        : [
            {
              id,
              section,
              title: withoutPosition(title),
              text: text && sha256Hex(text).slice(0, 16),
              isListed: true,
            },
          ],
  );
  const ids = matchEntries(listed, stored.entries);
  const taken = new Set([
    ...stored.entries.map(({ id }) => id),
    ...(stored.isComplete ? merged : []),
  ]);
  for (const { id: derived, section } of listed.filter(({ id }) => !ids.has(id))) {
    let id = derived;
    for (let n = 1; taken.has(id); n++) {
      id = `${derived.slice(0, -6)}${sha256Hex(JSON.stringify([section, n])).slice(0, 6)}`;
    }
    taken.add(id);
    ids.set(derived, id);
  }
  const current = new Set(ids.values());
  const entries = [
    ...listed.map((entry) => ({ ...entry, id: ids.get(entry.id)! })),
    ...stored.entries.flatMap((entry) =>
      current.has(entry.id) ? [] : { ...entry, isListed: false },
    ),
  ];
  const text = JSON.stringify({
    format: FORMAT,
    isComplete: stored.isComplete || list.misread.length === 0,
    entries,
  });
  if (text !== JSON.stringify(stored)) {
    await mkdir(dirname(path), { recursive: true });
    await writeAtomic(path, text, { flush: true });
  }
  const final = (id: string): string => ids.get(id) ?? id;
  const tasks = list.tasks.map(({ spec, ...task }) => ({
    ...task,
    spec: { ...spec, id: final(spec.id), needs: spec.needs.map(final) },
  }));
  return { ...list, tasks };
}

async function readStored(path: string): Promise<Stored> {
  try {
    const stored = JSON.parse(await readFile(path, 'utf8')) as Stored;
    if (stored.format !== FORMAT) throw new Error(`its format is not ${FORMAT}`);
    if (
      !stored.entries.every(({ id, section }) => typeof id === 'string' && Array.isArray(section))
    ) {
      throw new Error('it is damaged');
    }
    return stored;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') {
      return { format: FORMAT, isComplete: false, entries: [] };
    }
    const remedy = 'restore it, or delete it to derive the ids from the titles again';
    throw new ForgeError(
      'unavailable',
      `the ticket ids in ${path} cannot be read (${errorMessage(error)}); ${remedy}`,
    );
  }
}

/** Maps the derived id of each `listed` task to the id of its `stored` entry, if it has one. */
function matchEntries(listed: readonly Entry[], stored: readonly Entry[]): Map<string, string> {
  const ids = new Map<string, string>();
  const free = new Set(stored);
  const pair = (task: Entry, entry: Entry | undefined): void => {
    if (entry !== undefined && !ids.has(task.id) && free.delete(entry)) ids.set(task.id, entry.id);
  };
  const unmatched = (): Entry[] => listed.filter(({ id }) => !ids.has(id));
  // Unchanged tasks choose first, and then those whose text was edited.
  for (const withText of [true, false]) {
    const key = ({ section, title, text }: Entry): string =>
      JSON.stringify([section, title, withText && text]);
    const entries = Map.groupBy(free, key);
    for (const task of unmatched()) pair(task, entries.get(key(task))?.shift());
  }
  // A task that left one section as an equal one appeared in another may be a new task. It has only
  // moved, or its heading was renamed, if more than the title says so: its text, other tasks that
  // did the same, or the words of the heading.
  const vanished = Map.groupBy(
    [...free].filter(({ isListed }) => isListed),
    ({ title, text }) => `${text} ${title}`,
  );
  const candidates = unmatched().flatMap((task) =>
    (vanished.get(`${task.text} ${task.title}`) ?? []).map((entry) => ({
      task,
      entry,
      ...changedHeadings(entry.section, task.section),
    })),
  );
  const moves = [...Map.groupBy(candidates, ({ from, to }) => JSON.stringify([from, to])).values()];
  for (const move of moves.toSorted((a, b) => b.length - a.length)) {
    for (const { task, entry, from, to } of move) {
      if (move.length > 1 || task.text !== '' || extendsWords(from, to) || extendsWords(to, from)) {
        pair(task, entry);
      }
    }
  }
  return ids;
}

/** Returns the parts in which two sections differ. */
function changedHeadings(
  before: readonly string[],
  after: readonly string[],
): { readonly from: string; readonly to: string } {
  const only = (these: readonly string[], others: readonly string[]): string =>
    these.filter((heading) => !others.includes(heading)).join(' > ');
  return { from: only(before, after), to: only(after, before) };
}

/** Whether `longer` has all words of `shorter`. */
function extendsWords(shorter: string, longer: string): boolean {
  const words = (text: string): string[] => text.toLowerCase().match(/[\p{L}\p{N}+#]+/gu) ?? [];
  return words(shorter).every((word) => words(longer).includes(word));
}
