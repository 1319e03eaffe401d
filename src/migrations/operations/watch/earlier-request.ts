/** Reads a round's request from release 0.3.0, which names the task but not its ticket. */
import { taskKey } from '../../../operations/watch/observation.ts';
import type { Service } from '../../../operations/watch/service.ts';

/** Undefined if the ticket is no longer active. */
export async function findTicketOfTask(
  { tracker }: Service,
  task: string,
): Promise<string | undefined> {
  return [...(await tracker.versions()).keys()].find((id) => taskKey(id) === task);
}
