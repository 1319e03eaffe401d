/** One replica's part in deciding one value, whichever protocol does it. */
import type { Millis, Random } from '../../../../core/kernel/index.ts';

export interface Instance<Message> {
  readonly decided: string | null;
  /** When `tick` has work to do, or null if it has none. */
  readonly deadline: Millis | null;
  /** Offers a value that this replica has checked. `isOwn`: it was first proposed here. */
  propose(value: string, isOwn: boolean, now: Millis): void;
  /** Messages may be lost, repeated and reordered. */
  receive(from: number, message: Message, now: Millis): void;
  tick(now: Millis): void;
  /** Sends the decision, if there is one. */
  announce(to: number): void;
}

export interface Environment<State, Message> {
  /** The number of members, and this replica's position among them. */
  readonly size: number;
  readonly self: number;
  readonly quorum: number;
  readonly random: () => Random;
  /** What one call of the instance saves must be durable before anything that it sends leaves. */
  readonly save: (state: State) => void;
  readonly send: (to: number, message: Message) => void;
}
