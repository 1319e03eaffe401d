/**
 * The requests around the model call that translates an operator's sentence. `translations.ts`
 * answers them.
 */
import type { ModelPricing, ModelUsage } from '../engine/definition/usage.ts';

export interface Translation {
  readonly id: string;
  /** The operator, whose name is not verified. */
  readonly from: string;
  readonly text: string;
  readonly pricing: ModelPricing & { readonly model: string };
  /** The instructions and the tools, from which the cost is estimated. */
  readonly prompt: string;
  readonly maxOutputTokens: number;
}

/**
 * Each is safe to repeat. `usage` is `unknown` if the call may have cost something that the model
 * did not report.
 */
export type TranslationRequest = {
  readonly op: 'translation';
  readonly translation: Translation;
} & (
  | { readonly do: 'begin' | 'check' }
  | { readonly do: 'end'; readonly usage: ModelUsage | 'unknown' }
);
