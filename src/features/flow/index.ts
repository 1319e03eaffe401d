/** Flows: durable pipelines of agents behind contracts. */
export {
  type Agent,
  agent,
  type AgentTerms,
  type Flow,
  type FlowOptions,
  GiveUp,
  type NextHandler,
  openFlow,
  type Turn,
} from './open.ts';
export { fuzzAgent, type Fuzzed, type FuzzFinding } from './fuzz.ts';
export { agentsIn, type FlowDifference, type FlowReplayed, replayFlow } from './replay.ts';
export { decideEdition, type EditionDecided, type FlowReading, readFlows } from './inspect.ts';
