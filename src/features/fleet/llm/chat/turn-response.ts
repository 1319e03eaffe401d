/**
 * Streams the answer of one chat turn (a user's message and the agent's answer) to the browser as
 * server-sent events. The response ends when the turn ends, or earlier if the user has to approve a
 * tool call or the page has to run one. `UiChunks` converts the fleet's stream events to the chunks
 * that the browser's chat page expects.
 */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { ChunkEvent, StreamEvent, StreamOptions } from '../../engine/streams/stream-events.ts';
import {
  awaitedSignals,
  type Conversation,
  type TurnInfo,
  undefinedIfMissing,
} from './conversation.ts';
import { forInstalledPage } from './page-protocol.ts';
import { readSubAgentEvent } from './sub-agent-chunks.ts';
import { REFUSAL_PART, type UiChunk, UiChunks } from './ui-chunks.ts';
import { asObject } from './requests.ts';
import { WaitNotices } from './wait-notices.ts';

const KEEP_ALIVE_MS = 15_000;
const READ_AHEAD_CHARS = 16_384;
const POLL_MS = { first: 10, max: 2_000 };
const HEADERS = {
  'content-type': 'text/event-stream',
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
  'x-vercel-ai-ui-message-stream': 'v1',
};
const RESTARTED = {
  type: 'error',
  errorText: 'The answer was started again. Reload the page when it has finished.',
};

const encoder = new TextEncoder();

export interface TurnReading {
  readonly turnId: string;
  /**
   * The id of the approval at which the page's previous response ended. Only what follows it is
   * sent.
   */
  readonly after?: string;
  /** Set if the page has posted the outputs of tools. Only what it does not have yet is sent. */
  readonly posted?: PostedOutputs;
}

export interface PostedOutputs {
  /** The number of model steps in the page's message. */
  readonly steps: number;
  /**
   * The ids of the calls in its last step. An SDK may add further calls to a step after the page
   * has run the first.
   */
  readonly shown: ReadonlySet<unknown>;
  /** The calls whose outputs this request has delivered: their ids by the name of their signal. */
  readonly delivered: ReadonlyMap<string, string>;
}

export function turnResponse(
  conversation: Conversation,
  reading: TurnReading,
  isEnded = false,
): Response {
  const closed = new AbortController();
  const ui = new UiChunks();
  const batches = isEnded
    ? endedTurn(conversation, reading)
    : liveTurn(conversation, reading, ui, closed.signal);
  const read = eventReader(forInstalledPage(batches));
  let keepAlive: NodeJS.Timeout;
  let notices: WaitNotices;
  const close = (): void => {
    clearInterval(keepAlive);
    notices.close();
    closed.abort();
  };
  const body = new ReadableStream<Uint8Array>({
    start(controller) {
      const ping = (): unknown =>
        controller.desiredSize! > 0 && controller.enqueue(encoder.encode(':\n\n'));
      keepAlive = setInterval(ping, KEEP_ALIVE_MS).unref();
      notices = new WaitNotices(
        () => findWaits(conversation, [reading.turnId, ...ui.subAgentIds]),
        (event) => controller.enqueue(encoder.encode(event)),
      );
    },
    async pull(controller) {
      try {
        const { text, isLast } = await read();
        notices.noteProgress();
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

async function findWaits(
  { fleet }: Conversation,
  ids: readonly string[],
): Promise<TurnInfo['waitsFor']> {
  const messages = await Promise.all(ids.map((id) => fleet.describe(id).catch(undefinedIfMissing)));
  return messages.flatMap((message) => message?.waitsFor ?? []);
}

/**
 * Returns a function that reads all events that are ready in one iteration of the event loop.
 * Events are batched because a write to a socket costs far more than producing an event.
 */
function eventReader(
  batches: AsyncGenerator<UiChunk[]>,
): () => Promise<{ readonly text: string; readonly isLast: boolean }> {
  let text = '';
  let isLast = false;
  let next: Promise<void> | null = null;
  const readAhead = (): Promise<void> => {
    next = batches.next().then(({ done, value }) => {
      isLast = done === true;
      for (const data of done === true ? ['[DONE]'] : value.map((chunk) => JSON.stringify(chunk))) {
        text += `data: ${data}\n\n`;
      }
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
async function* endedTurn(
  conversation: Conversation,
  { turnId }: TurnReading,
): AsyncGenerator<UiChunk[]> {
  yield [{ type: 'start', messageId: turnId }, ...(await conversation.read(turnId)).chunks];
}

/**
 * Follows the stream of a running turn and yields its chunks, until the turn ends or waits for the
 * page. The chunks that the page already has are skipped.
 */
async function* liveTurn(
  conversation: Conversation,
  reading: TurnReading,
  ui: UiChunks,
  signal: AbortSignal,
): AsyncGenerator<UiChunk[]> {
  const { turnId, after, posted } = reading;
  const start = { type: 'start', messageId: turnId };
  yield [start];
  const events = conversation.fleet.stream(turnId, { signal })[Symbol.asyncIterator]();
  let isSkipping = after !== undefined || posted !== undefined;
  let steps = 0;
  for (let next = events.next(); ;) {
    const { done, value: event } = await next;
    if (done === true) {
      throw new Error(`the stream of the message ${turnId} has closed before its end`);
    }
    if (event.type === 'end') {
      // `useChat` posts a message again and again while its last step ends with tool outputs, so an
      // empty step is appended.
      if (posted !== undefined && steps <= posted.steps) yield [{ type: 'start-step' }, start];
      return yield ui.end(event.state).filter(({ type }) => !isSkipping || !type.endsWith('-end'));
    }
    const chunks =
      event.type === 'chunk' ? ui.chunk(event.data, event.part) : ui.discard(event.part);
    // A retry has discarded chunks that the page cannot take back.
    if (chunks === null) return yield [RESTARTED];
    const last = chunks.at(-1);
    const pendingApprovalId =
      last?.type === 'tool-approval-request' && last.isAutomatic !== true
        ? last.approvalId!
        : undefined;
    next = events.next();
    next.catch(() => {}); // avoids an unhandled rejection if the reader leaves first
    if (last?.type === 'start-step') steps += 1;
    if (
      pendingApprovalId !== undefined &&
      event.type === 'chunk' &&
      readSubAgentEvent(event.data) !== undefined
    ) {
      // A request that the page already has is decided.
      const isAsked = async (): Promise<boolean> =>
        !isSkipping && (await conversation.requestFor(turnId, pendingApprovalId)) !== undefined;
      const decision = await subAgentDecision(
        (options) => conversation.fleet.stream(turnId, options),
        event,
        isAsked,
        signal,
      );
      if (!isSkipping) yield chunks;
      if (decision === 'waits') return;

      const decided = ui.chunk(decision);
      if (pendingApprovalId === after) isSkipping = false;
      if (!isSkipping) yield decided;
    } else if (isSkipping && posted !== undefined && isNewToPage(chunks, steps, posted)) {
      isSkipping = false;
      yield chunks.filter(({ type }) => !type.endsWith('-end'));
    } else if (isSkipping) {
      isSkipping = after === undefined || pendingApprovalId !== after;
    } else if (pendingApprovalId !== undefined) {
      const isWaiting = await waitsForPage(
        async () => (await conversation.requestFor(turnId, pendingApprovalId)) !== undefined,
        next,
      );
      yield chunks;
      if (isWaiting) return;
    } else if (chunks.length > 0) {
      yield chunks;
    }

    const awaited = ui.awaitedSignals;
    if (awaited.length === 0 || awaited.some((name) => posted?.delivered.has(name))) continue;
    const isAwaited = async (): Promise<boolean> => {
      const names = awaitedSignals(await conversation.fleet.describe(turnId));
      return awaited.every((name) => names.has(name));
    };
    if (await waitsForPage(isAwaited, next)) return yield ui.runClientTools();
  }
}

/**
 * Looks ahead for what becomes of a sub-agent's request, because other sub-agents keep writing
 * while it waits. Returns `waits` if the user has to decide, or else the data of the decision's
 * chunk. That is null if the sub-agent has ended without one.
 */
async function subAgentDecision(
  stream: (options: StreamOptions) => AsyncIterable<StreamEvent>,
  request: ChunkEvent,
  isAsked: () => Promise<boolean>,
  signal: AbortSignal,
): Promise<unknown> {
  const { call, data } = readSubAgentEvent(request.data)!;
  const { approvalId } = asObject(data);
  const done = new AbortController();
  const findDecision = async (): Promise<unknown> => {
    const options = { after: request.cursor, signal: AbortSignal.any([signal, done.signal]) };
    for await (const event of stream(options)) {
      if (event.type !== 'chunk') continue;
      if (asObject(readSubAgentEvent(event.data)?.data).approvalId === approvalId) {
        return event.data;
      }
      const { type, toolCallId } = asObject(event.data);
      if (toolCallId === call && String(type).startsWith('tool-output-')) break;
    }
    return null;
  };

  const decision = findDecision();
  try {
    return (await waitsForPage(isAsked, decision)) ? 'waits' : await decision;
  } finally {
    done.abort();
  }
}

/** Whether these chunks are the first that a page which has posted tool outputs cannot have. */
function isNewToPage(chunks: readonly UiChunk[], steps: number, posted: PostedOutputs): boolean {
  if (steps !== posted.steps) return steps > posted.steps;
  const ids = new Set<unknown>(posted.delivered.values());
  return chunks.some(
    ({ type, toolCallId }) =>
      type === REFUSAL_PART ||
      (type.startsWith('tool-output-') && ids.has(toolCallId)) ||
      (toolCallId !== undefined && !posted.shown.has(toolCallId)),
  );
}

/**
 * Whether a tool call really waits for the page. Its chunk is written before its approval request
 * or its wait is stored, the policy may deny the call or ask an operator first, and the reader may
 * be behind. This function therefore polls until the call waits (true) or the stream continues
 * (false).
 */
async function waitsForPage(
  isWaiting: () => Promise<boolean>,
  nextEvent: Promise<unknown>,
): Promise<boolean> {
  const streamContinued = nextEvent.then(() => true);
  for (
    let ms = POLL_MS.first;
    !(await Promise.race([streamContinued, sleep(ms, false)]));
    ms = Math.min(2 * ms, POLL_MS.max)
  ) {
    if (await isWaiting()) return true;
  }
  return false;
}
