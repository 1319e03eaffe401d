/**
 * An end user's conversations: the list of them, the turns of one, and the whole prompt of a model
 * call.
 */
import { estimateSuffix } from '../../../../../core/kernel/cost-estimate.ts';
import {
  Badge,
  Clipped,
  Empty,
  endpoint,
  Facts,
  formatDollars,
  linkHere,
  Load,
  Markdown,
  Pager,
  plural,
  type Schema,
  Split,
  Time,
  useEffect,
  usePaged,
  useQuery,
  useRef,
  type View,
  escapeInvisible,
} from '../../ui.ts';
import { badge, messageLink, notices } from '../fleets/fleets-parts.tsx';
import { Conversation } from '../fleets/message-conversation.tsx';
import { formatCost } from '../fleets/message-waterfall.tsx';
import '../fleets/message.css';
import './user.css';

type Summary = Schema<'ConversationSummary'>;
type Turn = Schema<'ConversationTurn'>;
type Step = Turn['steps'][number];

export interface UserProps {
  readonly fleet: string;
  readonly user: string;
}

const APPROVAL_LABELS: Readonly<Record<string, string>> = {
  waiting: 'Waits for approval',
  approved: 'Approved',
  rejected: 'Rejected',
};

export function Conversations({ fleet, user }: UserProps): View {
  const list = usePaged(endpoint('/fleets/{fleet}/conversations', { fleet, user }), {
    pace: 'live',
    limit: 20,
    param: 'list',
  });
  const { with: agent, thread } = useQuery();
  const first = list.data?.items[0];
  const current = agent === undefined ? first : { agent, key: thread ?? null };
  const entry = (one: Summary): View => (
    <a
      key={JSON.stringify([one.agent, one.key])}
      href={linkHere({ with: one.agent, thread: one.key, call: null })}
      aria-current={one.agent === current?.agent && one.key === current.key}
    >
      <b>
        {escapeInvisible(
          one.title === null || one.title === '' ? (one.key ?? one.agent) : one.title,
        )}
      </b>
      <span class="dim">
        {one.agent} · {plural(one.turns, 'turn')} · <Time at={one.at} />
      </span>
      {one.state !== 'completed' && badge(one.state)}
    </a>
  );
  return (
    <>
      {notices(list.data?.notes)}
      <Load of={list} empty={<Empty title="No message of this user" />}>
        {() => (
          <div class="user-conversations">
            <nav aria-label="Conversations">
              {list.data!.items.map(entry)}
              <Pager of={list} />
            </nav>
            <Turns fleet={fleet} user={user} agent={current!.agent} thread={current!.key} />
          </div>
        )}
      </Load>
    </>
  );
}

function Turns({
  fleet,
  user,
  agent,
  thread,
}: UserProps & { readonly agent: string; readonly thread: string | null }): View {
  const turns = usePaged(endpoint('/fleets/{fleet}/turns', { fleet, user, agent, key: thread }), {
    pace: 'live',
    param: 'turns',
  });
  const { call } = useQuery();
  const items = (turns.data?.items ?? []).toReversed();
  const [chosen] = items.flatMap((turn) =>
    turn.steps.filter(({ id }) => id === call).map((step) => ({ turn, step })),
  );
  const move = (label: string, go: (() => void) | null): View | null =>
    go && (
      <button type="button" class="button" onClick={go}>
        {label}
      </button>
    );
  const drawStep = ({ id, kind, name, status, detail, cost, hasPrompt }: Step): View => {
    if (kind === 'approval') {
      return (
        <span class="search-chip">
          {status === 'waiting' ? (
            <a href={linkHere({ tab: 'approvals' })}>{APPROVAL_LABELS[status]}</a>
          ) : (
            APPROVAL_LABELS[status]
          )}{' '}
          {status !== 'waiting' && escapeInvisible(detail)}
        </span>
      );
    }
    const label = `${escapeInvisible(name)}${cost ? ` · ${formatDollars(cost.usd)}${estimateSuffix(cost)}` : ''}${status === 'completed' ? '' : ` · ${status}`}`;
    // A model call without a recorded prompt, such as the one that extracts memories, has nothing
    // to open.
    return hasPrompt !== true ? (
      <span class="dim">{kind === 'model' ? `model call ${label}` : label}</span>
    ) : (
      <a
        class="search-chip"
        href={linkHere({ with: agent, thread, call: id })}
        aria-current={id === call}
      >
        <span class="dim">Prompt</span> {label}
      </a>
    );
  };
  const drawTurn = ({
    id,
    state,
    at,
    error,
    sender,
    question,
    answer,
    cost,
    steps,
  }: Turn): View => (
    <div class="chat" key={id}>
      <div class="chat-turn chat-user">
        <div class="chat-head">
          <b>{sender ?? 'User'}</b>
          <Time at={at} />
        </div>
        <p class={question === null ? 'dim' : 'chat-text'}>
          <Clipped
            text={question?.text ?? 'The data of this message is not available.'}
            chars={1000}
          />
        </p>
      </div>
      <div class="chat-turn chat-assistant">
        <div class="chat-head">
          <b>{agent}</b>
          <span>
            {(cost.usd > 0 || cost.tokens > 0) && `${formatCost(cost)} · `}
            <a href={messageLink(fleet, id)}>Timeline</a>
          </span>
        </div>
        {answer &&
          (answer.isSummary ? (
            <p class="chat-text">{escapeInvisible(answer.text)}</p>
          ) : (
            <Markdown text={answer.text} />
          ))}
        {state === 'failed' && error !== null && (
          <p class="chat-text">
            <Clipped text={error} chars={300} />
          </p>
        )}
        <div class="user-steps">
          {(state !== 'completed' || answer === null) && badge(state)}
          {steps.filter((step, i) => !repeats(step, steps[i - 1])).map(drawStep)}
        </div>
      </div>
    </div>
  );
  return (
    <Split
      label="Model call"
      aside={chosen && <ModelCall key={chosen.step.id} fleet={fleet} {...chosen} />}
    >
      {move('Earlier turns', turns.next)}
      <Load of={turns} empty={<Empty title="No turn on this page" />}>
        {() => (
          <div class="stack" role="group" aria-label="Turns">
            {items.map(drawTurn)}
          </div>
        )}
      </Load>
      {move('Later turns', turns.previous)}
    </Split>
  );
}

/** Consecutive steps that would look the same are shown once. */
function repeats({ kind, name, status, cost }: Step, previous: Step | undefined): boolean {
  return (
    kind === 'step' && cost === undefined && name === previous?.name && status === previous.status
  );
}

function ModelCall({
  fleet,
  turn,
  step,
}: {
  readonly fleet: string;
  readonly turn: Turn;
  readonly step: Step;
}): View {
  const head = useRef<HTMLDivElement>(null);
  // On a narrow screen the panel is below the turns.
  useEffect(() => head.current?.scrollIntoView({ block: 'nearest' }), []);
  return (
    <div class="stack">
      <div class="panel-head" ref={head}>
        <div class="row">
          <h2>Prompt of {escapeInvisible(step.name)}</h2>
          {step.status !== 'completed' && <Badge>{step.status}</Badge>}
        </div>
        <a href={linkHere({ call: null })}>Close</a>
      </div>
      <Facts
        of={{ Cost: step.cost && formatCost(step.cost), Error: escapeInvisible(step.detail) }}
      />
      <Conversation fleet={fleet} event={{ ...step, message: turn.id }} />
    </div>
  );
}
