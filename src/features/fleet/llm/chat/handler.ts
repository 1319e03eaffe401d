/**
 * The HTTP routes of a chat, as a function from a Web `Request` to a `Response`. A turn is one user
 * message with its answer, and `turnResponse` streams the answer. Below the mount path:
 *
 *   POST /                    send a message or the outputs of client tools, or decide an approval
 *   GET  /<chat>/stream       resume the latest answer
 *   GET  /<chat>/messages     the history
 *   POST /<chat>/stop         cancel the latest turn
 *   POST /<chat>/approvals    approve or reject a tool call
 */
import { checkArgument, checkOptions, is, errorMessage } from '../../../../core/kernel/index.ts';
import { COMMENT_CHARS_MAX } from '../../engine/approvals/approval-store.ts';
import { readFiles } from './attachments.ts';
import { clientSignal } from './client-tools.ts';
import {
  aChatAgent,
  aFleet,
  awaitedSignals,
  type ChatFleet,
  Conversation,
  isOpen,
  toServedChat,
  undefinedIfMissing,
} from './conversation.ts';
import {
  asObject,
  BadRequest,
  type Fields,
  readBody,
  requireId,
  requireStorable,
} from './requests.ts';
import { type PostedOutputs, turnResponse } from './turn-response.ts';
import type { ChatAgent } from './turns.ts';
import type { Question } from './turn-stream.ts';

const TEXT_CHARS_MAX = 100_000;
const FIELDS_BYTES_MAX = 2 ** 20;
const OUTPUT_BYTES_MAX = 8 * 2 ** 20;
const ERROR_BYTES_MAX = 100_000;
/** The fields that `useChat` itself puts in a request. */
const PROTOCOL_FIELDS = new Set(['id', 'message', 'messages', 'messageId', 'trigger']);
const ROUTE = /\/([^/]+)\/(stream|messages|stop|approvals)\/?$/;

/** The options of `chatHandler`. */
export interface ChatHandlerOptions {
  /**
   * Authenticates a request, and returns the id of its user. Anything but a non-empty string gives
   * the status 401. A chat belongs to its user, so another user who sends the same chat id gets a
   * separate chat.
   */
  readonly user: (
    request: Request,
  ) => string | null | undefined | Promise<string | null | undefined>;
  /**
   * Fetches an attachment whose URL is not a data URL, or returns undefined to refuse it. The user
   * chooses the URL, so accept only your own storage. The content is stored with the message.
   * Default: such attachments are refused.
   *
   * @example
   * fetchFile: (url) => (url.origin === 'https://uploads.example.com' ? fetch(url, { redirect: 'error' }) : undefined)
   */
  readonly fetchFile?: (
    url: URL,
    user: string,
  ) => Response | undefined | Promise<Response | undefined>;
  /**
   * The fields of the page's `body` that the agent gets, as `body` of its message. They are stored
   * with the turn, so name no credential. All other fields are dropped. Default: none.
   */
  readonly bodyFields?: readonly string[];
}

type FileFetcher = Parameters<typeof readFiles>[1];

/** What is accepted of a posted message, besides its text and data URLs. */
interface Accepted {
  readonly fetchFile: FileFetcher;
  readonly bodyFields: ReadonlySet<string>;
}

const aBodyField = is.rule(
  `the name of a field other than ${[...PROTOCOL_FIELDS].join(', ')}`,
  (value) => typeof value === 'string' && !PROTOCOL_FIELDS.has(value),
);

/**
 * Serves a chat agent to the AI SDK's `useChat` or to your own page: sending, resuming, stopping,
 * approving and the history. Mount it for GET and POST at a path such as `/api/chat` and everything
 * below it. It never rejects.
 *
 * @throws InvalidOptionError without `user`.
 * @example
 * const handler = chatHandler(app, support, { user: async (request) => (await session(request))?.userId });
 * export { handler as GET, handler as POST };
 */
export function chatHandler(
  fleet: ChatFleet,
  agent: ChatAgent | string,
  options: ChatHandlerOptions,
): (request: Request) => Promise<Response> {
  checkArgument('chatHandler', 'fleet', fleet, aFleet);
  checkArgument('chatHandler', 'agent', agent, aChatAgent);
  checkOptions<ChatHandlerOptions>('chatHandler', options ?? {}, {
    user: is.required(is.function),
    fetchFile: is.function,
    bodyFields: is.listOf(aBodyField),
  });
  const served = toServedChat(agent);
  const { user: authenticate, fetchFile } = options;
  const bodyFields = new Set(options.bodyFields);
  return async (request) => {
    try {
      const user: unknown = await authenticate(request);
      if (typeof user !== 'string' || user === '') {
        throw new BadRequest('the request is not authenticated', 401);
      }
      const open = (chatId: unknown): Conversation =>
        new Conversation(fleet, served, user, requireId(chatId, 'the id of the chat'));
      return await route(request, open, {
        fetchFile: fetchFile && ((url) => fetchFile(url, user)),
        bodyFields,
      });
    } catch (error) {
      if (error instanceof BadRequest) return reply({ error: error.message }, error.status);
      process.emitWarning(`a chat request failed: ${errorMessage(error)}`, 'SkeinWarning');
      return reply(
        { error: 'the chat is not available; the log of the server has the cause' },
        503,
      );
    }
  };
}

async function route(
  request: Request,
  open: (chatId: unknown) => Conversation,
  accepted: Accepted,
): Promise<Response> {
  const [, chatId, action = ''] = ROUTE.exec(new URL(request.url).pathname) ?? [];
  const key = `${request.method} ${action}`;
  if (key === 'POST ') {
    const body = await readBody(request);
    return submit(open(body.id), body, accepted);
  }
  if (chatId === undefined) throw new BadRequest('there is no such route', 404);
  const conversation = open(decode(chatId));
  if (key === 'GET messages') return reply(await conversation.messages());
  if (key === 'GET stream') {
    const turn = await conversation.resumable();
    return turn === undefined
      ? new Response(null, { status: 204 })
      : turnResponse(conversation, { turnId: turn.id }, !isOpen(turn));
  }
  if (key !== 'POST stop' && key !== 'POST approvals') {
    throw new BadRequest(`${action} does not take ${request.method}`, 405);
  }
  const body = await readBody(request);
  if (action === 'stop') return reply({ stopped: await conversation.stop() });
  if (!(await decide(conversation, body)).isDecided) {
    throw new BadRequest('that approval is not open', 409);
  }
  return reply({ decided: true });
}

/**
 * Handles a posted chat message. If the body has several messages, only the last is used. The agent
 * stores the history itself, so a page cannot forge it.
 */
async function submit(
  conversation: Conversation,
  body: Fields,
  { fetchFile, bodyFields }: Accepted,
): Promise<Response> {
  const message = asObject(
    body.message ?? (Array.isArray(body.messages) ? body.messages.at(-1) : null),
  );
  if (!Array.isArray(message.parts)) {
    throw new BadRequest('the body needs "message" or "messages", with "id", "role" and "parts"');
  }
  const parts = message.parts.map(asObject);
  const continued =
    message.role === 'assistant' ? await continueTurn(conversation, message.id, parts) : undefined;
  if (continued !== undefined) return continued;
  if (message.role !== 'user') {
    throw new BadRequest(
      "the last message must be the user's, or the latest answer with a decision or a tool's output",
    );
  }
  const messageId = requireId(message.id, 'the id of the message');
  const question = {
    ...readExtraFields(body, bodyFields, message),
    ...(await readContent(parts, fetchFile)),
  };
  const kind =
    body.trigger === 'regenerate-message'
      ? 'regenerate'
      : body.messageId === messageId
        ? 'edit'
        : 'new';
  const turnId = await conversation.send(messageId, question, kind);
  // The fleet ignores a repeated message for a while after it has dropped the turn.
  const turn = await conversation.fleet.describe(turnId).catch(undefinedIfMissing);
  if (turn === undefined) {
    throw new BadRequest(
      'this message was already sent, and has since been erased or has expired: send it with a new id',
      410,
    );
  }
  return turnResponse(conversation, { turnId }, !isOpen(turn));
}

async function readContent(parts: readonly Fields[], fetchFile: FileFetcher): Promise<Question> {
  const { file = [], text: texts = [] } = Object.groupBy(parts, ({ type }) =>
    type === 'file' ? 'file' : 'text',
  );
  if (texts.some((part) => part.type !== 'text' || typeof part.text !== 'string')) {
    throw new BadRequest('a message may only have parts of the types "text" and "file"');
  }
  const text = texts.map((part) => part.text as string).join('\n');
  if (text.length > TEXT_CHARS_MAX) {
    throw new BadRequest(`the message has more than ${TEXT_CHARS_MAX} characters`, 413);
  }
  const isBlank = text.trim() === '';
  if (isBlank && file.length === 0) throw new BadRequest('the message is empty');
  return {
    text: isBlank ? '' : text.toWellFormed(),
    ...(file.length > 0 && { files: await readFiles(file, fetchFile) }),
  };
}

function readExtraFields(
  body: Fields,
  names: ReadonlySet<string>,
  { metadata }: Fields,
): Pick<Question, 'body' | 'metadata'> {
  const own = Object.entries(body).filter(([key]) => names.has(key));
  const fields = {
    ...(own.length > 0 && { body: Object.fromEntries(own) }),
    ...(metadata != null && { metadata }),
  };
  return requireStorable(
    fields,
    'the request\'s "body" with the message\'s "metadata"',
    FIELDS_BYTES_MAX,
  );
}

/**
 * Handles the page's copy of an answer. Returns undefined if it has neither a decision nor an
 * output.
 */
async function continueTurn(
  conversation: Conversation,
  id: unknown,
  parts: readonly Fields[],
): Promise<Response | undefined> {
  const posted = await deliverOutputs(conversation, id, parts);
  const decision = parts.findLast(({ state }) => state === 'approval-responded');
  if (decision === undefined || (posted?.delivered.size ?? 0) > 0) {
    return posted && turnResponse(conversation, { turnId: id as string, posted });
  }
  const { turnId, approvalId } = await decide(conversation, asObject(decision.approval));
  return turnResponse(conversation, { turnId, after: approvalId });
}

/**
 * Delivers the outputs that the turn waits for. It ignores all others, so a page cannot forge the
 * output of a server's tool.
 */
async function deliverOutputs(
  conversation: Conversation,
  id: unknown,
  parts: readonly Fields[],
): Promise<PostedOutputs | undefined> {
  const lastStep = parts.slice(parts.findLastIndex(({ type }) => type === 'step-start') + 1);
  const outputs = lastStep.filter(
    ({ state }) => state === 'output-available' || state === 'output-error',
  );
  const turn = outputs.length === 0 ? undefined : await conversation.latest();
  if (turn === undefined || turn.id !== id) return undefined;
  const awaited = awaitedSignals(turn);
  const calls = Map.groupBy(parts, ({ toolCallId }) => toolCallId);
  const results = outputs.flatMap(({ toolCallId, state, output = null, errorText }) => {
    if (typeof toolCallId !== 'string') return [];
    const signal = clientSignal(toolCallId, calls.get(toolCallId)!.length);
    if (!awaited.delete(signal)) return [];
    const result =
      state === 'output-error'
        ? requireStorable(
            { errorText: typeof errorText === 'string' ? errorText : '' },
            'the error of a tool',
            ERROR_BYTES_MAX,
          )
        : requireStorable({ output }, 'the output of a tool', OUTPUT_BYTES_MAX);
    return [{ signal, toolCallId, result }];
  });
  await Promise.all(
    results.map(({ signal, result }) => conversation.deliver(turn.id, signal, result)),
  );
  const steps = parts.filter(({ type }) => type === 'step-start').length;
  const shown = new Set(lastStep.map(({ toolCallId }) => toolCallId));
  return {
    steps,
    shown,
    delivered: new Map(results.map(({ signal, toolCallId }) => [signal, toolCallId])),
  };
}

async function decide(
  conversation: Conversation,
  { id, approved, reason = '' }: Fields,
): Promise<{ turnId: string; approvalId: string; isDecided: boolean }> {
  const approvalId = requireId(id, 'the id of the approval');
  if (typeof approved !== 'boolean') throw new BadRequest('"approved" must be true or false');
  if (typeof reason !== 'string' || reason.length > COMMENT_CHARS_MAX) {
    throw new BadRequest(`"reason" must be a string of at most ${COMMENT_CHARS_MAX} characters`);
  }
  const turnId = (await conversation.latest())?.id;
  if (turnId === undefined || !approvalId.startsWith(turnId)) {
    throw new BadRequest('the last turn of this chat has no such approval', 404);
  }
  return {
    turnId,
    approvalId,
    isDecided: await conversation.decide(turnId, approvalId, approved, reason.toWellFormed()),
  };
}

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    throw new BadRequest('the id of the chat is not valid in a URL');
  }
}

function reply(body: unknown, status = 200): Response {
  return Response.json(body, { status, headers: { 'cache-control': 'no-store' } });
}
