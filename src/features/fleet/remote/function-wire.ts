/**
 * The member protocol as requests to a function member. design/formats/member-protocol.md describes
 * it.
 */
import type { Json } from '../../../core/kernel/index.ts';

export const SIGNATURE_HEADER = 'skein-signature';
export const ERROR_HEADER = 'skein-error';
/** Precedes the body in the signed bytes (domain separation). */
export const REQUEST_PREFIX = 'skein function request 1\n';

/** One line of the protocol. Each repeats the operation, because the function remembers nothing. */
export interface FunctionStep {
  readonly type: 'prepare' | 'commit' | 'abort' | 'ask';
  readonly id: string;
  readonly contract: string;
  readonly payload: Json;
  /** The target time, on the function's clock. */
  readonly at?: number | null;
  readonly prepared?: Json | undefined;
}

export type FunctionCall = FunctionStep | { readonly type: 'describe' };

/**
 * One `ctx.spend`. It is sent at once as a line of the response, so that it counts even if no reply
 * follows.
 */
export type FunctionSpend = readonly [tokens: number, usd: number];

export interface FunctionReply {
  /** A client's line, without `run`, `member` or `call`. */
  readonly line: { readonly type: string; readonly [field: string]: unknown };
  readonly prepared?: Json | undefined;
  /** Both on the function's clock. */
  readonly receivedAt: number;
  readonly repliedAt: number;
}
