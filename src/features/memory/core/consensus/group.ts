/**
 * A consensus group, and what its members decide. The decisions about one subject form a chain of slots: the first slot decides the
 * first fact, and the slot after each winner decides which fact replaces it.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import { canonicalJson, hex, type Json, sha256Hex } from '../../../../core/kernel/index.ts';
import { factKey } from '../conflicts.ts';

/** The kind of link from a proposal to the agreed memory that it replaces. */
export const REPLACES = 'consensus:replaces';

export type Protocol = 'raft' | 'paxos' | 'pbft';

export interface Group {
  /** A hash of the rest. It is part of everything that members sign. */
  readonly id: string;
  readonly protocol: Protocol;
  /** In the order of their keys. */
  readonly members: readonly { readonly host: string; readonly key: string }[];
  readonly quorum: number;
}

export interface Proposal {
  /** What it is about. Proposals with the same question and the same `replaces` compete. */
  readonly question: string;
  readonly replaces: string | null;
  /** The hash that members sign. */
  readonly statement: string;
}

export function makeGroup(protocol: Protocol, cards: Group['members'], quorum: number): Group {
  const members = cards.map(({ host, key }) => ({ host, key })).toSorted((a, b) => (a.key < b.key ? -1 : 1));
  return { id: hashOf(['skein memory group 1', protocol, members, quorum]), protocol, members, quorum };
}

/** -1 if it is no member. The same key under another address has another store, which lacks the member's votes. */
export function memberIndex({ members }: Group, host: string, publicKey: Uint8Array): number {
  return members.findIndex((each) => each.host === host && each.key === hex(publicKey));
}

export function proposalOf(group: Group, engram: memory.EngramRecord): Proposal {
  const { id, type, text, subject, relation, object, validFrom, validTo, links, events, document } = engram;
  const question = questionOf(engram) ?? `memory ${id}`;
  const replaces = links.find(({ kind }) => kind === REPLACES)?.to ?? null;
  const content = [type, text, subject, relation, object, validFrom, validTo, events.map((each) => each.text), document];
  return { question, replaces, statement: hashOf(['skein memory consensus 1', group.id, id, replaces, content]) };
}

/** Null for a memory that competes with no other. The subject of a verification is an agent, which can have many. */
export function questionOf({ subject, relation }: Pick<memory.EngramRecord, 'subject' | 'relation'>): string | null {
  return subject === null || relation?.startsWith('trust:') === true ? null : `fact ${factKey(subject, relation ?? 'is')}`;
}

export function slotOf(group: Group, question: string, replaces: string | null): string {
  return hashOf([group.id, question, replaces]);
}

/** It differs between slots, so that a member that is down delays only some of them. */
export function firstPrimaryOf(group: Group, slot: string): number {
  return Number.parseInt(slot.slice(0, 8), 16) % group.members.length;
}

function hashOf(value: Json): string {
  return sha256Hex(canonicalJson(value));
}
