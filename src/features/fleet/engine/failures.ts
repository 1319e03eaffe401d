/**
 * The errors of a flow's handlers: which ones are final (never retried), and how errors are converted to and from the form in
 * which the step log stores them.
 */
import { types } from 'node:util';
import {
  CancelledError,
  type Json,
  MessageFailedError,
  errorMessage,
  NonRetryableError,
  setField,
  SkeinError,
} from '../../../core/kernel/index.ts';
import { truncate } from '../../../core/kernel/truncate.ts';
import { ActivityError } from '../../../runtime/embedded/activity.ts';
import { retryAfterMs } from '../../../runtime/embedded/retry-after.ts';
import type { StoredError } from './core/index.ts';

const MESSAGE_CHARS_MAX = 4_096;
const FIELDS_MAX = 16;
const FIELD_CHARS_MAX = 256;
const CAUSES_MAX = 4;
const RETRY_AFTER_MS_MAX = 1e13;
/** Matched by code instead of class, because an agent's module may have loaded another copy of this package. */
const FINAL_CODES: ReadonlySet<unknown> = new Set(['non-retryable', 'blob-missing', 'blob-damaged', 'payload-too-large']);

export { NonRetryableError };

/** A call could never start, because its ordering key is held by a message that waits for the caller. */
export class DeadlockError extends SkeinError {
  override readonly name: string = 'DeadlockError';

  constructor(message: string) {
    super('deadlock', message);
  }
}

/** Errors that were marked as final, because another attempt would fail in the same way. */
const finalErrors = new WeakSet<object>();

export function asFinal<E extends Error>(error: E): E {
  finalErrors.add(error);
  return error;
}

export function isFinal(thrown: unknown): boolean {
  if (typeof thrown !== 'object' || thrown === null) return false;
  try {
    const { code } = thrown as { readonly code?: unknown };
    if (FINAL_CODES.has(code)) return true;
    return (
      finalErrors.has(thrown) || thrown instanceof NonRetryableError || (thrown instanceof ActivityError && !thrown.retryable)
    );
  } catch {
    return false;
  }
}

const OUTAGE_CODES: ReadonlySet<unknown> = new Set(['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 429, 503, 529]);
/** For each error that `errorFrom` has rebuilt: whether its step has found it to be an outage. */
const storedOutages = new WeakMap<object, boolean>();

/** Whether the error or one of its causes shows that a service did nothing. It reads the fields of the common HTTP clients. */
export function showsOutage(thrown: unknown, causes: number = CAUSES_MAX): boolean {
  if (typeof thrown !== 'object' || thrown === null) return false;
  if (storedOutages.has(thrown)) return storedOutages.get(thrown)!;
  try {
    const { code, status, statusCode, response, $metadata, cause, errors } = thrown as Partial<ServiceError>;
    const codes = [code, status, statusCode, response?.status, response?.statusCode, $metadata?.httpStatusCode];
    if (codes.some((value) => OUTAGE_CODES.has(value))) return true;
    const inner = cause === undefined && Array.isArray(errors) ? errors : [cause];
    return causes > 0 && inner.length > 0 && inner.every((error) => showsOutage(error, causes - 1));
  } catch {
    return false; // a getter threw
  }
}

interface ServiceError extends Record<'code' | 'status' | 'statusCode' | 'cause' | 'errors', unknown> {
  readonly response: Partial<ServiceError> | null;
  readonly $metadata: { readonly httpStatusCode?: unknown } | null;
}

/** Errors of Skein's own storage that occurred inside one of Skein's built-in steps. */
const storageFailures = new WeakSet<object>();

/**
 * Marks an error as a failure of Skein's own storage. The step that threw it runs again after a pause, without using up an
 * attempt.
 */
export function asStorageFailure<E extends object>(error: E): E {
  storageFailures.add(error);
  return error;
}

export function isStorageFailure(thrown: unknown): boolean {
  return storageFailures.has(thrown as object);
}

/** Data that is stored with an error, as JSON text. */
const details = new WeakMap<object, string>();

/** Has `detail` stored with the error of a step. `takeDetail` reads it from the error that the handler receives. */
export function withDetail<E extends object>(error: E, detail: string): E {
  details.set(error, detail);
  return error;
}

/** Removes the detail from an error and returns it, so that it is not stored again if the handler throws the error. */
export function takeDetail(error: unknown): string | undefined {
  const detail = details.get(error as object);
  details.delete(error as object);
  return detail;
}

/** Converts what a step or a handler threw into its stored form. `causes` limits how many nested `cause` errors are kept. */
export function storedError(thrown: unknown, causes: number = CAUSES_MAX): StoredError {
  const stored: { -readonly [K in keyof StoredError]: StoredError[K] } = {
    kind: 'step',
    message: truncate(errorMessage(thrown), MESSAGE_CHARS_MAX),
  };
  const fields: Record<string, Json> = (stored.fields = {});
  if (isFinal(thrown)) stored.isFinal = true;
  if (details.has(thrown as object)) stored.detail = takeDetail(thrown)!;
  try {
    if (!(thrown instanceof Error || types.isNativeError(thrown))) return stored;
    for (const [name, value] of [['name', thrown.name] as const, ...Object.entries(thrown).slice(0, FIELDS_MAX)]) {
      const isShortString = typeof value === 'string' && value.length <= FIELD_CHARS_MAX;
      if (name === 'message' || name === 'stack' || name.length > FIELD_CHARS_MAX) continue;
      if (isShortString || typeof value === 'boolean' || Number.isFinite(value)) setField(fields, name, value);
    }
    const className = originalClassNames.get(thrown) ?? (thrown.name === 'Error' ? thrown.constructor.name : thrown.name);
    if (className !== thrown.name && className !== '') stored.className = className.slice(0, FIELD_CHARS_MAX);
    // The stack starts with the error message. Shorten the message first, or a long message would leave no room for the frames.
    if (typeof thrown.stack === 'string') {
      stored.stack = truncate(
        thrown.stack.replace(thrown.message, (text) => truncate(text, 1000)),
        MESSAGE_CHARS_MAX,
      );
    }
    // An `AggregateError` without a cause uses its last error instead.
    const { cause = (thrown as Partial<AggregateError>).errors?.at?.(-1) as unknown } = thrown;
    if (cause !== undefined && causes > 0) stored.cause = storedError(cause, causes - 1);
    const waitMs = requestedWaitMs(thrown) ?? stored.cause?.retryAfterMs;
    if (waitMs !== undefined) stored.retryAfterMs = Math.ceil(Math.min(waitMs, RETRY_AFTER_MS_MAX));
  } catch {
    // A getter threw; what was read so far is enough.
  }
  return stored;
}

/** The original class name of each error that `errorFrom` has rebuilt. */
const originalClassNames = new WeakMap<object, string>();

/**
 * Rebuilds a stored error. The result is the same each time the handler is replayed, so that a handler which inspects it takes
 * the same path again.
 */
export function errorFrom(stored: StoredError): Error {
  const { kind, message, reason, fields = {}, isFinal: wasFinal, cause, stack, className, retryAfterMs: waitMs } = stored;
  if (kind === 'cancelled') return asFinal(new CancelledError(message));
  if (kind === 'deadlock') return asFinal(new DeadlockError(message));
  if (kind === 'failed') {
    return asFinal(Object.assign(new MessageFailedError(message, reason === undefined ? {} : { reason }), fields));
  }
  const error = new (wasFinal === true ? NonRetryableError : Error)(
    message,
    cause === undefined ? {} : { cause: errorFrom(cause) },
  );
  const copied = waitMs === undefined ? fields : { ...fields, retryAfterMs: waitMs };
  for (const [name, value] of Object.entries(copied)) {
    if (name !== 'name' || value !== error.name) setField(error as unknown as Record<string, unknown>, name, value);
  }
  if (stack !== undefined) error.stack = stack;
  storedOutages.set(error, stored.isOutage === true);
  if (stored.detail !== undefined) details.set(error, stored.detail);
  if (className !== undefined) originalClassNames.set(error, className);
  return wasFinal === true ? asFinal(error) : error;
}

/**
 * The retry delay that an error requests. It is the error's `retryAfterMs`, or else a `Retry-After` header, which is looked up in
 * the fields where common HTTP and model clients keep response headers.
 */
function requestedWaitMs(error: object): number | undefined {
  type Response = { readonly headers?: unknown };
  const given = error as Response & { retryAfterMs?: unknown; responseHeaders?: unknown; response?: Response };
  if (typeof given.retryAfterMs === 'number' && given.retryAfterMs >= 0) return given.retryAfterMs;
  const headers = (given.responseHeaders ?? given.headers ?? given.response?.headers) as Partial<Headers> | null | undefined;
  if (typeof headers !== 'object' || headers === null) return undefined;
  const read = (name: string): string | undefined => {
    const value: unknown = headers.get?.(name) ?? Object.entries(headers).find(([key]) => key.toLowerCase() === name)?.[1];
    return typeof value === 'string' || typeof value === 'number' ? String(value) : undefined;
  };
  return retryAfterMs({ 'retry-after-ms': read('retry-after-ms'), 'retry-after': read('retry-after') }) ?? undefined;
}
