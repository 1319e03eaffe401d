/**
 * Marks the errors of inputs that were rejected before they were stored. Their classes and codes
 * are shared with other failures, so the cause is a field of its own.
 */
import { getField } from '../../../../core/kernel/index.ts';

/**
 * - `closing`: the flow or node accepts no more inputs.
 * - `contract`: the contract is not an input, or several agents offer it.
 */
export type InputRejection = 'closing' | 'contract';

export function withRejection(error: Error, rejection: InputRejection | undefined): Error {
  return rejection === undefined ? error : Object.assign(error, { rejection });
}

export function inputRejection(error: unknown): InputRejection | undefined {
  const rejection = getField(error, 'rejection');
  return rejection === 'closing' || rejection === 'contract' ? rejection : undefined;
}
