/**
 * How a fleet's own features reach its services from inside a handler. `compose.ts` passes them to
 * the engine.
 */
import type { AgentContext } from '../engine/index.ts';
import { agentServices, type HandlerServices } from '../engine/execution/context-services.ts';
import type { FleetServices } from '../types.ts';

export interface FleetHandlerServices extends HandlerServices, FleetServices {
  /** The fleet's name. */
  readonly name: string;
}

/** The services of the fleet in which the handler runs. Undefined if it is tested without one. */
export function fleetServices(
  ctx: Pick<AgentContext, 'runtime'>,
): FleetHandlerServices | undefined {
  return agentServices(ctx)?.fleet as FleetHandlerServices | undefined;
}
