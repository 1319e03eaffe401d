/**
 * The page of a message: what it waits for, and a waterfall chart of the input that it belongs to
 * and of everything that this input caused. `correlation` is the id of that input. The query
 * parameter `event` selects the event that the side panel shows.
 */
import { agentName, approvalReason } from '../../../../../core/structures/plain-names.ts';
import {
  METADATA_FIELDS,
  METADATA_NAMES,
} from '../../../../../core/structures/message-metadata.ts';
import {
  Action,
  Badge,
  Clipped,
  type Content,
  endpoint,
  link,
  linkHere,
  Load,
  Notice,
  PageHeader,
  Pager,
  path,
  post,
  type Schema,
  Split,
  Time,
  Timeline,
  useData,
  usePaged,
  type View,
  type ViewProps,
  escapeInvisible,
} from '../../ui.ts';
import { parseJson } from './fleets-messages.tsx';
import {
  badge,
  messageLink,
  messagesLink,
  notices,
  shortType,
  whyUnreachable,
} from './fleets-parts.tsx';
import { EventDetails } from './message-event.tsx';
import { deadline, formatCost, buildLanes, mergeRuns } from './message-waterfall.tsx';
import { retryAction } from './retry-action.tsx';
import { userLink } from '../search/search-results.tsx';
import './message.css';

type History = Schema<'MessageTimeline'>;
type DeadLetter = History['deadLetters'][number];

const FINAL_STATES = ['completed', 'failed', 'cancelled'];
/** The kinds of wait that are highlighted, because a person may have to act. */
const NEEDS_PERSON = ['approval', 'halt', 'stopped', 'breaker', 'budget'];
const WAITS_SHOWN = 5;

export function MessageView({ params: { fleet, id }, query }: ViewProps<'fleet' | 'id'>): View {
  const history = usePaged(endpoint('/fleets/{fleet}/messages/{id}/timeline', { fleet, id }), {
    pace: 'live',
    limit: 500,
  });
  const unreachable = whyUnreachable(useData(endpoint('/fleets/{fleet}', { fleet }), 10_000).data);
  const { data } = history;
  const body = (all: History): View => {
    // A handler can run several times in one attempt, for example after a sleep. Show those runs as
    // one event.
    const events = mergeRuns(all.items);
    // Leave out a dead letter whose caller is a dead letter too (`callee`), because retrying the
    // caller continues both.
    const letters = all.deadLetters.filter(({ callee }) => !callee);
    const failures = letters.flatMap(({ event }) => event ?? []);
    // The selected event: the one in the URL, else a failure, else the last model call (with a
    // prompt), else this message, else the first event.
    const selected =
      [...events, ...failures].find((event) => event.id === query['event']) ??
      failures.find(({ message }) => message === id) ??
      failures[0] ??
      events.findLast(({ hasPrompt }) => hasPrompt === true) ??
      events.findLast(({ model }) => model !== undefined) ??
      events.find((event) => event.id === id) ??
      events[0];
    const selectedLetter = letters.find(({ event }) => event?.id === selected?.id);
    const aside = selected && (
      <EventDetails key={selected.id} fleet={fleet} event={selected} events={events}>
        {selectedLetter && retryButton(selectedLetter, 'primary')}
      </EventDetails>
    );
    return (
      <div class="stack message">
        {notices(all.notes)}
        {letters.map((letter) => failureNotice(letter, letter === selectedLetter))}
        {all.waits.length > 0 && waitNotice(fleet, all.waits)}
        {renderSummary(fleet, all)}
        <Split label="Event" aside={aside}>
          <Timeline label="Waterfall" lanes={buildLanes(events, all.waits, selected?.id)} />
          <Pager of={history} />
        </Split>
      </div>
    );
  };
  return (
    <>
      <PageHeader
        title={data?.type == null ? 'Message' : `Message: ${shortType(data.type)}`}
        trail={[
          ['Fleets', link('/fleets')],
          [fleet, messagesLink(fleet)],
        ]}
        status={data && badge(data.state)}
      >
        {data && !FINAL_STATES.includes(data.state) && messageActions(fleet, data, unreachable)}
      </PageHeader>
      <Load of={history}>{body}</Load>
    </>
  );
}

function renderSummary(fleet: string, history: History): View {
  const { key, user, attributes, status, cost, correlation, idempotencyKey, traceId, items } =
    history;
  const text = (value: unknown): Content =>
    value !== null && (
      <Clipped text={typeof value === 'string' ? value : JSON.stringify(value)} chars={120} />
    );
  const mono = (value: string | null): Content =>
    value !== null && <span class="mono">{text(value)}</span>;
  const tags = Object.entries(attributes).map(([name, value]) => (
    <span class="message-tag">
      <span class="dim">{escapeInvisible(name)}</span> {text(value)}
    </span>
  ));
  const metadata = METADATA_NAMES.map((name): [string, Content] => [
    METADATA_FIELDS[name].label,
    name === 'attributes' ? tags.length > 0 && tags : text(history[name] ?? null),
  ]);
  const fields: Record<string, Content> = {
    Key: text(key),
    User: user !== null && <a href={userLink(fleet, user)}>{escapeInvisible(user)}</a>,
    Status: text(status),
    ...Object.fromEntries(metadata),
    Received: items[0]?.id === correlation && <Time at={items[0].at} />,
    Cost: cost.usd + cost.tokens > 0 && formatCost(cost),
    Input: mono(correlation),
    'Idempotency key': mono(idempotencyKey),
    Trace: mono(traceId),
  };
  return (
    <dl class="panel message-summary">
      {Object.entries(fields).map(
        ([label, value]) =>
          value && (
            <div>
              <dt>{label}</dt>
              <dd>{value}</dd>
            </div>
          ),
      )}
    </dl>
  );
}

/** Lists what the message waits for. `behind` has the ids of the messages that hold it up. */
function waitNotice(fleet: string, waits: History['waits']): View {
  const line = ({ kind, agent, reason, until, behind }: History['waits'][number]): View => (
    <p>
      <Badge tone={NEEDS_PERSON.includes(kind) ? 'review' : 'idle'}>{agentName(agent)}</Badge>{' '}
      <Clipped text={approvalReason(reason)} chars={300} />
      {until !== null && (
        <>
          , until {kind === 'rate-limit' && 'about '}
          {deadline(until)}
        </>
      )}
      {behind.map((id) => (
        <>
          {' '}
          <a class="mono" href={messageLink(fleet, id)} title={id}>
            …{id.slice(-8)}
          </a>
        </>
      ))}
      {kind === 'approval' && (
        <>
          {' '}
          <a href={link('/inbox', { kind: 'approval' })}>Open the inbox</a>
        </>
      )}
    </p>
  );
  return (
    <Notice tone={waits.some(({ kind }) => NEEDS_PERSON.includes(kind)) ? 'review' : 'busy'}>
      <div class="message-waits">
        {waits.slice(0, WAITS_SHOWN).map(line)}
        {waits.length > WAITS_SHOWN && (
          <details>
            <summary>{waits.length - WAITS_SHOWN} more</summary>
            {waits.slice(WAITS_SHOWN).map(line)}
          </details>
        )}
      </div>
    </Notice>
  );
}

/**
 * The notice for a dead letter. If its failure is open in the side panel (`isOpen`), the retry
 * button is there instead.
 */
function failureNotice(letter: DeadLetter, isOpen: boolean): View {
  const { key, agent, type, detail, event } = letter;
  return (
    <Notice key={key} tone="bad">
      <div class="row">
        <span>
          <b>
            {agentName(agent)} failed on {shortType(type)}:
          </b>{' '}
          <Clipped text={detail} chars={300} />
        </span>
        {event !== null && <a href={linkHere({ event: event.id })}>Show the failure</a>}
        {!isOpen && retryButton(letter)}
      </div>
    </Notice>
  );
}

/**
 * The retry button. `resumes` means that a retry continues at the failed step. The result `noted`
 * means that the fleet is not running.
 */
function retryButton({ ledger, key, resumes }: DeadLetter, kind?: 'primary'): View {
  const retried = ({ done }: { done: string }): string =>
    done === 'noted' ? 'It is retried when the fleet next starts' : 'Retried';
  return retryAction({
    address: path`/dead-letters/${ledger}/${key}`,
    repeats: !resumes,
    done: retried,
    kind,
  });
}

/**
 * The buttons of an unfinished message. `awaited` has the names of the signals that its handlers
 * wait for.
 */
function messageActions(
  fleet: string,
  { correlation: id, awaited }: History,
  disabled: string | false,
): View {
  const signal = (
    _: string,
    { name = '', data = '' }: Readonly<Record<string, string>>,
  ): Promise<{ received: boolean }> =>
    post(
      '/fleets/{fleet}/messages/{id}/signals/{name}',
      { fleet, id, name },
      data.trim() === '' ? {} : { data: parseJson(data) },
    );
  const signalled = ({ received }: { received: boolean }): string =>
    received ? 'Signal received' : 'Signal kept: nothing waits for it yet';
  const fields = (
    <>
      <label class="field">
        Name
        <input name="name" required defaultValue={awaited[0] ?? ''} />
      </label>
      <label class="field">
        Data (JSON, optional)
        <textarea name="data" class="mono" rows={4} />
      </label>
    </>
  );
  const cancel = {
    title: 'Cancel this message?',
    body: 'All unfinished work that it caused stops. Finished steps are not undone.',
  };
  return (
    <>
      <Action
        label="Signal…"
        role="operator"
        disabled={disabled}
        confirm={{ title: 'Send a signal', body: fields, draft: `signal ${fleet} ${id}` }}
        run={signal}
        done={signalled}
      />
      <Action
        label="Cancel message…"
        role="operator"
        kind="danger"
        disabled={disabled}
        confirm={cancel}
        run={() => post('/fleets/{fleet}/messages/{id}/cancel', { fleet, id })}
        done="Cancelled"
      />
    </>
  );
}
