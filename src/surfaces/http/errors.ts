/** Converts errors to HTTP responses in the form of RFC 9457 problem details. */
import type { Static } from 'typebox';
import {
  type FieldError,
  InvalidDataError,
  MessageFailedError,
  SkeinError,
} from '../../core/kernel/index.ts';
import type { Outcome, Problem } from '../../platform/index.ts';
import { Type } from '../../core/protocol/index.ts';
import { ProblemError } from '../../platform/problem.ts';
import { NextStep } from '../shared/next-step-schema.ts';
import { hideLogins } from '../shared/surface.ts';

export const ProblemDetails = Type.Object({
  status: Type.Integer(),
  title: Type.String(),
  detail: Type.String({ description: 'What failed. The wording may change' }),
  code: Type.String({ description: 'A stable identifier of the kind of failure' }),
  details: Type.Array(Type.String(), { description: 'Further facts, such as each invalid field' }),
  next: Type.String({ description: 'What to do next; may be empty' }),
  step: Type.Optional(NextStep),
  fields: Type.Optional(
    Type.Array(
      Type.Object({ path: Type.String(), problem: Type.String() }, { title: 'FieldError' }),
      {
        description:
          'Each invalid field as a JSON Pointer, with its problem in words that a form can show',
      },
    ),
  ),
});
export type ProblemDetails = Static<typeof ProblemDetails>;

type FurtherFacts = Partial<Pick<Problem, 'details' | 'next' | 'step'>> & {
  readonly fields?: readonly FieldError[];
};

/**
 * An error whose status and text are sent to the client. A `SkeinError` and a `ProblemError` are
 * converted to it. Any other error becomes a 500 without details.
 */
export class ApiError extends Error {
  readonly problem: ProblemDetails;

  constructor(status: number, code: string, detail: string, more: FurtherFacts = {}) {
    super(detail);
    const { details = [], next = '', step, fields = [] } = more;
    // An import of node:http would load all of undici in every run.
    const title = process.getBuiltinModule('node:http').STATUS_CODES[status] ?? 'Error';
    this.problem = {
      status,
      title,
      detail: hideLogins(detail),
      code,
      details: details.map(hideLogins),
      next,
    };
    if (step !== undefined) this.problem.step = step;
    if (fields.length > 0) {
      this.problem.fields = fields.map(({ path, problem }) => ({
        path,
        problem: hideLogins(problem),
      }));
    }
  }
}

export function notFound(detail: string): ApiError {
  return new ApiError(404, 'not-found', detail);
}

const STATUS_OF_KIND: Readonly<Record<Problem['kind'], number>> = {
  usage: 400,
  policy: 403,
  missing: 404,
  refused: 409,
};

/**
 * Converts a `Problem`, the failure that operations and CLI commands report. Its `what` is the
 * error message.
 */
export function problemToApiError(problem: Problem): ApiError {
  return new ApiError(STATUS_OF_KIND[problem.kind], problem.kind, problem.what, problem);
}

/** Returns the outcome's value, or throws its problem as an `ApiError`. */
export function unwrap<T>(outcome: Outcome<T>): T {
  if (outcome.ok) return outcome.value;
  throw problemToApiError(outcome.problem);
}

/**
 * The HTTP status for each code of a `SkeinError`. Other codes get 503 if the error is retryable,
 * and otherwise 409.
 */
const STATUS_OF_CODE: ReadonlyMap<string, number> = new Map(
  Object.entries({
    400: ['invalid-option'],
    403: ['denied'],
    404: ['not-found'],
    410: ['outputs-expired'],
    413: ['payload-too-large'],
    422: ['invalid-data', 'idempotency-conflict'],
    500: ['storage', 'corrupt', 'blob-missing', 'blob-damaged', 'failed'],
    501: ['unsupported'],
    503: ['closed', 'no-route'],
    504: ['timeout'],
  }).flatMap(([status, codes]) => codes.map((code) => [code, Number(status)] as const)),
);

function furtherFacts(error: SkeinError): FurtherFacts {
  if (error instanceof InvalidDataError) return { fields: error.fields };
  return error instanceof MessageFailedError && error.reason === 'halted'
    ? { step: { action: 'lift-halt' } }
    : {};
}

/**
 * The problem details for any error. An unexpected error is passed to `report`, and the client gets
 * a plain 500.
 */
export function toProblemDetails(error: unknown, report: (error: unknown) => void): ProblemDetails {
  if (error instanceof ApiError) return error.problem;
  if (error instanceof ProblemError) return problemToApiError(error.problem).problem;
  if (error instanceof SkeinError) {
    const status = STATUS_OF_CODE.get(error.code) ?? (error.retryable ? 503 : 409);
    return new ApiError(status, error.code, error.message, furtherFacts(error)).problem;
  }
  report(error);
  return new ApiError(
    500,
    'internal',
    "the request failed unexpectedly; the server's standard error has the cause",
  ).problem;
}
