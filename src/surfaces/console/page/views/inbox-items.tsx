/** One card for each kind of item in the inbox: what a person needs in order to decide, and the actions. */
import {
  Action,
  api,
  Badge,
  Clipped,
  Code,
  type Content,
  Json,
  link,
  Load,
  path,
  plural,
  Time,
  type Tone,
  useData,
  useState,
  type View,
  visible,
} from '../ui.ts';
import { type Halt, haltTitle, Resume } from './halt.tsx';
import { restartAction, retryAction, stackTrace, type Thrown } from './retry-action.tsx';
import { ReplyToTask } from './runs-actions.tsx';

type Question = Readonly<Record<'run' | 'task' | 'title' | 'agent' | 'question', string>>;

interface Approval {
  readonly id: string;
  readonly hash: string;
  readonly fleet: string;
  readonly agents: readonly string[];
  readonly reason: string;
  readonly type: string;
  readonly correlation: string;
  readonly data?: unknown;
}

interface Attempt {
  readonly at: string;
  readonly reason: string;
  readonly detail: string;
}

interface DeadLetter extends Attempt {
  readonly host: string;
  readonly key: string;
  readonly fleet: string | null;
  readonly correlation: string | null;
  readonly type: string;
  readonly audience: string;
  readonly attempts: number;
  readonly resumes: boolean;
  readonly retryPending: boolean;
}

interface Conflict {
  readonly memory: string;
  readonly id: string;
  readonly scope: string;
  readonly about: string;
  readonly question: string | null;
  readonly sides: readonly { readonly author: string; readonly text: string; readonly confidence: number; readonly at: string }[];
}

interface Change {
  readonly run: string;
  readonly task: string;
  readonly title: string;
  readonly agent: string;
  readonly filesTotal: number;
  readonly reasons: readonly { readonly kind: string; readonly detail: string }[];
}

interface Alert {
  readonly subject: string;
  readonly rule: string;
  readonly severity: string;
  readonly detail: string;
  readonly advice: string;
  readonly runbook: string | null;
}

interface Props<T> {
  readonly item: T;
  readonly since: string | null;
}

export const CARDS: Readonly<Record<string, (props: Props<never>) => View>> = {
  unreadable: UnreadableCard,
  alert: AlertCard,
  halt: HaltCard,
  approval: ApprovalCard,
  question: QuestionCard,
  change: ChangeCard,
  'dead-letter': DeadLetterCard,
  conflict: ConflictCard,
};

function Card(
  props: Pick<Props<never>, 'since'> &
    Record<'title' | 'about' | 'actions' | 'children', Content> & { label: string; tone: Tone },
): View {
  return (
    <article class={`panel inbox-card tone-${props.tone}`} data-row>
      <div class="panel-head">
        <div class="inbox-title">
          <div class="row">
            <Badge tone={props.tone}>{props.label}</Badge>
            <h2>{props.title}</h2>
          </div>
          <div class="row dim">
            {props.about} {props.since != null && <Time at={props.since} />}
          </div>
        </div>
        <div class="row">{props.actions}</div>
      </div>
      {props.children}
    </article>
  );
}

/** The key presses this button while its card has the focus. */
function keyed(key: string, button: View): View {
  return (
    <span class="inbox-key" data-key={key}>
      {button}
    </span>
  );
}

function timeline(fleet: string | null, correlation: string | null): Content {
  return fleet !== null && correlation !== null && <a href={link(path`/fleets/${fleet}/messages/${correlation}`)}>Timeline</a>;
}

function ApprovalCard({ item, since }: Props<Approval>): View {
  const { id, hash, fleet, agents, reason, type } = item;
  const [isAsked, ask] = useState(false);
  const whole = useData<Approval>(isAsked ? path`/approvals/${id}` : null);
  const { data } = whole.data ?? item;
  const message = data !== undefined && <Json value={data} label="Message" />;
  const receivers = agents.length === 0 ? `the outputs of ${fleet}` : agents.map((agent) => `${fleet}/${agent}`).join(', ');
  type Decided = { readonly applied: string };
  const decide = (decision: string) => (comment: string) =>
    api.post<Decided>(path`/approvals/${id}/${decision}`, { hash, comment });
  const done = (verb: string) => (decided: Decided) =>
    decided.applied === 'now' ? verb : `${verb}. It takes effect when ${fleet} next starts.`;
  const approval = {
    title: 'Approve this message?',
    body: (
      <>
        <p>
          {type} is released to {receivers}.
        </p>
        {message}
      </>
    ),
    comment: 'optional',
  };
  const rejection = {
    title: 'Reject this message?',
    body: (
      <>
        <p>{type} becomes a dead letter.</p>
        {message}
      </>
    ),
    comment: 'required',
  };
  const actions = [
    keyed(
      'x',
      <Action label="Reject…" role="approver" kind="danger" confirm={rejection} run={decide('reject')} done={done('Rejected')} />,
    ),
    keyed(
      'a',
      <Action
        label="Approve…"
        role="approver"
        kind="primary"
        disabled={data === undefined && 'Show the message first.'}
        confirm={approval}
        run={decide('approve')}
        done={done('Approved')}
      />,
    ),
  ];
  const about = (
    <>
      <span>
        <code>{type}</code> for {receivers}
      </span>
      {timeline(fleet, item.correlation)}
    </>
  );
  return (
    <Card label="Approval" tone="review" title={visible(reason)} about={about} since={since} actions={actions}>
      {message ||
        (isAsked ? (
          <Load of={whole}>{() => null}</Load>
        ) : (
          <div>
            <button type="button" class="button" onClick={() => ask(true)}>
              Show the large message
            </button>
          </div>
        ))}
    </Card>
  );
}

function DeadLetterCard({ item, since }: Props<DeadLetter>): View {
  const { host, key, fleet, type, audience, reason, detail, attempts, resumes, retryPending } = item;
  const address = path`/dead-letters/${host}/${key}`;
  const [isOpen, setOpen] = useState(false);
  type Whole = { readonly history: readonly Attempt[]; readonly data?: unknown; readonly error?: Thrown };
  const whole = useData<Whole>(isOpen ? address : null);
  const retried = ({ done }: { readonly done: string }): string =>
    done === 'noted'
      ? `It will be retried when ${fleet ?? host} next starts.`
      : 'Resubmitted. If it fails again, it returns to the inbox.';
  const drop = {
    title: 'Drop this dead letter?',
    body: 'The message is deleted and cannot be retried. The ledger records that you dropped it.',
  };
  const retry = { address, done: retried, disabled: retryPending && 'A retry is already pending.' };
  const actions = [
    ...(resumes ? [restartAction(retry)] : []),
    keyed(
      'x',
      <Action
        label="Drop…"
        role="operator"
        kind="danger"
        confirm={drop}
        run={() => api.post(`${address}/drop`)}
        done="Dropped"
      />,
    ),
    keyed('r', retryAction({ ...retry, kind: 'primary', repeats: !resumes && audience.includes('/flow/') })),
  ];
  const title =
    type === '' ? `A timer of ${host}` : `${type} for ${fleet === null ? audience : `${fleet}/${audience.split('/').at(-1)}`}`;
  const about = (
    <>
      <span>
        {plural(attempts, 'attempt')}, {reason}
        {retryPending && ', retry pending'}
      </span>
      {timeline(fleet, item.correlation)}
    </>
  );
  const attempt = (one: Attempt): View => (
    <li>
      <Time at={one.at} /> <b>{` ${one.reason} `}</b>
      <Clipped text={one.detail} chars={300} />
    </li>
  );
  const details = ({ history, data, error }: Whole): View => (
    <>
      {stackTrace(error)}
      {data !== undefined && <Json value={data} label="Message" />}
      <ul>{history.map(attempt)}</ul>
    </>
  );
  return (
    <Card label="Dead letter" tone="bad" title={title} about={about} since={since} actions={actions}>
      <Code text={detail} label="Error" />
      <details onToggle={(event: Event) => setOpen((event.target as HTMLDetailsElement).open)}>
        <summary>Message and attempts</summary>
        {isOpen && <Load of={whole}>{details}</Load>}
      </details>
    </Card>
  );
}

function ConflictCard({ item: { memory, id, scope, about, question, sides }, since }: Props<Conflict>): View {
  const resolve = (verdict: object): Promise<unknown> => api.post(path`/memory-conflicts/${memory}/${id}/resolve`, verdict);
  const choice = (
    label: string,
    title: string,
    body: Content,
    run: (comment: string, fields: Record<string, string>) => unknown,
  ): View => (
    <Action
      label={label}
      role="operator"
      confirm={{ title, body }}
      run={run}
      done="Resolved. Other replicas get the result at their next sync."
    />
  );
  const correction = (
    <label class="field">
      Corrected text
      <textarea name="text" rows={4} required />
    </label>
  );
  const actions = [
    choice('Correct…', 'Replace all sides?', correction, (_, { text }) => resolve({ text })),
    choice(
      sides.length === 2 ? 'Keep both…' : 'Keep all…',
      'Keep every side?',
      'They stay as they are, and are no longer a conflict.',
      () => resolve({ take: 'both' }),
    ),
  ];
  const side = ({ author, text, confidence, at }: Conflict['sides'][number], i: number): View => {
    const said = (
      <p>
        <Clipped text={text} chars={600} />
      </p>
    );
    return (
      <div class="inbox-side">
        {said}
        <div class="row dim">
          <span>
            {author}, {Math.round(confidence / 10)} % confidence
          </span>
          <Time at={at} />
        </div>
        <div>
          {keyed(
            `${i + 1}`,
            choice(`Keep side ${i + 1}…`, 'Keep only this side?', said, () => resolve({ side: i })),
          )}
        </div>
      </div>
    );
  };
  return (
    <Card
      label="Memory conflict"
      tone="review"
      title={visible(about)}
      about={
        <span>
          in the scope {scope} of {memory}
        </span>
      }
      since={since}
      actions={actions}
    >
      {question !== null && <p>{visible(question)}</p>}
      <div class="columns">{sides.map(side)}</div>
    </Card>
  );
}

/** An approval is bound to the diff that was shown, so the buttons are beside the diff. */
function QuestionCard({ item: { run, task, title, agent, question }, since }: Props<Question>): View {
  const reply = keyed('a', <ReplyToTask run={run} task={task} isAsked />);
  const about = (
    <span>
      <a href={link(path`/runs/${run}/tasks/${task}`)}>run {run}</a>, asked by {agent}
    </span>
  );
  return (
    <Card label="Question" tone="review" title={visible(title)} about={about} since={since} actions={reply}>
      <p class="runs-text">
        <Clipped text={question} chars={2000} />
      </p>
    </Card>
  );
}

function ChangeCard({ item: { run, task, title, agent, filesTotal, reasons }, since }: Props<Change>): View {
  const review = keyed(
    'a',
    <a class="button primary" href={link(path`/runs/${run}/tasks/${task}`)}>
      Review the diff
    </a>,
  );
  const about = (
    <span>
      run {run}, {plural(filesTotal, 'file')} changed by {agent}
    </span>
  );
  return (
    <Card label="Held change" tone="review" title={visible(title)} about={about} since={since} actions={review}>
      <ul>
        {reasons.map(({ kind, detail }) => (
          <li>
            <b>{`${kind} `}</b>
            <Clipped text={detail} chars={300} />
          </li>
        ))}
      </ul>
    </Card>
  );
}

function HaltCard({ item, since }: Props<Halt>): View {
  const { id, cluster, by, reason, confirmed } = item;
  const about = (
    <span>
      {id}
      {cluster && ' of the cluster'}, by {by}
    </span>
  );
  return (
    <Card
      label="Halt"
      tone="bad"
      title={haltTitle(item)}
      about={about}
      since={since}
      actions={keyed('r', <Resume halt={item} />)}
    >
      {reason !== '' && <p>{visible(reason)}</p>}
      {confirmed.length > 0 && <p>The resume is confirmed by {confirmed.join(', ')}.</p>}
    </Card>
  );
}

function AlertCard({ item: { subject, rule, severity, detail, advice, runbook } }: Props<Alert>): View {
  // Of Markdown, a runbook uses only paragraphs, code and links into the manual.
  const paragraph = (text: string): View => (
    <p>
      {text
        .replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1')
        .split('`')
        .map((part, i) => (i % 2 === 0 ? part : <code>{part}</code>))}
    </p>
  );
  const about = (
    <>
      <span>{rule}</span>
      {runbook !== null && (
        <span>
          Runbook: <code>{runbook}</code>
        </span>
      )}
    </>
  );
  return (
    <Card label="Alert" tone={severity === 'page' ? 'bad' : 'busy'} title={visible(`${subject}: ${detail}`)} about={about}>
      {advice !== '' && (runbook === null ? <p>Next: {advice}</p> : advice.split('\n\n').map(paragraph))}
    </Card>
  );
}

function UnreadableCard({ item }: Props<{ readonly detail: string }>): View {
  return (
    <Card label="Unreadable" tone="bad" title="The inbox may be incomplete">
      <p>{visible(item.detail)}</p>
    </Card>
  );
}
