/** The properties that a message's metadata adds to the schemas of requests and responses. */
import type { TOptional, TUnsafe } from 'typebox';
import { Type } from '../../../../core/protocol/index.ts';
import {
  type Attributes,
  type MessageMetadata,
  METADATA_FIELDS,
  METADATA_NAMES,
  type MetadataName,
} from '../../../../core/structures/message-metadata.ts';

export const METADATA = Object.fromEntries(
  METADATA_NAMES.map((name) => [name, Type.Optional(Type.Unsafe(METADATA_FIELDS[name].schema))]),
) as { readonly [Name in MetadataName]: TOptional<TUnsafe<MessageMetadata[Name]>> };

/** A response always has attributes, which may be empty. */
export const RESPONSE_METADATA = {
  ...METADATA,
  attributes: Type.Unsafe<Attributes>(METADATA_FIELDS.attributes.schema),
};
