/**
 * The rules for the conversation between a task's agent and people: questions, replies and manual
 * edits. The run's actor decides by these rules, and commands use them to explain why a reply is
 * rejected.
 *
 * Besides text, a reply may carry an `edit`, which is a person's manual changes to the task's
 * files, or a `merge`, which asks the agent to merge another commit.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { TASKS_MAX } from '../../tasks/core/found-tasks.ts';
import { textWithImages } from '../../verdict/core/task-content.ts';
import { mergeText } from '../../delivery/core/merges.ts';
import { isQuestion } from '../../contracts/questions.ts';
import { withRunningLanes } from '../../core/lanes.ts';
import { ATTEMPTS_MAX } from '../../core/record-size.ts';
import { isBusy, isContender } from '../../core/records.ts';
import { isAmended } from './revisions.ts';
import { taskRivals } from './rivals.ts';

/**
 * The maximum total length of the message texts in a task record. The agent's prompt includes all
 * texts that are kept.
 */
const KEPT_CHARS_MAX = 32_000;
const UNREAD_CHARS_MAX = 24_000;
const MESSAGES_MAX = 300;
const MERGES_MAX = 50;
/** With the run's own images, this is as many files as an agent gets. */
const REPLY_IMAGES_MAX = 40;
const MAY_LEAVE_CLAIMS =
  'If a reply needs a file that the task does not list, change it too. A person then reviews the change.';

/**
 * Returns the task that receives a message addressed to `id`. That is the newest follow-up, or the
 * task itself if it has none. A follow-up's `follows` names the original task.
 */
export function currentTask<T extends work.TaskRecord>(
  tasks: readonly T[],
  id: string,
): T | undefined {
  const first = tasks.find(({ spec }) => spec.id === id)?.follows ?? id;
  return tasks.findLast(({ spec, follows }) => (follows ?? spec.id) === first);
}

export function hasReply({ messages = [] }: work.TaskRecord, id: string): boolean {
  return messages.some((message) => message.id === id);
}

/**
 * Returns why the task cannot accept this reply, or null if it can. `taskCount` is the number of
 * tasks in the run.
 */
export function replyRejectionReason(
  { spec: { agents, run } }: work.RunRecord,
  taskCount: number,
  task: work.TaskRecord,
  { text, edit, merge, images = [] }: Pick<work.Reply, 'text' | 'edit' | 'merge' | 'images'>,
): string | null {
  const { spec, state, attempts, cancelledBy, messages = [] } = task;
  const name = `task ${spec.id}`;
  if (cancelledBy !== undefined) return `${name} was cancelled by ${cancelledBy}`;
  if (spec.judge.length > 0 || taskRivals(agents, spec).length > 0) {
    return `${name} belongs to a goal or to competing agents, so it has no conversation`;
  }
  // An agent with `only` set is limited to that goal's tasks, so it cannot act on a reply.
  if (!agents.some(({ only }) => only === null)) return `run ${run} was started without an agent`;

  if (attempts.length >= ATTEMPTS_MAX || messages.length >= MESSAGES_MAX) {
    return `${name} has reached the limit of ${ATTEMPTS_MAX} attempts or ${MESSAGES_MAX} messages`;
  }
  if ((state === READY || state === 'landing') && taskCount >= TASKS_MAX) {
    return `run ${run} has ${TASKS_MAX} tasks, the limit for one run`;
  }
  if (merge !== undefined && (task.merges?.length ?? 0) >= MERGES_MAX) {
    return `${name} is not finished, and ${MERGES_MAX} merges wait for it, which is the limit`;
  }
  if (totalChars(unreadReplies(task)) + text.length > UNREAD_CHARS_MAX) {
    return `${name} would have more than ${UNREAD_CHARS_MAX} characters of replies that its agent has not read`;
  }
  const storedImages = messages.flatMap((message) => message.images ?? []);
  if (storedImages.length + images.length > REPLY_IMAGES_MAX) {
    return `the replies to ${name} would have more than ${REPLY_IMAGES_MAX} images`;
  }

  // Edits are refused while the task is in progress. They are also refused if the task has moved on
  // since they were made, which shows in `step`, its count of activities.
  const isInProgress =
    withRunningLanes(task).some(isBusy) ||
    state === 'landing' ||
    (task.edit != null && state !== 'open') ||
    task.workspace !== null;
  if (edit !== undefined && (isInProgress || edit.step !== task.step)) {
    return `${name} is being worked on, so it cannot take edits now`;
  }
  return null;
}

/**
 * Returns the replies that no attempt has received yet. A message gets an attempt number when an
 * attempt receives it.
 */
export function unreadReplies({ messages = [] }: work.TaskRecord): readonly work.TaskMessage[] {
  return messages.filter(
    ({ fence: attemptNumber, text }) => attemptNumber === undefined && text !== '',
  );
}

/** Whether a person's reply or edits are waiting for the next attempt. */
export function hasPendingInput(task: work.TaskRecord): boolean {
  return task.edit != null || unreadReplies(task).length > 0;
}

/**
 * Appends a message, and empties the texts of the oldest ones so that the rest fit in
 * `KEPT_CHARS_MAX`.
 */
export function withMessage<T extends work.TaskRecord>(task: T, message: work.TaskMessage): T {
  let charsLeft = KEPT_CHARS_MAX;
  const newestFirst = [message, ...(task.messages ?? []).toReversed()];
  const kept = newestFirst.map((candidate) => {
    charsLeft -= candidate.text.length;
    return charsLeft >= 0 ? candidate : { ...candidate, text: '' };
  });
  return { ...task, messages: kept.toReversed() };
}

/**
 * Marks all unread replies as received by the current attempt. A message that already has an
 * attempt number keeps it.
 */
export function withRepliesRead<T extends work.TaskRecord>(task: T): T {
  if (task.messages === undefined) return task;
  return {
    ...task,
    hasNewReply: false,
    messages: task.messages.map((message) => ({ fence: task.attempts.at(-1)!.fence, ...message })),
  };
}

/**
 * Whether the task would wait for a reply to a question of its current attempt. It would not if
 * questions are turned off, if no person requested it (`given` is false), if its changes are ranked
 * automatically, or if the attempt writes a reproduction.
 */
export function mayAsk(
  { spec: { questions, agents } }: work.RunRecord,
  { spec, attempts }: work.TaskRecord,
): boolean {
  if (questions === false || !spec.given) return false;
  const isRankedAutomatically = spec.judge.length > 0 || taskRivals(agents, spec).length > 0;
  if (isRankedAutomatically) return false;

  // If an earlier change passes the checks, the question need not stop the task. A person sees it
  // if that change is held.
  return attempts.at(-1)?.role === undefined && !attempts.some(isContender);
}

/**
 * Whether the task should wait for a reply. It does if its last attempt made no new edits, and the
 * agent's final message (`said`) either asks a question or answers a person. `taken` is the diff
 * collected from the agent's workspace. A task never waits if the attempt failed, or was a person's
 * own edit.
 */
export function awaitsReply(
  run: work.RunRecord,
  task: work.TaskRecord,
  taken: work.TakeResult,
): boolean {
  const { said = '', failure, editedBy } = task.attempts.at(-1)!;
  if (!mayAsk(run, task) || failure !== '' || editedBy !== undefined || said.trim() === '') {
    return false;
  }

  // Interrupted attempts count as part of the one that continues them, with their edits and the
  // replies that they received.
  const beforeIndex = task.attempts
    .slice(0, -1)
    .findLastIndex(({ outcome }) => outcome !== 'interrupted');
  const before = task.attempts[beforeIndex];
  const attemptNumbers = new Set<number | undefined>(
    task.attempts.slice(beforeIndex + 1).map(({ fence: attemptNumber }) => attemptNumber),
  );

  // In a merge, resolving every conflict in favour of the other commit changes no files. That still
  // counts as work. A merge therefore waits only if no file changed and the agent asks a question.
  if (task.merge !== undefined && taken.violations.length === 0) {
    return taken.filesTotal === 0 && isQuestion(said);
  }
  // A diff that equals the previous attempt's contains no new edits.
  if (taken.filesTotal > 0) {
    return taken.patch?.sha256 === before?.patch?.sha256 && isQuestion(said);
  }
  if (isQuestion(said)) return true;
  return (task.messages ?? []).some(
    ({ from, fence: attemptNumber }) => from === 'person' && attemptNumbers.has(attemptNumber),
  );
}

/**
 * Returns the part of the agent's prompt that describes the conversation and any pending merge, or
 * null if there is neither.
 */
export function conversationText(task: work.TaskRecord): string | null {
  const { messages = [], follows } = task;
  const mergeInstructions = mergeText(task);
  const withText = messages.filter(({ text }) => text !== '');
  if (!withText.some(({ from }) => from === 'person')) return mergeInstructions;

  let introduction = '';
  if (mergeInstructions !== null) {
    introduction = `${mergeInstructions}\n\n`;
  } else if (follows !== undefined) {
    introduction = 'A change for this task is committed, and is in your files. ';
  }

  const parts = [
    `${introduction}The conversation about this task follows, oldest first. Act on the latest replies; where they differ from the task, they apply.`,
  ];
  if (task.spec.claims.length > 0 && isAmended(task)) parts.push(MAY_LEAVE_CLAIMS);
  for (const message of withText) {
    const label = message.from === 'agent' ? 'The agent asked or answered' : `${message.by} wrote`;
    parts.push(`${label}:\n${textWithImages(message)}`);
  }
  return parts.join('\n\n');
}

function totalChars(messages: readonly work.TaskMessage[]): number {
  return messages.reduce((sum, { text }) => sum + text.length, 0);
}
