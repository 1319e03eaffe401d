/**
 * A refusal is a run that a guardrail has ended. The adapter throws its SDK's own error, and marks
 * it here, so that code which knows no SDK can tell it from a failure.
 */
import { asFinal } from '../engine/failures.ts';

/** Which guardrail ended a run. It has none of the blocked content, so a page may see it. */
export interface GuardrailRefusal {
  /**
   * What the guardrail checked: the user's input, the agent's answer, or the arguments or the
   * output of a tool.
   */
  readonly stage: 'input' | 'output' | 'tool-input' | 'tool-output';
  /** The guardrail's name. */
  readonly guardrail: string;
}

const refusals = new WeakMap<object, GuardrailRefusal>();

/** Marks an error as a refusal. It is final: a handler that does not catch it is not retried. */
export function asRefusal<E extends Error>(error: E, refusal: GuardrailRefusal): E {
  refusals.set(error, refusal);
  return asFinal(error);
}

/** The refusal that a thrown value stands for, or undefined for any other failure. */
export function findRefusal(thrown: unknown): GuardrailRefusal | undefined {
  return refusals.get(thrown as object);
}
