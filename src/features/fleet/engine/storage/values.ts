/**
 * Encodes and decodes the values of steps, state and signals. Plain JSON is stored as it is. Any
 * other value is stored as superjson, whose data stays readable and keeps its property names, so
 * that encrypted fields are still found.
 *
 * The result of a step or a tool may also contain instances of classes, which `toStorable`
 * converts.
 */
import { types } from 'node:util';
import { SuperJSON, type SuperJSONResult } from 'superjson';
import {
  getField,
  InvalidDataError,
  isPlainObject,
  type Json,
  JSON_DEPTH_MAX,
  errorMessage,
  PAYLOAD_BYTES_MAX,
  PayloadTooLargeError,
  jsonPointer,
  setField,
} from '../../../../core/kernel/index.ts';
import type { StoredError } from '../core/index.ts';
import { errorFrom, storedError } from '../failures.ts';
import { acceptPayload } from './payloads.ts';

const TYPES_FIELD = '$skein:superjson';

const serializer = new SuperJSON();
addBytes(
  'Buffer',
  (value) => Buffer.isBuffer(value),
  (bytes) => Buffer.from(bytes.buffer),
);
addBytes(
  'Uint8Array',
  (value) => types.isUint8Array(value) && !Buffer.isBuffer(value),
  (bytes) => bytes,
);
addBytes('ArrayBuffer', types.isArrayBuffer, (bytes) => bytes.buffer);
serializer.registerCustom<Error, string>(
  {
    isApplicable: isError,
    serialize: (error) => storedError(error) as never,
    deserialize: (stored) => errorFrom(stored as unknown as StoredError),
  },
  'Error',
);

/**
 * The stored form of a caller's value.
 *
 * @throws InvalidDataError with the path of the first part that cannot be stored, or
 *   PayloadTooLargeError.
 */
export function encodeValue(value: unknown, what: string): Json {
  return encode(value, what, 'none');
}

/**
 * The stored form of a step's result, converted as by `toStorable`.
 *
 * @throws InvalidDataError also for a part of which nothing would be left, such as a `Response` or
 *   a promise.
 */
export function encodeResult(value: unknown, what: string): Json {
  return encode(value, what, 'data');
}

/**
 * Converts a value into one that can be stored. An instance of a class becomes the result of its
 * `toJSON`, or else a plain object with its own enumerable fields, and functions are left out, as
 * in JSON. The types that can be stored are kept.
 *
 * @throws InvalidDataError for a circular reference, or PayloadTooLargeError.
 */
export function toStorable(value: unknown, what: string): unknown {
  return decodeValue(encode(value, what, 'all'));
}

/**
 * Which of the parts that cannot be stored are converted. `data`: all but those of which nothing
 * would be left.
 */
type Conversion = 'none' | 'data' | 'all';

function encode(value: unknown, what: string, conversion: Conversion): Json {
  try {
    const json = acceptPayload(value, what);
    if (!isEncoded(json)) return json;
  } catch (error) {
    if (!(error instanceof InvalidDataError)) throw error;
  }
  const copier = new ValueCopier(what, conversion);
  try {
    const { json, meta = {} } = serializer.serialize(copier.copy(value));
    const isPlain = Object.keys(meta).length === 0 && !isEncoded(json);
    return acceptPayload(isPlain ? json : { [TYPES_FIELD]: meta, value: json }, what);
  } catch (error) {
    if (error instanceof InvalidDataError || error instanceof PayloadTooLargeError) throw error;
    throw new InvalidDataError(`${what} cannot be stored: ${errorMessage(error)}`, {
      cause: error,
    });
  }
}

/** The value of a stored form. It may be `stored` itself or share parts with it. */
export function decodeValue(stored: Json): unknown {
  if (!isEncoded(stored)) return stored;
  return serializer.deserialize({
    json: getField(stored, 'value'),
    meta: getField(stored, TYPES_FIELD),
  } as SuperJSONResult);
}

/**
 * A stored value as plain JSON, for display: a date is its ISO text, a map its entries, and bytes
 * are base64.
 */
export function readableValue(stored: unknown): unknown {
  return isEncoded(stored) ? getField(stored, 'value') : stored;
}

function isEncoded(json: unknown): boolean {
  return getField(json, TYPES_FIELD) !== undefined;
}

function isError(value: unknown): value is Error {
  return value instanceof Error || types.isNativeError(value);
}

function isCode(value: unknown): boolean {
  return typeof value === 'function' || typeof value === 'symbol';
}

/** Whether the class of an instance has methods or accessors, behind which it may keep its data. */
function hasMembers(instance: object): boolean {
  for (
    let owner = Object.getPrototypeOf(instance);
    owner !== null && Object.getPrototypeOf(owner) !== null;
    owner = Object.getPrototypeOf(owner)
  ) {
    if (Object.getOwnPropertyNames(owner).some((name) => name !== 'constructor')) return true;
  }
  return false;
}

/** Registers a binary type with the serializer, stored as base64. */
function addBytes(
  name: string,
  isApplicable: (value: unknown) => boolean,
  fromBytes: (bytes: Uint8Array) => unknown,
): void {
  const serialize = (value: unknown): string => Buffer.from(value as Uint8Array).toString('base64');
  const deserialize = (text: string): unknown =>
    fromBytes(new Uint8Array(Buffer.from(text, 'base64')));
  serializer.registerCustom({ isApplicable: isApplicable as never, serialize, deserialize }, name);
}

/**
 * Copies a value before it is serialized. Converts or rejects what superjson would drop or turn
 * into a plain object, and limits size and depth.
 */
class ValueCopier {
  readonly #what: string;
  readonly #conversion: Conversion;
  readonly #path: (string | number)[] = [];
  readonly #ancestors = new Set<unknown>();
  #bytesLeft = PAYLOAD_BYTES_MAX;

  constructor(what: string, conversion: Conversion) {
    this.#what = what;
    this.#conversion = conversion;
  }

  copy(value: unknown): unknown {
    const isBytes = types.isTypedArray(value) || types.isArrayBuffer(value);
    this.#bytesLeft -=
      2 + (typeof value === 'string' ? value.length : isBytes ? value.byteLength : 0);
    if (this.#bytesLeft < 0) throw new PayloadTooLargeError(this.#what, PAYLOAD_BYTES_MAX);
    if (isCode(value)) {
      const isDropped =
        this.#conversion === 'all' || (this.#conversion === 'data' && this.#path.length > 0);
      return isDropped ? null : this.#refuse(`is a ${typeof value}`);
    }
    if (
      typeof value !== 'object' ||
      value === null ||
      isBytes ||
      isError(value) ||
      value instanceof URL
    ) {
      return value;
    }
    if (types.isRegExp(value)) return new RegExp(value);
    if (types.isDate(value)) {
      if (!Number.isNaN(value.getTime())) return new Date(value.getTime());
      return this.#conversion === 'all' ? null : this.#refuse('is an invalid Date');
    }
    if (this.#ancestors.has(value)) this.#refuse('is a circular reference');
    if (this.#ancestors.add(value).size > JSON_DEPTH_MAX) {
      this.#refuse(`is nested more than ${JSON_DEPTH_MAX} levels deep`);
    }
    const copy = this.#copyContainer(value);
    this.#ancestors.delete(value);
    return copy;
  }

  #copyContainer(value: object): unknown {
    if (Array.isArray(value)) return Array.from(value, (one, i) => this.#copyChild(i, one));
    if (types.isSet(value)) return new Set(Array.from(value, (one, i) => this.#copyChild(i, one)));
    if (types.isMap(value)) {
      return new Map(
        Array.from(value, ([key, one], i) => [this.#copyChild(i, key), this.#copyChild(i, one)]),
      );
    }

    const converts = this.#conversion !== 'none';
    const { toJSON } = value as { readonly toJSON?: unknown };
    const json: unknown =
      converts && typeof toJSON === 'function'
        ? toJSON.call(value, String(this.#path.at(-1) ?? ''))
        : value;
    if (json !== value) return this.copy(json);

    const fields = Object.entries(value).filter(
      ([, field]) => field !== undefined && !(converts && isCode(field)),
    );
    const isRefused =
      !converts ||
      (this.#conversion === 'data' &&
        (types.isPromise(value) || (fields.length === 0 && hasMembers(value))));
    if (!isPlainObject(value) && isRefused) {
      const name = String((value.constructor as { readonly name?: unknown } | undefined)?.name);
      if (name === 'Promise') this.#refuse('is an instance of Promise; use await');
      this.#refuse(
        `is an instance of ${name}${converts ? ', which has no fields to store; return the values that you need' : '; use a plain object'}`,
      );
    }

    const copy: Record<string, unknown> = {};
    for (const [key, field] of fields) setField(copy, key, this.#copyChild(key, field));
    return copy;
  }

  #copyChild(key: string | number, value: unknown): unknown {
    this.#path.push(key);
    const copy = this.copy(value);
    this.#path.pop();
    return copy;
  }

  #refuse(problem: string): never {
    const path = jsonPointer(this.#path);
    throw new InvalidDataError(
      `${this.#what} cannot be stored: ${path === '/' ? 'it' : path.slice(0, 200)} ${problem}`,
      {
        path,
      },
    );
  }
}
