/** The form with which an operator broadcasts to, asks or delegates to the members of a fleet. */
import { type FormDraft, openFormDraft, useDraftedForm } from '../../form-drafts.ts';
import { refreshAll } from '../../sources.ts';
import { Store, useStore } from '../../store.ts';
import {
  type Content,
  Failure,
  link,
  Notice,
  Panel,
  post,
  type Problem,
  Tabs,
  toast,
  toProblem,
  useMissingRoleReason,
  useQuery,
  useSession,
  type View,
} from '../../ui.ts';
import { askResult, broadcastResult, delegateResult } from './mesh-results.tsx';

const VERBS = {
  ask: { label: 'Ask', field: 'Question' },
  broadcast: { label: 'Broadcast', field: 'Message' },
  delegate: { label: 'Delegate', field: 'Task' },
} as const;
type Verb = keyof typeof VERBS;

const TIME_LIMITS = {
  '1 minute': 60_000,
  '15 minutes': 900_000,
  '1 hour': 3_600_000,
  '1 day': 86_400_000,
};

/** What an operator reads first when nothing was sent, by the code of the error. */
const REFUSALS: ReadonlyMap<string, string> = new Map([
  ['denied', 'Not sent: a policy or a halt stops every selected member.'],
  ['over-budget', 'Not sent: the budget is exhausted.'],
  ['degraded', 'Not sent: the mesh is degraded.'],
  ['no-members', 'Not sent: no member can take it.'],
]);

type Fields = Readonly<Partial<Record<'text' | 'to' | 'timeout' | 'sample' | 'quorum', string>>>;

interface Request {
  readonly fields: Fields;
  /** The idempotency key of a task. */
  readonly key: string;
  /** Present until the request has ended. */
  readonly pending?: AbortController;
  readonly result?: Content;
  readonly problem?: Problem;
}

/**
 * The last request of each person, fleet and verb. It outlives the view, because a person may
 * answer it in the inbox meanwhile.
 */
const requests = new Store<ReadonlyMap<string, Request>>(new Map());

export function SendText({ fleet }: { readonly fleet: string }): View {
  const chosen = useQuery()['verb'];
  const verb = chosen === 'broadcast' || chosen === 'delegate' ? chosen : 'ask';
  const slot = JSON.stringify([useSession().person.name, fleet, verb]);
  const last = useStore(requests).get(slot);
  const draft = openFormDraft(`${verb} ${fleet}`);
  const form = useDraftedForm(draft);
  const refusal = useMissingRoleReason('operator');
  const submit = (event: Event): void => {
    event.preventDefault();
    const fields = Object.fromEntries(new FormData(event.target as HTMLFormElement)) as Fields;
    if (refusal !== '') toast(refusal, 'idle');
    else void run(slot, fleet, verb, fields, draft);
  };
  const { label, field } = VERBS[verb];
  const { fields = {}, pending, problem, result } = last ?? {};
  const numberInput = (name: 'sample' | 'quorum', title: string, max?: number): View => (
    <label class="field">
      {title}
      <input
        name={name}
        type="number"
        min={1}
        max={max}
        placeholder="100"
        defaultValue={fields[name]}
      />
    </label>
  );
  return (
    <Panel title="Send to members">
      <Tabs
        label="Verbs"
        param="verb"
        current={verb}
        tabs={Object.entries(VERBS).map(([id, one]) => ({ id, label: one.label }))}
      />
      <form key={slot} ref={form} class="stack send" onSubmit={submit}>
        <label class="field">
          {field}
          <textarea name="text" rows={2} required defaultValue={fields.text} />
        </label>
        <div class="send-options">
          <label class="field">
            To (optional)
            <input name="to" placeholder="Names or sectors" defaultValue={fields.to} />
          </label>
          {verb === 'ask' && numberInput('sample', 'Members to ask')}
          {verb === 'ask' && numberInput('quorum', 'Enough answers, in %', 100)}
          <label class="field">
            Time limit
            <select name="timeout">
              <option value="">Default</option>
              {Object.entries(TIME_LIMITS).map(([text, ms]) => (
                <option value={ms} selected={String(ms) === fields.timeout || undefined}>
                  {text}
                </option>
              ))}
            </select>
          </label>
          <button
            type="submit"
            class="button primary"
            aria-disabled={refusal !== ''}
            aria-busy={pending !== undefined}
          >
            {label}
          </button>
        </div>
        {refusal !== '' && <p class="dim">{refusal}</p>}
      </form>
      <div class="stack send-result" aria-live="polite">
        {pending !== undefined && (
          <Notice tone="busy">
            <span>
              Waiting for the members. A person answers in the{' '}
              <a href={link('/inbox', { kind: 'request' })}>inbox</a>.
            </span>
            {verb === 'ask' && (
              <button type="button" class="button" onClick={() => pending.abort()}>
                Withdraw
              </button>
            )}
          </Notice>
        )}
        {problem !== undefined && <Failure problem={explain(problem, verb)} />}
        {result}
      </div>
    </Panel>
  );
}

function explain(problem: Problem, verb: Verb): Problem {
  const headline = REFUSALS.get(problem.code);
  if (headline !== undefined) {
    return { ...problem, detail: headline, details: [problem.detail, ...(problem.details ?? [])] };
  }
  return verb === 'delegate' && problem.status === 0
    ? {
        ...problem,
        next: 'The task may be running. Send it again unchanged to get its result: it runs only once.',
      }
    : problem;
}

async function run(
  slot: string,
  fleet: string,
  verb: Verb,
  fields: Fields,
  draft: FormDraft,
): Promise<void> {
  const last = requests.value.get(slot);
  if (last?.pending !== undefined) return;
  // A task whose request failed may be running, so repeating it keeps its key.
  const isRepeat =
    last?.problem !== undefined && last.fields.text === fields.text && last.fields.to === fields.to;
  const request = {
    fields,
    key: isRepeat ? last.key : crypto.getRandomValues(new Uint32Array(4)).join('-'),
  };
  const show = (state: Partial<Request>): void =>
    requests.set(new Map(requests.value).set(slot, { ...request, ...state }));
  const pending = new AbortController();
  show({ pending });
  try {
    show({ result: await send(fleet, verb, request, pending.signal) });
    // An answer can take long, and the next text may have been written meanwhile.
    if (draft.value.fields['text'] === fields.text) await draft.clear();
  } catch (error) {
    show(
      pending.signal.aborted
        ? { result: <Notice>The question was withdrawn.</Notice> }
        : { problem: toProblem(error) },
    );
  }
  refreshAll();
}

async function send(
  fleet: string,
  verb: Verb,
  { fields, key }: Request,
  signal: AbortSignal,
): Promise<Content> {
  const { text = '', to = '', timeout = '', sample = '', quorum = '' } = fields;
  const members = to.split(/[\s,]+/).filter(Boolean);
  const body = {
    text,
    ...(members.length > 0 && { members }),
    ...(timeout !== '' && { timeoutMs: Number(timeout) }),
  };
  if (verb === 'broadcast') {
    return broadcastResult(await post('/fleets/{fleet}/mesh/broadcast', { fleet }, body));
  }
  if (verb === 'delegate') {
    return delegateResult(
      await post('/fleets/{fleet}/mesh/delegate', { fleet }, body, { 'idempotency-key': key }),
    );
  }
  const limits = {
    ...(sample !== '' && { sample: Number(sample) }),
    ...(quorum !== '' && { quorum: Number(quorum) / 100 }),
  };
  return askResult(
    await post('/fleets/{fleet}/mesh/ask', { fleet }, { ...body, ...limits }, {}, signal),
  );
}
