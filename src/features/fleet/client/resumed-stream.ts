/**
 * Wraps a message's stream so that it resumes after its last event when its source is replaced, as
 * when the fleet is hot-reloaded.
 */
import { CancelledError, MessageFailedError } from '../../../core/kernel/index.ts';
import { type MessageStream, messageStream, type StreamEvent } from '../engine/index.ts';

export interface StreamSource {
  readonly events: AsyncIterable<StreamEvent>;
  /** Whether this failure of `events` only means that another source has taken over. */
  isReplaced(error: unknown): boolean;
}

/** `open` gets the cursor of the last event, or undefined before the first. */
export function resumedStream(
  open: (after: string | undefined) => Promise<StreamSource>,
): MessageStream {
  async function* events(after?: string): AsyncGenerator<StreamEvent> {
    const source = await open(after);
    let cursor = after;
    try {
      for await (const event of source.events) {
        if (event.type !== 'end') cursor = event.cursor;
        yield event;
      }
    } catch (error) {
      if (!source.isReplaced(error)) throw error;
      yield* events(cursor);
    }
  }
  return messageStream(
    events,
    ({ state, error = '' }) =>
      new (state === 'cancelled' ? CancelledError : MessageFailedError)(error),
  );
}
