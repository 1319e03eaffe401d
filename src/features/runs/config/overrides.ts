/** The values that take precedence over `skein.yaml`, by the name of their command-line flag. */
import { refuse } from '../../../platform/problem.ts';
import type { Problem } from '../../../platform/types.ts';

export interface Overrides {
  /** The positional arguments. */
  readonly words: readonly string[];
  /** Returns the value of a flag, or null if it was not given. */
  text(name: string): string | null;
  /** Returns all values of a repeatable flag. */
  all(name: string): readonly string[];
  /** Whether a boolean flag is set. */
  on(name: string): boolean;
}

export function usage(
  what: string,
  next: string,
): { readonly ok: false; readonly problem: Problem } {
  return refuse({ kind: 'usage', what, next });
}
