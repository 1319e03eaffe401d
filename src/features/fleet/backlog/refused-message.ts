/**
 * The message that stands for a row of the backlog which the fleet has refused. Its agent sends the
 * row again, and fails if it is still refused. That makes an ordinary dead letter, whose retry
 * delivers the original message with its id and options.
 */
import {
  copyJson,
  errorMessage,
  getField,
  isPlainObject,
  sha256Hex,
} from '../../../core/kernel/index.ts';
import { type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import { unlessAborted } from '../client/abort.ts';
import { encodeError } from '../client/wire.ts';
import { type Agent, agent, NonRetryableError } from '../engine/definition/agent.ts';
import { isTransientPartitionError } from '../partition/requests.ts';
import type { SendWithChosenId } from '../types.ts';
import type { QueuedMessage } from './table.ts';

export interface RefusedMessageData {
  /** Tells the row apart from a later one with the same content. */
  position: number;
  /** A `QueuedMessage`. It stays an object, so that its encrypted fields are found. */
  message?: unknown;
  /** In place of `message`: the stored text of a damaged row. */
  unreadable?: string;
}

const plain: Contract<RefusedMessageData> = defineContract(
  'skein.event.refused-message.v1',
  Type.Object({
    position: Type.Number(),
    message: Type.Optional(Type.Unknown()),
    unreadable: Type.Optional(Type.String()),
  }),
);

/**
 * The limits on size and nesting apply to the message's data alone, so that the largest message
 * fits.
 */
function parse(value: unknown, what: string = plain.type): RefusedMessageData {
  const message = getField(value, 'message');
  if (!isPlainObject(value) || !isPlainObject(message)) return plain.parse(value, what);
  const letter = plain.parse({ ...value, message: { ...message, data: null } }, what);
  return {
    ...letter,
    message: { ...(letter.message as object), data: copyJson(message['data'], what) },
  };
}

export const RefusedMessage: Contract<RefusedMessageData> = {
  ...plain,
  hash: plain.hash,
  parse,
  wrapsOutput: true,
};

/**
 * The chosen id of the `RefusedMessage` for the message `id`, which leaves `id` itself free for the
 * retry.
 */
export function refusalId(id: string): string {
  return `refused-${sha256Hex(id).slice(0, 32)}`;
}

export function backlogAgent(send: SendWithChosenId | undefined): Agent {
  // Its handler may wait for room in the fleet's queues, so its own queue must never be the one
  // that is full.
  const limits = {
    waitingMax: Infinity,
    timeoutMs: Infinity,
    maxAttempts: Infinity,
    breaker: false,
  } as const;
  return agent('skein-backlog', { inputs: [RefusedMessage], ...limits }, async (refused, ctx) => {
    const message = refused.message as QueuedMessage | undefined;
    if (message === undefined) {
      throw new NonRetryableError(
        `the queued message #${refused.position} is damaged: send it again`,
      );
    }
    if (send === undefined) {
      throw new NonRetryableError(describeRefusal(message.id, 'this fleet has no backlog'));
    }

    const reason = await unlessAborted(offerMessage(send, message), ctx.signal);
    if (reason !== null) throw new NonRetryableError(describeRefusal(message.id, reason));
  });
}

/**
 * Resolves with why the fleet refuses the message, or with null once it needs no further attempt.
 * Rejects during an outage.
 */
export async function offerMessage(
  send: SendWithChosenId,
  message: QueuedMessage,
): Promise<string | null> {
  try {
    const { id, conflict } = await send(message);
    return conflict === true
      ? `message ${id} has its id or idempotency key, but different data`
      : null;
  } catch (error) {
    const encoded = encodeError(error);
    if (encoded.retryable || isTransientPartitionError(encoded)) throw error;
    // The erasure of its user has withdrawn it.
    return encoded.code === 'cancelled' ? null : errorMessage(error);
  }
}

export function describeRefusal(id: string, reason: string): string {
  return `the queued message ${JSON.stringify(id)} was refused: ${reason}`;
}
