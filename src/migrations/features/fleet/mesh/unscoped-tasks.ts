/**
 * Skein 0.7.0 gave a handler's `mesh.delegate` no user, and stored the task under its key as given.
 * A repeated step must find it there.
 */
import type { Task } from '../../../../features/fleet/mesh/gather/delegation-wire.ts';

/** The task under its common key, if it has begun there. */
export async function findUnscopedTask(
  task: Task,
  hasBegun: (task: Task) => Promise<boolean>,
): Promise<Task | null> {
  if (task.commonKey === undefined) return null;
  const unscoped = { ...task, key: task.commonKey };
  return (await hasBegun(unscoped)) ? unscoped : null;
}
