/** Asks a running fleet to pause, resume or delete a schedule on behalf of an operator. */
import { randomUUID } from 'node:crypto';
import { TimeoutError } from '../../../core/kernel/index.ts';
import { withTimeLimit } from '../client/abort.ts';
import type { FleetConnection } from '../client/connection.ts';
import type { ActionRequest } from './actions.ts';

const ANSWER_MS = 30_000;

/** Returns whether the schedule existed. */
export function actInRunningFleet(
  fleet: FleetConnection,
  { action, ...request }: ActionRequest,
): Promise<boolean> {
  const what = `the fleet ${fleet.fleet.name} has not answered within ${ANSWER_MS / 1000} s; the change may still take effect`;
  return withTimeLimit(
    ANSWER_MS,
    () => new TimeoutError(what),
    new AbortController().signal,
    (signal) =>
      fleet.request(
        { ...request, op: 'schedule', change: { do: action }, token: randomUUID() },
        signal,
      ),
  );
}
