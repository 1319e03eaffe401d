/**
 * Which of a run's ready tasks need which. A task and its follow-ups are one node, and so is each
 * task carried from an earlier run.
 */
import type { RunView } from '../types.ts';
import { originalId } from './dismissals.ts';
import { READY } from '../contracts/stored-names.ts';

export class TaskGraph {
  /** The title of each node, in the order of the run. */
  readonly titles: Map<string, string> = new Map();
  readonly #originals = new Map<string, string>();
  readonly #needs = new Map<string, string[]>();
  readonly #dependents = new Map<string, string[]>();

  constructor({ run, tasks }: RunView) {
    const carried = (run.spec.skipped ?? []).flatMap((task) =>
      task.carried ? { ...task, ...task.carried } : [],
    );
    const ready = tasks
      .filter(({ state, follows }) => state === READY && follows === undefined)
      .map(({ spec }) => spec);
    for (const { id, title } of [...carried, ...ready]) this.titles.set(id, title);
    for (const { id, tasks: commits } of carried) {
      for (const commit of commits) this.#originals.set(commit, id);
    }
    for (const task of tasks) this.#originals.set(task.spec.id, originalId(task));

    for (const { id, neededBy } of carried) {
      for (const dependent of neededBy) this.#link(dependent, id);
    }
    for (const { id, needs } of ready) {
      for (const need of needs) this.#link(id, this.original(need));
    }
  }

  /** The node that a task or follow-up belongs to. */
  original(id: string): string {
    return this.#originals.get(id) ?? id;
  }

  originals(ids: readonly string[]): Set<string> {
    return new Set(ids.map((id) => this.original(id)));
  }

  /** The nodes that need this one directly. */
  dependents(id: string): readonly string[] {
    return this.#dependents.get(id) ?? [];
  }

  /** The nodes with everything that they need, directly or not. */
  withNeeds(ids: Iterable<string>): Set<string> {
    const all = new Set(ids);
    // A set's iterator also visits the entries that are added during the loop.
    for (const id of all) for (const need of this.#needs.get(id) ?? []) all.add(need);
    return all;
  }

  #link(dependent: string, need: string): void {
    if (!this.titles.has(dependent)) return;
    append(this.#needs, dependent, need);
    append(this.#dependents, need, dependent);
  }
}

function append(lists: Map<string, string[]>, key: string, value: string): void {
  const list = lists.get(key) ?? [];
  list.push(value);
  lists.set(key, list);
}
