/**
 * The interface that Paxos and PBFT share: one replica's state machine for deciding a single value.
 */
import type { Millis, Random } from '../../../../core/kernel/index.ts';

export interface Instance<Message> {
  readonly decided: string | null;
  /** When `tick` has work to do, or null if it has none. */
  readonly deadline: Millis | null;
  /**
   * Proposes a value that this replica has validated. `isOwn` is true if the value originated on
   * this replica.
   */
  propose(value: string, isOwn: boolean, now: Millis): void;
  /**
   * Handles a message from the member with index `from`. Messages may be lost, duplicated and
   * reordered.
   */
  receive(from: number, message: Message, now: Millis): void;
  tick(now: Millis): void;
  /** Sends the decision to a member, if there is one yet. */
  announce(to: number): void;
}

/** What an instance needs from its host: the group's shape, randomness, storage and transport. */
export interface Environment<State, Message> {
  /** The number of members. `self` is this replica's index among them. */
  readonly size: number;
  readonly self: number;
  readonly quorum: number;
  readonly random: () => Random;
  /**
   * Stores the state. What a call saves must be durable before any message from the same call is
   * sent.
   */
  readonly save: (state: State) => void;
  readonly send: (to: number, message: Message) => void;
}
