/**
 * Keeps the ticket ids of the tasks in a task file that have no id of their own. An id derived from the file alone would pass to
 * another task of the same title when tasks are deleted or reordered, so each id is stored with the task that got it.
 *
 * The reader derives ids from titles (`hasStableIds`). A task gets that id unless another has it, and on the first reading every
 * task does, which keeps the tickets that 0.3.0 stored.
 */
import { mkdir, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { errorMessage, sha256Hex } from '../../core/kernel/index.ts';
import { ForgeError } from '../../features/forges/index.ts';
import { type TaskOrigin, withoutPosition } from '../../features/run/index.ts';
import { writeAtomic } from '../../runtime/embedded/atomic-file.ts';

interface Task {
  readonly id: string;
  readonly title: string;
  readonly needs: readonly string[];
}

interface Entry {
  readonly id: string;
  readonly section: readonly string[];
  readonly title: string;
  /** A hash of the task's own text, or '' if it has none. */
  readonly text: string;
  /** Whether the task was open at the last reading. */
  readonly isListed: boolean;
}

const FORMAT = 1;

export class TaskTicketIds {
  readonly #path: string;
  #queue: Promise<unknown> = Promise.resolve();

  /** `path` is the file in which the ids are stored. */
  constructor(path: string) {
    this.#path = path;
  }

  /**
   * Returns the tasks with their ticket ids in `id` and `needs`. `origins` is keyed by the ids that the reader derived, and
   * `merged` has the ids of the merged tickets. Rejects with `ForgeError` if the stored ids are damaged.
   */
  assign<T extends Task>(
    tasks: readonly T[],
    origins: ReadonlyMap<string, TaskOrigin>,
    merged: ReadonlySet<string>,
  ): Promise<T[]> {
    const assigned = this.#queue.then(() => this.#assign(tasks, origins, merged));
    this.#queue = assigned.catch(() => {}); // the caller gets the error
    return assigned;
  }

  async #assign<T extends Task>(
    tasks: readonly T[],
    origins: ReadonlyMap<string, TaskOrigin>,
    merged: ReadonlySet<string>,
  ): Promise<T[]> {
    // An editor may empty the file while it saves it.
    if (tasks.length === 0) return [];
    const stored = await this.#read();
    const listed = tasks.flatMap(({ id, title }): Entry[] => {
      const { hasOwnId = true, section = [], text = '' } = origins.get(id) ?? {};
      if (hasOwnId) return [];
      return [{ id, section, title: withoutPosition(title), text: text && sha256Hex(text).slice(0, 16), isListed: true }];
    });
    const ids = matchEntries(listed, stored ?? []);
    const taken = new Set(stored === null ? [] : [...stored.map(({ id }) => id), ...merged]);
    for (const { id: derived, section } of listed.filter(({ id }) => !ids.has(id))) {
      let id = derived;
      for (let n = 1; taken.has(id); n++) id = `${derived.slice(0, -6)}${sha256Hex(JSON.stringify([section, n])).slice(0, 6)}`;
      taken.add(id);
      ids.set(derived, id);
    }
    const current = new Set(ids.values());
    const entries = [
      ...listed.map((entry) => ({ ...entry, id: ids.get(entry.id)! })),
      ...(stored ?? []).flatMap((entry) => (current.has(entry.id) ? [] : { ...entry, isListed: false })),
    ];
    if (JSON.stringify(entries) !== JSON.stringify(stored)) {
      await mkdir(dirname(this.#path), { recursive: true });
      await writeAtomic(this.#path, JSON.stringify({ format: FORMAT, entries }), { flush: true });
    }
    const final = (id: string): string => ids.get(id) ?? id;
    return tasks.map((task) => ({ ...task, id: final(task.id), needs: task.needs.map(final) }));
  }

  async #read(): Promise<readonly Entry[] | null> {
    try {
      const { format, entries } = JSON.parse(await readFile(this.#path, 'utf8')) as { format: unknown; entries: Entry[] };
      if (format !== FORMAT) throw new Error(`its format is not ${FORMAT}`);
      if (!entries.every(({ id, section }) => typeof id === 'string' && Array.isArray(section))) throw new Error('it is damaged');
      return entries;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
      const remedy = 'restore it, or delete it to derive the ids from the titles again';
      throw new ForgeError('unavailable', `the ticket ids in ${this.#path} cannot be read (${errorMessage(error)}); ${remedy}`);
    }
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
    const key = ({ section, title, text }: Entry): string => JSON.stringify([section, title, withText && text]);
    const entries = Map.groupBy(free, key);
    for (const task of unmatched()) pair(task, entries.get(key(task))?.shift());
  }
  // A task that left one section as an equal one appeared in another may be a new task. It has only moved, or its heading was
  // renamed, if more than the title says so: its text, other tasks that did the same, or the words of the heading.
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
  for (const move of moves.toSorted((a, b) => b.length - a.length))
    for (const { task, entry, from, to } of move)
      if (move.length > 1 || task.text !== '' || extendsWords(from, to) || extendsWords(to, from)) pair(task, entry);
  return ids;
}

/** Returns the parts in which two sections differ. */
function changedHeadings(before: readonly string[], after: readonly string[]): { readonly from: string; readonly to: string } {
  const only = (these: readonly string[], others: readonly string[]): string =>
    these.filter((one) => !others.includes(one)).join(' > ');
  return { from: only(before, after), to: only(after, before) };
}

/** Whether `longer` has all words of `shorter`. */
function extendsWords(shorter: string, longer: string): boolean {
  const words = (text: string): string[] => text.toLowerCase().match(/[\p{L}\p{N}+#]+/gu) ?? [];
  return words(shorter).every((word) => words(longer).includes(word));
}
