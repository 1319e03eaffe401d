/** What the adapters for model SDKs share. Each adapter is imported by its own entry point, because it needs its SDK. */
export { currentStep, type DurableOptions } from './durable-calls.ts';
