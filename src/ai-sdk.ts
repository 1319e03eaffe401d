/** `skein/ai-sdk`: durable agents with the AI SDK. It needs the package `ai`. */

// # AI SDK
export { durable, type ModelSettings } from './features/llm/ai-sdk/durable.ts';
export { currentStep, type DurableOptions } from './features/llm/index.ts';
