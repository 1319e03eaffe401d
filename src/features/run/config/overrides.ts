/** The values that take precedence over `skein.yaml`, by the name of their command-line flag. */
import { refuse } from '../../../platform/problem.ts';
import type { Problem } from '../../../platform/types.ts';

export interface Overrides {
  readonly words: readonly string[];
  text(name: string): string | null;
  all(name: string): readonly string[];
  on(name: string): boolean;
}

export function usage(what: string, next: string): { readonly ok: false; readonly problem: Problem } {
  return refuse('usage', what, [], next);
}
