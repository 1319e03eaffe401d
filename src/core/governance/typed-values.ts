/**
 * Converts JSON values to the types that the Cedar schema declares, as Cedar does. At any depth,
 * `{type, id}` becomes an entity, and a string or `{fn, arg}` becomes an extension value such as a
 * decimal.
 *
 * A value of the wrong type would make `==` and `contains` silently false, and so disable a
 * `forbid`. Reading such an attribute is therefore an evaluation error, which denies the request.
 */
import { type EntityInput, readEntityRef } from './entities.ts';
import { decimal, EXTENSION_FUNCTIONS } from './extensions.ts';
import type { DeclaredType, RecordType, SchemaTypes } from './schema-types.ts';
import {
  type Decimal,
  decimalOfNumber,
  EntityRef,
  EvaluationError,
  fail,
  type RecordValue,
  SetValue,
  showValue,
  typeName,
  type Value,
} from './values.ts';

/**
 * Converts a record's attributes to their declared types. Attributes that the schema does not
 * declare stay as they are.
 */
export function typedRecord(record: RecordValue, type: RecordType | null): RecordValue {
  return type === null ? record : mapRecord(record, (name) => type.attributes.get(name) ?? null);
}

export function typedEntity(entity: EntityInput, types: SchemaTypes): EntityInput {
  const declared = types.entities.get(entity.ref.type);
  if (declared === undefined) return entity;
  const attributes = typedRecord(entity.attributes, declared.shape);
  return { ...entity, attributes, tags: mapRecord(entity.tags, () => declared.tags) };
}

/** One message for each attribute, at any depth, whose value contradicts its declared type. */
export function typeErrors(record: RecordValue): string[] {
  const own = record instanceof IllTypedRecord ? [...record.errors.values()] : [];
  const nested = [...record.entries()].flatMap(([name, value]) =>
    value instanceof Map ? typeErrors(value as RecordValue).map((error) => `${name}.${error}`) : [],
  );
  return [...own, ...nested];
}

/** Decimal text or an integer as a decimal; null for anything else. */
export function toDecimal(value: Value): Decimal | null {
  if (typeof value !== 'string' && typeof value !== 'number') return null;
  const text = String(value);
  if (!/^-?[0-9]{1,14}(\.[0-9]{1,4})?$/.test(text)) return null;
  return decimal(text.includes('.') ? text : `${text}.0`);
}

/**
 * A record in which some attributes have the wrong type. It throws when such an attribute is read,
 * or when the record is compared as a whole.
 */
class IllTypedRecord extends Map<string, Value> {
  readonly errors: ReadonlyMap<string, string>;
  constructor(values: RecordValue, errors: ReadonlyMap<string, string>) {
    super(values);
    this.errors = errors;
  }

  override get(name: string): Value | undefined {
    const error = this.errors.get(name);
    return error === undefined ? super.get(name) : fail(error);
  }

  override [Symbol.iterator](): never {
    return fail([...this.errors.values()].join('; '));
  }
}

function mapRecord(
  record: RecordValue,
  declaredType: (name: string) => DeclaredType | null,
): RecordValue {
  if (record.size === 0) return record;
  const values = new Map<string, Value>();
  let errors: Map<string, string> | null = null;
  for (const [name, value] of record) {
    try {
      values.set(name, typedValue(value, declaredType(name)));
    } catch (error) {
      if (!(error instanceof EvaluationError)) throw error;
      values.set(name, value);
      (errors ??= new Map()).set(name, `${name}: ${error.message}`);
    }
  }
  return errors === null ? values : new IllTypedRecord(values, errors);
}

function typedValue(value: Value, type: DeclaredType | null): Value {
  if (type === null) return value;
  switch (type.kind) {
    case 'record':
      return value instanceof Map
        ? typedRecord(value as RecordValue, type)
        : mismatch('record', value);
    case 'set':
      return value instanceof SetValue
        ? new SetValue(Array.from(value, (each) => typedValue(each, type.element)))
        : mismatch('set', value);
    case 'entity': {
      const ref = toEntityRef(value);
      if (ref?.type !== type.type) return mismatch(`entity of type ${type.type}`, ref ?? value);
      return type.ids === null || type.ids.includes(ref.id)
        ? ref
        : fail(`${showValue(ref)} is not in the schema's enumeration`);
    }
    case 'bool':
    case 'long':
    case 'string':
      return typeName(value) === type.kind ? value : mismatch(type.kind, value);
    default: {
      const made = toExtensionValue(value, type.kind);
      return typeName(made) === type.kind ? made : mismatch(type.kind, made);
    }
  }
}

function toEntityRef(value: Value): EntityRef | null {
  if (value instanceof EntityRef) return value;
  if (!(value instanceof Map)) return null;
  const fields = value as RecordValue;
  const read = readEntityRef({ type: fields.get('type'), id: fields.get('id') });
  return read.ok ? read.value : null;
}

function toExtensionValue(value: Value, kind: string): Value {
  if (kind === 'decimal' && typeof value === 'number') return decimalOfNumber(value);
  const exact = kind === 'decimal' ? toDecimal(value) : null;
  if (exact !== null) return exact;
  if (typeof value === 'string') {
    return EXTENSION_FUNCTIONS.get(kind === 'ipaddr' ? 'ip' : kind)!.call(value, false);
  }
  if (!(value instanceof Map)) return value;
  const name = (value as RecordValue).get('fn');
  const argument = (value as RecordValue).get('arg');
  const called = typeof name === 'string' ? EXTENSION_FUNCTIONS.get(name) : undefined;
  return called?.arity === 1 && argument !== undefined ? called.call(argument, false) : value;
}

function mismatch(expected: string, value: Value): never {
  return fail(`the schema declares ${expected}, but the value is ${typeName(value)}`);
}
