/**
 * What hosts say to each other about their ledgers, so that a tail that was cut and a history that was shown in two versions are
 * found by others. No host sends these messages; they keep their numbers in the released catalogue.
 */
import type { Static } from 'typebox';
import { builtInContract, type Contract, Type } from '../protocol/index.ts';
import { closed, Count, Text, Who } from './words.ts';

/** A checkpoint with a hundred witnesses. */
const Note = Type.String({ minLength: 1, maxLength: 16_384 });
const Hash = Type.String({ pattern: '^[A-Za-z0-9+/]{43}=$' });
export const HEARD_MAX = 64;
export const PROOFS_MAX = 8;

const Continuation = Type.Object({ before: Count, path: Type.Array(Hash, { maxItems: 63 }) }, closed);

const Stated = Type.Object(
  {
    checkpoint: Note,
    /** That this log continues what it was at these sizes. */
    proofs: Type.Array(Continuation, { maxItems: PROOFS_MAX }),
    /** The newest checkpoints that the sender was shown by others; not all of them each time. */
    heard: Type.Array(Note, { maxItems: HEARD_MAX }),
  },
  closed,
);
export type Stated = Static<typeof Stated>;
const Countersigned = Type.Object(
  {
    /** The one that was sent, with the witness's signature; null: proofs are missing. */
    checkpoint: Type.Union([Type.Null(), Note]),
    /** Sizes from which the next checkpoint has to be proven. */
    from: Type.Array(Count, { maxItems: PROOFS_MAX }),
  },
  closed,
);
export type Countersigned = Static<typeof Countersigned>;
const Split = Type.Object({ origin: Who, first: Note, second: Note, detail: Text }, closed);

/** Every ten seconds, to each witness. The next one says all of it again. */
export const Checkpoint: Contract<Stated> = builtInContract('ledger.event.checkpoint.v1', Stated, {
  durability: 'ephemeral',
  journal: 'window',
  ttlMax: 60_000,
});
export const CountersignedEvent: Contract<Countersigned> = builtInContract('ledger.event.countersigned.v1', Countersigned, {
  durability: 'ephemeral',
  journal: 'window',
  ttlMax: 60_000,
});
/** Two signed texts that no honest log could both have signed. */
export const SplitViewEvent: Contract<Static<typeof Split>> = builtInContract('ledger.event.split-view.v1', Split, {
  orderingKey: 'origin',
});
