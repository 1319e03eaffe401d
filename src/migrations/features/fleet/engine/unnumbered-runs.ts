/**
 * Recognises the runs of handlers that release 0.1.0 stored. They have no number, and their payload
 * holds the handler's state.
 */
import type { AgentPayload } from '../../../../features/fleet/engine/core/index.ts';

export function isUnnumberedRun({ run }: Pick<AgentPayload, 'run'>): boolean {
  return run === undefined;
}
