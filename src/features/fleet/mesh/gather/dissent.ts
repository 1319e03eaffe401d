/**
 * Finds members whose answers keep contradicting their peers'. `findDissent` compares the answers
 * of one gather, and `Suspicions` counts a member's contradictions over several. Both give the
 * member the benefit of every doubt, because a wrong quarantine silences the one member that may be
 * right.
 */
import { sha256Hex } from '../../../../core/kernel/index.ts';
import type { GatherTarget } from '../../../../platform/gather-types.ts';
import type { Tally } from './tally.ts';

/** The number and the share of peers that must give the same answer. */
const PEERS_MIN = 4;
const AGREED_PERCENT = 80;
/**
 * Three would be too few, because one real difference, such as a full disk, can change a member's
 * answers to three questions.
 */
const STRIKES = 5;
/** The oldest suspects beyond this are forgotten. A faulty member will be found again. */
const SUSPECTS_MAX = 100_000;

/**
 * Returns the members that can be judged, in ascending order: with null if another member gave the
 * same answer, or with a hash of the answer of its peers if it alone contradicts them. Peers have
 * equal labels, since the right answer may depend on a region.
 */
export function findDissent(
  targets: readonly GatherTarget[],
  tally: Tally,
): [member: number, peersSaid: string | null][] {
  const answerOf = new Map<number, string>();
  for (const [answer, members] of tally.groups) {
    for (const member of members) answerOf.set(member, answer);
  }

  const peerGroups = new Map<
    string,
    { size: number; isOpen: boolean; readonly votes: Map<string, number> }
  >();
  const peersOf = targets.map(({ labels = {} }, member) => {
    const key = JSON.stringify(Object.entries(labels).toSorted(([a], [b]) => (a < b ? -1 : 1)));
    const peers = peerGroups.get(key) ?? {
      size: 0,
      isOpen: false,
      votes: new Map<string, number>(),
    };
    peerGroups.set(key, peers);
    peers.size += 1;
    // A member whose answer is missing might have taken the dissenter's side.
    peers.isOpen ||= tally.isOpen(member);
    const answer = answerOf.get(member);
    if (answer !== undefined) peers.votes.set(answer, (peers.votes.get(answer) ?? 0) + 1);
    return peers;
  });

  const consensus = new Map<unknown, string>();
  for (const peers of peerGroups.values()) {
    const needed = Math.max(PEERS_MIN, (AGREED_PERCENT * peers.size) / 100);
    for (const [answer, count] of peers.votes) {
      if (count >= needed && !peers.isOpen) consensus.set(peers, sha256Hex(answer));
    }
  }
  return peersOf.flatMap((peers, member): [number, string | null][] => {
    const answer = answerOf.get(member);
    if (answer === undefined) return [];
    if (tally.groups.get(answer)!.length > 1) return [[member, null]];
    return consensus.has(peers) ? [[member, consensus.get(peers)!]] : [];
  });
}

/** One contradiction. `question` and `peersSaid` are hashes, so that no user's data is kept. */
interface Strike {
  readonly gather: string;
  readonly question: string;
  readonly peersSaid: string;
}

export class Suspicions {
  /** The latest contradictions in a row, by member and contract. */
  readonly #strikes = new Map<string, readonly Strike[]>();

  clear(member: string, type: string): void {
    if (this.#strikes.size > 0) this.#strikes.delete(`${member} ${type}`);
  }

  /**
   * Counts a contradiction. Returns the ids of the gathers that show the member to be faulty, or
   * null.
   */
  add(member: string, type: string, strike: Strike): string[] | null {
    const key = `${member} ${type}`;
    const others = (this.#strikes.get(key) ?? []).filter(
      ({ question }) => question !== strike.question,
    );
    const strikes = [...others, strike].slice(-STRIKES);
    this.#strikes.delete(key);
    // If the peers always said the same, the member may just be stricter than they are, or differ
    // in one local fact.
    const isFaulty =
      strikes.length === STRIKES && strikes.some(({ peersSaid }) => peersSaid !== strike.peersSaid);
    if (isFaulty) return strikes.map(({ gather }) => gather);
    if (this.#strikes.set(key, strikes).size > SUSPECTS_MAX) {
      this.#strikes.delete(this.#strikes.keys().next().value!);
    }
    return null;
  }
}
