/**
 * The events of a message's stream, which its handler writes with `ctx.write`, and how a reader
 * turns them into chunks and text. This file uses no Node API, so browsers can load it.
 */

/** A chunk that the handler has written. */
export interface ChunkEvent<T = unknown> {
  /** The kind of event. */
  readonly type: 'chunk';
  /** Pass it as `after` to continue behind this event. */
  readonly cursor: string;
  /** Identifies the step that wrote the chunk, or after which the handler wrote it. */
  readonly part: number;
  /** The value that was written. */
  readonly data: T;
}

/** A step has failed or is repeated, so its earlier chunks no longer count. */
export interface DiscardEvent {
  /** The kind of event. */
  readonly type: 'discard';
  /** Pass it as `after` to continue behind this event. */
  readonly cursor: string;
  /** The `part` of the chunks to drop; null for all chunks. */
  readonly part: number | null;
}

/** The last event. The stream of a failed message continues if its dead letter is retried. */
export interface EndEvent {
  /** The kind of event. */
  readonly type: 'end';
  /** How the message ended. */
  readonly state: 'completed' | 'failed' | 'cancelled';
  /** Why it did not complete. */
  readonly error?: string;
}

/** What the reader of a stream with chunks of the type `T` receives. */
export type StreamEvent<T = unknown> = ChunkEvent<T> | DiscardEvent | EndEvent;

/** The options of `stream`. */
export interface StreamOptions {
  /**
   * The `cursor` of the last event that the reader has received. Default: it reads from the start.
   */
  readonly after?: string | undefined;
  /**
   * The agent whose stream to read, if several receive the message. Default: the agent that can be
   * called with the message's contract, or the only receiver.
   */
  readonly agent?: string | undefined;
  /** Ends the reading with the signal's reason. The message continues. */
  readonly signal?: AbortSignal | undefined;
  /** @internal Set by `forUser`. */
  readonly userKey?: string | undefined;
}

/**
 * The stream of a message. Each iteration and each method call reads the stream from the start
 * again, and only as fast as the caller consumes it.
 */
export interface MessageStream<T = unknown> extends AsyncIterable<StreamEvent<T>> {
  /**
   * Waits for the end, and returns the chunks that were not discarded. Rejects like `result` if the
   * message did not complete.
   */
  chunks(): Promise<T[]>;
  /** Like `chunks`, and joins those that are strings. */
  text(): Promise<string>;
  /**
   * Yields the whole text so far whenever it changes. It becomes shorter when chunks are discarded.
   * Ends like `text`.
   */
  texts(): AsyncIterable<string>;
}

/**
 * Builds a `MessageStream` from a source of events. `failure` makes the error for a message that
 * did not complete.
 */
export function messageStream<T>(
  events: () => AsyncIterable<StreamEvent<T>>,
  failure: (end: EndEvent) => Error,
): MessageStream<T> {
  const chunkText = ({ data }: ChunkEvent<T>): string => (typeof data === 'string' ? data : '');
  /**
   * After each event, yields the chunks that are not discarded, and the chunk that the event has
   * added, if any.
   */
  async function* follow(): AsyncGenerator<
    readonly [kept: readonly ChunkEvent<T>[], added?: ChunkEvent<T>]
  > {
    let kept: ChunkEvent<T>[] = [];
    for await (const event of events()) {
      if (event.type === 'end' && event.state !== 'completed') throw failure(event);
      if (event.type === 'discard') {
        yield [(kept = kept.filter(({ part }) => event.part !== null && part !== event.part))];
      }
      if (event.type !== 'chunk') continue;
      kept.push(event);
      yield [kept, event];
    }
  }
  const finalChunks = async (): Promise<readonly ChunkEvent<T>[]> => {
    let last: readonly ChunkEvent<T>[] = [];
    for await (const [kept] of follow()) last = kept;
    return last;
  };
  return {
    [Symbol.asyncIterator]: () => events()[Symbol.asyncIterator](),
    chunks: async () => (await finalChunks()).map(({ data }) => data),
    text: async () => (await finalChunks()).map(chunkText).join(''),
    async *texts() {
      let text = '';
      for await (const [kept, added] of follow()) {
        const next = added === undefined ? kept.map(chunkText).join('') : text + chunkText(added);
        if (next.length !== text.length) yield (text = next);
      }
    },
  };
}
