/**
 * Copies a caller's value at the boundary, so that later changes to it have no effect and only JSON
 * gets in.
 */
import type { Json } from './canonical.ts';
import { InvalidDataError, errorMessage, PayloadTooLargeError } from './errors.ts';

/** The largest value that a caller may hand over, in bytes of JSON. */
export const PAYLOAD_BYTES_MAX: number = 16 * 1024 * 1024;
/**
 * The deepest nesting in a caller's value. Validators and serializers recurse, so the stack sets a
 * limit.
 */
export const JSON_DEPTH_MAX = 256;

/**
 * A deep copy, equal to what is read back from storage: properties that are `undefined` are left
 * out, and -0 becomes 0. Each property is read once.
 *
 * @param what - Names the value in errors, such as `the state of agent triage`.
 * @param bytesMax - Bounds the work. Sizes are underestimated, so a caller that needs an exact
 *   limit measures the copy.
 * @throws InvalidDataError with the path of the first part that is not JSON.
 * @throws PayloadTooLargeError if the value is certainly larger than `bytesMax`.
 */
export function copyJson(value: unknown, what: string, bytesMax: number = PAYLOAD_BYTES_MAX): Json {
  const copier = new Copier(bytesMax);
  try {
    return copier.copy(value);
  } catch (error) {
    if (copier.bytesLeft < 0) throw new PayloadTooLargeError(what, bytesMax);
    const path = jsonPointer(copier.path);
    const where = path === '/' ? 'it' : path.length > 200 ? `${path.slice(0, 200)}…` : path;
    if (copier.problem !== null) {
      throw new InvalidDataError(`${what} is not JSON: ${where} ${copier.problem}`, { path });
    }
    throw new InvalidDataError(
      `${what} is not JSON: ${where} cannot be read (${errorMessage(error)})`,
      { path, cause: error },
    );
  }
}

/** An RFC 6901 pointer, except that the value itself is `/`. */
export function jsonPointer(path: readonly PropertyKey[]): string {
  return `/${path.map((key) => String(key).replaceAll('~', '~0').replaceAll('/', '~1')).join('/')}`;
}

/** Sets an own property. Assignment to `__proto__` would change the prototype instead. */
export function setField(object: Record<string, unknown>, key: string, value: unknown): void {
  if (key === '__proto__') {
    Object.defineProperty(object, key, {
      value,
      enumerable: true,
      writable: true,
      configurable: true,
    });
  } else {
    object[key] = value;
  }
}

/** An own property of any value, or undefined. */
export function getField(value: unknown, key: string): unknown {
  const isObject = typeof value === 'object' && value !== null;
  return isObject && Object.hasOwn(value, key)
    ? (value as Readonly<Record<string, unknown>>)[key]
    : undefined;
}

/**
 * Whether the value is a plain object. Also true for object literals from another JavaScript global
 * context, such as a test runner's sandbox.
 */
export function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return (
    prototype === Object.prototype ||
    prototype === null ||
    Object.getPrototypeOf(prototype) === null
  );
}

/** Whether the value is an object of any class, other than an array. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

const SUGGESTED_CONVERSIONS: Readonly<Record<string, string>> = {
  Date: 'toISOString()',
  Map: 'Object.fromEntries()',
  Set: 'an array',
  Buffer: 'a base64 string',
  Uint8Array: 'a base64 string',
  Promise: 'await',
};

class Copier {
  readonly path: (string | number)[] = [];
  problem: string | null = null;
  bytesLeft: number;
  readonly #ancestors: object[] = [];

  constructor(bytesMax: number) {
    this.bytesLeft = bytesMax;
  }

  copy(value: unknown): Json {
    this.#spend(typeof value === 'string' ? value.length + 2 : 1);
    switch (typeof value) {
      case 'string':
      case 'boolean':
        return value;
      case 'number':
        return Number.isFinite(value) ? value + 0 : this.#refuse(`is ${value}`); // -0 + 0 is 0
      case 'object':
        return value === null ? null : this.#container(value);
      case 'bigint':
        return this.#refuse('is a BigInt; use a string or a number');
      case 'undefined':
        return this.#refuse('is undefined; use null');
      default:
        return this.#refuse(`is a ${typeof value}`);
    }
  }

  #container(value: object): Json {
    if (this.#ancestors.includes(value)) this.#refuse('is a circular reference');
    if (this.#ancestors.push(value) > JSON_DEPTH_MAX) {
      this.#refuse(`is nested more than ${JSON_DEPTH_MAX} levels deep`);
    }
    const copy = Array.isArray(value) ? this.#array(value) : this.#object(value);
    this.#ancestors.pop();
    return copy;
  }

  #array(list: readonly unknown[]): Json {
    const copy: Json[] = [];
    for (let i = 0, { length } = list; i < length; i++) {
      this.#spend(1);
      this.path.push(i);
      copy.push(this.copy(list[i]));
      this.path.pop();
    }
    return copy;
  }

  #object(object: object): Json {
    if (!isPlainObject(object)) {
      const name = String((object.constructor as { readonly name?: unknown } | undefined)?.name);
      return this.#refuse(
        `is an instance of ${name}; use ${Object.hasOwn(SUGGESTED_CONVERSIONS, name) ? SUGGESTED_CONVERSIONS[name] : 'a plain object'}`,
      );
    }
    const copy: Record<string, Json> = {};
    for (const key of Object.keys(object)) {
      this.path.push(key);
      const field = object[key];
      this.#spend(field === undefined ? 0 : key.length + 4);
      if (field !== undefined) setField(copy, key, this.copy(field));
      this.path.pop();
    }
    return copy;
  }

  #spend(bytes: number): void {
    if ((this.bytesLeft -= bytes) < 0) this.#refuse('is too large');
  }

  #refuse(problem: string): never {
    this.problem = problem;
    throw new RangeError(problem);
  }
}
