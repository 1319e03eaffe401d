/**
 * Generates random requests for a schema, to compare the compiled policies with the Cedar engine
 * before a set is activated. Values are drawn from the constants in the policies and their
 * neighbours, because evaluators are most likely to differ at those boundaries.
 */
import type { Random } from '../kernel/index.ts';

interface SchemaType {
  readonly type?: string;
  readonly name?: string;
  readonly element?: SchemaType;
  readonly attributes?: Readonly<Record<string, SchemaType & { readonly required?: boolean }>>;
}
interface EntityShape {
  readonly shape?: SchemaType;
  readonly memberOfTypes?: readonly string[];
  readonly enum?: readonly string[];
}
interface Namespace {
  readonly commonTypes?: Readonly<Record<string, SchemaType>>;
  readonly entityTypes?: Readonly<Record<string, EntityShape>>;
  readonly actions?: Readonly<
    Record<
      string,
      {
        readonly appliesTo?: {
          readonly principalTypes?: readonly string[];
          readonly resourceTypes?: readonly string[];
          readonly context?: SchemaType;
        } | null;
      }
    >
  >;
}

/**
 * A request in Cedar's JSON form. An entry of `entities` overrides the policy set's entity with the
 * same id.
 */
export interface RandomRequest {
  readonly principal: Uid;
  readonly action: Uid;
  readonly resource: Uid;
  readonly context: Readonly<Record<string, unknown>>;
  readonly entities: readonly unknown[];
}
interface Uid {
  readonly type: string;
  readonly id: string;
}

const DEPTH_MAX = 6; // nesting of generated values
/** Sample values of Cedar's extension types, used in addition to those in the policies. */
const EXTENSIONS: Readonly<Record<string, readonly string[]>> = {
  decimal: ['0.0', '1.0', '-1.0', '0.0001', '922337203685477.5807'],
  ipaddr: ['10.0.0.1', '127.0.0.1', '::1', '10.0.0.0/8'],
  datetime: ['1970-01-01', '2024-02-29T23:59:59.999Z', '2026-11-20T12:00:00Z'],
  duration: ['0ms', '1h', '-1d', '30m'],
};
/**
 * The function that creates a value of an extension type, where its name differs from the type's.
 */
const CONSTRUCTOR: Readonly<Record<string, string>> = { ipaddr: 'ip' };

/** The constants that occur in the policies and entities. */
interface Constants {
  readonly longs: Set<number>;
  readonly texts: Set<string>;
  readonly uids: Map<string, Uid>;
  readonly extensions: Map<string, Set<string>>;
}

/**
 * Walks Cedar's JSON form and adds every constant to `found`. A number also adds its two
 * neighbours, and a `like` pattern adds one string that matches it.
 */
function collectConstants(json: unknown, found: Constants): void {
  if (typeof json !== 'object' || json === null) return;
  for (const [name, each] of Object.entries(json)) {
    const extensionArgument =
      EXTENSIONS[name === 'ip' ? 'ipaddr' : name] === undefined ? null : firstStringArgument(each);
    if (extensionArgument !== null) {
      addTo(found.extensions, name === 'ip' ? 'ipaddr' : name, extensionArgument);
    }
    if (name === 'Value' && typeof each === 'number') {
      for (const neighbour of [each - 1, each, each + 1]) found.longs.add(neighbour);
    }
    if (name === 'Value' && typeof each === 'string') found.texts.add(each);
    if (name === 'pattern' && Array.isArray(each)) {
      found.texts.add(
        each
          .map((part: unknown) =>
            typeof part === 'string' ? '-' : ((part as { Literal?: string }).Literal ?? ''),
          )
          .join(''),
      );
    }
    const { type, id } = (each ?? {}) as Partial<Uid>;
    if (typeof type === 'string' && typeof id === 'string') {
      found.uids.set(`${type}\0${id}`, { type, id });
    }
    collectConstants(each, found);
  }
}

function firstStringArgument(json: unknown): string | null {
  const value: unknown = Array.isArray(json)
    ? (json[0] as { Value?: unknown } | undefined)?.Value
    : null;
  return typeof value === 'string' ? value : null;
}

function addTo(map: Map<string, Set<string>>, name: string, value: string): void {
  map.set(name, (map.get(name) ?? new Set()).add(value));
}

/**
 * Returns a function that generates a new request on each call, or null if the schema has no action
 * with both principal and resource types.
 */
export function randomRequests(
  schema: unknown,
  policies: readonly unknown[],
  entities: readonly unknown[],
  random: Random,
): (() => RandomRequest) | null {
  const found: Constants = {
    longs: new Set([0, 1]),
    texts: new Set(['', 'other']),
    uids: new Map(),
    extensions: new Map(),
  };
  collectConstants(policies, found);
  collectConstants(entities, found);
  for (const [name, each] of Object.entries(EXTENSIONS)) {
    for (const value of each) addTo(found.extensions, name, value);
  }
  const root = (schema as Readonly<Record<string, Namespace>>)[''] ?? {};
  const actions = Object.entries(root.actions ?? {}).flatMap(([id, { appliesTo }]) => {
    const principals = appliesTo?.principalTypes ?? [];
    const resources = appliesTo?.resourceTypes ?? [];
    return principals.length > 0 && resources.length > 0
      ? [{ id, principals, resources, context: appliesTo?.context }]
      : [];
  });
  if (actions.length === 0) return null;
  const pick = <T>(from: readonly T[]): T => from[random.below(from.length)]!;
  const longs = [...found.longs];
  const texts = [...found.texts];

  const entity = (type: string): Uid => {
    const named = [...found.uids.values()].filter((each) => each.type === type);
    const ids = root.entityTypes?.[type]?.enum;
    if (ids !== undefined) return { type, id: pick(ids) };
    return named.length > 0 && random.below(4) > 0
      ? pick(named)
      : { type, id: `random-${random.below(3)}` };
  };
  const value = (declared: SchemaType | undefined, depth: number): unknown => {
    const name = declared?.type === 'EntityOrCommon' ? declared.name : declared?.type;
    const common = name === undefined ? undefined : root.commonTypes?.[name];
    if (common !== undefined && depth < DEPTH_MAX) return value(common, depth + 1);
    const named = (declared?.name ?? declared?.type ?? '').replace(/^__cedar::/, '');
    if (declared?.type === 'Record') return record(declared, depth + 1);
    if (declared?.type === 'Set') {
      return depth > DEPTH_MAX
        ? []
        : Array.from({ length: random.below(4) }, () => value(declared.element, depth + 1));
    }
    if (named === 'Long') return pick(longs);
    if (named === 'String') return pick(texts);
    if (named === 'Boolean' || named === 'Bool') return random.below(2) === 0;
    const extension = found.extensions.get(named);
    if (extension !== undefined) {
      return { __extn: { fn: CONSTRUCTOR[named] ?? named, arg: pick([...extension]) } };
    }
    return { __entity: entity(named) };
  };
  const record = (declared: SchemaType | undefined, depth: number): Record<string, unknown> => {
    const at =
      declared?.type === 'Record'
        ? declared
        : root.commonTypes?.[declared?.name ?? declared?.type ?? ''];
    const fields = Object.entries(at?.attributes ?? {});
    const present = fields.filter(
      ([, { required }]) => required !== false || random.below(2) === 0,
    );
    return Object.fromEntries(present.map(([name, each]) => [name, value(each, depth)]));
  };
  // Generates random attributes and parents for an entity. The list is empty if its type is
  // undeclared or an enumeration.
  const randomEntityData = (uid: Uid): readonly unknown[] => {
    const shape = root.entityTypes?.[uid.type];
    if (shape === undefined || shape.enum !== undefined) return [];
    const parents = (shape.memberOfTypes ?? [])
      .filter(() => random.below(4) > 0)
      .map(entity)
      .filter((each) => each.type !== uid.type);
    return [{ uid, attrs: record(shape.shape, 0), parents }];
  };

  return () => {
    const { id, principals, resources, context } = pick(actions);
    const principal = entity(pick(principals));
    const resource = entity(pick(resources));
    const requestEntities =
      uidKey(principal) === uidKey(resource)
        ? randomEntityData(principal)
        : [...randomEntityData(principal), ...randomEntityData(resource)];
    return {
      principal,
      action: { type: 'Action', id },
      resource,
      context: record(context, 0),
      entities: requestEntities,
    };
  };
}

function uidKey({ type, id }: Uid): string {
  return `${type}\0${id}`;
}
