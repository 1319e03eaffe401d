/** Sends typed queries to the flow actor. */
import { type ActorAsker, actorAsker } from '../../../platform/ask.ts';
import type { FlowQueries } from './core/index.ts';
import { FLOW_ACTOR } from './core/plan.ts';

export const askFlow: ActorAsker<FlowQueries> = actorAsker(FLOW_ACTOR);
