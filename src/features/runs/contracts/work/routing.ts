/** How a run chooses the agent for each attempt, and the recorded reason for a choice. */
import type { Static } from 'typebox';
import { Type } from '../../../../core/protocol/schemas/schema.ts';
import { ROUTING_STRATEGIES, type RoutingStrategy } from '../run-options.ts';
import { closed, Name } from './fields.ts';

export type { RoutingStrategy };

export const Routing = Type.Object(
  {
    strategy: Type.Unsafe<RoutingStrategy>({ type: 'string', enum: [...ROUTING_STRATEGIES] }),
    /**
     * The agent of last resort, which gets one more attempt at a task that has used up its
     * attempts. If `reserved` is true, this agent takes no other work.
     */
    senior: Type.Optional(Type.Object({ agent: Name, reserved: Type.Boolean() }, closed)),
  },
  closed,
);
export type Routing = Static<typeof Routing>;

export interface RouteReason {
  readonly rule:
    | 'pinned'
    | 'only-agent'
    | 'turn'
    | 'reputation'
    | 'cost'
    | 'exploration'
    | 'critical-path'
    | 'repair'
    | 'continued'
    | 'escalation'
    | 'senior'
    | 'stolen';
  /** A readable explanation, with the estimates that determined the choice. */
  readonly detail: string;
}
