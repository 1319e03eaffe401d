/**
 * Answers the coding agent's questions about a round from the current state of its ticket and pull
 * request.
 */
import { NonRetryableError } from '../../features/fleet/engine/index.ts';
import type { CodingRequest } from '../coding/contract.ts';
import type { Supervisor } from '../coding/options.ts';
import { observe, ticketBranch } from './observation.ts';
import { isRefusal, type Service } from './service.ts';
import { findTicketOfTask } from '../../migrations/operations/watch/earlier-request.ts';

export function supervisor(service: () => Service): Supervisor {
  return {
    findObstacle: (request) =>
      findObstacle(service(), request).catch((error: unknown) => {
        throw isRefusal(error) ? new NonRetryableError(error.message) : error;
      }),
    adoptsBranch: async ({ branch, startsOver }) =>
      startsOver !== true &&
      (await service().forge?.versions(ticketBranch('')))?.has(branch!) === true,
  };
}

/**
 * `nextAction` must not start the same round again for any of these reasons, or the two would
 * alternate forever.
 */
async function findObstacle(service: Service, request: CodingRequest): Promise<string | null> {
  const { progressKey, task, pullRequest = null, update, base } = request;
  const ticket = progressKey?.[0] ?? (await findTicketOfTask(service, task));
  const observation =
    ticket === undefined ? null : await observe(service, ticket, pullRequest, true);
  if (observation?.isActive !== true) return 'the ticket is not active';
  const { pull, reopenedByStranger, problem } = observation;
  if (pull !== null && pull.state !== 'open') return `the pull request is ${pull.state}`;
  if (reopenedByStranger !== null) {
    return 'someone who is not a named person has reopened the pull request';
  }
  if (update === true && base !== undefined && (pull?.base ?? base) !== base) {
    return 'the pull request has another base';
  }
  return problem ?? observation.settings?.error ?? null;
}
