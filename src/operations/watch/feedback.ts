/**
 * Decides what the coding agent is given in a round: the task, people's comments, CI failures or a
 * conflict.
 */
import { work } from '../../features/runs/contracts/index.ts';
import { isQuestion } from '../../features/runs/contracts/questions.ts';
import { type CodingVerdict, TEXT_CHARS_MAX } from '../coding/contract.ts';
import { ANSWER_IN_THREADS, editText, remarkText, threadContext } from './agent-text.ts';
import { BASE_RESULT_MS, blockingChecks, isFixedOnBase, unreportedFailures } from './ci-rules.ts';
import { needsPersonsRebase, type Open, updateKey } from './merge-rules.ts';
import { isGeneralComment, type Observation, type Remark } from './observation.ts';
import { type Action, type Rules, wait } from './rules.ts';
import {
  type Handled,
  isHandled,
  lastReply,
  type Listener,
  type TicketState,
} from './ticket-state.ts';
import { commentKey, listed, refusalComment } from './ticket-text.ts';

const TITLE_CHARS_MAX = 200;
const SEPARATOR = '\n\n';

interface Message {
  readonly text: string;
  readonly by: string;
  readonly cause: string;
  readonly handles: Handled;
  readonly remark?: Remark;
}

/**
 * Starts the task. If someone else wrote the ticket, `description` is null, and the comments of
 * named people are the whole task. `reportIds` are those of the withheld texts, which the status
 * then reports.
 */
export function firstRound(
  state: TicketState,
  observation: Observation,
  reportIds: readonly string[],
): Action {
  const { description, blockers, activation } = observation;
  const checks = observation.settings?.checks;
  if (blockers.length > 0) return wait({ state: 'blocked', blockers });
  const remarks = unreadMessages(state, observation);
  const title =
    description?.title ??
    remarks[0]?.text
      .split(/[\r\n]/, 1)[0]!
      .slice(0, TITLE_CHARS_MAX)
      .toWellFormed();
  if (title === undefined) {
    return wait({ state: 'needs-description' }, { handles: { remarks: reportIds } });
  }
  const text = [description?.text ?? '', ...remarks.map((remark) => remarkText(remark))]
    .join(SEPARATOR)
    .trim();
  if (text.length > TEXT_CHARS_MAX) {
    return wait({
      state: 'unusable',
      error: `its text and comments have ${text.length} characters; the limit is ${TEXT_CHARS_MAX}`,
    });
  }
  return {
    is: 'round',
    cause: `a new ticket from ${activation!.by}`,
    task: { title, text },
    remarks,
    handles: {
      remarks: remarks.map(({ id }) => id),
      ...(description && { description }),
      ...(checks && { checks }),
    },
  };
}

/**
 * A round with as many new comments and edits as fit into one reply. The rest follow in the next
 * round.
 */
export function roundForComments(state: TicketState, observation: Observation): Action | null {
  const { description, pull } = observation;
  const { handled } = state;
  const isEdited =
    description !== null &&
    (description.title !== handled.description?.title ||
      description.text !== handled.description.text);
  const unread = unreadMessages(state, observation);
  // Threads are numbered after those that still wait for an answer.
  const threads = [
    ...new Set([...(state.listeners ?? []), ...unread].flatMap(({ thread }) => thread ?? [])),
  ];
  const labelOf = ({ thread }: Remark): number | undefined =>
    thread === undefined ? undefined : threads.indexOf(thread) + 1;
  const charsMax =
    work.REPLY_CHARS_MAX - (threads.length === 0 ? 0 : ANSWER_IN_THREADS.length + SEPARATOR.length);
  const messages: Message[] = unread.map((remark) => {
    const text = remarkText(remark, labelOf(remark));
    const isFirstOfThread =
      remark.thread === undefined ||
      unread.find(({ thread }) => thread === remark.thread) === remark;
    const context = isFirstOfThread
      ? threadContext(remark, observation.remarks, charsMax - text.length)
      : '';
    return {
      text: text + context,
      by: remark.by,
      cause: causeOf(remark),
      handles: { remarks: [remark.id] },
      remark,
    };
  });
  if (isEdited) {
    messages.unshift({
      text: editText(description),
      by: description.by,
      cause: 'an edit of the ticket',
      handles: { description },
    });
  }
  const [first] = messages;
  if (first === undefined) return null;
  if (first.text.length > charsMax) {
    const { place = 'ticket', thread } = first.remark ?? {};
    const post = {
      place,
      key: commentKey('long', first.handles),
      markdown: refusalComment(first.by, first.text.length, charsMax),
    };
    return {
      is: 'post',
      posts: [{ ...post, ...(thread === undefined ? {} : { thread }) }],
      handles: first.handles,
    };
  }
  let charsLeft = charsMax + SEPARATOR.length;
  const fitting = messages.filter(({ text }) => (charsLeft -= text.length + SEPARATOR.length) >= 0);
  const remarks = fitting.flatMap(({ remark }) => remark ?? []);
  const listeners = fitting.map(({ remark }): Listener => {
    if (remark?.place !== 'pull') return { place: 'ticket', isQuiet: true };
    return remark.thread === undefined
      ? { place: 'pull' }
      : { place: 'pull', thread: remark.thread, label: labelOf(remark)! };
  });
  const hasThreads = remarks.some(({ thread }) => thread !== undefined);
  return {
    is: 'round',
    cause: listed(fitting.map(({ cause }) => cause)),
    reply: {
      text: [...fitting.map(({ text }) => text), ...(hasThreads ? [ANSWER_IN_THREADS] : [])].join(
        SEPARATOR,
      ),
      by: first.by,
    },
    remarks,
    listeners: pull === null ? [] : listeners,
    handles: { ...first.handles, remarks: remarks.map(({ id }) => id) },
  };
}

/**
 * A round that resolves a merge conflict or fixes failed CI checks, once for each head commit and
 * check.
 */
export function roundForPullRequest(
  state: TicketState,
  observation: Observation,
  verdict: CodingVerdict,
  rules: Rules,
  now: number,
): Action | null {
  const { pull, branch } = observation;
  const { handled } = state;
  // Skip a pull request that has no work or does not show the latest commit. Also skip a held
  // change, which a reply would withdraw, and a task that waits for a person.
  if (
    pull === null ||
    verdict.commit === null ||
    pull.head !== (verdict.branchHead ?? verdict.commit)
  ) {
    return null;
  }
  if (
    verdict.state === 'held' ||
    verdict.state === 'not-done' ||
    openQuestion(state, observation) !== null
  ) {
    return null;
  }
  if (pull.hasConflict === true && handled.conflictHead !== pull.head) {
    if (branch === undefined) return { is: 'inspect' };
    const blocked = needsPersonsRebase(state, pull, branch);
    if (blocked !== null) return blocked;
    // The conflict may be with commits that are not the ticket's. A person has to remove those.
    // A slow check of the forge can look like a conflict. If git finds none, the update before the
    // merge is enough.
    if (
      branch.carriedFrom.length === 0 &&
      (rules.merge === false || branch.mergesCleanly !== true)
    ) {
      return {
        is: 'round',
        cause: `a conflict with ${state.seen!.base}`,
        update: true,
        handles: { conflictHead: pull.head },
      };
    }
  }
  return roundForFailures(state, { ...observation, pull }, rules, now);
}

/**
 * The agent is paid only for a failure that the base does not have, and that an update from the
 * base cannot remove.
 */
function roundForFailures(
  state: TicketState,
  { pull, branch }: Open,
  rules: Rules,
  now: number,
): Action | null {
  const { handled, seen } = state;
  const blocking = blockingChecks(pull);
  const fixed = blocking.filter((check) => isFixedOnBase(state, check));
  if (fixed.length > 0) {
    if (branch === undefined) return { is: 'inspect' };
    const update = updateKey(state, pull, branch);
    if (
      branch.isBehind &&
      branch.baseHead !== null &&
      branch.carriedFrom.length === 0 &&
      handled.update !== update
    ) {
      const cause = `an update from ${seen!.base}, which has fixed ${listed(fixed.map(({ name }) => name))}`;
      return (
        needsPersonsRebase(state, pull, branch) ?? {
          is: 'round',
          cause,
          update: true,
          handles: { update },
        }
      );
    }
  }
  const unreported = unreportedFailures(state, pull, rules.rounds);
  const until = (seen?.awaitsBaseSince ?? now) + BASE_RESULT_MS;
  const failed = unreported.filter(({ onBase }) => onBase !== 'pending' || now >= until);
  if (failed.length === 0) {
    const awaited = unreported.flatMap((check) => (blocking.includes(check) ? check.name : []));
    if (awaited.length === 0) return null;
    return wait(
      {
        state: 'in-review',
        obstacle: `CI on ${seen!.base}, which may have the same failure: ${listed(awaited)}`,
      },
      { until },
    );
  }
  const names = failed.map(({ name }) => name);
  const reported = handled.failedHead === pull.head ? (handled.failedChecks ?? []) : [];
  const optional = failed.flatMap((check) => (blocking.includes(check) ? [] : check.name));
  return {
    is: 'round',
    cause: `failed CI: ${listed(names)}`,
    failed,
    listeners: [{ place: 'pull', isQuiet: true }],
    handles: {
      failedHead: pull.head,
      failedChecks: [...reported, ...names],
      ...(optional.length > 0 && {
        optionalChecks: [...new Set([...(handled.optionalChecks ?? []), ...optional])],
      }),
    },
  };
}

/**
 * The agent's question, or null. A named person who approves the pull request settles it, unless
 * the approval is older than the comment that led to the question.
 */
export function openQuestion(state: TicketState, observation: Observation): string | null {
  const reply = lastReply(state);
  if (reply === null || !isQuestion(reply.text)) return null;
  const isSettled = observation.remarks.some(
    ({ id, review, at }) =>
      review === 'approved' && at >= reply.askedAt && state.seen?.approvals[id] !== '',
  );
  return isSettled ? null : reply.text;
}

/** The comments for the agent that it has not received. */
function unreadMessages(state: TicketState, { remarks }: Observation): Remark[] {
  return remarks.filter((remark) => {
    if (remark.text === '' || isHandled(state, remark.id)) return false;
    if (remark.review === 'approved' || state.seen?.approvals[remark.id] !== undefined) {
      return remark.address === 'prefix';
    }
    return !isGeneralComment(remark) || state.accepted?.includes(remark.id) === true;
  });
}

function causeOf({ review, path, by }: Remark): string {
  return `${review === 'changes-requested' ? 'a request for changes' : path === undefined ? 'a comment' : 'a line comment'} by ${by}`;
}
