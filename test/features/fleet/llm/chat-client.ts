/** The AI SDK's own chat client, connected to a handler without a socket. */
import { Chat } from '@ai-sdk/react';
import {
  DefaultChatTransport,
  lastAssistantMessageIsCompleteWithApprovalResponses,
  lastAssistantMessageIsCompleteWithToolCalls,
} from 'ai';
import { chatHandler } from 'skein/ai-sdk';

export function site(app, handlerOptions = {}) {
  const handler = chatHandler(app, 'support', {
    user: (request) => request.headers.get('x-user'),
    ...handlerOptions,
  });
  const request = (user, path, body) =>
    handler(
      new Request(`http://localhost/api/chat${path}`, {
        headers: { 'x-user': user, 'content-type': 'application/json' },
        ...(body !== undefined && {
          method: 'POST',
          body: typeof body === 'string' ? body : JSON.stringify(body),
        }),
      }),
    );
  const history = async (user = 'a') => (await request(user, '/main/messages')).json();
  /** A page that has just been loaded. It sends the whole history, as `useChat` does by default. */
  const page = async (user = 'a', options = {}) =>
    new Chat({
      id: 'main',
      messages: await history(user),
      sendAutomaticallyWhen: (chat) =>
        lastAssistantMessageIsCompleteWithApprovalResponses(chat) ||
        lastAssistantMessageIsCompleteWithToolCalls(chat),
      ...options,
      transport: new DefaultChatTransport({
        api: 'http://localhost/api/chat',
        headers: { 'x-user': user },
        fetch: (url, init) => handler(new Request(url, init)),
      }),
    });
  return { handler, request, history, page };
}

/** Each message as one line: its texts, and the state of each tool call. */
export const lines = (messages) =>
  messages.map(({ parts }) =>
    parts.flatMap((part) => part.text ?? (part.toolCallId ? `<${part.state}>` : [])).join(''),
  );

export const pendingApprovalId = (chat) =>
  chat.lastMessage.parts.find(({ state }) => state === 'approval-requested').approval.id;
