/**
 * The public types for consensus on universal memories (those that all agents see), and the
 * validation of the option that defines a consensus group.
 */
import { memoryConsensus } from '../../../core/contracts/index.ts';
import { is, type OptionRule } from '../../../core/kernel/index.ts';
import { readCard } from '../sync/card.ts';

/**
 * The replicas that must agree before a universal memory is recalled. Every member needs the same
 * values.
 */
export interface ConsensusGroup {
  /**
   * With `raft`, a JetStream cluster decides. With `paxos`, the members decide. `pbft` also
   * tolerates malicious members, if they are fewer than a third.
   */
  readonly protocol: 'raft' | 'paxos' | 'pbft';
  /**
   * The `Memory.card` (address and public keys) of each member, including this one, in any order.
   * At most 16, and for `pbft` at least 4.
   */
  readonly members: readonly string[];
  /**
   * How many members must agree. Default and minimum: more than half; for `pbft`, 2f + 1 of 3f + 1.
   */
  readonly quorum?: number;
}

export const aGroup: OptionRule = is.shape<ConsensusGroup>({
  protocol: is.required(is.oneOf('raft', 'paxos', 'pbft')),
  members: is.required(
    is.listOf(
      is.rule(
        'a card, as printed by skein memory card',
        (value) => typeof value === 'string' && readCard(value) !== null,
      ),
      1,
      memoryConsensus.MEMBERS_MAX,
    ),
  ),
  quorum: is.integer(1),
});

/** The options of `learnWithConsensus`. */
export interface ConsensusOptions {
  /** How long to wait for the quorum, in milliseconds, up to 300,000. Default: 10,000. */
  readonly timeoutMs?: number;
  /**
   * The id of the agreed memory about the same subject that this proposal replaces. If it is
   * omitted, the proposal loses to any earlier decision on that subject.
   */
  readonly replaces?: string;
  /**
   * A repeated call with this key waits for the first call's proposal instead of competing with it.
   */
  readonly idempotencyKey?: string;
}

/** The status of a proposal, as far as this member knows. */
export interface Agreement {
  readonly id: string;
  /** `agreed` and `lost` are final. A memory that is still `proposed` may be decided later. */
  readonly status: 'agreed' | 'lost' | 'proposed';
  /** If it lost: the id of the latest memory that was decided about its subject. */
  readonly winner: string | null;
  /** The addresses of the members that have signed it. */
  readonly signers: readonly string[];
  readonly quorum: number;
  /** The status as a sentence. */
  readonly detail: string;
}
