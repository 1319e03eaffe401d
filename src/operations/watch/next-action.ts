/**
 * Decides what `skein watch` does next for a ticket. It is a pure function of what was just read
 * from the forge (`Observation`) and of the ticket's stored state, which says only what Skein has
 * already done. What people did on the forge is never undone.
 *
 * - A round is one call of the coding agent, and the `verdict` is its report from the last round.
 * - A remark is a comment or review by a named person.
 * - Text is `withheld` from the agent if someone else may have edited it.
 */
import { sha256Hex } from '../../core/kernel/index.ts';
import type { CodingVerdict } from '../coding/contract.ts';
import { commandAction } from './command-actions.ts';
import { firstRound, openQuestion, roundForComments, roundForPullRequest } from './feedback.ts';
import { mergeAction, rebaseAction } from './merge-rules.ts';
import { descriptionId, type Observation, type Withheld } from './observation.ts';
import { type Action, type Rules, wait } from './rules.ts';
import { isHandled, lastReply, type TicketState } from './ticket-state.ts';
import { answerComment, commentKey, recoveryComment, withheldComment } from './ticket-text.ts';

const UNKNOWN_ROUND =
  'the status comment shows a round without a new commit that my stored state lacks, as after a restore from a backup. I do not pay for that round again unasked. A retry repeats it, together with any newer comments';

/** `state` must be the result of `remember` for this observation. */
export function nextAction(
  state: TicketState,
  observation: Observation,
  rules: Rules,
  now: number,
): Action {
  const action = decide(state, observation, { ...rules, ...observation.settings }, now);
  if (observation.pull?.mergeQueue !== 'queued') return action;
  // A pull request in the forge's queue must not change. Skein takes out only what it has put in.
  const isChange =
    action.is === 'round' ||
    action.is === 'stop' ||
    (action.is === 'wait' && action.keepsPlace !== true);
  if (isChange && state.enqueuedHead != null) return { is: 'dequeue' };
  return isChange && action.is !== 'stop'
    ? wait({ state: 'in-review', obstacle: "the forge's merge queue" })
    : action;
}

/** Returns the first action that applies. */
function decide(state: TicketState, observation: Observation, rules: Rules, now: number): Action {
  const { verdict, round } = state;
  const { pull, isActive, problem, reopenedByStranger } = observation;
  if (pull?.state === 'merged') return { is: 'finish' };
  const command = commandAction(state, observation, rules, now);
  if (command?.is === 'post') return command;
  if (!isActive) return { is: 'stop' };
  // This follows the commands, so that a `/skein retry` from before the restore does not count as
  // the answer.
  const { roundsWithoutCommit = 0 } = observation;
  if (roundsWithoutCommit > (state.roundsWithoutCommit ?? 0)) {
    return {
      is: 'post',
      posts: [],
      handles: {},
      changes: { roundsWithoutCommit, failure: UNKNOWN_ROUND },
    };
  }
  const isDeclined = pull?.state === 'closed' || reopenedByStranger !== null;
  // An update from a base that the pull request no longer has would bring in that base's commits.
  const isMisdirected =
    round?.isUpdate === true && round.base !== undefined && round.base !== state.seen?.base;
  if (round !== null) {
    return isDeclined || isMisdirected || state.failure === UNKNOWN_ROUND
      ? { is: 'cancel-round' }
      : wait({ state: 'working' }, { keepsPlace: round.isUpdate === true });
  }
  const withheld = unreadWithheld(state, observation);
  const report = reportWithheld(state, withheld);
  if (report !== null) return report;
  if (state.failure !== null) return wait({ state: 'failed', error: state.failure });
  if (isDeclined) {
    return wait({
      state: 'declined',
      reopenedBy: pull!.state === 'closed' ? null : reopenedByStranger,
    });
  }
  const { error } = observation.settings ?? {};
  if (error !== undefined) return wait({ state: 'unusable', error, isInSettings: true });
  if (problem !== undefined) return wait({ state: 'unusable', error: problem });
  if (state.task === null) return firstRound(state, observation, withheld.map(withheldReportId));
  if (verdict === null || state.isInterrupted) {
    const cause = state.isRetried ? '/skein retry' : 'work that was interrupted';
    return roundForComments(state, observation) ?? { is: 'round', cause, handles: {} };
  }

  const content = sha256Hex(`${verdict.commit} ${verdict.description}`).slice(0, 16);
  if (rules.hasForge && verdict.commit !== null && content !== state.published) {
    return { is: 'publish', content };
  }
  if (state.recoveredUntil !== undefined) {
    return passOverRecovered(state, observation, state.recoveredUntil);
  }
  const action = roundForOutsideChange(state, observation, verdict) ?? command;
  const comments = roundForComments(state, observation);
  if (action?.is === 'inspect') return action;
  const answer = postAnswer(
    state,
    (action ?? comments) === null && openQuestion(state, observation) !== null,
  );
  if (answer !== null || action !== null) return answer ?? action!;

  const feedback = comments ?? roundForPullRequest(state, observation, verdict, rules, now);
  // Once there is a pull request, feedback rounds are limited. A plain update from the base is not
  // one.
  if (feedback?.is === 'round' && pull !== null && feedback.handles.update === undefined) {
    return state.feedbackRounds < rules.rounds
      ? { ...feedback, isFeedback: true }
      : wait({ state: 'paused', rounds: rules.rounds });
  }
  if (feedback !== null) return feedback;
  if (verdict.state === 'held') return wait({ state: 'held' });
  if (verdict.state === 'not-done' || verdict.state === 'forgotten') {
    return state.isRetried
      ? {
          is: 'round',
          cause: '/skein retry',
          reply: { text: 'Try again.', by: 'skein' },
          handles: {},
        }
      : wait({ state: 'not-done', limitUsd: state.budgetUsd ?? rules.maxCostUsd });
  }
  // Without a change, there is nothing to review, so any last message waits for a reply.
  if (
    pull === null || verdict.commit === null
      ? lastReply(state) !== null
      : openQuestion(state, observation) !== null
  ) {
    return wait({ state: 'needs-input' });
  }
  if (pull === null || rules.merge === false) {
    return rebaseAction(state, observation) ?? wait({ state: 'in-review', obstacle: '' });
  }
  return mergeAction(state, { ...observation, pull, withheld }, verdict, rules, now);
}

function roundForOutsideChange(
  { handled }: TicketState,
  { runVersion, pull, branch }: Observation,
  verdict: CodingVerdict,
): Action | null {
  if (runVersion !== null && runVersion !== verdict.version && runVersion !== handled.runVersion) {
    return { is: 'round', cause: `a change in run ${verdict.run}`, handles: { runVersion } };
  }
  const { branchHead = verdict.commit } = verdict;
  if (pull === null || (branch?.head ?? pull.head) === branchHead) return null;
  // Just after a push, the forge may still show the earlier commit, so ask git.
  if (branch === undefined) return { is: 'inspect' };
  if (branch.head === branchHead) return null;
  return {
    is: 'round',
    cause: 'a push by someone else; the agent starts only for a conflict or a failing check',
    isSync: true,
    handles: {},
  };
}

/**
 * The branch has later work than the stored state, as after a restore. The comments before that
 * work have probably been acted on, so they are not paid for again. People are told, because that
 * is not certain.
 */
function passOverRecovered(
  state: TicketState,
  { remarks, description }: Observation,
  until: number,
): Action {
  // A commit's time is rounded down to a second.
  const earlier = remarks.filter(({ at, id }) => at < until + 1000 && !isHandled(state, id));
  const place = state.pull === null ? 'ticket' : 'pull';
  return {
    is: 'post',
    posts: [{ place, key: commentKey('recovered', until), markdown: recoveryComment(until) }],
    handles: { noted: earlier.map(({ id }) => id), ...(description && { description }) },
    changes: { recoveredUntil: undefined },
  };
}

/**
 * Posts the agent's answer wherever it was asked. `isAskedNext` means that it is a question, which
 * the status posts at `place`.
 */
function postAnswer(
  { answer, listeners = [], place }: TicketState,
  isAskedNext: boolean,
): Action | null {
  if (answer == null) return null;
  const posts = [
    ...new Map(
      listeners.map((listener) => [`${listener.place} ${listener.thread}`, listener]),
    ).values(),
  ]
    .filter(({ isQuiet }) => isQuiet !== true || answer.commit === null)
    .filter(
      ({ thread, place: where }) =>
        !isAskedNext || thread !== place?.thread || where !== place?.place,
    )
    .map(({ label, isQuiet: _isQuiet, ...where }) => ({
      ...where,
      key: commentKey('answer', [answer.key, where]),
      markdown: answerComment(answer, label),
    }));
  return { is: 'post', posts, handles: {}, changes: { answer: null, listeners: [] } };
}

/**
 * Leaves out withheld text that the agent had received, or that had been passed over, before it was
 * edited.
 */
function unreadWithheld(state: TicketState, { withheld }: Observation): Withheld[] {
  const { description } = state.handled;
  return withheld.filter(
    ({ id }) => !isHandled(state, id) && id !== (description && descriptionId(description)),
  );
}

/**
 * Reports each withheld text once. Before the first round, the ticket's status reports a withheld
 * description instead.
 */
function reportWithheld(state: TicketState, withheld: readonly Withheld[]): Action | null {
  const found = withheld.find(
    (text) =>
      !isHandled(state, withheldReportId(text)) && (text.at !== null || state.task !== null),
  );
  if (found === undefined) return null;
  const handles = { remarks: [withheldReportId(found)] };
  const post = {
    place: 'ticket',
    key: commentKey('withheld', handles),
    markdown: withheldComment(found),
  } as const;
  return { is: 'post', posts: [post], handles };
}

function withheldReportId({ id }: Withheld): string {
  return `${id}/withheld`;
}
