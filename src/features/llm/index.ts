/** What the adapters for model SDKs share. Each adapter is imported by its own entry point, because it needs its SDK. */
export { currentStep, type DurableOptions } from './durable-calls.ts';
export type { ChatFleet } from './chat/conversation.ts';
export { chatHandler, type ChatHandlerOptions } from './chat/handler.ts';
export type { ChatAgent, ChatLimits, ChatMessage, PerTurn } from './chat/turns.ts';
