/**
 * The protocol by which a gather (a scatter-gather request) calls members in another process: from a client to a fleet, or from
 * one node to another. The gather opens a session there, sends its calls in batches and polls for their outcomes. Every request
 * can be repeated without repeating a call.
 */
import type { GatherRequest, GatherTarget } from '../../../platform/gather-types.ts';

export type GatherWireRequest = { readonly op: 'gather' } & (
  | { readonly do: 'open'; readonly request: GatherRequest; readonly isLocal: boolean }
  | (SessionAddress & SessionRequest)
);

export type SessionRequest =
  /**
   * Starts and aborts calls. `calls` are indexes of members. Calls are numbered from 0, and `first` is the number of `calls[0]`.
   */
  | { readonly do: 'call'; readonly first: number; readonly calls: readonly number[]; readonly aborts: readonly number[] }
  /** Long-polls for the outcomes after the first `after`. It answers as soon as there is one, or after a short timeout. */
  | { readonly do: 'read'; readonly after: number }
  /** `invalid` has the indexes of the members whose answers violate the caller's contract. */
  | { readonly do: 'close'; readonly invalid?: readonly number[] };

export interface SessionAddress {
  readonly session: string;
  /** The node that has the session. Null in an embedded fleet. */
  readonly node: string | null;
}

/** The answer to `open`. Null if no member offers the contract. */
export type OpenedSession = { readonly address: SessionAddress; readonly members: readonly Omit<GatherTarget, 'call'>[] } | null;

export type CallOutcome = { readonly call: number } & ({ readonly value: unknown } | { readonly error: string });

/** Sends a request, and repeats it until it is answered or the other side is gone. */
export type GatherExchange = (request: GatherWireRequest, signal: AbortSignal) => Promise<unknown>;
