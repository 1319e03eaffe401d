/** What the wrappers of one run of the SDK share. */
import type { Agent } from '@openai/agents';
import type { DurableCalls, DurableContext, DurableOptions } from '../durable-calls.ts';
import type { GuardrailRefusal } from '../refusal.ts';

// oxlint-disable-next-line typescript/no-explicit-any -- the SDK's own bound for an agent with any context and output
export type AnyAgent = Agent<any, any>;

export interface RunScope {
  readonly ctx: DurableContext;
  readonly options: DurableOptions;
  readonly calls: DurableCalls;
  /** The calls of the outermost run. Only they write to the message's stream. */
  readonly outerCalls: DurableCalls;
  /** The result of `predates(ctx, 'guardrailSteps')` when the run began. */
  readonly predatesGuardrailSteps: boolean;
  /**
   * Calls a tool or a guardrail. The runs that it starts are counted. `agentTool` is its name if it
   * comes from `asTool`, whose run is durable.
   */
  withNestedRuns<T>(run: () => Promise<T>, agentTool?: string): Promise<T>;
  /** The first guardrail that has tripped. */
  refusal?: GuardrailRefusal;
  /** The error of the last model call, if it has failed. */
  modelFailure?: { readonly error: unknown } | undefined;
  /** The part of the message's stream that has the text of the last model call. */
  answerPart?: number | undefined;
}

const originals = new WeakMap<object, object>();

/**
 * A wrapper that inherits from the application's agent, so that its fields can be replaced for one
 * run.
 */
export function inherit(original: AnyAgent): AnyAgent {
  return standIn(Object.create(original) as AnyAgent, original);
}

/** Notes what a wrapper stands in for, and returns the wrapper. */
export function standIn<T extends object>(wrapper: T, original: T): T {
  originals.set(wrapper, original);
  return wrapper;
}

/**
 * The application's agent, model or provider if the value is its wrapper, and otherwise the value.
 */
export function unwrap<T>(value: T): T {
  return (originals.get(value as object) as T | undefined) ?? value;
}
