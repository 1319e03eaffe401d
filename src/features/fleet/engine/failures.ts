/**
 * The errors of a flow's handlers: which ones are final (never retried), and how errors are
 * converted to and from the form in which the step log stores them.
 */
import { types } from 'node:util';
import {
  CancelledError,
  copyJson,
  is,
  type Json,
  MessageFailedError,
  errorMessage,
  NonRetryableError,
  type OptionRule,
  setField,
  SkeinError,
  TimeoutError,
} from '../../../core/kernel/index.ts';
import { classifyOutage, type Outage } from '../../../core/kernel/outages.ts';
import { truncate } from '../../../core/kernel/truncate.ts';
import { ActivityError } from '../../../runtime/embedded/activity.ts';
import { retryAfterMs } from '../../../runtime/embedded/retry-after.ts';
import type { StoredError } from './core/index.ts';

const MESSAGE_CHARS_MAX = 4_096;
const FIELDS_MAX = 16;
const FIELD_CHARS_MAX = 256;
/**
 * The total size of the other fields that are kept of a listed class, and the size of a response's
 * body.
 */
const DATA_BYTES_MAX = 4_096;
const CAUSES_MAX = 4;
const RETRY_AFTER_MS_MAX = 1e13;
/**
 * Matched by code instead of class, because an agent's module may have loaded another copy of this
 * package.
 */
const FINAL_CODES: ReadonlySet<unknown> = new Set([
  'non-retryable',
  'blob-missing',
  'blob-damaged',
  'payload-too-large',
]);

/** A client's request and configuration can hold credentials. */
const UNSTORED_FIELDS: ReadonlySet<string> = new Set([
  'cause',
  'config',
  'message',
  'options',
  'request',
  'response',
  'stack',
]);

export { NonRetryableError };
export { httpStatus } from '../../../core/kernel/outages.ts';

/** A class that extends `Error`. */
export type ErrorClass = Function & { readonly prototype: Error };

/** The classes that are restored without being listed. */
export const BUILT_IN_ERRORS: readonly ErrorClass[] = [
  EvalError,
  RangeError,
  ReferenceError,
  SyntaxError,
  TimeoutError,
  TypeError,
  URIError,
];

const anErrorClass = is.rule(
  'a named class that extends Error',
  (value) => typeof value === 'function' && value.name !== '' && value.prototype instanceof Error,
);

/** The rule for the option `errors`. */
export const someErrorClasses: OptionRule = (value, name) => {
  const problem = is.listOf(anErrorClass)(value, name);
  if (problem !== null) return problem;
  const names = [...new Set(value as ErrorClass[])].map((errorClass) => errorClass.name);
  const repeated = names.find((className, index) => names.indexOf(className) < index);
  return repeated === undefined
    ? null
    : `"${name}" has two classes named ${repeated}, which a stored error could not tell apart`;
};

/**
 * A call could never start, because its ordering key is held by a message that waits for the
 * caller.
 */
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
      finalErrors.has(thrown) ||
      thrown instanceof NonRetryableError ||
      (thrown instanceof ActivityError && !thrown.retryable)
    );
  } catch {
    return false;
  }
}

/**
 * The errors of which more is known than their fields show: those of `asOutage`, and those that
 * `errorFrom` has rebuilt.
 */
const knownOutages = new WeakMap<object, Outage | null>();

/** Whether the error, or one that it wraps, shows that a service is down and did nothing. */
export function showsOutage(thrown: unknown): boolean {
  const outage = classifyOutage(thrown, knownOutages);
  return outage === 'unconnected' || outage === 'unavailable';
}

/** Marks what was thrown as an outage, whatever its fields are. */
export function asOutage<E>(thrown: E): E {
  if (typeof thrown === 'object' && thrown !== null) knownOutages.set(thrown, 'unavailable');
  return thrown;
}

/** Errors of Skein's own storage that occurred inside one of Skein's built-in steps. */
const storageFailures = new WeakSet<object>();

/**
 * Marks an error as a failure of Skein's own storage. The step that threw it runs again after a
 * pause, without using up an attempt.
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

/**
 * Has `detail` stored with the error of a step. `takeDetail` reads it from the error that the
 * handler receives.
 */
export function withDetail<E extends object>(error: E, detail: string): E {
  details.set(error, detail);
  return error;
}

/**
 * Removes the detail from an error and returns it, so that it is not stored again if the handler
 * throws the error.
 */
export function takeDetail(error: unknown): string | undefined {
  const detail = details.get(error as object);
  details.delete(error as object);
  return detail;
}

/**
 * Converts what a step or a handler threw into its stored form. `listed` are the fleet's error
 * classes, and `causes` limits how many nested `cause` errors are kept.
 */
export function storedError(
  thrown: unknown,
  listed: readonly ErrorClass[] = [],
  causes: number = CAUSES_MAX,
): StoredError {
  const stored: { -readonly [K in keyof StoredError]: StoredError[K] } = {
    kind: 'step',
    message: truncate(errorMessage(thrown), MESSAGE_CHARS_MAX),
  };
  const fields: Record<string, Json> = (stored.fields = {});
  if (isFinal(thrown)) stored.isFinal = true;
  if (details.has(thrown as object)) stored.detail = takeDetail(thrown)!;
  try {
    if (!(thrown instanceof Error || types.isNativeError(thrown))) return stored;
    for (const [name, value] of [
      ['name', thrown.name] as const,
      ...Object.entries(thrown).slice(0, FIELDS_MAX),
    ]) {
      const isShortString = typeof value === 'string' && value.length <= FIELD_CHARS_MAX;
      if (name === 'message' || name === 'stack' || name.length > FIELD_CHARS_MAX) continue;
      if (isShortString || typeof value === 'boolean' || Number.isFinite(value)) {
        setField(fields, name, value);
      }
    }
    // The classes are stored, so that listing another one does not send the replay of an earlier
    // failure down a new path.
    const classes = prototypes(thrown).flatMap(
      (prototype) =>
        [...listed, ...BUILT_IN_ERRORS].find((known) => known.prototype === prototype)?.name ?? [],
    );
    if (classes.length > 0) stored.classes = classes;
    Object.assign(fields, responseFields(thrown));
    if (listed.some((known) => classes.includes(known.name))) addDataFields(thrown, fields);

    const className =
      originalClassNames.get(thrown) ??
      (thrown.name === 'Error' ? thrown.constructor.name : thrown.name);
    if (className !== thrown.name && className !== '') {
      stored.className = className.slice(0, FIELD_CHARS_MAX);
    }
    // The stack starts with the error message. Shorten the message first, or a long message would
    // leave no room for the frames.
    if (typeof thrown.stack === 'string') {
      stored.stack = truncate(
        thrown.stack.replace(thrown.message, (text) => truncate(text, 1000)),
        MESSAGE_CHARS_MAX,
      );
    }
    // An `AggregateError` without a cause uses its last error instead.
    const { cause = (thrown as Partial<AggregateError>).errors?.at?.(-1) as unknown } = thrown;
    if (cause !== undefined && causes > 0) stored.cause = storedError(cause, listed, causes - 1);
    const waitMs = requestedWaitMs(thrown) ?? stored.cause?.retryAfterMs;
    if (waitMs !== undefined) stored.retryAfterMs = Math.ceil(Math.min(waitMs, RETRY_AFTER_MS_MAX));
  } catch {
    // A getter threw; what was read so far is enough.
  }
  return stored;
}

/**
 * The prototypes of an error, from that of its own class up to `Error.prototype`, which is left
 * out.
 */
function prototypes(error: object): object[] {
  const chain: object[] = [];
  for (
    let next: unknown = Object.getPrototypeOf(error);
    next instanceof Error;
    next = Object.getPrototypeOf(next)
  ) {
    chain.push(next);
  }
  return chain;
}

/** What is kept of the objects in which HTTP clients describe the response. */
function responseFields(error: object): Record<string, Json> {
  const { response, $metadata } = error as Partial<
    Record<'response' | '$metadata', Readonly<Record<string, unknown>> | null>
  >;
  const fields: Record<string, Json> = {};
  if (typeof (response?.['status'] ?? response?.['statusCode']) === 'number') {
    const names = ['status', 'statusCode', 'statusText', 'data'];
    const kept = names.map(
      (name) => [name, smallJson(() => response![name], DATA_BYTES_MAX)] as const,
    );
    fields['response'] = Object.fromEntries(
      kept.filter(([, value]) => value !== undefined),
    ) as Json;
  }
  const httpStatusCode = $metadata?.['httpStatusCode'];
  if (typeof httpStatusCode === 'number') fields['$metadata'] = { httpStatusCode };
  return fields;
}

/**
 * Adds the fields and getters whose values are JSON. A getter could not read a private field of the
 * rebuilt error.
 */
function addDataFields(error: Error, fields: Record<string, Json>): void {
  const getters = prototypes(error).flatMap((prototype) =>
    Object.entries(Object.getOwnPropertyDescriptors(prototype)).flatMap(([name, descriptor]) =>
      'get' in descriptor ? [name] : [],
    ),
  );
  let bytesLeft = DATA_BYTES_MAX;
  for (const name of [...Object.keys(error), ...getters]) {
    if (UNSTORED_FIELDS.has(name) || Object.hasOwn(fields, name)) continue;
    const value = smallJson(() => Reflect.get(error, name), bytesLeft - name.length);
    if (value === undefined) continue;
    setField(fields, name, value);
    bytesLeft -= name.length + JSON.stringify(value).length;
  }
}

function smallJson(read: () => unknown, bytesMax: number): Json | undefined {
  try {
    return copyJson(read(), 'a field', bytesMax);
  } catch {
    return undefined;
  }
}

/** The original class name of each error that `errorFrom` has rebuilt. */
const originalClassNames = new WeakMap<object, string>();

/**
 * Rebuilds a stored error. The result is the same each time the handler is replayed, so that a
 * handler which inspects it takes the same path again.
 */
export function errorFrom(stored: StoredError, listed: readonly ErrorClass[] = []): Error {
  const {
    kind,
    message,
    reason,
    fields = {},
    isFinal: wasFinal,
    cause,
    stack,
    className,
    retryAfterMs: waitMs,
  } = stored;
  if (kind === 'cancelled') return asFinal(new CancelledError(message));
  if (kind === 'deadlock') return asFinal(new DeadlockError(message));
  if (kind === 'failed') {
    return asFinal(
      Object.assign(
        new MessageFailedError(message, reason === undefined ? {} : { reason }),
        fields,
      ),
    );
  }

  const known = [...listed, ...BUILT_IN_ERRORS];
  const [errorClass] = (stored.classes ?? []).flatMap(
    (name) => known.find((candidate) => candidate.name === name) ?? [],
  );
  const Base = wasFinal === true && errorClass === undefined ? NonRetryableError : Error;
  const error = new Base(message, cause === undefined ? {} : { cause: errorFrom(cause, listed) });
  const copied = waitMs === undefined ? fields : { ...fields, retryAfterMs: waitMs };
  if (errorClass !== undefined) Object.setPrototypeOf(error, errorClass.prototype);
  for (const [name, value] of Object.entries(structuredClone(copied))) {
    // An assignment would meet the accessors of the class.
    const isInherited =
      name === 'name' &&
      value ===
        (errorClass === undefined
          ? error.name
          : Object.getOwnPropertyDescriptor(errorClass.prototype, name)?.value);
    if (!isInherited) {
      Object.defineProperty(error, name, {
        value,
        enumerable: true,
        writable: true,
        configurable: true,
      });
    }
  }

  if (stack !== undefined) error.stack = stack;
  knownOutages.set(error, stored.isOutage === true ? 'unavailable' : null);
  if (stored.detail !== undefined) details.set(error, stored.detail);
  if (className !== undefined) originalClassNames.set(error, className);
  return wasFinal === true ? asFinal(error) : error;
}

/**
 * The retry delay that an error requests. It is the error's `retryAfterMs`, or else a `Retry-After`
 * header, which is looked up in the fields where common HTTP and model clients keep response
 * headers.
 */
function requestedWaitMs(error: object): number | undefined {
  type Response = { readonly headers?: unknown };
  const given = error as Response & {
    retryAfterMs?: unknown;
    responseHeaders?: unknown;
    response?: Response;
  };
  if (typeof given.retryAfterMs === 'number' && given.retryAfterMs >= 0) return given.retryAfterMs;
  const headers = (given.responseHeaders ?? given.headers ?? given.response?.headers) as
    | Partial<Headers>
    | null
    | undefined;
  if (typeof headers !== 'object' || headers === null) return undefined;
  const read = (name: string): string | undefined => {
    const value: unknown =
      headers.get?.(name) ??
      Object.entries(headers).find(([key]) => key.toLowerCase() === name)?.[1];
    return typeof value === 'string' || typeof value === 'number' ? String(value) : undefined;
  };
  return (
    retryAfterMs({
      'retry-after-ms': read('retry-after-ms'),
      'retry-after': read('retry-after'),
    }) ?? undefined
  );
}
