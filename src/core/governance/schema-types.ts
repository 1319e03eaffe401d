/**
 * Resolves the types that a schema in Cedar's JSON form declares for entity attributes, entity tags
 * and request contexts.
 */
import { EntityRef } from './values.ts';

export type DeclaredType =
  | { readonly kind: 'bool' | 'long' | 'string' | 'decimal' | 'datetime' | 'duration' | 'ipaddr' }
  /** `ids` is null unless the entity type is an enumeration. */
  | { readonly kind: 'entity'; readonly type: string; readonly ids: readonly string[] | null }
  | { readonly kind: 'set'; readonly element: DeclaredType | null }
  | RecordType;

export interface RecordType {
  readonly kind: 'record';
  readonly attributes: ReadonlyMap<string, DeclaredType | null>;
}

/** Null stands for a type that is not declared, or whose name does not resolve. */
export interface SchemaTypes {
  /** By qualified entity type. */
  readonly entities: ReadonlyMap<
    string,
    { readonly shape: RecordType | null; readonly tags: DeclaredType | null }
  >;
  /** By the key of an action. */
  readonly contexts: ReadonlyMap<string, RecordType | null>;
}

interface TypeJson {
  readonly type?: string;
  readonly name?: string;
  readonly element?: TypeJson;
  readonly attributes?: Readonly<Record<string, TypeJson>>;
}

interface EntityJson {
  readonly shape?: TypeJson;
  readonly tags?: TypeJson;
  readonly enum?: readonly string[];
}

interface NamespaceJson {
  readonly commonTypes?: Readonly<Record<string, TypeJson>>;
  readonly entityTypes?: Readonly<Record<string, EntityJson>>;
  readonly actions?: Readonly<
    Record<string, { readonly appliesTo?: { readonly context?: TypeJson } | null }>
  >;
}

const BUILT_IN = new Map<string, DeclaredType>([
  ['Bool', { kind: 'bool' }],
  ['Boolean', { kind: 'bool' }],
  ['Long', { kind: 'long' }],
  ['String', { kind: 'string' }],
  ['decimal', { kind: 'decimal' }],
  ['datetime', { kind: 'datetime' }],
  ['duration', { kind: 'duration' }],
  ['ipaddr', { kind: 'ipaddr' }],
]);

const qualify = (namespace: string, name: string): string =>
  namespace === '' ? name : `${namespace}::${name}`;

/** Resolves all declared types. `schema` must already have been accepted by Cedar's own parser. */
export function schemaTypes(schema: unknown): SchemaTypes {
  const namespaces = Object.entries(schema as Readonly<Record<string, NamespaceJson>>);
  const declared = <T>(
    pick: (json: NamespaceJson) => Readonly<Record<string, T>> | undefined,
  ): Map<string, [string, T]> =>
    new Map(
      namespaces.flatMap(([namespace, json]) =>
        Object.entries(pick(json) ?? {}).map(([name, each]): [string, [string, T]] => [
          qualify(namespace, name),
          [namespace, each],
        ]),
      ),
    );
  const commonTypes = declared((json) => json.commonTypes);
  const entityTypes = declared((json) => json.entityTypes);
  const resolved = new Map<string, DeclaredType | null>();

  // Resolves a type name in Cedar's order. The current namespace comes before the empty one. Within
  // each, common types (aliases) come before entity types. Built-in types come last.
  const lookUp = (name: string, namespace: string): DeclaredType | null => {
    for (const full of name.includes('::') ? [name] : [qualify(namespace, name), name]) {
      const common = commonTypes.get(full);
      if (common !== undefined) {
        if (!resolved.has(full)) {
          resolved.set(full, null); // a placeholder that breaks reference cycles
          resolved.set(full, resolve(common[1], common[0]));
        }
        return resolved.get(full) ?? null;
      }
      const entity = entityTypes.get(full);
      if (entity !== undefined) return { kind: 'entity', type: full, ids: entity[1].enum ?? null };
    }
    return BUILT_IN.get(name.replace(/^__cedar::/, '')) ?? null;
  };
  const resolve = (json: TypeJson | undefined, namespace: string): DeclaredType | null => {
    if (json?.type === undefined) return null;
    if (json.type === 'Set') return { kind: 'set', element: resolve(json.element, namespace) };
    if (json.type !== 'Record') return lookUp(json.name ?? json.type, namespace);
    const attributes = Object.entries(json.attributes ?? {});
    return {
      kind: 'record',
      attributes: new Map(attributes.map(([name, each]) => [name, resolve(each, namespace)])),
    };
  };

  return {
    entities: new Map(
      [...entityTypes].map(([name, [namespace, { shape, tags }]]) => [
        name,
        { shape: asRecordType(resolve(shape, namespace)), tags: resolve(tags, namespace) },
      ]),
    ),
    contexts: new Map(
      namespaces.flatMap(([namespace, { actions = {} }]) =>
        Object.entries(actions).map(([id, { appliesTo }]) => [
          new EntityRef(qualify(namespace, 'Action'), id).key,
          asRecordType(resolve(appliesTo?.context, namespace)),
        ]),
      ),
    ),
  };
}

/** The declared type of `context.input` for an action. */
export function inputType(types: SchemaTypes, actionKey: string): RecordType | null {
  return asRecordType(types.contexts.get(actionKey)?.attributes.get('input') ?? null);
}

function asRecordType(type: DeclaredType | null): RecordType | null {
  return type?.kind === 'record' ? type : null;
}
