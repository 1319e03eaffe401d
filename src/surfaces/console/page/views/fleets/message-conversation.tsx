/**
 * Shows a model call of a message's timeline as a conversation: while the answer streams, and then
 * with its whole prompt.
 */
import {
  Badge,
  Clipped,
  endpoint,
  Json,
  Load,
  Markdown,
  plural,
  type Schema,
  USER_DATA_POLL_MS,
  useData,
  useRef,
  type View,
  escapeInvisible,
} from '../../ui.ts';
import { formatCost, type Span } from './message-waterfall.tsx';

export function Conversation({
  fleet,
  event,
}: {
  readonly fleet: string;
  readonly event: Pick<Span, 'id' | 'message' | 'status'>;
}): View {
  const call = { fleet, id: event.message, event: event.id };
  const isRunning = event.status === 'running';
  const route = isRunning
    ? endpoint('/fleets/{fleet}/messages/{id}/conversation', call)
    : endpoint('/fleets/{fleet}/messages/{id}/prompt', call);
  const resource = useData(route, isRunning ? 'live' : USER_DATA_POLL_MS);
  // When the call ends, the conversation is loaded again. Keep showing the streamed text until that
  // final version has arrived.
  const lastLoaded = useRef(resource);
  if (resource.state !== 'loading') lastLoaded.current = resource;
  const renderConversation = ({
    messages,
    streaming,
    earlier,
    notes,
  }: Schema<'ModelConversation'>): View => (
    <div class="chat" role="group" aria-label="Conversation">
      {earlier > 0 && (
        <p class="dim">
          The model also got {plural(earlier, 'earlier message')},{' '}
          {streaming ? 'shown here when the call has ended' : 'which cannot be shown'}.
        </p>
      )}
      {notes.map((note) => (
        <p class="dim">{note}</p>
      ))}
      {messages.map(({ role, parts, cost }, i) => (
        <div class={`chat-turn chat-${role}`}>
          <div class="chat-head">
            <b>{i === messages.length - 1 ? 'answer' : role}</b>
            {streaming && i === messages.length - 1 ? (
              <Badge tone="busy">streaming</Badge>
            ) : (
              cost && formatCost(cost)
            )}
          </div>
          {parts.map((part) => drawPart(part, i === messages.length - 1))}
          {parts.length === 0 && !streaming && <p class="dim">No answer.</p>}
        </div>
      ))}
    </div>
  );
  return <Load of={lastLoaded.current}>{renderConversation}</Load>;
}

/** A prompt is shown verbatim, as the model received it. An answer is rendered as Markdown. */
function drawPart(part: Schema<'ModelPart'>, isAnswer: boolean): View {
  if ('name' in part) {
    const label = `${part.type === 'tool-call' ? 'Calls' : 'Result of'} ${escapeInvisible(part.name)}`;
    return (
      <>
        <code>{label}</code>
        <Json label={label} value={part.value} />
      </>
    );
  }
  if (part.type === 'omitted') return <p class="dim">{part.text}</p>;
  if (part.type === 'reasoning') {
    return (
      <details>
        <summary>Reasoning</summary>
        <Markdown text={part.text} />
      </details>
    );
  }
  return isAnswer ? (
    <Markdown text={part.text} />
  ) : (
    <p class="chat-text">
      <Clipped text={part.text} chars={600} />
    </p>
  );
}
