/**
 * Field schemas that the contracts of several domains share: decimal amounts, names and times.
 * Amounts are decimal strings instead of floats, because they are signed, hashed and compared.
 */
import type { TSchema, TUnsafe } from 'typebox';
import { Type } from '../protocol/schemas/schema.ts';

export const closed = { additionalProperties: false } as const;

/**
 * A decimal string such as `-12.5`, with at most 18 digits before the point and 12 after it.
 * Exponents, leading zeros and a plus sign are not allowed.
 */
export const Decimal = Type.String({ pattern: '^-?(0|[1-9][0-9]{0,17})(\\.[0-9]{1,12})?$' });
/** A decimal that is not below zero. */
export const Amount = Type.String({ pattern: '^(0|[1-9][0-9]{0,17})(\\.[0-9]{1,12})?$' });
/** A decimal above zero. */
export const Positive = Type.String({
  pattern: '^([1-9][0-9]{0,17}(\\.[0-9]{1,12})?|0\\.0{0,11}[1-9][0-9]{0,11})$',
  maxLength: 31,
});
/** A decimal from 0 to 1. */
export const Ratio = Type.String({ pattern: '^(0(\\.[0-9]{1,12})?|1(\\.0{1,12})?)$' });

export const WHO_CHARS_MAX = 256;
/** The identity of an agent, host or person, such as `agent:<realm>/<path>`. */
export const Identity = Type.String({ minLength: 1, maxLength: WHO_CHARS_MAX });
export const Key = Type.String({ minLength: 1, maxLength: 128 });
/** A short, non-empty name or label. */
export const ShortText = Type.String({ minLength: 1, maxLength: 200 });
export const Text = Type.String({ maxLength: 4096 });
/** Host time in ms. */
export const Time = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER });
/** A duration in ms. */
export const Span = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER });
export const Count = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER });
/** A fraction in thousandths. */
export const Permille = Type.Integer({ minimum: 0, maximum: 1000 });
export const Sha256 = Type.String({ pattern: '^[0-9a-f]{64}$' });
/** A 64-byte Ed25519 signature in base64. */
export const Signature = Type.String({ pattern: '^[A-Za-z0-9+/]{86}==$' });

/** The schema of an object with arbitrary keys whose values all match `value`. */
export function recordSchema<T>(value: TSchema): TUnsafe<Readonly<Record<string, T>>> {
  return Type.Unsafe<Readonly<Record<string, T>>>({ type: 'object', additionalProperties: value });
}

/** An arbitrary JSON object that the contract does not validate. Only the frame size limits it. */
export const Document: TUnsafe<Readonly<Record<string, unknown>>> = Type.Unsafe({ type: 'object' });
