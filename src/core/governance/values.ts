/**
 * Cedar's data types as JavaScript values (docs.cedarpolicy.com, "Data types"). A long is a number
 * if it is a safe integer and a bigint otherwise, so `===` compares longs correctly. A fractional
 * number in a payload becomes a decimal, but `readValue` rejects one. There are no implicit
 * conversions.
 */
import { assert } from '../kernel/index.ts';
import { truncateAfter } from '../kernel/truncate.ts';

export type Long = number | bigint;
export type Value = boolean | Long | string | EntityRef | SetValue | RecordValue | Extension;
export type Extension = Decimal | Datetime | Duration | IpAddress;
export type RecordValue = ReadonlyMap<string, Value>;

/** Thrown when a policy cannot be evaluated. The request is then denied. */
export class EvaluationError {
  readonly message: string;
  constructor(message: string) {
    // Not an Error, because capturing a stack would cost more than the decision.
    this.message = message;
  }
}

export function fail(message: string): never {
  throw new EvaluationError(message);
}

export class EntityRef {
  readonly type: string;
  readonly id: string;
  /** Equal for equal references. The separator is safe because a type name cannot contain a NUL. */
  readonly key: string;
  constructor(type: string, id: string) {
    this.type = type;
    this.id = id;
    this.key = `${type}\0${id}`;
  }
}

export class Decimal {
  /** Ten-thousandths, rounded down. */
  readonly value: bigint;
  /**
   * The exact number, if a payload gave more than four decimal places, and otherwise null. It lies
   * strictly between `value` and the next ten-thousandth.
   */
  readonly precise: number | null;
  constructor(value: bigint, precise: number | null = null) {
    this.value = value;
    this.precise = precise;
  }
}

/**
 * Converts a finite number to a decimal with exactly the digits of its JSON text. Digits beyond the
 * fourth decimal place are kept in `precise`, so rounding cannot change a comparison.
 */
export function decimalOfNumber(number: number): Decimal {
  const [, whole, fraction = '', exponent = '0'] = /^(-?\d+)(?:\.(\d+))?(?:e([+-]\d+))?$/.exec(
    String(number),
  )!;
  const digits = BigInt(whole! + fraction);
  const shift = 4 + Number(exponent) - fraction.length;
  if (shift >= 0) return new Decimal(digits * BigInt(`1${'0'.repeat(shift)}`));
  const truncated = digits / BigInt(`1${'0'.repeat(-shift)}`);
  return new Decimal(number < 0 ? truncated - 1n : truncated, number);
}

export function isLessDecimal(a: Decimal, b: Decimal): boolean {
  return a.value === b.value
    ? (a.precise ?? -Infinity) < (b.precise ?? -Infinity)
    : a.value < b.value;
}

export class Datetime {
  /** Milliseconds since the Unix epoch. */
  readonly ms: bigint;
  constructor(ms: bigint) {
    this.ms = ms;
  }
}

export class Duration {
  readonly ms: bigint;
  constructor(ms: bigint) {
    this.ms = ms;
  }
}

export class IpAddress {
  readonly bits: 32 | 128;
  readonly address: bigint;
  readonly prefix: number;
  constructor(bits: 32 | 128, address: bigint, prefix: number) {
    this.bits = bits;
    this.address = address;
    this.prefix = prefix;
  }
}

type Primitive = boolean | Long | string;

/**
 * An unordered set without duplicates. Primitives are stored directly, and other values under their
 * canonical text.
 */
export class SetValue {
  readonly #primitives = new Set<Primitive>();
  readonly #objects = new Map<string, Value>();
  constructor(members: Iterable<Value>) {
    for (const each of members) {
      if (typeof each === 'object') this.#objects.set(canonicalValueKey(each), each);
      else this.#primitives.add(each);
    }
  }

  get size(): number {
    return this.#primitives.size + this.#objects.size;
  }

  has(value: Value): boolean {
    return typeof value === 'object'
      ? this.#objects.has(canonicalValueKey(value))
      : this.#primitives.has(value);
  }

  *[Symbol.iterator](): Generator<Value> {
    yield* this.#primitives;
    yield* this.#objects.values();
  }
}

/** A canonical text that is equal exactly for equal values. */
export function canonicalValueKey(value: Value): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value !== 'object') return String(value);
  if (value instanceof EntityRef) return `e${JSON.stringify(value.key)}`;
  if (value instanceof SetValue) {
    return `s[${Array.from(value, canonicalValueKey)
      .toSorted((a, b) => (a < b ? -1 : 1))
      .join()}]`;
  }
  if (value instanceof Decimal) {
    return value.precise === null ? `d${value.value}` : `f${value.precise}`;
  }
  if (value instanceof Datetime) return `t${value.ms}`;
  if (value instanceof Duration) return `u${value.ms}`;
  if (value instanceof IpAddress) return `i${value.bits}/${value.address}/${value.prefix}`;
  const fields = [...value].map(
    ([name, each]) => `${JSON.stringify(name)}:${canonicalValueKey(each)}`,
  );
  return `r{${fields.toSorted((a, b) => (a < b ? -1 : 1)).join()}}`;
}

/** Values of different types are unequal, which is not an error. */
export function equal(a: Value, b: Value): boolean {
  if (a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object') return false;
  if (a instanceof EntityRef) return b instanceof EntityRef && a.key === b.key;
  return canonicalValueKey(a) === canonicalValueKey(b);
}

export function typeName(value: Value): string {
  if (typeof value === 'boolean') return 'bool';
  if (typeof value === 'string') return 'string';
  if (typeof value !== 'object') return 'long';
  if (value instanceof EntityRef) return `entity of type ${value.type}`;
  if (value instanceof SetValue) return 'set';
  if (value instanceof Decimal) return 'decimal';
  if (value instanceof Datetime) return 'datetime';
  if (value instanceof Duration) return 'duration';
  return value instanceof IpAddress ? 'ipaddr' : 'record';
}

const LONG_MAX = 2n ** 63n - 1n;
const LONG_MIN = -(2n ** 63n);

/** Whether the value fits a signed 64-bit integer. */
export function fitsLong(value: bigint): boolean {
  return value >= LONG_MIN && value <= LONG_MAX;
}

/**
 * Normalizes a long to a number if it is safe. `what` names the operation in the overflow error.
 */
export function long(value: bigint, what: string): Long {
  if (!fitsLong(value)) fail(`integer overflow in ${what}`);
  const small = Number(value);
  return Number.isSafeInteger(small) ? small : value;
}

/** Formats a value for explanations, truncated after `max` characters. */
export function showValue(value: Value, max = 200): string {
  const text =
    value instanceof EntityRef
      ? `${value.type}::${JSON.stringify(value.id)}`
      : value instanceof Decimal
        ? (value.precise?.toString() ?? decimalText(value.value))
        : canonicalValueKey(value);
  return truncateAfter(text, max, '...');
}

export function decimalText(tenThousandths: bigint): string {
  const positive = tenThousandths < 0n ? -tenThousandths : tenThousandths;
  const fraction = String(positive % 10_000n)
    .padStart(4, '0')
    .replace(/0{1,3}$/, '');
  assert(fraction.length > 0, 'a decimal has at least one digit after the point');
  return `${tenThousandths < 0n ? '-' : ''}${positive / 10_000n}.${fraction}`;
}
