/** For scatter-gather: the members that have joined this node and answer a contract, and a call of one of them. */
import type { Json } from '../../../core/kernel/index.ts';
import type { MemberSelector, MeshMember } from './types.ts';

export interface AnsweredCall {
  readonly name: string;
  readonly isFault: boolean;
}

export interface Answerers {
  /** Feeds the breakers with the `calls` of one gather, to which `call` adds each that its member has answered or failed. */
  record(calls: readonly AnsweredCall[]): void;
  /** The members that offer the contract and match, including quarantined ones, ordered by name. */
  list(type: string, selector: MemberSelector): Promise<readonly MeshMember[]>;
  /**
   * Resolves with the member's whole answer, which the caller has to validate. `id` is the member's idempotency key. Rejects with the
   * member's error, or with the reason of `signal`, which also cancels the member's work.
   */
  call(
    member: MeshMember,
    type: string,
    payload: Json,
    how: { readonly id: string; readonly signal: AbortSignal; readonly calls?: AnsweredCall[] | undefined },
  ): Promise<unknown>;
}
