/** Tells an agent why an earlier run's attempt at its task was rejected. */
import type { work } from '../../contracts/index.ts';
import { TEXT_MAX } from './draft.ts';

/** Starts the paragraph.  */
export const EARLIER_FAILURE = 'An earlier attempt was rejected:';

/**
 * Returns the task as its agent reads it. The paragraph is left out if the text has no room for it.
 */
export function withEarlierFailure({ earlierFailure, ...task }: work.TaskSpec): work.TaskSpec {
  if (earlierFailure === undefined) return task;
  const text = `${task.text}\n\n${EARLIER_FAILURE} ${earlierFailure}`.trim();
  return text.length <= TEXT_MAX ? { ...task, text } : task;
}
