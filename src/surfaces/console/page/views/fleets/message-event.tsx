/**
 * The side panel for one event of a message's timeline: its times, cost, error, input and output. A
 * timeline lists everything that happened to a message of a fleet, such as attempts, steps, sleeps
 * and calls of other agents. A `Span` is one such event.
 */
import { toolArguments } from '../../../../../core/structures/data-summary.ts';
import { ExactArguments } from '../../components/exact.tsx';
import { agentName, recordText } from '../../../../../core/structures/plain-names.ts';
import {
  Code,
  type Content,
  endpoint,
  Facts,
  Json,
  link,
  Load,
  Notice,
  path,
  type Schema,
  Time,
  useData,
  useEffect,
  useQuery,
  useRef,
  useState,
  type View,
  escapeInvisible,
  formatBytes,
} from '../../ui.ts';
import { badge, duration } from './fleets-parts.tsx';
import { Conversation } from './message-conversation.tsx';
import { deadline, formatCost, spanLabels, type Span } from './message-waterfall.tsx';
import { stackTrace } from './retry-action.tsx';

interface EventProps {
  readonly fleet: string;
  readonly event: Span;
}

/**
 * Shows the details of `event`. `events` is the whole timeline, and `children` are the event's
 * action buttons.
 */
export function EventDetails({
  fleet,
  event,
  events,
  children,
}: EventProps & { readonly events: readonly Span[]; readonly children: Content }): View {
  const {
    id,
    kind,
    agent,
    at,
    durationMs,
    queuedMs,
    until,
    status,
    detail,
    error,
    usage,
    cost = usage,
    ledger,
    entry,
    model,
  } = event;
  const headerRef = useRef<HTMLDivElement>(null);
  const isChosen = useQuery()['event'] === id;
  // Scroll to this panel when the user selects its event. On a narrow screen the panel is below the
  // timeline's chart.
  useEffect(
    () => void (isChosen && headerRef.current?.scrollIntoView({ block: 'nearest' })),
    [isChosen],
  );
  // Find the event of the related message: for a call the message that it sent, and otherwise the
  // message being handled.
  const relatedMessages = events.filter((one) =>
    kind === 'call' ? one.parent === id : one.id === event.message,
  );
  // A call, an attempt or a failed event without an input of its own shows that message's data as
  // its input.
  const showsMessage =
    relatedMessages.length === 1 &&
    model === undefined &&
    event.input === undefined &&
    (kind === 'call' || kind === 'attempt' || status === 'failed');
  const names = spanLabels(event);
  const facts = {
    [kind === 'message' ? 'From' : 'Agent']: agent && agentName(agent),
    Type: kind === 'message' && event.name,
    Sent: kind === 'message' && recordText(detail),
    Id: kind === 'message' && <span class="mono">{event.message}</span>,
    Started: <Time at={at} />,
    Queued: queuedMs !== undefined && duration(queuedMs),
    Duration: durationMs !== null && duration(durationMs),
    [kind === 'step' ? 'Next attempt' : kind === 'sleep' ? 'Until' : 'Deadline']:
      until !== undefined && deadline(until),
    Cost: cost && formatCost(cost),
    Ledger: entry !== null && <a href={link(path`/ledger/${ledger}/${entry}`)}>entry {entry}</a>,
  };
  return (
    <div class="stack">
      <div class="panel-head" ref={headerRef}>
        <div class="row">
          <h2>
            {names.kind} {names.label}
          </h2>
          {badge(status)}
        </div>
        <div class="row">{children}</div>
      </div>
      <Facts of={facts} />
      {detail !== '' && kind !== 'message' && detail !== error?.message && (
        <Code
          label="Detail"
          text={kind === 'approval' || kind === 'call' ? recordText(detail) : detail}
        />
      )}
      {error && (
        <div class="message-value">
          <h3>Error</h3>
          {stackTrace(error as Parameters<typeof stackTrace>[0])}
        </div>
      )}
      {showsMessage && (
        <Value
          fleet={fleet}
          event={relatedMessages[0]!}
          label={kind === 'step' ? 'Input of the handler' : 'Input'}
        />
      )}
      <Value fleet={fleet} event={event} field="input" label="Input" />
      {model === undefined ? (
        <Value
          fleet={fleet}
          event={event.runs?.at(-1) ?? event}
          label={kind === 'message' || kind === 'signal' ? 'Data' : 'Output'}
        />
      ) : (
        <Conversation fleet={fleet} event={event} />
      )}
    </div>
  );
}

/**
 * Shows the event's `value` or `input` as JSON. A large value is loaded only when the user asks for
 * it.
 */
function Value({
  fleet,
  event,
  label,
  field = 'value',
}: EventProps & { readonly label: string; readonly field?: 'value' | 'input' }): View | null {
  const [isLoadRequested, setLoadRequested] = useState(false);
  const value = event[field];
  // The timeline is live, and no longer calls a value large once it is erased.
  const isLoaded = isLoadRequested && value?.state === 'large';
  const loaded = useData(
    isLoaded
      ? endpoint('/fleets/{fleet}/messages/{id}/value', {
          fleet,
          id: event.message,
          event: event.id,
          field,
        })
      : null,
  );
  const renderValue = (one: Schema<'TimelineValue'>): View => {
    if (one.state === 'missing') {
      return <Notice tone="review">The value is not available: {one.reason}.</Notice>;
    }
    if (one.state === 'large') {
      return (
        <button type="button" class="button" onClick={() => setLoadRequested(true)}>
          Load {formatBytes(one.bytes)}
        </button>
      );
    }
    const fields = event.kind === 'message' ? toolArguments(event.name, one.json) : null;
    return (
      <>
        {fields === null ? (
          <Json label={label} value={one.json} />
        ) : (
          <>
            <code>Calls {escapeInvisible((one.json as { readonly tool: string }).tool)}</code>
            <ExactArguments fields={fields} />
          </>
        )}
        {one.hidden.length > 0 && (
          <p class="dim">Encrypted fields are not shown: {one.hidden.join(', ')}.</p>
        )}
      </>
    );
  };
  return value == null ? null : (
    <div class="message-value">
      <h3>{label}</h3>
      {isLoaded ? <Load of={loaded}>{renderValue}</Load> : renderValue(value)}
    </div>
  );
}
