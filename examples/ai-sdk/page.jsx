// A React page for either chat.ts. Serve it from the same origin as /api/chat.
import { useChat } from '@ai-sdk/react';
import {
  DefaultChatTransport,
  getToolName,
  isToolUIPart,
  lastAssistantMessageIsCompleteWithApprovalResponses,
  lastAssistantMessageIsCompleteWithToolCalls,
} from 'ai';
import { useEffect, useState } from 'react';
import { createRoot } from 'react-dom/client';

// The agent has the history, so only the last message is sent.
const transport = new DefaultChatTransport({
  prepareSendMessagesRequest: ({ id, trigger, messageId, messages, body }) => ({
    body: { ...body, id, trigger, messageId, message: messages.at(-1) },
  }),
});

function Chat({ id, history }) {
  const [waiting, setWaiting] = useState(null);
  const { messages, status, error, sendMessage, resumeStream, addToolApprovalResponse } = useChat({
    id,
    transport,
    messages: history,
    resume: true,
    onData: ({ type, data }) => type === 'data-waiting' && setWaiting(data),
    sendAutomaticallyWhen: (chat) =>
      lastAssistantMessageIsCompleteWithApprovalResponses(chat) ||
      lastAssistantMessageIsCompleteWithToolCalls(chat),
  });

  // After a broken connection or a crash, ask again. The server drops a repeated message.
  const isUnanswered = messages.at(-1)?.role === 'user';
  useEffect(() => {
    if (!(error instanceof TypeError || error?.statusCode >= 500)) return undefined;
    const timer = setTimeout(() => void (isUnanswered ? sendMessage() : resumeStream()), 1000);
    return () => clearTimeout(timer);
  }, [error, isUnanswered, sendMessage, resumeStream]);

  const send = (event) => {
    event.preventDefault();
    const { text, files } = event.target.elements;
    void sendMessage({ text: text.value, files: files.files });
    event.target.reset();
  };

  const stop = async () => {
    await fetch(`/api/chat/${id}/stop`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
    });
    if (status === 'ready') await resumeStream();
  };

  return (
    <main data-status={status}>
      {messages.map((message) => (
        <article key={message.id} className={message.role}>
          {message.parts.map((part, index) => (
            <Part key={index} part={part} decide={addToolApprovalResponse} />
          ))}
        </article>
      ))}
      <p role="status">
        {error?.message ?? (waiting && `The answer waits for a ${waiting.reason}.`)}
      </p>
      <form onSubmit={send}>
        <input name="text" aria-label="Message" required />
        <input name="files" aria-label="Files" type="file" multiple />
        <button>Send</button>
        <button type="button" onClick={stop}>
          Stop
        </button>
      </form>
    </main>
  );
}

function Part({ part, decide }) {
  if (part.type === 'text') return <p>{part.text}</p>;
  if (part.type === 'file') return <p>File: {part.filename}</p>;
  if (!isToolUIPart(part)) return null;
  const button = (label, approved) => (
    <button onClick={() => decide({ id: part.approval.id, approved })}>{label}</button>
  );
  const isAsked = part.state === 'approval-requested';
  return (
    <aside>
      {getToolName(part)} {JSON.stringify(part.input)}: {part.state}
      {isAsked && button('Approve', true)}
      {isAsked && button('Reject', false)}
    </aside>
  );
}

const history = await (await fetch('/api/chat/main/messages')).json();
createRoot(document.body.appendChild(document.createElement('div'))).render(
  <Chat id="main" history={history} />,
);
