/**
 * Lightweight TypeBox-compatible schema builders, and lazy loading of the TypeBox validator. All of
 * TypeBox is 537 modules and takes half of a small program's startup time, yet most processes (the
 * process supervisor, the commit thread, `status`) validate nothing. So the builders here create
 * the same objects directly, and the validator is loaded on first use. The runtime supplies the
 * loader, because core code cannot load modules.
 */
import type { Type as TypeBox } from 'typebox';
import type * as Checking from 'typebox/schema';
import { assert } from '../../kernel/index.ts';

type Builders = Pick<
  typeof TypeBox,
  | 'Any'
  | 'Array'
  | 'Boolean'
  | 'Enum'
  | 'Integer'
  | 'Literal'
  | 'Null'
  | 'Number'
  | 'Object'
  | 'Optional'
  | 'String'
  | 'Union'
  | 'Unknown'
  | 'Unsafe'
>;
type Schema = Readonly<Record<string, unknown>>;

/**
 * Copies a schema and adds one of TypeBox's non-enumerable marker properties, so that these
 * builders can be mixed with TypeBox's own.
 */
function withMarker(schema: Schema, mark: '~kind' | '~optional', value: unknown): Schema {
  // Copying descriptors is slow, and only a finished schema has markers to keep.
  const copy =
    mark === '~kind'
      ? { ...schema }
      : Object.defineProperties({}, Object.getOwnPropertyDescriptors(schema));
  return Object.defineProperty(copy, mark, {
    value,
    enumerable: false,
    writable: true,
    configurable: true,
  });
}

const scalarBuilder =
  (kind: string, type: string) =>
  (options: Schema = {}): Schema =>
    withMarker({ type, ...options }, '~kind', kind);

const builders = {
  Any: (options: Schema = {}) => withMarker(options, '~kind', 'Any'),
  Unknown: (options: Schema = {}) => withMarker(options, '~kind', 'Unknown'),
  Boolean: scalarBuilder('Boolean', 'boolean'),
  Integer: scalarBuilder('Integer', 'integer'),
  Null: scalarBuilder('Null', 'null'),
  Number: scalarBuilder('Number', 'number'),
  String: scalarBuilder('String', 'string'),
  Array: (items: Schema, options: Schema = {}) =>
    withMarker({ type: 'array', items, ...options }, '~kind', 'Array'),
  Enum: (values: readonly unknown[], options: Schema = {}) =>
    withMarker({ enum: [...values], ...options }, '~kind', 'Enum'),
  Literal: (value: unknown, options: Schema = {}) =>
    withMarker({ type: typeof value, const: value, ...options }, '~kind', 'Literal'),
  Union: (anyOf: readonly Schema[], options: Schema = {}) =>
    withMarker({ anyOf: [...anyOf], ...options }, '~kind', 'Union'),
  Object: (properties: Readonly<Record<string, Schema>>, options: Schema = {}) => {
    const required = Object.keys(properties).filter((name) => !('~optional' in properties[name]!));
    return withMarker(
      { type: 'object', ...(required.length > 0 ? { required } : {}), properties, ...options },
      '~kind',
      'Object',
    );
  },
  Optional: (schema: Schema) => withMarker(schema, '~optional', true),
  Unsafe: (schema: Schema) => schema,
};

/**
 * Builders for contract schemas, compatible with TypeBox: `Any`, `Array`, `Boolean`, `Enum`,
 * `Integer`, `Literal`, `Null`, `Number`, `Object`, `Optional`, `String`, `Union`, `Unknown` and
 * `Unsafe`.
 *
 * @example
 * ```ts
 * const Sale = Type.Object({ amount: Type.Integer() }, { additionalProperties: false });
 * ```
 */
export const Type: Builders = builders as unknown as Builders;

type Library = Pick<typeof Checking, 'Check' | 'Compile' | 'Errors'>;
export type Checker = ReturnType<Library['Compile']>;

let loadLibrary: (() => Library) | null = null;
let library: Library | null = null;

/**
 * Registers the function that loads `typebox/schema`. A runtime calls this once in each process.
 */
export function provideValidatorLibrary(loader: () => Library): void {
  loadLibrary = loader;
}

/**
 * Returns the validator library. The first call loads it, so a host calls this before it starts
 * handling messages.
 */
export function validatorLibrary(): Library {
  assert(
    library !== null || loadLibrary !== null,
    'no schema validator is loaded: import a runtime first',
  );
  return (library ??= loadLibrary!());
}
