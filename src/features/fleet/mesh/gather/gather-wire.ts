/**
 * The protocol by which a gather (a scatter-gather request) calls members in another process: from
 * a client to a fleet, or from one node to another. The gather opens a session there, sends its
 * calls in batches and polls for their outcomes. Every request can be repeated without repeating a
 * call.
 *
 * A large session is *packed* (`gather-packing.ts`).
 */
import type { GatherRequest, GatherTarget } from '../../../../platform/gather-types.ts';

export type GatherWireRequest = { readonly op: 'gather' } & (
  | {
      readonly do: 'open';
      readonly request: GatherRequest;
      readonly isLocal: boolean;
      readonly packing: Packing;
    }
  | (SessionAddress & SessionRequest)
);

/** `known` is the digest of the member list that the caller has kept from an earlier session. */
export interface Packing {
  readonly known: string | null;
}

/**
 * Ascending numbers, as the lengths of alternating runs of absent and present ones. `[3, 2, 1, 1]`
 * stands for 3, 4 and 6.
 */
export type RunLengths = readonly number[];

export type SessionRequest =
  /**
   * Starts and aborts calls. `calls` are indexes of members. Calls are numbered from 0, and `first`
   * is the number of `calls[0]`.
   */
  | {
      readonly do: 'call';
      readonly first: number;
      readonly calls: readonly number[];
      readonly aborts: readonly number[];
    }
  /** The same in a packed session. */
  | {
      readonly do: 'call';
      readonly first: number;
      readonly runs: RunLengths;
      readonly aborts: readonly number[];
    }
  /**
   * Long-polls for the outcomes after the first `after`. It answers as soon as there is one, or
   * after a short timeout.
   */
  | { readonly do: 'read'; readonly after: number; readonly isPacked?: boolean }
  /**
   * `invalid` has the indexes of the members whose answers violate the caller's contract. `reached`
   * is the verdict.
   */
  | {
      readonly do: 'close';
      readonly invalid?: readonly number[];
      readonly reached?: boolean;
      readonly compared?: Comparison;
    };

/** What `GatherTarget.onCompared` was told, by the indexes of the members. */
interface Comparison {
  readonly agreeing: RunLengths;
  readonly dissenting: readonly (readonly [member: number, peersSaid: string])[];
}

export interface SessionAddress {
  readonly session: string;
  /** The node that has the session. Null in an embedded fleet. */
  readonly node: string | null;
}

/** The answer to `open`. Null if no member offers the contract. */
export type OpenedSession = {
  readonly address: SessionAddress;
  readonly members: readonly ListedMember[];
  readonly away?: readonly string[];
} | null;

export type ListedMember = Omit<GatherTarget, 'call'>;

/**
 * The answer to `open` for a packed session. `groups` is absent if the caller knows the list with
 * this digest.
 */
export interface PackedSession {
  readonly address: SessionAddress;
  readonly digest: string;
  readonly away?: readonly string[];
  readonly groups?: readonly MemberGroup[];
}

/** Consecutive members that differ only in their names. */
export type MemberGroup = Omit<ListedMember, 'name'> & { readonly names: readonly string[] };

type Reply = { readonly value: unknown } | { readonly error: string };
export type CallOutcome = { readonly call: number } & Reply;

/** An answer or an error, with all the calls that had it. */
export type PackedOutcome = { readonly calls: RunLengths } & Reply;

/** Sends a request, and repeats it until it is answered or the other side is gone. */
export type GatherExchange = (request: GatherWireRequest, signal: AbortSignal) => Promise<unknown>;
