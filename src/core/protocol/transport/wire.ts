/**
 * The binary encoding of payloads. A contract's schema is compiled once into a codec, its `Shape`.
 * Both hosts have the schema, so field names, types and order are never sent. The encoding is
 * stateless, so no message affects how another is read. Whatever the schema leaves open
 * (`Type.Any`, objects that allow undeclared fields, references) uses a *generic*, self-describing
 * form.
 *
 * The `Writer` and `Reader` of `wire-lanes.ts` provide the primitives. They keep the characters of
 * all strings in a *text lane*, and everything else in a *number lane*. On an error they record a
 * `problem` with `refuse` instead of throwing, and `within` adds the path of the failing value.
 *
 *   integer        a varint, with a sign bit unless the schema excludes negative values
 *   number         8 bytes
 *   string         the length, with the characters in the text lane
 *   boolean        1 byte
 *   literal, null  nothing
 *   enum           the value's index
 *   union          the index of the first matching alternative, then the value
 *   array          the count, then the items
 *   record         the count, then each key and value
 *   object         a presence bit for each optional field, then the fields sorted by name
 *
 * A value that would not survive a round trip (undefined in an array, NaN, a field that the schema
 * does not allow) is rejected when it is written. The schema's other constraints are left to the
 * contract's `check`.
 */
import { setField } from '../../kernel/index.ts';
import type { Contract } from '../schemas/contract.ts';
import { DEPTH_MAX, KEYS_MAX } from '../limits.ts';
import type { Reader, Writer } from './wire-lanes.ts';

/** The encoder and decoder for one schema. */
export interface Shape {
  /**
   * The fewest bytes that a value takes in the number lane. Arrays of zero-byte items use the
   * generic form, because a few forged bytes could otherwise claim a billion items.
   */
  readonly bytesMin: number;
  write(value: unknown, to: Writer): boolean;
  /** The result is meaningless once `from.problem` is set. */
  read(from: Reader): unknown;
}

const DEPTH_START = 2; // the nesting depth of a payload, because its envelope counts as depth 1

/**
 * Compiles a contract's codec. It takes about 50 µs for 15 fields, once per contract and process.
 */
export function compileShape(contract: Contract): Shape {
  return compileSchema(contract.schema, DEPTH_START);
}

/** The generic codec, for a payload whose contract the two hosts do not share. */
export const ANY_SHAPE: Shape = {
  bytesMin: 1,
  write: (value, to) => writeAny(value, to, DEPTH_START),
  read: (from) => readAny(from, DEPTH_START),
};

interface Schema {
  readonly type?: unknown;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly unknown[];
  readonly items?: unknown;
  readonly minimum?: unknown;
  readonly properties?: Readonly<Record<string, unknown>>;
  readonly required?: readonly string[];
  readonly patternProperties?: Readonly<Record<string, unknown>>;
  readonly additionalProperties?: unknown;
}

/**
 * The keywords that a compiled codec supports, including those that only affect validation. A
 * schema with any other keyword uses the generic form.
 */
const SUPPORTED_KEYWORDS = new Set(
  (
    'type const enum anyOf items minimum properties required patternProperties additionalProperties title description default ' +
    'examples $comment $id $schema deprecated readOnly writeOnly maximum exclusiveMinimum exclusiveMaximum multipleOf minLength ' +
    'maxLength pattern format contentEncoding contentMediaType minItems maxItems uniqueItems minProperties maxProperties'
  ).split(' '),
);

function compileSchema(raw: unknown, depth: number): Shape {
  if (
    typeof raw !== 'object' ||
    raw === null ||
    Object.keys(raw).some((key) => !SUPPORTED_KEYWORDS.has(key))
  ) {
    return genericShape(depth);
  }
  const schema = raw as Schema;
  if ('const' in schema) {
    return isLiteral(schema.const) ? enumShape([schema.const]) : genericShape(depth);
  }
  if (schema.enum !== undefined) {
    return schema.enum.every(isLiteral) ? enumShape(schema.enum) : genericShape(depth);
  }
  if (schema.anyOf !== undefined) {
    return schema.type === undefined ? unionShape(schema.anyOf, depth) : genericShape(depth);
  }
  switch (schema.type) {
    case 'null':
      return enumShape([null]);
    case 'boolean':
      return enumShape([false, true]);
    case 'integer':
      return typeof schema.minimum === 'number' && schema.minimum >= 0 ? UNSIGNED : INTEGER;
    case 'number':
      return NUMBER;
    case 'string':
      return STRING;
    case 'array':
      return arrayShape(schema, depth);
    case 'object':
      return objectShape(schema, depth);
    default:
      return genericShape(depth);
  }
}

type Literal = null | boolean | number | string;

function isLiteral(value: unknown): value is Literal {
  return (
    value === null ||
    typeof value === 'boolean' ||
    typeof value === 'string' ||
    (typeof value === 'number' && !Number.isNaN(value))
  );
}

/** Encodes one of a fixed set of values as its index. A single possible value takes no bytes. */
function enumShape(values: readonly Literal[]): Shape {
  const position = new Map(values.map((value, i) => [value, i]));
  const isConstant = values.length === 1;
  return {
    bytesMin: isConstant ? 0 : 1,
    write: (value, to) => {
      const at = position.get(value as Literal);
      if (at === undefined) {
        return to.refuse('a value is not one of those that its contract allows');
      }
      return isConstant || to.varint(at);
    },
    read: (from) => {
      const at = isConstant ? 0 : from.varint();
      if (at >= values.length) from.refuse('a value is not one of those that its contract allows');
      return values[at];
    },
  };
}

const UNSIGNED: Shape = {
  bytesMin: 1,
  write: (value, to) =>
    Number.isSafeInteger(value) && (value as number) >= 0
      ? to.varint(value as number)
      : to.refuse('a number is not a non-negative integer below 2^53, as its contract requires'),
  read: (from) => from.varint(),
};

const INTEGER: Shape = {
  bytesMin: 1,
  write: (value, to) =>
    Number.isSafeInteger(value)
      ? to.signed(value as number)
      : to.refuse('a number is not an integer within ±(2^53 - 1), as its contract requires'),
  read: (from) => from.signed(),
};

const NUMBER: Shape = {
  bytesMin: 8,
  write: (value, to) =>
    typeof value === 'number' && Number.isFinite(value)
      ? to.double(value)
      : to.refuse('a value is not a finite number'),
  read: (from) => from.double(),
};

const STRING: Shape = {
  bytesMin: 1,
  write: (value, to) =>
    typeof value === 'string' ? to.string(value) : to.refuse('a value is not a string'),
  read: (from) => from.string(),
};

/** Tries the alternatives in order, and rolls back the output of each one that fails. */
function unionShape(schemas: readonly unknown[], depth: number): Shape {
  const literals = schemas.map((each) => (each as Schema | null)?.const);
  if (schemas.length > 0 && literals.every(isLiteral)) return enumShape(literals);
  if (schemas.length === 0 || schemas.length > 128) return genericShape(depth);
  const shapes = schemas.map((each) => compileSchema(each, depth));
  return {
    bytesMin: 1,
    write: (value, to) => {
      const { at, text } = to;
      for (let i = 0; i < shapes.length; i++) {
        if (to.byte(i) && shapes[i]!.write(value, to)) return true;
        to.at = at;
        to.text = text;
      }
      return false;
    },
    read: (from) => {
      const shape = shapes[from.byte()];
      if (shape === undefined) {
        from.refuse('a value matches none of the alternatives of its contract');
      }
      return shape?.read(from);
    },
  };
}

function arrayShape(schema: Schema, depth: number): Shape {
  if (schema.items === undefined || Array.isArray(schema.items) || depth > DEPTH_MAX) {
    return genericShape(depth);
  }
  const item = compileSchema(schema.items, depth + 1);
  if (item.bytesMin === 0) return genericShape(depth);
  return {
    bytesMin: 1,
    write: (value, to) => {
      if (!Array.isArray(value)) return to.refuse('a value is not an array');
      if (!to.varint(value.length)) return false;
      for (let i = 0; i < value.length; i++) if (!item.write(value[i], to)) return to.within(i);
      return true;
    },
    read: (from) => {
      const count = from.varint();
      // Each item takes at least a byte, so a forged count cannot force a large allocation.
      if (count > from.left) from.refuse('it ends too early');
      if (from.problem !== '') return [];
      const out: unknown[] = [];
      out.length = count; // preallocated, to avoid copying long arrays as they grow
      for (let i = 0; i < count && from.problem === ''; i++) out[i] = item.read(from);
      return out;
    },
  };
}

/**
 * Assigning to these property names could affect an object's prototype. A schema that declares one
 * uses the generic form, which reads them back safely.
 */
const GENERIC_NAMES: ReadonlySet<string> = new Set(['__proto__', 'constructor', 'prototype']);

function objectShape(schema: Schema, depth: number): Shape {
  const { properties = {}, patternProperties = {}, additionalProperties } = schema;
  const names = Object.keys(properties).toSorted();
  const patterns = Object.keys(patternProperties);
  if (
    depth > DEPTH_MAX ||
    names.length > KEYS_MAX ||
    names.some((name) => GENERIC_NAMES.has(name))
  ) {
    return genericShape(depth);
  }
  if (names.length === 0 && patterns.length === 1) {
    return recordShape(patternProperties[patterns[0]!], depth);
  }
  if (names.length === 0 && patterns.length === 0 && typeof additionalProperties === 'object') {
    return recordShape(additionalProperties, depth);
  }
  const required = new Set(schema.required ?? []);
  if (
    additionalProperties !== false ||
    patterns.length > 0 ||
    [...required].some((name) => !names.includes(name))
  ) {
    return genericShape(depth);
  }
  return closedObjectShape(
    names.map((name) => ({
      name,
      shape: compileSchema(properties[name], depth + 1),
      optional: !required.has(name),
      inherited: name in Object.prototype,
    })),
  );
}

interface Field {
  readonly name: string;
  readonly shape: Shape;
  readonly optional: boolean;
  /**
   * True if `Object.prototype` has this name, such as `toString`, so that only an own property
   * counts as present.
   */
  readonly inherited: boolean;
}

/**
 * The codec of an object that allows only its declared fields: the presence bits of the optional
 * fields, and then the values.
 */
function closedObjectShape(fields: readonly Field[]): Shape {
  const optional = fields.filter((field) => field.optional).length;
  const bitBytes = Math.ceil(optional / 8);
  return {
    bytesMin: fields.reduce(
      (sum, field) => sum + (field.optional ? 0 : field.shape.bytesMin),
      bitBytes,
    ),
    write: (value, to) => {
      if (typeof value !== 'object' || value === null || Array.isArray(value)) {
        return to.refuse('a value is not an object');
      }
      const object = value as Record<string, unknown>;
      const bits = to.at;
      if (!to.reserve(bitBytes)) return false;
      to.at += bitBytes;
      for (let i = bits; i < to.at; i++) to.bytes[i] = 0;
      let bit = 0;
      let writtenCount = 0;
      for (const { name, shape, optional: isOptional, inherited } of fields) {
        const field = inherited && !Object.hasOwn(object, name) ? undefined : object[name];
        if (isOptional) {
          bit += 1;
          if (field === undefined) continue;
          to.bytes[bits + ((bit - 1) >> 3)]! |= 1 << ((bit - 1) & 7);
        } else if (field === undefined) {
          return to.refuse(`the field ${name} is missing`);
        }
        writtenCount += 1;
        if (!shape.write(field, to)) return to.within(name);
      }
      return (
        // If the object has more fields than were written, one of them is undeclared.
        writtenCount === countKeys(object) ||
        writtenCount === countFields(object) ||
        to.refuse('an object has a field that its contract does not allow')
      );
    },
    read: (from) => {
      const out: Record<string, unknown> = {};
      let bits = 0;
      const present: number[] = [];
      for (let i = 0; i < bitBytes; i++) present.push(from.byte());
      for (const { name, shape, optional: isOptional } of fields) {
        if (isOptional) {
          const isPresent = (present[bits >> 3]! >> (bits & 7)) & 1;
          bits += 1;
          if (isPresent === 0) continue;
        }
        out[name] = shape.read(from);
      }
      // The unused bits of the last presence byte must be zero.
      if ((bits & 7) !== 0 && present[bitBytes - 1]! >> (bits & 7) !== 0) {
        from.refuse('an object is marked as having a field that is not in its contract');
      }
      return out;
    },
  };
}

/**
 * Counts all keys, including those whose value is undefined. It is faster than `countFields`, and
 * nearly always gives the same number.
 */
function countKeys(object: Record<string, unknown>): number {
  let count = 0;
  for (const _ in object) count += 1;
  return count;
}

/**
 * Counts the enumerable fields whose value is not undefined. These are the fields that JSON would
 * write.
 */
function countFields(object: Record<string, unknown>): number {
  let count = 0;
  for (const name in object) if (object[name] !== undefined) count += 1;
  return count;
}

function recordShape(schema: unknown, depth: number): Shape {
  const value = compileSchema(schema, depth + 1);
  return {
    bytesMin: 1,
    write: (object, to) => writeFields(object, to, (field) => value.write(field, to)),
    read: (from) => readFields(from, () => value.read(from)),
  };
}

function writeFields(value: unknown, to: Writer, write: (field: unknown) => boolean): boolean {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    return to.refuse('a value is not an object');
  }
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype !== Object.prototype && prototype !== null) {
    return to.refuse('a value is not a plain object');
  }
  const object = value as Record<string, unknown>;
  const count = countFields(object);
  if (count > KEYS_MAX) return to.refuse(`an object has ${count} fields, the limit is ${KEYS_MAX}`);
  if (!to.varint(count)) return false;
  for (const name of Object.keys(object)) {
    const field = object[name];
    if (field === undefined) continue;
    if (!to.string(name) || !write(field)) return to.within(name);
  }
  return true;
}

function readFields(from: Reader, read: () => unknown): Record<string, unknown> {
  const out: Record<string, unknown> = {};
  const count = from.varint();
  if (count > KEYS_MAX) from.refuse(`an object has ${count} fields, the limit is ${KEYS_MAX}`);
  for (let left = count; left > 0 && from.problem === ''; left--) {
    const name = from.string();
    if (Object.hasOwn(out, name)) from.refuse('an object has the same field twice');
    else setField(out, name, read());
  }
  return out;
}

/** The type tags of the generic form, in which each JSON value is preceded by one tag byte. */
const TAGS = {
  null: 0,
  false: 1,
  true: 2,
  integer: 3,
  double: 4,
  string: 5,
  array: 6,
  object: 7,
} as const;

/** The generic codec. It checks the nesting depth at run time, because no schema bounds it. */
function genericShape(depth: number): Shape {
  return {
    bytesMin: 1,
    write: (value, to) => writeAny(value, to, depth),
    read: (from) => readAny(from, depth),
  };
}

function writeAny(value: unknown, to: Writer, depth: number): boolean {
  switch (typeof value) {
    case 'boolean':
      return to.byte(value ? TAGS.true : TAGS.false);
    case 'number':
      if (Number.isSafeInteger(value)) return to.byte(TAGS.integer) && to.signed(value);
      if (!Number.isFinite(value)) return to.refuse('a value is not a finite number');
      return to.byte(TAGS.double) && to.double(value);
    case 'string':
      return to.byte(TAGS.string) && to.string(value);
    case 'object': {
      if (value === null) return to.byte(TAGS.null);
      if (depth > DEPTH_MAX) return to.refuse(`it is deeper than ${DEPTH_MAX} levels`);
      if (!Array.isArray(value)) {
        return (
          to.byte(TAGS.object) && writeFields(value, to, (field) => writeAny(field, to, depth + 1))
        );
      }
      if (!to.byte(TAGS.array) || !to.varint(value.length)) return false;
      for (let i = 0; i < value.length; i++) {
        if (!writeAny(value[i], to, depth + 1)) return to.within(i);
      }
      return true;
    }
    default:
      return to.refuse(`a value has type ${typeof value}, which JSON does not support`);
  }
}

function readAny(from: Reader, depth: number): unknown {
  const tag = from.byte();
  switch (tag) {
    case TAGS.null:
      return null;
    case TAGS.false:
      return false;
    case TAGS.true:
      return true;
    case TAGS.integer:
      return from.signed();
    case TAGS.double:
      return from.double();
    case TAGS.string:
      return from.string();
    case TAGS.array:
    case TAGS.object: {
      if (depth > DEPTH_MAX) {
        from.refuse(`it is deeper than ${DEPTH_MAX} levels`);
        return null;
      }
      if (tag === TAGS.object) return readFields(from, () => readAny(from, depth + 1));
      const out: unknown[] = [];
      for (let left = from.varint(); left > 0 && from.problem === ''; left--) {
        out.push(readAny(from, depth + 1));
      }
      return out;
    }
    default:
      from.refuse(`a value has the unknown type tag ${tag}`);
      return null;
  }
}
