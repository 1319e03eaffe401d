/**
 * The components for replying to a task's agent: the conversation, line comments, and the form that sends them as one reply.
 * Until it is sent, the reply is a `Draft`, which the browser stores. An *anchor* identifies the line of a comment.
 */
import { useLayoutEffect } from 'preact/hooks';
import { Dialog } from '../components/dialog.tsx';
import { Exact } from '../components/exact.tsx';
import { useStore } from '../store.ts';
import {
  Badge,
  type Content,
  endpoint,
  Failure,
  link,
  Markdown,
  navigate,
  Notice,
  Panel,
  path,
  plural,
  post,
  Time,
  toast,
  useAction,
  useData,
  useRef,
  useMissingRoleReason,
  useState,
  type View,
  escapeInvisible,
} from '../ui.ts';
import { commentAnchor, type Draft, useDraft } from './review-drafts.ts';
import { type TaskName, taskHref } from './runs-labels.tsx';
import './review.css';

/** How often `SentNotice` polls for the result of a message. */
const RESULT_POLL_MS = 2000;

/**
 * Called after a reply was sent. `task` is the task in which the agent continues, which may be a new follow-up task. For the task
 * of a fleet, `message` is the id of the fleet message that carries the reply.
 */
export type OnSent = (task: TaskName, message?: string) => void;

/** Navigates to the page on which the agent's next change will appear. */
export const goToTaskDiff: OnSent = (task, sent) => navigate(taskHref(task, { tab: 'diff', sent }));

/** The messages between the agent and people. If `isAsked`, the agent waits for an answer, and a reply form follows. */
export function Conversation(props: {
  readonly task: TaskName;
  readonly messages: readonly { readonly by: string; readonly text: string; readonly at?: string }[];
  readonly isAsked: boolean;
}): View | null {
  const nonEmptyMessages = props.messages.filter(({ text }) => text !== '');
  if (nonEmptyMessages.length === 0 && !props.isAsked) return null;
  return (
    <Panel title="Conversation">
      {nonEmptyMessages.map(({ by, text, at }) => (
        <div class="review-message">
          <div class="row">
            <b>{escapeInvisible(by)}</b>
            {at !== undefined && (
              <span class="dim">
                <Time at={at} />
              </span>
            )}
          </div>
          <Markdown text={text} />
        </div>
      ))}
      {props.isAsked && <ReplyForm task={props.task} label="Your answer" onSent={goToTaskDiff} />}
    </Panel>
  );
}

/** The button that opens the reply dialog. With `forComments`, it is shown only while the draft has line comments. */
export function ReplyButton({ task, forComments }: { readonly task: TaskName; readonly forComments?: true }): View {
  const count = useStore(useDraft(task)).comments.filter(({ text }) => text.trim() !== '').length;
  const [isOpen, setOpen] = useState(false);
  const close = (): void => setOpen(false);
  return (
    <>
      {(forComments !== true || count > 0) && (
        <button type="button" class={`button ${forComments ? 'primary' : ''}`} onClick={() => setOpen(true)}>
          {forComments ? `Send ${plural(count, 'comment')}…` : 'Reply…'}
        </button>
      )}
      {isOpen && (
        <Dialog title={`Reply to ${escapeInvisible(task.task)}`} onClose={close}>
          <p>
            The agent continues from its change, within the limits of its {'run' in task ? 'run' : 'fleet'}. A held change is
            withdrawn.
          </p>
          <ReplyForm task={task} label="Message" onSent={(...sent) => (close(), goToTaskDiff(...sent))}>
            <button type="button" class="button" onClick={close}>
              Close
            </button>
          </ReplyForm>
        </Dialog>
      )}
    </>
  );
}

export function ReplyForm(props: {
  readonly task: TaskName;
  readonly label: string;
  readonly onSent: OnSent;
  readonly children?: Content;
}): View {
  const { task, label, onSent, children } = props;
  const draft = useDraft(task);
  const { text, comments } = useStore(draft);
  const missingRoleReason = useMissingRoleReason('operator');
  const { isPending, problem, start } = useAction();
  const submit = (event: Event): void => {
    event.preventDefault();
    if (missingRoleReason === '') void start(() => send(task, draft, onSent));
    else toast(missingRoleReason, 'idle');
  };
  return (
    <form
      class="review-reply"
      onSubmit={submit}
      onKeyDown={(event) => event.key === 'Enter' && (event.ctrlKey || event.metaKey) && event.currentTarget.requestSubmit()}
    >
      <label class="field">
        {label}
        {comments.length > 0 && ' (optional)'}
        <textarea
          rows={3}
          value={text}
          required={comments.length === 0}
          onInput={(event) => draft.edit({ text: event.currentTarget.value })}
        />
      </label>
      {comments.map(commentAnchor).map((anchor) => (
        <CommentEditor key={anchor} draft={draft} anchor={anchor} withQuote />
      ))}
      {problem !== null && <Failure problem={problem} />}
      <div class="row end">
        {children}
        <button
          type="submit"
          class="button primary"
          title={missingRoleReason || 'Ctrl+Enter'}
          aria-disabled={missingRoleReason !== ''}
          aria-busy={isPending}
        >
          Send
        </button>
      </div>
    </form>
  );
}

/** Posts the draft to the task's run or fleet, and then removes the sent text and comments from the draft. */
async function send(task: TaskName, draft: Draft, onSent: OnSent): Promise<void> {
  const sent = draft.value;
  const comments = sent.comments.filter(({ text }) => text.trim() !== '').map(({ change: _change, ...comment }) => comment);
  const body = { id: sent.id, text: sent.text.trim() === '' ? undefined : sent.text, comments };
  if (body.text === undefined && comments.length === 0) throw new Error('Write a message or a comment first.');
  const [next, message]: Parameters<OnSent> =
    'run' in task
      ? [{ ...task, task: (await post('/runs/{run}/tasks/{task}/reply', task, body)).task.id }]
      : [task, (await post('/fleets/{fleet}/coding-agents/{agent}/tasks/{task}/reply', task, body)).id];
  draft.clear(sent);
  toast(
    <>
      Sent to <a href={taskHref(next, { sent: message })}>{escapeInvisible(next.task)}</a>
    </>,
  );
  onSent(next, message);
}

/** The text box for one line comment. With `withQuote`, it also shows the line that the comment is about. */
export function CommentEditor({
  draft,
  anchor,
  withQuote,
}: {
  readonly draft: Draft;
  readonly anchor: string;
  readonly withQuote?: true;
}): View | null {
  const comment = useStore(draft).comments.find((one) => commentAnchor(one) === anchor);
  const input = useRef<HTMLTextAreaElement>(null);
  // Take the focus once, if the user has just opened this comment.
  useLayoutEffect(() => {
    if (draft.opened !== anchor) return;
    draft.opened = '';
    input.current?.focus();
  });
  if (comment === undefined) return null;
  const { side, line, quote, text } = comment;
  const place = `${escapeInvisible(comment.path)}, ${side === 'before' ? 'removed line' : 'line'} ${line}`;
  return (
    <div class="review-comment">
      <div class="row">
        <Badge tone="busy">Draft</Badge>
        <span class="dim">{place}</span>
        <button type="button" class="more" onClick={() => draft.write(anchor, null)}>
          Delete
        </button>
      </div>
      {withQuote && (
        <code>
          <Exact text={quote} />
        </code>
      )}
      <textarea
        ref={input}
        rows={2}
        aria-label={`Your comment on ${place}`}
        placeholder="What should the agent change?"
        value={text}
        onInput={(event) => draft.write(anchor, event.currentTarget.value)}
      />
    </div>
  );
}

/** Shows the progress of a reply or an approval that was sent to a fleet, where a budget, a policy or a halt can delay it. */
export function SentNotice({ fleet, id }: { readonly fleet: string; readonly id: string }): View | null {
  const { data, problem } = useData(endpoint('/fleets/{fleet}/messages/{id}/result', { fleet, id }), RESULT_POLL_MS);
  if (data?.state === 'completed') return null;
  const failure = data?.error?.message ?? problem?.detail;
  return (
    <Notice tone={failure === undefined ? 'busy' : 'bad'}>
      {failure === undefined ? 'The fleet has your message, and has not finished it yet.' : escapeInvisible(failure)}{' '}
      <a class="button" href={link(path`/fleets/${fleet}/messages/${id}`)}>
        Show its timeline
      </a>
    </Notice>
  );
}
