/**
 * One card for each kind of item in the inbox: what a person needs in order to decide, and the
 * actions. An `Action` is a button that needs a `role`, shows the dialog `confirm`, calls `run`,
 * and then shows `done` in a toast.
 */
import { describeApproval, describeToolCall } from '../../../../../core/structures/data-summary.ts';
import {
  agentName,
  approvalReason,
  displayName,
  failureName,
  withDisplayNames,
} from '../../../../../core/structures/plain-names.ts';
import {
  Action,
  Badge,
  Clipped,
  Code,
  type Content,
  endpoint,
  Facts,
  Json,
  link,
  Load,
  Markdown,
  path,
  plural,
  post,
  type Schema,
  Time,
  type Tone,
  useData,
  useState,
  type View,
  escapeInvisible,
} from '../../ui.ts';
import { type Halt, haltTitle, Resume } from '../halt.tsx';
import { Exact, ExactArguments, ExactJson } from '../../components/exact.tsx';
import { RejectionHistory } from './inbox-rejections.tsx';
import { AnswerForm, BROADCAST } from './inbox-answer.tsx';
import { restartAction, retryAction, stackTrace, type Thrown } from '../fleets/retry-action.tsx';
import { ReplyForm, SentNotice } from '../review/review-reply.tsx';
import { ResumeStoppedRun } from '../runs/runs-continue.tsx';
import { labelBadge, uncheckedList } from '../runs/runs-evidence.tsx';
import { ReviewReasons, taskHref, type TaskName } from '../runs/runs-labels.tsx';
import { userLink } from '../search/search-results.tsx';

type Conflict = Schema<'MemoryConflict'>;

interface Props<T> {
  readonly item: T;
  readonly since: string | null;
}

export function InboxCard({
  entry,
}: {
  readonly entry: Exclude<Schema<'InboxItem'>, { kind: 'failed' | 'ready' }>;
}): View {
  switch (entry.kind) {
    case 'unreadable':
      return <UnreadableCard {...entry} />;
    case 'alert':
      return <AlertCard {...entry} />;
    case 'halt':
      return <HaltCard {...entry} />;
    case 'approval':
      return <ApprovalCard {...entry} />;
    case 'request':
      return <RequestCard {...entry} />;
    case 'question':
      return <QuestionCard {...entry} />;
    case 'change':
      return <ChangeCard {...entry} />;
    case 'conflict':
      return <ConflictCard {...entry} />;
    case 'dead-letter':
      return <DeadLetterCard {...entry} />;
  }
}

export function Card(
  props: Partial<Record<'title' | 'about' | 'actions' | 'children', Content>> & {
    label: string;
    tone: Tone;
    since?: string | null;
  },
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

/**
 * Marks a button for a keyboard shortcut. `inbox.tsx` clicks the button when `key` is pressed while
 * the button's card has the focus.
 */
export function withShortcut(key: string, button: View): View {
  return (
    <span class="inbox-key" data-key={key}>
      {button}
    </span>
  );
}

/** A readable name for a host: `host/flow/shop` becomes `Fleet shop`. */
function nameHost(label: string): string {
  return label.replace(/^host\/(\w+)\//, (_, kind: string) =>
    kind === 'flow' ? 'Fleet ' : `${kind[0]!.toUpperCase()}${kind.slice(1)} `,
  );
}

function timelineLink(fleet: string | null, correlation: string | null): Content {
  return (
    fleet !== null &&
    correlation !== null && (
      <a href={link(path`/fleets/${fleet}/messages/${correlation}`)}>Timeline</a>
    )
  );
}

/**
 * A message that a policy holds. A large message comes without its `data`, which is loaded on
 * request and must be shown before it can be approved. The decision includes the item's `hash`, so
 * that it applies to the message that was shown.
 */
function ApprovalCard({ item, since }: Props<Schema<'Approval'>>): View {
  const { id, hash, fleet, reason, user } = item;
  const [isDataRequested, setDataRequested] = useState(false);
  const details = useData(
    isDataRequested ? endpoint('/approvals/{approval}', { approval: id }) : null,
  );
  const { data } = details.data ?? item;
  const call = describeToolCall({ ...item, data });
  const message = call ? (
    <ExactArguments fields={call.fields} />
  ) : (
    data !== undefined && <ExactJson value={data} label="Message" />
  );
  const summary = escapeInvisible(call?.title ?? describeApproval({ ...item, data }));
  const noun = call === null ? 'message' : 'tool call';
  const history = <RejectionHistory rejections={item.rejections} />;
  const approve = (comment: string) =>
    post('/approvals/{approval}/approve', { approval: id }, { hash, comment });
  const reject = (comment: string, fields: Readonly<Record<string, string>>) =>
    post(
      '/approvals/{approval}/reject',
      { approval: id },
      { hash, comment, tellUser: 'tellUser' in fields },
    );
  const done = (command: string) => (decided: Schema<'ApprovalDecision'>) =>
    decided.applied === 'now' ? command : `${command}. It takes effect when ${fleet} next starts.`;
  const approval = {
    title: `Approve this ${noun}?`,
    body: (
      <>
        <p>{summary}</p>
        {history}
        {message}
      </>
    ),
    comment: 'optional',
    draft: `approve ${id}`,
  } as const;
  const rejection = {
    title: `Reject this ${noun}?`,
    body: (
      <>
        <p>{summary}</p>
        <p class="dim">A rejected call fails, and any other message becomes a dead letter.</p>
        {message}
        <fieldset>
          <label>
            <input type="checkbox" name="tellUser" />
            <span>
              <b>Tell the customer why</b>{' '}
              <span class="dim">
                They and the model get what you write below. Otherwise it stays with staff, as your
                name does.
              </span>
            </span>
          </label>
        </fieldset>
      </>
    ),
    comment: 'required',
    draft: `reject ${id}`,
  } as const;
  const actions = [
    withShortcut(
      'x',
      <Action
        label="Reject…"
        role="approver"
        kind="danger"
        confirm={rejection}
        run={reject}
        done={done('Rejected')}
      />,
    ),
    withShortcut(
      'a',
      <Action
        label="Approve…"
        role="approver"
        kind="primary"
        disabled={data === undefined && 'Show the message first.'}
        confirm={approval}
        run={approve}
        done={done('Approved')}
      />,
    ),
  ];
  const about = (
    <>
      <span>{escapeInvisible(approvalReason(reason))}</span>
      {user !== undefined && <a href={userLink(fleet, user)}>User’s page</a>}
      {timelineLink(fleet, item.correlation)}
    </>
  );
  return (
    <Card
      label="Approval"
      tone="review"
      title={summary}
      about={about}
      since={since}
      actions={actions}
    >
      {history}
      {message ||
        (isDataRequested ? (
          <Load of={details}>{() => null}</Load>
        ) : (
          <div>
            <button type="button" class="button" onClick={() => setDataRequested(true)}>
              Show the large message
            </button>
          </div>
        ))}
    </Card>
  );
}

/** What the sender of an operator's text does, by the type of the built-in contract. */
const TEXT_VERBS: ReadonlyMap<string, string> = new Map([
  ['operator.intent.ask.v1', 'asks'],
  ['operator.intent.delegate.v1', 'has a task for'],
  [BROADCAST, 'tells'],
]);

/**
 * A request to a member that is a person. A large one comes without its `data`, and can be answered
 * once that is shown.
 */
function RequestCard({ item, since }: Props<Schema<'MemberQuestion'>>): View {
  const { fleet, member, id, type, user, until } = item;
  const [isDataRequested, setDataRequested] = useState(false);
  const details = useData(
    isDataRequested
      ? endpoint('/fleets/{fleet}/questions/{member}/{id}', { fleet, member, id })
      : null,
  );
  const { data } = details.data ?? item;
  const verb = TEXT_VERBS.get(type);
  const operatorText =
    verb === undefined
      ? undefined
      : (data as
          | { readonly text: string; readonly from: string; readonly before?: unknown }
          | undefined);
  const title =
    operatorText === undefined
      ? (item.title ?? `${member} is asked: ${type.split('.')[2]!.replaceAll(/[-_]/g, ' ')}`)
      : `${operatorText.from} ${verb} ${member}`;
  const about = (
    <>
      <span>
        for {fleet}/{member}
      </span>
      {user !== undefined && (
        <span>
          user <code>{escapeInvisible(user)}</code>
        </span>
      )}
      {until !== null && (
        <span>
          expires <Time at={until} />
        </span>
      )}
      {timelineLink(fleet, item.correlation)}
    </>
  );
  return (
    <Card label="Request" tone="review" title={escapeInvisible(title)} about={about} since={since}>
      {data !== undefined ? (
        <>
          {requestData(operatorText?.text ?? data)}
          {operatorText?.before !== undefined && (
            <ExactJson value={operatorText.before} label="The previous stage's answer" />
          )}
          <AnswerForm question={item} />
        </>
      ) : isDataRequested ? (
        <Load of={details}>{() => null}</Load>
      ) : (
        <div>
          <button type="button" class="button" onClick={() => setDataRequested(true)}>
            Show the large message
          </button>
        </div>
      )}
    </Card>
  );
}

/** Shows a text as it is, an object of simple values as a list, and anything else as JSON. */
function requestData(data: unknown): View {
  const exact = (value: unknown): View => (
    <span class="inbox-text">
      <Exact text={String(value)} />
    </span>
  );
  if (typeof data === 'string') return <p>{exact(data)}</p>;
  const entries =
    typeof data === 'object' && data !== null && !Array.isArray(data) ? Object.entries(data) : null;
  return entries?.every(([name, value]) => typeof value !== 'object' && /^\w+$/.test(name)) ===
    true ? (
    <Facts of={Object.fromEntries(entries.map(([name, value]) => [name, exact(value)]))} />
  ) : (
    <ExactJson value={data} label="Request" />
  );
}

/**
 * `audience` is the address of the receiver, and an empty `type` means that a timer failed.
 * `resumes` means that a retry continues at the failed step, so a restart from the beginning is
 * offered too. The result `noted` means that the retry waits for the host's next start.
 */
function DeadLetterCard({
  item,
  since,
}: Extract<Schema<'InboxItem'>, { kind: 'dead-letter' }>): View {
  const { host, key, fleet, type, audience, reason, detail, attempts, resumes, retryPending } =
    item;
  const address = path`/dead-letters/${host}/${key}`;
  const [isOpen, setOpen] = useState(false);
  const fullLetter = useData(isOpen ? endpoint('/dead-letters/{host}/{key}', { host, key }) : null);
  type FullLetter = NonNullable<typeof fullLetter.data>;
  const retried = ({ done }: { readonly done: string }): string =>
    done === 'noted'
      ? `It will be retried when ${fleet ?? displayName(host)} next starts.`
      : 'Resubmitted. If it fails again, it returns to the inbox.';
  const drop = {
    title: 'Drop this dead letter?',
    body: 'The message is deleted and cannot be retried. The ledger records that you dropped it.',
  };
  const retry = { address, done: retried, disabled: retryPending && 'A retry is already pending.' };
  const actions = [
    ...(resumes || item.needsFrom !== undefined ? [restartAction(retry)] : []),
    withShortcut(
      'x',
      <Action
        label="Drop…"
        role="operator"
        kind="danger"
        confirm={drop}
        run={() => post('/dead-letters/{host}/{key}/drop', { host, key })}
        done="Dropped"
      />,
    ),
    withShortcut(
      'r',
      retryAction({ ...retry, kind: 'primary', repeats: !resumes && audience.includes('/flow/') }),
    ),
  ];
  const title =
    type === ''
      ? `A timer of ${displayName(host)}`
      : `${type} for ${fleet === null ? audience : `${fleet}/${agentName(audience.split('/').at(-1)!)}`}`;
  const about = (
    <>
      <span>
        {plural(attempts, 'attempt')}, {failureName({ reason, detail, type })}
        {retryPending && ', retry pending'}
      </span>
      {timelineLink(fleet, item.correlation)}
    </>
  );
  const attempt = (one: FullLetter['history'][number]): View => (
    <li>
      <Time at={one.at} /> <b>{` ${failureName({ ...one, type })} `}</b>
      <Clipped text={one.detail} chars={300} />
    </li>
  );
  const details = ({ history, data, error }: FullLetter): View => (
    <>
      {stackTrace(error as Thrown | undefined)}
      {data !== undefined && <Json value={data} label="Message" />}
      <ul>{history.map(attempt)}</ul>
    </>
  );
  return (
    <Card
      label="Dead letter"
      tone="bad"
      title={title}
      about={about}
      since={since}
      actions={actions}
    >
      <Code text={detail} label="Error" />
      <details onToggle={(event: Event) => setOpen((event.target as HTMLDetailsElement).open)}>
        <summary>Message and attempts</summary>
        {isOpen && <Load of={fullLetter}>{details}</Load>}
      </details>
    </Card>
  );
}

/**
 * Memories that contradict each other. Each of the `sides` is one statement, with a confidence from
 * 0 to 1000.
 */
function ConflictCard({
  item: { memory, id, scope, about, question, sides },
  since,
}: Props<Conflict>): View {
  const resolve = (
    verdict: { text: string } | { take: 'both' } | { side: number },
  ): Promise<unknown> =>
    post('/memory-conflicts/{memory}/{conflict}/resolve', { memory, conflict: id }, verdict);
  const resolveButton = (
    label: string,
    title: string,
    body: Content,
    run: (comment: string, fields: Record<string, string>) => Promise<unknown>,
  ): View => (
    <Action
      label={label}
      role="operator"
      confirm={{ title, body, draft: `conflict ${memory} ${id}` }}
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
    resolveButton('Correct…', 'Replace all sides?', correction, (_, { text = '' }) =>
      resolve({ text }),
    ),
    resolveButton(
      sides.length === 2 ? 'Keep both…' : 'Keep all…',
      'Keep every side?',
      'They stay as they are, and are no longer a conflict.',
      () => resolve({ take: 'both' }),
    ),
  ];
  const side = ({ author, text, confidence, at }: Conflict['sides'][number], i: number): View => {
    const sideText = (
      <p>
        <Clipped text={text} chars={600} />
      </p>
    );
    return (
      <div class="inbox-side">
        {sideText}
        <div class="row dim">
          <span>
            {author}, {Math.round(confidence / 10)} % confidence
          </span>
          <Time at={at} />
        </div>
        <div>
          {withShortcut(
            `${i + 1}`,
            resolveButton(`Keep side ${i + 1}…`, 'Keep only this side?', sideText, () =>
              resolve({ side: i }),
            ),
          )}
        </div>
      </div>
    );
  };
  return (
    <Card
      label="Memory conflict"
      tone="review"
      title={escapeInvisible(about)}
      about={
        <span>
          {nameHost(memory)}, scope {scope}
        </span>
      }
      since={since}
      actions={actions}
    >
      {question !== null && <p>{escapeInvisible(question)}</p>}
      <div class="columns">{sides.map(side)}</div>
    </Card>
  );
}

/** Identifies a task, which belongs either to a run or to a coding agent of a fleet. */
function nameTask({ fleet, agent, run, task }: Schema<'Question' | 'HeldChange'>): TaskName {
  return fleet === undefined ? { run, task } : { fleet, agent, task };
}

/** A fleet continues its own runs. */
function resumeButton({ fleet, run }: Schema<'Question' | 'HeldChange'>): Content {
  return fleet === undefined && withShortcut('r', <ResumeStoppedRun run={run} />);
}

function QuestionCard({ item, since }: Props<Schema<'Question'>>): View {
  const { fleet, run, title, agent, question } = item;
  const [sent, setSent] = useState<string | undefined>(undefined);
  const about = (
    <span>
      {agent} asks in {fleet ?? `run ${run}`}
    </span>
  );
  const open = (
    <a class="button" href={taskHref(nameTask(item))}>
      Open the task
    </a>
  );
  return (
    <Card
      label="Question"
      tone="review"
      title={escapeInvisible(title)}
      about={about}
      since={since}
      actions={[resumeButton(item), open]}
    >
      <Markdown text={question} />
      {sent !== undefined && <SentNotice fleet={fleet!} id={sent} />}
      <ReplyForm
        task={nameTask(item)}
        label="Your answer"
        onSent={(_, message) => setSent(message)}
      />
    </Card>
  );
}

/**
 * A held change is approved on its task's page and not here, because an approval applies to the
 * diff that was shown.
 */
function ChangeCard({ item, since }: Props<Schema<'HeldChange'>>): View {
  const { fleet, run, title, agent, filesTotal, reasons } = item;
  const review = withShortcut(
    'a',
    <a class="button primary" href={taskHref(nameTask(item))}>
      Review the diff
    </a>,
  );
  const about = (
    <span>
      {plural(filesTotal, 'file')} changed by {agent} in {fleet ?? `run ${run}`}
    </span>
  );
  return (
    <Card
      label="Held change"
      tone="review"
      title={escapeInvisible(title)}
      about={about}
      since={since}
      actions={[resumeButton(item), review]}
    >
      <ReviewReasons reasons={reasons} />
      <div class="said">
        {labelBadge(item)}
        {uncheckedList(item.unchecked)}
      </div>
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
      actions={withShortcut('r', <Resume halt={item} />)}
    >
      {reason !== '' && <p>{escapeInvisible(reason)}</p>}
      {confirmed.length > 0 && <p>Lifting it is confirmed by {confirmed.join(', ')}.</p>}
    </Card>
  );
}

/** The severity `page` is the urgent one. */
function AlertCard({
  item: { subject, severity, detail, advice, runbook },
}: Props<Schema<'Alert'>>): View {
  const about = (
    <>
      {runbook !== null && (
        <span>
          Runbook: <code>{runbook}</code>
        </span>
      )}
    </>
  );
  return (
    <Card
      label="Alert"
      tone={severity === 'page' ? 'bad' : 'busy'}
      title={escapeInvisible(`${nameHost(subject)}: ${withDisplayNames(detail)}`)}
      about={about}
    >
      {advice !== '' &&
        (runbook === null ? <p>Next: {withDisplayNames(advice)}</p> : <Markdown text={advice} />)}
    </Card>
  );
}

/** Reports a source of inbox items that could not be read. */
function UnreadableCard({ item }: Props<{ readonly detail: string }>): View {
  return (
    <Card label="Unreadable" tone="bad" title="The inbox may be incomplete">
      <p>{escapeInvisible(withDisplayNames(item.detail))}</p>
    </Card>
  );
}
