/**
 * `skein/openai-agents`: durable agents with the OpenAI Agents SDK. It needs the package
 * `@openai/agents`.
 */

// # OpenAI Agents SDK
export {
  durableRun,
  type DurableRunOptions,
} from '../features/fleet/llm/openai-agents/durable-run.ts';
export { type AgentChatOptions, chatAgent } from '../features/fleet/llm/openai-agents/chat.ts';
export { agentTool } from '../features/fleet/llm/openai-agents/agent-tool.ts';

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
