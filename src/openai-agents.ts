/** `skein/openai-agents`: durable agents with the OpenAI Agents SDK. It needs the package `@openai/agents`. */

// # OpenAI Agents SDK
export { durableRun, type DurableRunOptions } from './features/llm/openai-agents/durable-run.ts';
export { currentStep, type DurableOptions } from './features/llm/index.ts';
