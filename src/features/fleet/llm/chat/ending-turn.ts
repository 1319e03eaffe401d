/**
 * Waits for a turn that a new message has stopped. An approved tool finishes first, and may ask for
 * further approvals.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Flow } from '../../engine/flow.ts';
import { isAskedByTool } from '../durable-calls.ts';

const POLL_MS = 1_000;
const COMMENT = 'The user has sent a new message instead.';

/**
 * Resolves like `ended`. Meanwhile it rejects the turn's requests in the name of `by`, because the
 * page no longer shows them.
 */
export async function rejectingApprovals<T>(
  fleet: Pick<Flow, 'approvals' | 'reject'>,
  turnId: string,
  by: string,
  ended: Promise<T>,
): Promise<T> {
  const hasEnded = ended.then(() => true);
  while (!(await Promise.race([hasEnded, sleep(POLL_MS, false, { ref: false })]))) {
    const requests = (await fleet.approvals()).filter(
      (request) => request.correlation === turnId && isAskedByTool(request),
    );
    // A request may be decided or withdrawn meanwhile. One that is still open is rejected in the
    // next round.
    await Promise.allSettled(requests.map(({ id }) => fleet.reject(id, { by, comment: COMMENT })));
  }
  return await ended;
}
