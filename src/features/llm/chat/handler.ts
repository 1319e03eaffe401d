/**
 * The HTTP routes of a chat, as a function from a Web `Request` to a `Response`. A turn is one user message with its answer, and
 * `turnResponse` streams the answer. Below the mount path:
 *
 *   POST /                    send a message, or decide an approval
 *   GET  /<chat>/stream       resume the latest answer
 *   GET  /<chat>/messages     the history
 *   POST /<chat>/stop         cancel the latest turn
 *   POST /<chat>/approvals    approve or reject a tool call
 */
import { checkArgument, checkOptions, is, errorMessage } from '../../../core/kernel/index.ts';
import { COMMENT_CHARS_MAX } from '../../flow/approval-store.ts';
import { type ChatFleet, Conversation, isOpen } from './conversation.ts';
import { turnResponse } from './turn-response.ts';
import { type ChatAgent, chatContract } from './turns.ts';

const BODY_BYTES_MAX = 8 * 2 ** 20;
const TEXT_CHARS_MAX = 100_000;
const ID_CHARS_MAX = 200;
const ROUTE = /\/([^/]+)\/(stream|messages|stop|approvals)\/?$/;

/** The options of `chatHandler`. */
export interface ChatHandlerOptions {
  /**
   * Authenticates a request, and returns the id of its user. Anything but a non-empty string gives the status 401. A chat belongs
   * to its user, so another user who sends the same chat id gets a separate chat.
   */
  readonly user: (request: Request) => string | null | undefined | Promise<string | null | undefined>;
}

type Fields = Readonly<Record<string, unknown>>;

class BadRequest extends Error {
  readonly status: number;

  constructor(message: string, status = 400) {
    super(message);
    this.status = status;
  }
}

const aFleet = is.rule(
  'an open fleet or the result of connectFleet()',
  (value) => typeof (value as Partial<ChatFleet> | null)?.stream === 'function',
);
const aChatAgent = is.rule(
  'the result of chatAgent(), or its name',
  (value) => typeof value === 'string' || (value as Partial<ChatAgent> | null)?.contract !== undefined,
);

/**
 * Serves a chat agent to the AI SDK's `useChat` or to your own page: sending, resuming, stopping, approving and the history. Mount it
 * for GET and POST at a path such as `/api/chat` and everything below it. It never rejects.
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
  checkOptions<ChatHandlerOptions>('chatHandler', options ?? {}, { user: is.required(is.function) });
  const contract = typeof agent === 'string' ? chatContract(agent) : agent.contract;
  const { user: authenticate } = options;
  return async (request) => {
    try {
      const user: unknown = await authenticate(request);
      if (typeof user !== 'string' || user === '') throw new BadRequest('the request is not authenticated', 401);
      return await route(request, (chatId) => new Conversation(fleet, contract, user, requireId(chatId, 'the id of the chat')));
    } catch (error) {
      if (error instanceof BadRequest) return reply({ error: error.message }, error.status);
      process.emitWarning(`a chat request failed: ${errorMessage(error)}`, 'SkeinWarning');
      return reply({ error: 'the chat is not available; the log of the server has the cause' }, 503);
    }
  };
}

async function route(request: Request, open: (chatId: unknown) => Conversation): Promise<Response> {
  const [, chatId, action = ''] = ROUTE.exec(new URL(request.url).pathname) ?? [];
  const key = `${request.method} ${action}`;
  if (key === 'POST ') {
    const body = await readBody(request);
    return submit(open(body.id), body);
  }
  if (chatId === undefined) throw new BadRequest('there is no such route', 404);
  const conversation = open(decode(chatId));
  if (key === 'GET messages') return reply(await conversation.messages());
  if (key === 'GET stream') {
    const turn = await conversation.latest();
    return turn === undefined
      ? new Response(null, { status: 204 })
      : turnResponse(conversation, { turnId: turn.id }, !isOpen(turn));
  }
  if (key !== 'POST stop' && key !== 'POST approvals') throw new BadRequest(`${action} does not take ${request.method}`, 405);
  const body = await readBody(request);
  if (action === 'stop') return reply({ stopped: await conversation.stop() });
  if (!(await decide(conversation, body)).isDecided) throw new BadRequest('that approval is not open', 409);
  return reply({ decided: true });
}

/**
 * Handles a posted chat message. If the body has several messages, only the last is used. The agent stores the history itself, so
 * a page cannot forge it.
 */
async function submit(conversation: Conversation, body: Fields): Promise<Response> {
  const { id, role, parts: given } = asObject(body.message ?? (Array.isArray(body.messages) ? body.messages.at(-1) : null));
  if (!Array.isArray(given)) throw new BadRequest('the body needs "message" or "messages", with "id", "role" and "parts"');
  const parts = given.map(asObject);
  const decision = parts.findLast(({ state }) => state === 'approval-responded');
  if (role === 'assistant' && decision !== undefined) {
    const { turnId, approvalId } = await decide(conversation, asObject(decision.approval));
    return turnResponse(conversation, { turnId, after: approvalId });
  }
  if (role !== 'user') throw new BadRequest("the last message must be the user's, or decide an approval");
  if (parts.some((part) => part.type !== 'text' || typeof part.text !== 'string'))
    throw new BadRequest('a message may only have parts of the type "text"');
  const text = parts.map((part) => part.text as string).join('\n');
  if (text.trim() === '') throw new BadRequest('the message is empty');
  if (text.length > TEXT_CHARS_MAX) throw new BadRequest(`the message has more than ${TEXT_CHARS_MAX} characters`, 413);
  const kind = body.trigger === 'regenerate-message' ? 'regenerate' : body.messageId === id ? 'edit' : 'new';
  const turn = await conversation.send(requireId(id, 'the id of the message'), text.toWellFormed(), kind);
  return turnResponse(conversation, { turnId: turn.id }, turn.isEnded);
}

async function decide(
  conversation: Conversation,
  { id, approved, reason = '' }: Fields,
): Promise<{ turnId: string; approvalId: string; isDecided: boolean }> {
  const approvalId = requireId(id, 'the id of the approval');
  if (typeof approved !== 'boolean') throw new BadRequest('"approved" must be true or false');
  if (typeof reason !== 'string' || reason.length > COMMENT_CHARS_MAX)
    throw new BadRequest(`"reason" must be a string of at most ${COMMENT_CHARS_MAX} characters`);
  const turnId = (await conversation.latest())?.id;
  if (turnId === undefined || !approvalId.startsWith(turnId))
    throw new BadRequest('the last turn of this chat has no such approval', 404);
  return { turnId, approvalId, isDecided: await conversation.decide(turnId, approvalId, approved, reason.toWellFormed()) };
}

/** Reads a JSON body. Requiring this content type prevents CSRF, because another site cannot send it without a CORS preflight. */
async function readBody(request: Request): Promise<Fields> {
  if (!/^application\/json\s*(?:;|$)/i.test(request.headers.get('content-type') ?? ''))
    throw new BadRequest('the content type must be application/json', 415);
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of (request.body ?? []) as AsyncIterable<Uint8Array>) {
    if ((bytes += chunk.length) > BODY_BYTES_MAX)
      throw new BadRequest(`the body has more than ${BODY_BYTES_MAX} bytes; send only the last message`, 413);
    chunks.push(chunk);
  }
  try {
    return bytes === 0 ? {} : asObject(JSON.parse(Buffer.concat(chunks).toString()));
  } catch {
    throw new BadRequest('the body is not valid JSON');
  }
}

function asObject(value: unknown): Fields {
  return typeof value === 'object' && value !== null ? (value as Fields) : {};
}

function requireId(value: unknown, what: string): string {
  if (typeof value === 'string' && value !== '' && value.length <= ID_CHARS_MAX && value.isWellFormed()) return value;
  throw new BadRequest(`${what} must be a string of 1 to ${ID_CHARS_MAX} characters`);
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
