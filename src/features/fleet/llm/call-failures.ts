/**
 * Stores the error of a model or tool call, and rebuilds it as the SDK would have seen it: with its
 * own name, fields and class. The first run gets the rebuilt error too, so that a replay takes the
 * same path.
 */
import {
  errorMessage,
  type Json,
  PayloadTooLargeError,
  setField,
} from '../../../core/kernel/index.ts';
import { takeDetail, withDetail } from '../engine/failures.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import { decodeValue, encodeValue } from '../engine/storage/values.ts';
import { type ContextChanges, isReference } from './context-changes.ts';

const DETAIL_CHARS_MAX = 100_000; // an error is stored inside one journal record
const ERROR_CHARS_MAX = 32_000;
const CAUSES_MAX = 4;
/** A request repeats the prompt, and a client's request and configuration can hold credentials. */
const UNSTORED_FIELDS = new Set([
  'cause',
  'config',
  'message',
  'request',
  'requestBodyValues',
  'stack',
]);
const BUILT_IN = { EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError };

/** What the step log does not keep of an error by itself. */
interface ErrorShape {
  /** The names of its class and of the classes that it extends. */
  readonly classes: readonly string[];
  readonly fields: Readonly<Record<string, unknown>>;
  /** The keys of its `Symbol.for` markers, which the AI SDK's `isInstance` methods test. */
  readonly markers: readonly string[];
  readonly cause?: ErrorShape | undefined;
}

interface Detail {
  readonly shape?: ErrorShape | undefined;
  /** What was thrown, if it is not an error. */
  readonly value?: unknown;
  /** Whether the stored error is a `NonRetryableError` around the original one. */
  readonly isWrapped: boolean;
  readonly changes?: ContextChanges | undefined;
  /** Whether the caller's own signal had aborted the call. */
  readonly wasAborted?: boolean | undefined;
}

type Circumstances = Pick<Detail, 'changes' | 'wasAborted'>;

/**
 * The error for a call's step to throw. `changes` are those that a tool made to the context before
 * it failed.
 *
 * @throws PayloadTooLargeError if the changes are too large.
 */
export function failedCall(
  thrown: unknown,
  isRetryable: boolean,
  { changes, wasAborted }: Circumstances = {},
): Error {
  const isWrapped = !isRetryable || !(thrown instanceof Error);
  const room = { chars: ERROR_CHARS_MAX };
  const what =
    thrown instanceof Error
      ? { shape: describe(thrown, room, CAUSES_MAX) }
      : { value: ifStorable(thrown, room) };
  const detail = JSON.stringify(
    encodeValue({ ...what, isWrapped, changes, wasAborted } satisfies Detail, 'the changes'),
  );
  if (changes !== undefined && detail.length > DETAIL_CHARS_MAX) {
    throw new PayloadTooLargeError('the changes of a tool that throws', DETAIL_CHARS_MAX);
  }
  const Wrapper = isRetryable ? Error : NonRetryableError;
  return withDetail(
    isWrapped ? new Wrapper(errorMessage(thrown), { cause: thrown }) : thrown,
    detail,
  );
}

/**
 * Reverses `failedCall` on the error of a step. The error is changed in place, because the
 * handler's run recognizes a step's failure by its identity. `sdk` has the SDK's error classes by
 * name.
 */
export function restoreFailure(
  error: unknown,
  sdk: object,
): Circumstances & { readonly thrown: unknown } {
  const text = takeDetail(error);
  if (text === undefined || !(error instanceof Error)) return { thrown: error };
  const { shape, value, isWrapped, ...circumstances } = decodeValue(
    JSON.parse(text) as Json,
  ) as Detail;
  if (shape === undefined) return { thrown: value ?? error, ...circumstances };
  // The step has restored the class if the fleet lists it.
  const { constructor: restored } = isWrapped && error.cause instanceof Error ? error.cause : error;
  if (isWrapped && error.cause instanceof Error) {
    const original = error.cause;
    const { stack } = original;
    for (const key of [...Object.keys(error), 'cause']) Reflect.deleteProperty(error, key);
    Object.assign(
      error,
      original,
      { stack },
      original.cause !== undefined && { cause: original.cause },
    );
  }
  reshape(error, shape, { [restored.name]: restored, ...BUILT_IN, ...sdk, NonRetryableError });
  return { thrown: error, ...circumstances };
}

function describe(error: Error, room: { chars: number }, causes: number): ErrorShape {
  const classes: string[] = [];
  for (let one: unknown = error; (one = Object.getPrototypeOf(one)) instanceof Error;) {
    classes.push(one.constructor.name);
  }
  const fields: Record<string, unknown> = { name: error.name };
  for (const [key, { value, enumerable }] of Object.entries(
    Object.getOwnPropertyDescriptors(error),
  )) {
    if (enumerable && !UNSTORED_FIELDS.has(key)) setField(fields, key, ifStorable(value, room));
  }
  const markers = Object.getOwnPropertySymbols(error).flatMap((key) =>
    Reflect.get(error, key) === true ? (Symbol.keyFor(key) ?? []) : [],
  );
  const cause =
    error.cause instanceof Error && causes > 0
      ? describe(error.cause, room, causes - 1)
      : undefined;
  return { classes, fields, markers, cause };
}

function reshape(
  error: Error,
  { classes, fields, markers, cause }: ErrorShape,
  known: Readonly<Record<string, unknown>>,
): void {
  const prototypes = classes.map(
    (name) => (isReference(known[name]) ? Reflect.get(known[name], 'prototype') : null) as unknown,
  );
  Object.setPrototypeOf(error, prototypes.find((one) => one instanceof Error) ?? Error.prototype);
  for (const [key, value] of Object.entries(fields)) {
    if (Reflect.get(error, key) !== value) {
      Object.defineProperty(error, key, {
        value,
        enumerable: true,
        writable: true,
        configurable: true,
      });
    }
  }
  for (const marker of markers) Reflect.set(error, Symbol.for(marker), true);
  if (cause !== undefined && error.cause instanceof Error) reshape(error.cause, cause, known);
}

/** The value if it can be stored and there is room for it, or else undefined. */
function ifStorable(value: unknown, room: { chars: number }): unknown {
  try {
    const { length } = JSON.stringify(encodeValue(value, 'the error'));
    if (length > room.chars) return undefined;
    room.chars -= length;
    return value;
  } catch {
    return undefined;
  }
}
