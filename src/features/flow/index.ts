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
export type { Handler } from './agent.ts';
export type { AgentContext, AgentRuntime, CallAllOptions, SignalOptions, Step, StepOptions } from './context.ts';
export type { Budget, BudgetStatus, FlowEvent, RateLimit, Spend } from './core/index.ts';
export { describeFlow, type FlowDescription, type FlowEngine, type FlowInternals } from './describe.ts';
export { DeadlockError } from './failures.ts';
export type { Drained, DrainOptions, FlowDefinition, MessageId, Receipt, ResultOptions } from './flow.ts';
export { openFlowWith } from './open.ts';
export type { FlowPort } from './port.ts';
export { fuzzAgent, type Fuzzed, type FuzzFinding } from './fuzz.ts';
export { agentsIn, type FlowDifference, type FlowReplayed, replayFlow } from './replay.ts';
export { decideEdition, type EditionDecided, type FlowReading, readFlows } from './inspect.ts';
