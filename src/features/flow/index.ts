/** Flows: durable pipelines of agents behind contracts. */
export {
  type Agent,
  agent,
  type AgentOptions,
  type AgentRelease,
  type AgentTerms,
  type CanaryOptions,
  type Flow,
  type FlowOptions,
  type FlowOutput,
  GiveUp,
  type NextHandler,
  NonRetryableError,
  openFlow,
  type Turn,
} from './open.ts';
export { fuzzAgent, type Fuzzed, type FuzzFinding } from './fuzz.ts';
export { agentsIn, type FlowDifference, type FlowReplayed, replayFlow } from './replay.ts';
export { decideEdition, type EditionDecided, type FlowReading, readFlows } from './inspect.ts';
