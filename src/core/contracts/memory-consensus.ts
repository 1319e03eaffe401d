/**
 * The Paxos and PBFT messages with which the replicas of a memory agree on a value. The members of
 * a consensus group are numbered in the order of their public keys.
 */
import type { Static, TSchema } from 'typebox';
import { type Contract, builtInContract, Type } from '../protocol/index.ts';
import { closed, Sha256, Signature } from './field-schemas.ts';

/** The largest group. A PBFT new-view message grows with the square of the group size. */
export const MEMBERS_MAX = 16;

/** The value that is voted on: a memory's id and the hash of its content. */
const Value = Type.String({ pattern: '^[0-9a-f]{16}\\.[0-9a-z]{1,7} [0-9a-f]{64}$' });
const Round = Type.Integer({ minimum: 0, maximum: 2 ** 48 });
const Member = Type.Integer({ minimum: 0, maximum: MEMBERS_MAX - 1 });
const perMember = <S extends TSchema>(each: S) => Type.Array(each, { maxItems: MEMBERS_MAX });
const orNull = <S extends TSchema>(of: S) => Type.Union([of, Type.Null()]);

const Accepted = Type.Object({ ballot: Round, value: Value }, closed);
export type Accepted = Static<typeof Accepted>;
const Paxos = Type.Union([
  Type.Object({ type: Type.Literal('prepare'), ballot: Round }, closed),
  Type.Object({ type: Type.Literal('promise'), ballot: Round, accepted: orNull(Accepted) }, closed),
  Type.Object({ type: Type.Literal('accept'), ballot: Round, value: Value }, closed),
  Type.Object({ type: Type.Literal('accepted'), ballot: Round }, closed),
  /** `ballot` is the higher one that the sender has promised. */
  Type.Object({ type: Type.Literal('rejected'), ballot: Round }, closed),
  Type.Object({ type: Type.Literal('decided'), value: Value }, closed),
]);
export type PaxosMessage = Static<typeof Paxos>;

/** The prepares or commits of a quorum for one value in one view. */
const Certificate = Type.Object(
  {
    view: Round,
    value: Value,
    votes: perMember(Type.Object({ member: Member, signature: Signature }, closed)),
  },
  closed,
);
export type Certificate = Static<typeof Certificate>;
const viewChange = { view: Round, prepared: orNull(Certificate), signature: Signature };
const ViewChange = Type.Object({ member: Member, ...viewChange }, closed);
export type ViewChange = Static<typeof ViewChange>;
const vote = { view: Round, value: Value, signature: Signature };
const Pbft = Type.Union([
  /**
   * After view 0 this doubles as the new-view message, and carries the view changes that justify
   * its value.
   */
  Type.Object(
    { type: Type.Literal('pre-prepare'), ...vote, viewChanges: perMember(ViewChange) },
    closed,
  ),
  Type.Object({ type: Type.Literal('prepare'), ...vote }, closed),
  Type.Object({ type: Type.Literal('commit'), ...vote }, closed),
  Type.Object({ type: Type.Literal('view-change'), ...viewChange }, closed),
  Type.Object({ type: Type.Literal('decided'), commits: Certificate }, closed),
]);
export type PbftMessage = Static<typeof Pbft>;

/**
 * A message about one slot (one consensus instance). With neither `paxos` nor `pbft`, it asks for
 * the slot's decision.
 */
const Consensus = Type.Object(
  { group: Sha256, slot: Sha256, paxos: Type.Optional(Paxos), pbft: Type.Optional(Pbft) },
  closed,
);
export type ConsensusMessage = Static<typeof Consensus>;

/** The protocols retransmit, so a message need not wait long for a member that is down. */
export const ConsensusEvent: Contract<ConsensusMessage> = builtInContract(
  'memory.event.consensus.v1',
  Consensus,
  {
    durability: 'ephemeral',
    journal: 'none',
    ttlMax: 10_000,
  },
);
