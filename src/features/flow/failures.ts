/** The errors of handlers, and their stored form. */
import { CancelledError, type Json, MessageFailedError, messageOf, setField, SkeinError } from '../../kernel/index.ts';
import { ActivityError } from '../../runtime/embedded/activity.ts';
import type { StoredError } from './core/index.ts';

const MESSAGE_CHARS_MAX = 4_096;
const FIELDS_MAX = 16;
const FIELD_CHARS_MAX = 256;

/**
 * Throw this from a handler to make the message a dead letter immediately. Any other error is retried.
 *
 * @example
 * if (order.quantity === 0) throw new NonRetryableError('the order is empty');
 */
export class NonRetryableError extends SkeinError {
  /** The class's earlier name, which existing programs may compare. */
  override readonly name = 'GiveUp';

  constructor(message = '', options: ErrorOptions = {}) {
    super('non-retryable', message, options);
  }
}

/** @deprecated Use `NonRetryableError`. */
export const GiveUp: typeof NonRetryableError = NonRetryableError;
/** @deprecated Use `NonRetryableError`. */
export type GiveUp = NonRetryableError;

/** A call could never start, because its ordering key is held by a message that waits for the caller. */
export class DeadlockError extends SkeinError {
  override readonly name: string = 'DeadlockError';

  constructor(message: string) {
    super('deadlock', message);
  }
}

/** Errors that another attempt would only meet again. */
const final = new WeakSet<object>();

export function asFinal<E extends Error>(error: E): E {
  final.add(error);
  return error;
}

export function isFinal(thrown: unknown): boolean {
  if (typeof thrown !== 'object' || thrown === null) return false;
  try {
    const { code } = thrown as { readonly code?: unknown };
    // By code, because an agent's module may have loaded another copy of this package.
    if (code === 'non-retryable' || code === 'blob-missing' || code === 'blob-damaged') return true;
    return final.has(thrown) || thrown instanceof NonRetryableError || (thrown instanceof ActivityError && !thrown.retryable);
  } catch {
    return false;
  }
}

/** The stored form of what a step threw. */
export function storedError(thrown: unknown): StoredError {
  const fields: Record<string, Json> = {};
  try {
    if (thrown instanceof Error)
      for (const [name, value] of [['name', thrown.name] as const, ...Object.entries(thrown).slice(0, FIELDS_MAX)]) {
        const isShort = typeof value === 'string' && value.length <= FIELD_CHARS_MAX;
        if (name === 'message' || name === 'stack' || name.length > FIELD_CHARS_MAX) continue;
        if (isShort || typeof value === 'boolean' || Number.isFinite(value)) setField(fields, name, value);
      }
  } catch {
    // A getter threw; the message is enough.
  }
  const message = messageOf(thrown).slice(0, MESSAGE_CHARS_MAX);
  return { kind: 'step', message, fields, ...(isFinal(thrown) ? { isFinal: true } : {}) };
}

/** The same in every run, apart from `cause`, so that a handler which inspects the error takes the same path again. */
export function errorFrom({ kind, message, reason, fields = {}, isFinal: wasFinal }: StoredError, cause?: unknown): Error {
  if (kind === 'cancelled') return asFinal(new CancelledError(message));
  if (kind === 'deadlock') return asFinal(new DeadlockError(message));
  if (kind === 'failed') return asFinal(new MessageFailedError(message, reason === undefined ? {} : { reason }));
  const error = new (wasFinal === true ? NonRetryableError : Error)(message, cause === undefined ? {} : { cause });
  for (const [name, value] of Object.entries(fields)) setField(error as unknown as Record<string, unknown>, name, value);
  return wasFinal === true ? asFinal(error) : error;
}
