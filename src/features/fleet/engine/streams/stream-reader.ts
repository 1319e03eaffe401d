/**
 * Reads the stream that a message's handler writes with `ctx.write`, page by page. It goes through
 * a `MessageAccess`, so it works for an embedded flow, a cluster and a remote client.
 *
 * A stream is stored as numbered batches of entries. A `MessagePart` is the state of the message at
 * one agent. Its `isComplete` is false while it only points to another partition. The `part` of an
 * event is unrelated: it identifies the step that wrote the chunk.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  CancelledError,
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  MessageFailedError,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import type { StreamEntry } from '../core/index.ts';
import {
  limitToUser,
  type MessageAccess,
  type MessagePart,
  StopToken,
} from '../client/message-access.ts';
import { aMessageId } from '../client/send-options.ts';
import {
  type EndEvent,
  messageStream,
  type MessageStream,
  type StreamEvent,
  type StreamOptions,
} from './stream-events.ts';

/** The polling interval while a message is on its way between partitions. */
const TRANSFER_MS = 20;

const RULES = {
  after: is.matching(/^[1-9]\d{0,9}\.\d{1,9}$/, 'the cursor of an event of this stream'),
  agent: is.text,
  userKey: is.text,
  signal: is.rule('an AbortSignal', (value) => value instanceof AbortSignal),
};

export function openStream<T>(
  access: MessageAccess,
  id: string,
  options: StreamOptions = {},
): MessageStream<T> {
  checkArgument('stream', 'id', id, aMessageId);
  checkOptions<StreamOptions>('stream', options, RULES);
  const copy = { ...options };
  const failure = ({ state, error = '' }: EndEvent): Error =>
    new (state === 'cancelled' ? CancelledError : MessageFailedError)(error);
  return messageStream(
    () => readEvents(limitToUser(access, copy.userKey), id, copy) as AsyncIterable<StreamEvent<T>>,
    failure,
  );
}

export function unknownMessage(id: string): SkeinError {
  return new SkeinError(
    'not-found',
    `there is no message ${JSON.stringify(id)}: it was never sent, or has expired (keepResultsMs) or been erased with its user`,
  );
}

/**
 * Yields the events of a stream until its message has ended. A cursor is
 * `<batch number>.<index in the batch>`.
 */
async function* readEvents(
  access: MessageAccess,
  id: string,
  { after, agent, signal }: StreamOptions,
): AsyncGenerator<StreamEvent> {
  const [firstBatch = 1, lastSeenIndex = -1] = after?.split('.').map(Number) ?? [];
  const stop = new StopToken();
  signal?.throwIfAborted();
  signal?.addEventListener('abort', stop.stop);
  try {
    let part = choosePart(id, await access.parts(id), agent);
    if (after !== undefined && part.isComplete && firstBatch > (part.batches ?? 0)) {
      throw new InvalidOptionError(
        `stream: "after" is ${after}, which is not a cursor of the stream of ${JSON.stringify(id)}`,
      );
    }
    // `last` is the number of the last batch that was read, and `checked` is the value of `last` at
    // the previous empty page. After an empty page, the message's state is looked up, because it
    // may have ended.
    for (let last = firstBatch - 1, checked = -1; ;) {
      const page = await access.read(
        { id: part.id, agent: part.agent, partition: part.partition, after: last },
        stop,
      );
      for (const text of page ?? []) {
        last += 1;
        for (const [index, entry] of (JSON.parse(text) as StreamEntry[]).entries()) {
          signal?.throwIfAborted();
          if (last > firstBatch || index > lastSeenIndex) {
            yield toStreamEvent(entry, `${last}.${index}`);
          }
        }
      }
      signal?.throwIfAborted();
      if (page!.length > 0) continue;
      const hadEnded = toEndEvent(part) !== null && checked === last;
      part = choosePart(id, await access.parts(part.id), part.agent);
      const end = toEndEvent(part);
      if (end !== null && (part.batches ?? 0) <= last) return yield end;
      // The message has ended, but its remaining batches were missing twice in a row, so the stream
      // has expired.
      if (end !== null && hadEnded) throw unknownMessage(id);
      if (checked === last && !part.isComplete) await sleep(TRANSFER_MS);
      checked = last;
    }
  } finally {
    signal?.removeEventListener('abort', stop.stop);
  }
}

/**
 * Picks the agent whose stream to read: the named one, else the one that can be called with the
 * contract, else the only receiver.
 */
function choosePart(
  id: string,
  parts: readonly MessagePart[],
  agent: string | undefined,
): MessagePart {
  if (parts.length === 0) throw unknownMessage(id);
  const part = parts.find((one) =>
    agent === undefined ? one.isOffered || parts.length === 1 : one.agent === agent,
  );
  if (part !== undefined) return part;
  const names = parts.map((one) => one.agent).join(', ');
  throw new InvalidOptionError(
    `stream: the message ${JSON.stringify(id)} goes to ${names}: pass one of them as "agent"`,
  );
}

function toStreamEvent(entry: StreamEntry, cursor: string): StreamEvent {
  return entry.length === 2
    ? { type: 'chunk', cursor, part: entry[0], data: entry[1] }
    : { type: 'discard', cursor, part: entry[0] };
}

function toEndEvent({ state, error }: MessagePart): EndEvent | null {
  if (state !== 'completed' && state !== 'failed' && state !== 'cancelled') return null;
  return { type: 'end', state, ...(error && { error: error.message }) };
}
