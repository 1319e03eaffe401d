/**
 * Declares a message's metadata: the fields that a sender sets, that are stored with the message,
 * and that `describe` returns. Every layer copies them with `pickMetadata`, and the routes and the
 * console derive from `METADATA_FIELDS`. After you add a field here, the compiler asks for its
 * validation rule and its flag.
 */

/** Values by which `find` selects messages. */
export type Attributes = Readonly<Record<string, string | number | boolean>>;

/** The fields that describe a message, apart from its data. */
export interface MessageMetadata {
  /** The values by which `find` selects it. */
  readonly attributes?: Attributes | undefined;
}

export type MetadataName = keyof MessageMetadata;

/** Each field's label in the console, and its JSON Schema in the HTTP API. */
export const METADATA_FIELDS: Readonly<
  Record<MetadataName, { readonly label: string; readonly schema: object }>
> = {
  attributes: {
    label: 'Attributes',
    schema: {
      type: 'object',
      properties: {},
      additionalProperties: {
        anyOf: [{ type: 'string' }, { type: 'number' }, { type: 'boolean' }],
      },
    },
  },
};

export const METADATA_NAMES = Object.keys(METADATA_FIELDS) as readonly MetadataName[];

/** The metadata among the fields of `source`, or undefined if it has none. */
export function pickMetadata<T extends Partial<Record<MetadataName, unknown>>>(
  source: T | undefined,
): Pick<T, MetadataName> | undefined {
  if (source === undefined) return undefined;
  let metadata: Partial<Record<MetadataName, unknown>> | undefined;
  for (const name of METADATA_NAMES) {
    if (source[name] === undefined) continue;
    metadata ??= {};
    metadata[name] = source[name];
  }
  return metadata;
}
