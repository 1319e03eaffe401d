/**
 * The JSON-lines protocol between a fleet and an external worker process: its version, the type of
 * a line, and the conversion of errors in both directions.
 */
import { errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import { excerpt } from './answer.ts';

export const PROTOCOL_VERSION = 1;
/**
 * Counts the backward-compatible additions to this version of the protocol. A worker may ignore it.
 */
export const PROTOCOL_REVISION = 4;

/** A line of the protocol. Only `type` and `id` have been checked. */
export type Line = Readonly<Record<string, unknown>> & {
  readonly type: string;
  readonly id: string;
};

export type Send = (type: string, fields: object) => void;

/** The fields of a line that are present and not null, for a method that validates its options. */
export function pickFields(line: Line, ...names: readonly string[]): object {
  return Object.fromEntries(
    names.flatMap((name) => (line[name] == null ? [] : [[name, line[name]]])),
  );
}

/** The error that an `error` or `step-error` line reports. */
export function reportedError(
  label: string,
  { message, retryable, errorType, retryAfterMs, stack }: Line,
): Error {
  const text =
    typeof message === 'string' && message !== '' ? excerpt(message) : `${label} reported an error`;
  return Object.assign(
    retryable === false ? new NonRetryableError(text) : new Error(text),
    typeof errorType === 'string' ? { errorType } : null,
    typeof retryAfterMs === 'number' ? { retryAfterMs } : null,
    typeof stack === 'string' ? { stack } : null,
  );
}

/** The `error` of a reply. */
export function describeError(error: unknown): object {
  const { name, errorType = name, reason } = Object(error) as Readonly<Record<string, unknown>>;
  return {
    message: errorMessage(error),
    code: error instanceof SkeinError ? error.code : 'error',
    errorType,
    reason,
  };
}
