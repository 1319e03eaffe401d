/**
 * What the adapters for model SDKs share. Each adapter is imported by its own entry point, because
 * it needs its SDK.
 */
export { currentStep, type DurableOptions } from './durable-calls.ts';
export { reportUsage, type UsageReport } from './tool-usage.ts';
export type { AgentToolOptions } from './sub-agents.ts';
export { shared } from './context-changes.ts';
export type { ChatFleet } from './chat/conversation.ts';
export { chatStore, type ChatStore, type ChatSummary } from './chat/chat-store.ts';
export type { FinishedMessage } from './chat/finished-messages.ts';
export type { UiMessage } from './chat/turn-stream.ts';
export { chatHandler, type ChatHandlerOptions } from './chat/handler.ts';
export type { AnsweredTurn, ChatOptions } from './chat/answer-turn.ts';
export type { ChatFile } from './chat/attachments.ts';
export type { CompactionContext, CompactionRule } from './chat/compaction.ts';
export type { ChatMessage } from './chat/message.ts';
export type { ChatAgent, ChatLimits, PerTurn } from './chat/turns.ts';
export type { ChatMemoryOptions } from './chat/memory.ts';
