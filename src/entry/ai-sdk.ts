/** `skein/ai-sdk`: durable agents with the AI SDK. It needs the package `ai`. */

// # AI SDK
export { durable, type ModelSettings } from '../features/fleet/llm/ai-sdk/durable.ts';
export type { CallSettings, DurableCallOptions } from '../features/fleet/llm/ai-sdk/settings.ts';
export { chatAgent } from '../features/fleet/llm/ai-sdk/chat.ts';
export { agentTool } from '../features/fleet/llm/ai-sdk/agent-tool.ts';
export { learnFacts, type LearnFactsOptions } from '../features/fleet/llm/ai-sdk/facts.ts';

// # Models and chats
export {
  type AgentToolOptions,
  type AnsweredTurn,
  type ChatMemoryOptions,
  type ChatAgent,
  type ChatFile,
  type ChatFleet,
  chatHandler,
  type ChatHandlerOptions,
  type ChatLimits,
  type ChatMessage,
  type ChatOptions,
  chatStore,
  type ChatStore,
  type ChatSummary,
  type CompactionContext,
  type CompactionRule,
  currentStep,
  type DurableOptions,
  type FinishedMessage,
  type PerTurn,
  reportUsage,
  shared,
  type UiMessage,
  type UsageReport,
} from '../features/fleet/llm/index.ts';
