/**
 * Contracts for exchanging signed ledger checkpoints, with which witnesses detect a truncated ledger or one that shows different
 * histories to different hosts. No host sends these messages, but they keep their numbers in the released catalogue.
 */
import type { Static } from 'typebox';
import { builtInContract, type Contract, Type } from '../protocol/index.ts';
import { closed, Count, Text, Identity } from './field-schemas.ts';

/** A signed checkpoint as text, with space for a hundred witness signatures. */
const Note = Type.String({ minLength: 1, maxLength: 16_384 });
const Hash = Type.String({ pattern: '^[A-Za-z0-9+/]{43}=$' });
export const RELAYED_CHECKPOINTS_MAX = 64;
export const PROOFS_MAX = 8;

const ConsistencyProof = Type.Object({ before: Count, path: Type.Array(Hash, { maxItems: 63 }) }, closed);

const CheckpointAnnouncement = Type.Object(
  {
    checkpoint: Note,
    /** Consistency proofs from earlier sizes of this ledger. */
    proofs: Type.Array(ConsistencyProof, { maxItems: PROOFS_MAX }),
    /** Some of the newest checkpoints that the sender has received from other hosts. */
    heard: Type.Array(Note, { maxItems: RELAYED_CHECKPOINTS_MAX }),
  },
  closed,
);
export type CheckpointAnnouncement = Static<typeof CheckpointAnnouncement>;
const Countersigned = Type.Object(
  {
    /** The received checkpoint with the witness's signature added, or null if proofs are missing. */
    checkpoint: Type.Union([Type.Null(), Note]),
    /** The ledger sizes from which the next checkpoint needs consistency proofs. */
    from: Type.Array(Count, { maxItems: PROOFS_MAX }),
  },
  closed,
);
export type Countersigned = Static<typeof Countersigned>;
const Split = Type.Object({ origin: Identity, first: Note, second: Note, detail: Text }, closed);

/** Meant to be sent to each witness every ten seconds. It is not durable, because the next one supersedes it. */
export const Checkpoint: Contract<CheckpointAnnouncement> = builtInContract(
  'ledger.event.checkpoint.v1',
  CheckpointAnnouncement,
  {
    durability: 'ephemeral',
    journal: 'window',
    ttlMax: 60_000,
  },
);
export const CountersignedEvent: Contract<Countersigned> = builtInContract('ledger.event.countersigned.v1', Countersigned, {
  durability: 'ephemeral',
  journal: 'window',
  ttlMax: 60_000,
});
/** Evidence of a split view: two signed checkpoints that cannot both belong to one append-only ledger. */
export const SplitViewEvent: Contract<Static<typeof Split>> = builtInContract('ledger.event.split-view.v1', Split, {
  orderingKey: 'origin',
});
