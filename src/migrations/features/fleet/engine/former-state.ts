/**
 * Reads a state from the key under which releases 0.1.0 and 0.2.0 stored it. The handler's
 * completion then moves it to its present key.
 */
import type { AgentPayload, StatePart } from '../../../../features/fleet/engine/core/index.ts';
import type { FlowServices } from '../../../../features/fleet/engine/execution/run-services.ts';

/**
 * Call it if the present key has no state. Resolves with null if the former key has none either.
 */
export async function readFormerState(
  { formerStateOf }: AgentPayload,
  flow: FlowServices,
): Promise<readonly StatePart[] | null> {
  const parts = formerStateOf === undefined ? [] : await flow.readState(formerStateOf);
  return parts.length === 0 ? null : parts;
}
