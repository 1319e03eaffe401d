/** Helpers for `Problem`, the single form in which expected failures reach the CLI, the HTTP API and the other surfaces. */
import type { Outcome, Problem } from './types.ts';

/** A failed `Outcome`. `what` states the failure, and `next` tells the user what to do. */
export function refuse(
  kind: Problem['kind'],
  what: string,
  details: readonly string[],
  next: string,
): { readonly ok: false; readonly problem: Problem } {
  return { ok: false, problem: { kind, what, details, next } };
}

/** A problem that ends an operation. The CLI prints it, the HTTP API answers with it, and an MCP tool returns it. */
export class ProblemError extends Error {
  override readonly name: string = 'ProblemError';
  readonly problem: Problem;

  constructor(problem: Problem) {
    super(problem.what);
    this.problem = problem;
  }
}

export function failure(kind: Problem['kind'], what: string, next: string, details: readonly string[] = []): ProblemError {
  return new ProblemError({ kind, what, details, next });
}

/** Returns the outcome's value, or throws its problem as a `ProblemError`. */
export function unwrap<T>(outcome: Outcome<T>): T {
  if (outcome.ok) return outcome.value;
  throw new ProblemError(outcome.problem);
}
