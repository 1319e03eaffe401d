/** Field schemas that a run's specifications (`specs.ts`) and messages (`intents.ts`) share. */
import type { Static } from 'typebox';
import { Type } from '../../../../core/protocol/schemas/schema.ts';

export const Sha = Type.String({ pattern: '^[0-9a-f]{40}([0-9a-f]{24})?$' });
export const Name = Type.String({ minLength: 1, maxLength: 200 });
export const Count = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER });
export const closed = { additionalProperties: false } as const;

const Hash = Type.String({ pattern: '^[0-9a-f]{64}$' });
export const IMAGES_MAX = 10;
/**
 * An image that a person attached to a run's tasks or to a reply: a blob of the run, with the file
 * name that agents see.
 */
export const AttachedImage = Type.Object(
  {
    name: Type.String({ pattern: '^[a-z0-9_-]{1,100}\\.(?:png|jpg|gif|webp)$' }),
    sha256: Hash,
    bytes: Count,
  },
  closed,
);
export type AttachedImage = Static<typeof AttachedImage>;
export const AttachedImages = Type.Array(AttachedImage, { maxItems: IMAGES_MAX });

/** A policy set by its hash, and the record that activated it. A run's ledger keeps both. */
export const Policy = Type.Object({ set: Hash, activation: Hash }, closed);
