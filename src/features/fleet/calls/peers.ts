/** How a fleet finds and reaches the other fleets of its state directory or database. */
import type { FleetAnswer, FleetRequest } from '../client/wire.ts';
import type { Answered } from './remote-calls.ts';

export interface Peers {
  /** Where they are, for errors. */
  readonly place: string;
  /**
   * How long a call that has no callee yet waits for a fleet that offers its contract, but does not
   * answer.
   */
  readonly patienceMs: number;
  /** False while a node of this fleet could take over a call and ignore the outcome of its bids. */
  holdsBids(): boolean;
  /** The other fleets that offered the contract when they last started, sorted by name. */
  offering(type: string): Promise<readonly string[]>;
  /**
   * The key by which a callee recognizes a call. Its work id derives from it, so this is a stored
   * format.
   */
  callKey(idempotencyKey: string): string;
  /**
   * What became of a call that may have been sent without an award. Null if no fleet can have got
   * it that way.
   */
  findUnawarded(call: UnawardedCall, signal: AbortSignal): Promise<Award | Answered | null>;
  /** Sends a request once, and never repeats it. Returns null if nothing answered. */
  exchange(fleet: string, request: FleetRequest, signal: AbortSignal): Promise<FleetAnswer | null>;
}

export interface UnawardedCall {
  readonly type: string;
  readonly idempotencyKey: string;
  /** What `holdsBids` returned when the call was last made. */
  readonly holdsBids: boolean;
}

/** The choice of the fleet that gets a call. */
export interface Award {
  readonly fleet: string;
  /** The idempotency key of the call in that fleet. */
  readonly key: string;
  /** When the call may first have been sent, in milliseconds since the epoch, if that is known. */
  readonly at?: number;
  /** The end user, if the callee knows them by another id than the caller does. */
  readonly user?: string;
  /** The fleets that bid, best first. Absent if no other fleet offers the contract. */
  readonly bids?: readonly { readonly fleet: string; readonly usd: number }[];
}
