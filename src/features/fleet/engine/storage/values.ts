/**
 * Encodes and decodes the values of steps, state and signals. Plain JSON is stored as it is. Any other value is stored as
 * superjson, whose data stays readable and keeps its property names, so that encrypted fields are still found.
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
 * @throws InvalidDataError with the path of the first part that cannot be stored, or PayloadTooLargeError.
 */
export function encodeValue(value: unknown, what: string): Json {
  try {
    const json = acceptPayload(value, what);
    if (!isEncoded(json)) return json;
  } catch (error) {
    if (!(error instanceof InvalidDataError)) throw error;
  }
  const copier = new ValueCopier(what);
  try {
    const { json, meta = {} } = serializer.serialize(copier.copy(value));
    return acceptPayload({ [TYPES_FIELD]: meta, value: json }, what);
  } catch (error) {
    if (error instanceof InvalidDataError || error instanceof PayloadTooLargeError) throw error;
    throw new InvalidDataError(`${what} cannot be stored: ${errorMessage(error)}`, { cause: error });
  }
}

/** The value of a stored form. It may be `stored` itself or share parts with it. */
export function decodeValue(stored: Json): unknown {
  if (!isEncoded(stored)) return stored;
  return serializer.deserialize({ json: getField(stored, 'value'), meta: getField(stored, TYPES_FIELD) } as SuperJSONResult);
}

/** A stored value as plain JSON, for display: a date is its ISO text, a map its entries, and bytes are base64. */
export function readableValue(stored: unknown): unknown {
  return isEncoded(stored) ? getField(stored, 'value') : stored;
}

function isEncoded(json: unknown): boolean {
  return getField(json, TYPES_FIELD) !== undefined;
}

function isError(value: unknown): value is Error {
  return value instanceof Error || types.isNativeError(value);
}

/** Registers a binary type with the serializer, stored as base64. */
function addBytes(name: string, isApplicable: (value: unknown) => boolean, fromBytes: (bytes: Uint8Array) => unknown): void {
  const serialize = (value: unknown): string => Buffer.from(value as Uint8Array).toString('base64');
  const deserialize = (text: string): unknown => fromBytes(new Uint8Array(Buffer.from(text, 'base64')));
  serializer.registerCustom({ isApplicable: isApplicable as never, serialize, deserialize }, name);
}

/**
 * Copies a value before it is serialized. Rejects what superjson would drop or turn into a plain object, and limits size and
 * depth.
 */
class ValueCopier {
  readonly #what: string;
  readonly #path: (string | number)[] = [];
  readonly #ancestors = new Set<unknown>();
  #bytesLeft = PAYLOAD_BYTES_MAX;

  constructor(what: string) {
    this.#what = what;
  }

  copy(value: unknown): unknown {
    const isBytes = types.isTypedArray(value) || types.isArrayBuffer(value);
    this.#bytesLeft -= 2 + (typeof value === 'string' ? value.length : isBytes ? value.byteLength : 0);
    if (this.#bytesLeft < 0) throw new PayloadTooLargeError(this.#what, PAYLOAD_BYTES_MAX);
    if (typeof value === 'function' || typeof value === 'symbol') this.#refuse(`is a ${typeof value}`);
    if (typeof value !== 'object' || value === null || isBytes || isError(value) || value instanceof URL) return value;
    if (types.isRegExp(value)) return new RegExp(value);
    if (types.isDate(value)) {
      return Number.isNaN(value.getTime()) ? this.#refuse('is an invalid Date') : new Date(value.getTime());
    }
    if (this.#ancestors.has(value)) this.#refuse('is a circular reference');
    if (this.#ancestors.add(value).size > JSON_DEPTH_MAX) this.#refuse(`is nested more than ${JSON_DEPTH_MAX} levels deep`);
    const copy = this.#copyContainer(value);
    this.#ancestors.delete(value);
    return copy;
  }

  #copyContainer(value: object): unknown {
    if (Array.isArray(value)) return Array.from(value, (one, i) => this.#copyChild(i, one));
    if (types.isSet(value)) return new Set(Array.from(value, (one, i) => this.#copyChild(i, one)));
    if (types.isMap(value)) {
      return new Map(Array.from(value, ([key, one], i) => [this.#copyChild(i, key), this.#copyChild(i, one)]));
    }
    if (!isPlainObject(value)) {
      const name = String((value.constructor as { readonly name?: unknown } | undefined)?.name);
      return this.#refuse(`is an instance of ${name}; use ${name === 'Promise' ? 'await' : 'a plain object'}`);
    }
    const copy: Record<string, unknown> = {};
    for (const [key, field] of Object.entries(value)) if (field !== undefined) setField(copy, key, this.#copyChild(key, field));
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
    throw new InvalidDataError(`${this.#what} cannot be stored: ${path === '/' ? 'it' : path.slice(0, 200)} ${problem}`, {
      path,
    });
  }
}
