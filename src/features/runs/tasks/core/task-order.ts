/** Orders tasks for scheduling. */
import type { work } from '../../contracts/index.ts';

/**
 * Sorts tasks so that each follows its dependencies, and otherwise keeps their order. Dependencies
 * outside the list are ignored. The list must have no cycle.
 */
export function sortByDependencies(tasks: readonly work.TaskSpec[]): work.TaskSpec[] {
  const ordered: work.TaskSpec[] = [];
  const unplaced = new Set(tasks.map(({ id }) => id));
  for (
    let waiting = tasks;
    waiting.length > 0;
    waiting = waiting.filter(({ id }) => unplaced.has(id))
  ) {
    for (const task of waiting) {
      if (task.needs.some((need) => unplaced.has(need))) continue;
      ordered.push(task);
      unplaced.delete(task.id);
    }
  }
  return ordered;
}
