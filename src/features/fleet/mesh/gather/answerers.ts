/**
 * The interface through which a gather (a scatter-gather request) lists and calls the members that
 * have joined this node from other processes.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import type { GatherRequest } from '../../../../platform/gather-types.ts';
import type { SignedStatement } from '../../keys/statement.ts';
import type { MemberSelector, MeshMember } from '../types.ts';

export interface AnsweredCall {
  readonly name: string;
  readonly isFault: boolean;
}

export interface CallOptions {
  readonly id: string;
  readonly signal: AbortSignal;
  readonly calls?: AnsweredCall[] | undefined;
  /** Receives the statement in which the member has signed its answer. */
  readonly statements: Set<SignedStatement>;
}

export interface Answerers {
  /**
   * Counts, for each member that has answered a gather, whether its answers had the contract's
   * schema and agreed with its peers'.
   */
  judge(
    request: GatherRequest,
    isValid: ReadonlyMap<string, boolean>,
    compared: ReadonlyMap<string, string | null>,
  ): Promise<void>;
  /**
   * Updates the members' circuit breakers with the outcomes of one gather. `call` appends to
   * `calls` whenever a member answers or fails.
   */
  record(calls: readonly AnsweredCall[]): void;
  /**
   * The members that offer the contract and match the selector, including quarantined ones, ordered
   * by name.
   */
  list(type: string, selector: MemberSelector): Promise<readonly MeshMember[]>;
  /**
   * Whether a member from `list` has declared the result schema with this `Contract.resultHash`.
   */
  declares(member: MeshMember, resultHash: string): Promise<boolean>;
  /**
   * Resolves with the member's whole answer, which the caller has to validate. `id` is the member's
   * idempotency key. Rejects with the member's error, or with the reason of `signal`, which also
   * cancels the member's work.
   */
  call(member: MeshMember, type: string, payload: Json, how: CallOptions): Promise<unknown>;
}
