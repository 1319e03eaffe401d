/**
 * The components for replying to a task's agent: the conversation, line comments, and the form that
 * sends them as one reply. Until it is sent, the reply is a `ReplyDraft`, which the browser stores.
 * An *anchor* identifies the line of a comment.
 */
import { useLayoutEffect } from 'preact/hooks';
import { Exact } from '../../components/exact.tsx';
import { useStore } from '../../store.ts';
import {
  Badge,
  Clipped,
  type Content,
  IS_REPORT,
  endpoint,
  Failure,
  link,
  Markdown,
  navigate,
  Notice,
  path,
  post,
  Time,
  toast,
  useAction,
  useData,
  useRef,
  useMissingRoleReason,
  type View,
  escapeInvisible,
} from '../../ui.ts';
import { StoredImages } from './attached-images.tsx';
import { ImagePicker } from './image-picker.tsx';
import { commentAnchor, type DraftComment, type ReplyDraft, replyDraft } from './review-drafts.ts';
import { useHaltReason } from '../runs/runs-halted.tsx';
import { type TaskName, taskHref } from '../runs/runs-labels.tsx';
import './review.css';

/** How often `SentNotice` polls for the result of a message. */
const RESULT_POLL_MS = 2000;

/**
 * Called after a reply was sent. For the task of a fleet, `message` is the id of the fleet message
 * that carries the reply.
 */
export type OnSent = (task: TaskName, message?: string) => void;

/** Navigates to the page on which the agent's next change will appear. */
export const goToTaskDiff: OnSent = (task, sent) => navigate(taskHref(task, { tab: 'diff', sent }));

interface ConversationProps {
  readonly task: TaskName;
  /** What the agent was asked to do. */
  readonly instructions: string;
  /** The names of the task's own images. */
  readonly images?: readonly string[];
  readonly messages: readonly {
    readonly by: string;
    readonly text: string;
    readonly at?: string;
    readonly images?: readonly string[];
  }[];
  /** Whether the agent waits for an answer. */
  readonly isAsked: boolean;
  readonly mayReply: boolean;
  /** What follows the messages, such as the reason for a hold. */
  readonly children?: Content;
}

/** The messages between the agent and people, above the reply box. It starts at its end. */
export function Conversation({
  task,
  instructions,
  images,
  messages,
  isAsked,
  mayReply,
  children,
}: ConversationProps): View {
  const showImages = (names: readonly string[] = []): Content =>
    'run' in task && <StoredImages run={task.run} names={names} />;
  return (
    <section class="panel conversation" aria-label="Conversation">
      <div class="conversation-log" role="group" aria-label="Messages" tabindex={0}>
        <div class="stack">
          <div class="review-message">
            <b>Task</b>
            <span class="runs-text">
              <Clipped text={instructions} chars={600} />
            </span>
            {showImages(images)}
          </div>
          {messages
            .filter(({ text }) => text !== '')
            .map(({ by, text, at, images: attached }) => (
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
                {showImages(attached)}
              </div>
            ))}
          {children}
        </div>
      </div>
      {mayReply && !IS_REPORT && (
        <ReplyForm
          task={task}
          label={isAsked ? 'Your answer' : 'Reply to the agent'}
          onSent={goToTaskDiff}
        />
      )}
    </section>
  );
}

export function ReplyForm(props: {
  readonly task: TaskName;
  readonly label: string;
  readonly onSent: OnSent;
}): View {
  const { task, label, onSent } = props;
  const draft = replyDraft(task);
  const { text, comments, images } = useStore(draft);
  // A fleet keeps a reply until its halt is lifted.
  const haltReason = useHaltReason('run' in task ? task.run : null);
  const refusal = useMissingRoleReason('operator') || haltReason || '';
  const isTextOptional = comments.length + images.length > 0;
  const { isPending, problem, start } = useAction();
  const submit = (event: Event): void => {
    event.preventDefault();
    if (refusal === '') void start(() => send(task, draft, onSent));
    else toast(refusal, 'idle');
  };
  return (
    <form
      class="review-reply"
      onSubmit={submit}
      onKeyDown={(event) =>
        event.key === 'Enter' &&
        (event.ctrlKey || event.metaKey) &&
        event.currentTarget.requestSubmit()
      }
    >
      <label class="field">
        {label}
        {isTextOptional && ' (optional)'}
        <textarea
          rows={3}
          value={text}
          required={!isTextOptional}
          onInput={(event) => draft.edit({ text: event.currentTarget.value })}
        />
      </label>
      {comments.length > 0 && (
        <ul class="review-drafts" aria-label="Line comments" tabindex={0}>
          {comments.map((comment) => (
            <li key={commentAnchor(comment)} class="row">
              <span>
                <span class="dim">{commentPlace(comment)}:</span> <Exact text={comment.text} />
              </span>
              <button
                type="button"
                class="more"
                onClick={() => draft.write(commentAnchor(comment), null)}
              >
                Delete
              </button>
            </li>
          ))}
        </ul>
      )}
      {problem !== null && <Failure problem={problem} />}
      <div class="row end">
        {'run' in task && (
          <ImagePicker images={images} onChange={(change) => draft.editImages(change)} />
        )}
        <button
          type="submit"
          class="button primary"
          title={refusal || 'Ctrl+Enter'}
          aria-disabled={refusal !== ''}
          aria-busy={isPending}
        >
          Send
        </button>
      </div>
    </form>
  );
}

/**
 * Posts the draft to the task's run or fleet, and then removes the sent text and comments from the
 * draft.
 */
async function send(task: TaskName, draft: ReplyDraft, onSent: OnSent): Promise<void> {
  await draft.settled;
  const sent = draft.value;
  const comments = sent.comments
    .filter(({ text }) => text.trim() !== '')
    .map(({ change: _change, ...comment }) => comment);
  const body = { id: sent.id, text: sent.text.trim() === '' ? undefined : sent.text, comments };
  if (body.text === undefined && comments.length + sent.images.length === 0) {
    throw new Error('Write a message or a comment first.');
  }
  let message: string | undefined;
  if ('run' in task) {
    await post('/runs/{run}/tasks/{task}/reply', task, { ...body, images: [...sent.images] });
  } else {
    message = (await post('/fleets/{fleet}/coding-agents/{agent}/tasks/{task}/reply', task, body))
      .id;
  }
  await draft.clear(sent);
  toast(
    <>
      Sent to <a href={taskHref(task, { sent: message })}>{escapeInvisible(task.task)}</a>
    </>,
  );
  onSent(task, message);
}

function commentPlace({ path: file, side, line }: DraftComment): string {
  return `${escapeInvisible(file)}, ${side === 'before' ? 'removed line' : 'line'} ${line}`;
}

/** The text box for one line comment. */
export function CommentEditor({
  draft,
  anchor,
}: {
  readonly draft: ReplyDraft;
  readonly anchor: string;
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
  const place = commentPlace(comment);
  return (
    <div class="review-comment">
      <div class="row">
        <Badge tone="busy">Draft</Badge>
        <span class="dim">{place}</span>
        <button type="button" class="more" onClick={() => draft.write(anchor, null)}>
          Delete
        </button>
      </div>
      <textarea
        ref={input}
        rows={2}
        aria-label={`Your comment on ${place}`}
        placeholder="What should the agent change?"
        value={comment.text}
        onInput={(event) => draft.write(anchor, event.currentTarget.value)}
      />
    </div>
  );
}

/**
 * Shows the progress of a reply or an approval that was sent to a fleet, where a budget, a policy
 * or a halt can delay it.
 */
export function SentNotice({
  fleet,
  id,
}: {
  readonly fleet: string;
  readonly id: string;
}): View | null {
  const { data, problem } = useData(
    endpoint('/fleets/{fleet}/messages/{id}/result', { fleet, id }),
    RESULT_POLL_MS,
  );
  if (data?.state === 'completed') return null;
  const failure = data?.error?.message ?? problem?.detail;
  return (
    <Notice tone={failure === undefined ? 'busy' : 'bad'}>
      {failure === undefined
        ? 'The fleet has your message, and has not finished it yet.'
        : escapeInvisible(failure)}{' '}
      <a class="button" href={link(path`/fleets/${fleet}/messages/${id}`)}>
        Show its timeline
      </a>
    </Notice>
  );
}
