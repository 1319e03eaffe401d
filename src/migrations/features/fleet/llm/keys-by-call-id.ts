/**
 * Reads the tool calls of releases up to 0.5.0, whose idempotency keys derive from the ids that the
 * model gave them.
 */
import type { Execution } from '../../../../features/fleet/engine/execution/execution.ts';
import { TOOL_KEYS } from '../../../../features/fleet/engine/operations/map-items.ts';
import { isDecision } from '../../../../features/fleet/llm/stored-decisions.ts';

/**
 * Whether the message has authorized a tool call without the marker of tool keys. That tool may
 * have sent its idempotency key without storing anything, so the message keeps its keys by call id.
 */
export function hasKeysByCallId({ log, started }: Execution): boolean {
  if (log.patches.has(TOOL_KEYS)) return false;
  return [...log.operations.values()].some(
    (logged) => isDecision(logged) && !started.has(logged.at),
  );
}
