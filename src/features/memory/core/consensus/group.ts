/**
 * Defines a consensus group for universal memories, and the proposals that it decides. A slot is
 * one instance of the protocol. The decisions about one subject form a chain of slots: the first
 * slot decides the first fact, and each later one decides which fact replaces the previous winner.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import { canonicalJson, hex, type Json, sha256Hex } from '../../../../core/kernel/index.ts';
import { factKey } from '../entries/conflicts.ts';

/** The kind of link from a proposal to the agreed memory that it replaces. */
export const REPLACES = 'consensus:replaces';

export type Protocol = 'raft' | 'paxos' | 'pbft';

export interface Group {
  /** A hash of the other fields. It is part of everything that members sign. */
  readonly id: string;
  readonly protocol: Protocol;
  /** Sorted by public key. */
  readonly members: readonly { readonly host: string; readonly key: string }[];
  readonly quorum: number;
}

export interface Proposal {
  /**
   * What the proposal is about. Proposals with the same `question` and `replaces` compete for one
   * slot.
   */
  readonly question: string;
  readonly replaces: string | null;
  /** The hash that members sign. */
  readonly statement: string;
}

export function makeGroup(protocol: Protocol, cards: Group['members'], quorum: number): Group {
  const members = cards
    .map(({ host, key }) => ({ host, key }))
    .toSorted((a, b) => (a.key < b.key ? -1 : 1));
  return {
    id: hashJson(['skein memory group 1', protocol, members, quorum]),
    protocol,
    members,
    quorum,
  };
}

/**
 * Returns the host's index in the group, or -1 if it is not a member. The address must match as
 * well as the key. A host with the same key but another address has a different store, which lacks
 * the votes that the member has cast.
 */
export function memberIndex({ members }: Group, host: string, publicKey: Uint8Array): number {
  return members.findIndex((each) => each.host === host && each.key === hex(publicKey));
}

export function buildProposal(group: Group, entry: memory.EngramRecord): Proposal {
  const { id, type, text, subject, relation, object, validFrom, validTo, links, events, document } =
    entry;
  const question = questionKey(entry) ?? `memory ${id}`;
  const replaces = links.find(({ kind }) => kind === REPLACES)?.to ?? null;
  const content = [
    type,
    text,
    subject,
    relation,
    object,
    validFrom,
    validTo,
    events.map((each) => each.text),
    document,
  ];
  return {
    question,
    replaces,
    statement: hashJson(['skein memory consensus 1', group.id, id, replaces, content]),
  };
}

/**
 * Returns the key on which facts compete, or null for a memory that competes with no other.
 * Memories with a `trust:` relation never compete: they record that an agent's claim was checked,
 * and there can be many of them about one agent.
 */
export function questionKey({
  subject,
  relation,
}: Pick<memory.EngramRecord, 'subject' | 'relation'>): string | null {
  return subject === null || relation?.startsWith('trust:') === true
    ? null
    : `fact ${factKey(subject, relation ?? 'is')}`;
}

export function slotId(group: Group, question: string, replaces: string | null): string {
  return hashJson([group.id, question, replaces]);
}

/**
 * Returns the PBFT primary of view 0. It varies by slot, so that a member that is down delays only
 * some slots.
 */
export function initialPrimary(group: Group, slot: string): number {
  return Number.parseInt(slot.slice(0, 8), 16) % group.members.length;
}

function hashJson(value: Json): string {
  return sha256Hex(canonicalJson(value));
}
