/**
 * Streams the answer of one chat turn (a user's message and the agent's answer) to the browser as server-sent events. The
 * response ends when the turn ends, or earlier if the user has to approve a tool call. `UiChunks` converts the fleet's stream
 * events to the chunks that the browser's chat page expects.
 */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { Conversation } from './conversation.ts';
import { type UiChunk, UiChunks } from './ui-chunks.ts';

const KEEP_ALIVE_MS = 15_000;
const READ_AHEAD_CHARS = 16_384;
const POLL_MS = { first: 10, max: 2_000 };
const HEADERS = {
  'content-type': 'text/event-stream',
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
  'x-vercel-ai-ui-message-stream': 'v1',
};
const RESTARTED = { type: 'error', errorText: 'The answer was started again. Reload the page when it has finished.' };

const encoder = new TextEncoder();

export interface TurnReading {
  readonly turnId: string;
  /** The id of the approval at which the page's previous response ended. Only what follows it is sent. */
  readonly after?: string;
}

export function turnResponse(conversation: Conversation, reading: TurnReading, isEnded = false): Response {
  const closed = new AbortController();
  const batches = (isEnded ? endedTurn : liveTurn)(conversation, reading, closed.signal);
  const read = eventReader(batches);
  let keepAlive: NodeJS.Timeout;
  const close = (): void => {
    clearInterval(keepAlive);
    closed.abort();
  };
  const body = new ReadableStream<Uint8Array>({
    start(controller) {
      const ping = (): unknown => controller.desiredSize! > 0 && controller.enqueue(encoder.encode(':\n\n'));
      keepAlive = setInterval(ping, KEEP_ALIVE_MS).unref();
    },
    async pull(controller) {
      try {
        const { text, isLast } = await read();
        controller.enqueue(encoder.encode(text));
        if (!isLast) return;
        controller.close();
      } catch (error) {
        controller.error(error); // the page sees a broken connection, and resumes
      }
      close();
    },
    cancel() {
      close();
      batches.return(undefined).catch(() => {});
    },
  });
  return new Response(body, { headers: HEADERS });
}

/**
 * Returns a function that reads all events that are ready in one iteration of the event loop. Events are batched because a write
 * to a socket costs far more than producing an event.
 */
function eventReader(batches: AsyncGenerator<UiChunk[]>): () => Promise<{ readonly text: string; readonly isLast: boolean }> {
  let [text, isLast] = ['', false];
  let next: Promise<void> | null = null;
  const readAhead = (): Promise<void> => {
    next = batches.next().then(({ done, value }) => {
      isLast = done === true;
      for (const data of done === true ? ['[DONE]'] : value.map((chunk) => JSON.stringify(chunk))) text += `data: ${data}\n\n`;
      next = null;
      if (!isLast && text.length < READ_AHEAD_CHARS) void readAhead();
    });
    next.catch(() => {}); // avoids an unhandled rejection; the next read throws it
    return next;
  };
  return async () => {
    if (text === '') await (next ?? readAhead());
    await nextTurn();
    const ready = { text, isLast };
    text = '';
    return ready;
  };
}

/** Sends a finished turn at once, without the chunks that retries have discarded. */
async function* endedTurn(conversation: Conversation, { turnId }: TurnReading): AsyncGenerator<UiChunk[]> {
  yield [{ type: 'start', messageId: turnId }, ...(await conversation.read(turnId)).chunks];
}

/**
 * Follows the stream of a running turn and yields its chunks, until the turn ends or waits for the user's approval. If `after` is
 * set, the chunks up to that approval request are skipped, because the page already has them.
 */
async function* liveTurn(conversation: Conversation, reading: TurnReading, signal: AbortSignal): AsyncGenerator<UiChunk[]> {
  const { turnId, after } = reading;
  yield [{ type: 'start', messageId: turnId }];
  const ui = new UiChunks();
  const events = conversation.fleet.stream(turnId, { signal })[Symbol.asyncIterator]();
  let isSkipping = after !== undefined;
  /* oxlint-disable no-await-in-loop -- event by event */
  for (let next = events.next(); ;) {
    const { done, value: event } = await next;
    if (done === true) throw new Error(`the stream of the message ${turnId} has closed before its end`);
    if (event.type === 'end') return yield ui.end(event.state);
    const chunks = event.type === 'chunk' ? ui.chunk(event.data, event.part) : ui.discard(event.part);
    // A retry has discarded chunks that the page cannot take back.
    if (chunks === null) return yield [RESTARTED];
    const last = chunks.at(-1);
    const pendingApprovalId = last?.type === 'tool-approval-request' && last.isAutomatic !== true ? last.approvalId! : undefined;
    next = events.next();
    next.catch(() => {}); // avoids an unhandled rejection if the reader leaves first
    if (isSkipping) isSkipping = pendingApprovalId !== after;
    else if (pendingApprovalId !== undefined) {
      const isWaiting = await waitsForUser(() => conversation.requestFor(turnId, pendingApprovalId), next);
      yield chunks;
      if (isWaiting) return;
    } else if (chunks.length > 0) yield chunks;
  }
  /* oxlint-enable no-await-in-loop */
}

/**
 * Whether a tool call really waits for the user. The call's approval chunk is written before the approval request is stored, and
 * the policy may deny the call or ask an operator first. This function therefore polls until the request exists (true) or the
 * stream continues (false).
 */
async function waitsForUser(findRequest: () => Promise<unknown>, nextEvent: Promise<unknown>): Promise<boolean> {
  const streamContinued = nextEvent.then(() => true);
  /* oxlint-disable no-await-in-loop -- polling */
  for (let ms = POLL_MS.first; !(await Promise.race([streamContinued, sleep(ms, false)])); ms = Math.min(2 * ms, POLL_MS.max))
    if ((await findRequest()) !== undefined) return true;
  /* oxlint-enable no-await-in-loop */
  return false;
}
