/**
 * The history that an approver sees when something is asked for again. A rejection is noted on the
 * item that was rejected, and goes up to its callers with its failure. A dead letter retains it,
 * and a caller hands it down to each new callee, so it reaches the next request wherever a retry
 * begins.
 */
import { canonicalJson, getField, type Millis, sha256Hex } from '../../../../core/kernel/index.ts';
import { TOOL_TYPE } from '../../../../core/structures/data-summary.ts';
import type { ApprovalDecision } from './approval-decision.ts';

/** They are copied with an item's record, so only the latest are kept. The ledger has all. */
const REJECTIONS_MAX = 16;

export interface Rejection {
  /** The id, the contract and the `contentHash` of the message that was rejected. */
  readonly message: string;
  readonly type: string;
  readonly content: string;
  readonly by: string;
  readonly comment: string;
  readonly at: Millis;
  /** The first retry of a dead letter after it. `by` is absent if a program has retried it. */
  readonly retry?: { readonly by?: string; readonly at: Millis };
}

interface Message {
  readonly id: string;
  readonly type: string;
  readonly data: unknown;
}

export interface HasRejections {
  earlierRejections?: readonly Rejection[] | undefined;
}

export function toRejection(message: Message, { by, comment, at }: ApprovalDecision): Rejection {
  return {
    message: message.id,
    type: message.type,
    content: contentHash(message),
    by,
    comment,
    at,
  };
}

/** Whether the rejection was about this message, or about one with the same data. */
export function isAbout(rejection: Rejection, message: Message): boolean {
  return rejection.message === message.id || rejection.content === contentHash(message);
}

/** Adds rejections to a record. Of two copies of one, that with the retry counts. */
export function addRejections(
  record: HasRejections,
  added: readonly Rejection[] | undefined,
): void {
  if (added === undefined) return;
  const byKey = new Map<string, Rejection>();
  for (const rejection of [...(record.earlierRejections ?? []), ...added]) {
    const key = `${rejection.message} ${rejection.at}`;
    if (byKey.get(key)?.retry === undefined) byKey.set(key, rejection);
  }
  record.earlierRejections = [...byKey.values()]
    .toSorted((a, b) => a.at - b.at)
    .slice(-REJECTIONS_MAX);
}

export function noteRetry(record: HasRejections, by: string | undefined, at: Millis): void {
  if (record.earlierRejections === undefined) return;
  const retry = by === undefined ? { at } : { by, at };
  record.earlierRejections = record.earlierRejections.map((rejection) => ({ retry, ...rejection }));
}

export function pickRejections({ earlierRejections }: Readonly<HasRejections>): {
  earlierRejections?: readonly Rejection[];
} {
  return earlierRejections === undefined ? {} : { earlierRejections };
}

/** The reason for a tool call's approval is left out, because it has the number of the call. */
function contentHash({ type, data }: Message): string {
  const tool = type === TOOL_TYPE ? getField(data, 'tool') : undefined;
  return sha256Hex(
    canonicalJson(tool === undefined ? data : [tool, getField(data, 'input') ?? null]),
  ).slice(0, 16);
}
