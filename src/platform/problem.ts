/**
 * Helpers for `Problem`, the single form in which expected failures reach the CLI, the HTTP API and
 * the other surfaces.
 */
import type { Outcome, Problem } from './types.ts';

/** A `Problem` as its author writes it: without `details` if it has none. */
type ProblemFields = Omit<Problem, 'details'> & { readonly details?: Problem['details'] };

/** A failed `Outcome`. To throw instead, give the same fields to `ProblemError`. */
export function refuse(fields: ProblemFields): { readonly ok: false; readonly problem: Problem } {
  return { ok: false, problem: toProblem(fields) };
}

/**
 * A problem that ends an operation. The CLI prints it, the HTTP API answers with it, and an MCP
 * tool returns it.
 */
export class ProblemError extends Error {
  override readonly name: string = 'ProblemError';
  readonly problem: Problem;

  constructor(fields: ProblemFields) {
    super(fields.what);
    this.problem = toProblem(fields);
  }
}

/** Returns the outcome's value, or throws its problem as a `ProblemError`. */
export function unwrap<T>(outcome: Outcome<T>): T {
  if (outcome.ok) return outcome.value;
  throw new ProblemError(outcome.problem);
}

function toProblem({ kind, what, details = [], ...rest }: ProblemFields): Problem {
  return { kind, what, details, ...rest };
}
