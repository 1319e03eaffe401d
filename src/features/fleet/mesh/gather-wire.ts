/**
 * How a gather calls members in another process: a client those of a fleet, and a node those of another node. The gather opens a
 * session there, sends its calls in batches and polls for their outcomes. Every request may be repeated without repeating a call.
 */
import type { GatherRequest, GatherTarget } from '../../../platform/gather-types.ts';

export type GatherWireRequest = { readonly op: 'gather' } & (
  | { readonly do: 'open'; readonly request: GatherRequest; readonly isLocal: boolean }
  | (SessionAddress & SessionRequest)
);

export type SessionRequest =
  /** Calls are numbered from 0, and `first` is the number of the first of `calls`, which are indexes of members. */
  | { readonly do: 'call'; readonly first: number; readonly calls: readonly number[]; readonly aborts: readonly number[] }
  /** Answers with the outcomes that follow the first `after`: as soon as there is one, or after a moment. */
  | { readonly do: 'read'; readonly after: number }
  | { readonly do: 'close' };

export interface SessionAddress {
  readonly session: string;
  /** Null in an embedded fleet. */
  readonly node: string | null;
}

/** The answer to `open`. Null if no member offers the contract. */
export type OpenedSession = { readonly address: SessionAddress; readonly members: readonly Omit<GatherTarget, 'call'>[] } | null;

export type CallOutcome = { readonly call: number } & ({ readonly value: unknown } | { readonly error: string });

/** Sends a request, and repeats it until it is answered or the other side is gone. */
export type GatherExchange = (request: GatherWireRequest, signal: AbortSignal) => Promise<unknown>;
