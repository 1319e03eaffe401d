/**
 * Decides what `skein watch` does next for an active ticket. It is a pure function of the ticket's stored state and the latest
 * `Observation`, which is what was just read from the ticket and its pull request.
 *
 * - A round is one call of the coding agent.
 * - A `verdict` here is the agent's report from its last round, not the result of a check.
 * - A remark is a comment or review by a trusted person. It may carry the command `/skein retry` or `/skein approve`.
 * - Text is `withheld` from the agent if an untrusted person may have edited it.
 * - An action's `handles` lists the inputs, such as remarks, that it marks as handled.
 * - The forge is the service that hosts the pull request, such as GitHub.
 */
import { work } from '../../core/contracts/index.ts';
import { sha256Hex } from '../../core/kernel/index.ts';
import type { CommitCheck } from '../../features/forges/index.ts';
import { type CodingVerdict, TEXT_CHARS_MAX } from '../coding/contract.ts';
import { descriptionId, type Observation, type Remark, type Withheld } from './observation.ts';
import type { Handled, TicketState } from './ticket-state.ts';
import { editText, remarkText, type Status } from './ticket-text.ts';

export interface Rules {
  /** `true` merges after passing CI or an approving review, `'approved'` only after a review, and `false` never. */
  readonly merge: boolean | 'approved';
  /** The most feedback rounds on a pull request before a person must comment `/skein retry`. */
  readonly rounds: number;
  readonly hasForge: boolean;
}

export interface RoundAction {
  readonly is: 'round';
  readonly handles: Handled;
  /** The task's title and text, for the first round. */
  readonly task?: NonNullable<TicketState['task']>;
  readonly reply?: { readonly text: string; readonly by: string };
  readonly approve?: { readonly by: string; readonly change: string };
  /** Asks the agent to bring the branch up to date, to resolve a merge conflict. */
  readonly update?: true;
  /** The failed checks to report to the agent. */
  readonly failed?: readonly CommitCheck[];
  /** Whether the round counts towards `Rules.rounds`. */
  readonly isFeedback?: boolean;
}

export type Action =
  | RoundAction
  | { readonly is: 'wait'; readonly status: Status; readonly handles?: Handled }
  | { readonly is: 'report'; readonly handles: Handled; readonly withheld: Withheld }
  | { readonly is: 'retry'; readonly handles: Handled }
  /** Rejects a comment that is too long for a reply. */
  | { readonly is: 'refuse'; readonly handles: Handled; readonly by: string; readonly chars: number }
  | { readonly is: 'publish'; readonly handles: Handled; readonly content: string }
  // Merges the pull request, whose latest commit is `head`.
  | { readonly is: 'merge'; readonly head: string };

const TITLE_CHARS_MAX = 200;
const SEPARATOR = '\n\n';

/**
 * Returns the first action that applies, in this order: report withheld text, accept a retry, start the task, publish new work,
 * start a round for new input, merge, and wait.
 */
export function nextAction(state: TicketState, observation: Observation, rules: Rules): Action {
  const { verdict, handled } = state;
  const { pull } = observation;
  const unhandled = observation.remarks.filter(({ id }) => handled.remarks?.includes(id) !== true);
  if (state.round !== null) return wait({ state: 'working' });
  const handledIds = [...(handled.remarks ?? []), handled.description && descriptionId(handled.description)];
  // Ignore withheld text that the agent had already received before it was edited.
  const unseenWithheld = observation.withheld.filter(({ id }) => !handledIds.includes(id));
  // Report each withheld text once. The exception is the ticket's description (`at` is null) before the first round (`task` is
  // null), which the ticket's status reports instead.
  const withheld = unseenWithheld.find((one) => !handledIds.includes(reportId(one)) && (one.at !== null || state.task !== null));
  if (withheld !== undefined) return { is: 'report', withheld, handles: { remarks: [reportId(withheld)] } };
  const retries = unhandled.filter(({ command }) => command === 'retry');
  if (retries.length > 0) return { is: 'retry', handles: { remarks: remarkIds(retries), failedHead: null, conflictHead: null } };
  if (state.failure !== null) return wait({ state: 'failed', error: state.failure });
  if (pull?.state === 'closed') return wait({ state: 'declined' });
  if (state.task === null) return firstRound(observation, unhandled);
  // There is no current verdict, so start a round to get one, even without new comments.
  if (verdict === null || state.isInterrupted)
    return roundForComments(state, observation, unhandled) ?? { is: 'round', handles: {} };

  // A hash of what the pull request should show, to compare with what was last published.
  const content = sha256Hex(`${verdict.commit} ${verdict.description}`).slice(0, 16);
  // Publish new work first, and discard earlier approvals: an approval counts only for what was published before it.
  if (rules.hasForge && verdict.commit !== null && content !== state.published)
    return { is: 'publish', content, handles: { remarks: remarkIds(unhandled.filter(isApproval)) } };

  const { heldChange } = verdict;
  // `/skein approve` must name a prefix of the held commit. Without one, '-' makes sure that nothing matches.
  const approval = unhandled.find(
    ({ command, change }) => command === 'approve' && heldChange?.startsWith(change ?? '-') === true,
  );
  if (approval !== undefined)
    return { is: 'round', approve: { by: approval.by, change: heldChange! }, handles: { remarks: [approval.id] } };
  if (
    // The ticket's run has changed since the last verdict, so start a round to get a new one.
    observation.runVersion !== null &&
    observation.runVersion !== verdict.version &&
    observation.runVersion !== handled.runVersion
  )
    return { is: 'round', handles: { runVersion: observation.runVersion } };
  // Someone else has pushed to the branch, so start a round to merge that commit. `state.heads` has the commits that Skein
  // pushed.
  if (pull !== null && !state.heads.includes(pull.head) && pull.head !== handled.pushedHead)
    return { is: 'round', handles: { pushedHead: pull.head } };

  const feedback = roundForComments(state, observation, unhandled) ?? roundForPullRequest(state, observation, verdict);
  // Once there is a pull request, feedback rounds are limited.
  if (feedback?.is === 'round' && pull !== null)
    return state.feedbackRounds < rules.rounds
      ? { ...feedback, isFeedback: true }
      : wait({ state: 'paused', rounds: rules.rounds });
  if (feedback !== null) return feedback;
  if (state.isRetried && verdict.state === 'not-done')
    return { is: 'round', reply: { text: 'Try again.', by: 'skein' }, handles: {} };

  // Null means that nothing prevents the merge, and '' that automatic merging is off.
  const obstacle = rules.merge === false ? '' : mergeObstacle(observation, unhandled, unseenWithheld, verdict, rules);
  if (obstacle === null) return { is: 'merge', head: pull!.head };
  if (verdict.state === 'landed') return wait({ state: 'in-review', obstacle });
  return wait({ state: verdict.state === 'forgotten' ? 'not-done' : verdict.state });
}

/**
 * Starts the task. If an untrusted author wrote the ticket, `description` is null, and the comments of trusted people are the
 * whole task.
 */
function firstRound({ description, blockers, withheld }: Observation, unhandled: readonly Remark[]): Action {
  if (blockers.length > 0) return wait({ state: 'blocked', blockers });
  const remarks = unhandled.filter(isMessage);
  const title =
    description?.title ??
    remarks[0]?.text
      .split(/[\r\n]/, 1)[0]!
      .slice(0, TITLE_CHARS_MAX)
      .toWellFormed();
  if (title === undefined)
    return { is: 'wait', status: { state: 'needs-description' }, handles: { remarks: withheld.map(reportId) } };
  const text = [description?.text ?? '', ...remarks.map(remarkText)].join(SEPARATOR).trim();
  if (text.length > TEXT_CHARS_MAX)
    return wait({
      state: 'unusable',
      error: `its text and comments have ${text.length} characters; the limit is ${TEXT_CHARS_MAX}`,
    });
  return {
    is: 'round',
    task: { title, text },
    handles: { remarks: remarkIds(remarks), ...(description === null ? {} : { description }) },
  };
}

/** A round with as many new comments and edits as fit into one reply. The rest follow in the next round. */
function roundForComments({ handled }: TicketState, { description }: Observation, unhandled: readonly Remark[]): Action | null {
  const isEdited =
    description !== null && (description.title !== handled.description?.title || description.text !== handled.description.text);
  const messages: { readonly text: string; readonly by: string; readonly handles: Handled }[] = [
    ...(isEdited ? [{ text: editText(description), by: description.by, handles: { description } }] : []),
    ...unhandled.filter(isMessage).map((one) => ({ text: remarkText(one), by: one.by, handles: { remarks: [one.id] } })),
  ];
  const [first] = messages;
  if (first === undefined) return null;
  if (first.text.length > work.REPLY_CHARS_MAX)
    return { is: 'refuse', handles: first.handles, by: first.by, chars: first.text.length };
  let charsLeft = work.REPLY_CHARS_MAX + SEPARATOR.length;
  const fittingMessages = messages.filter(({ text }) => (charsLeft -= text.length + SEPARATOR.length) >= 0);
  return {
    is: 'round',
    reply: { text: fittingMessages.map(({ text }) => text).join(SEPARATOR), by: first.by },
    handles: { ...first.handles, remarks: fittingMessages.flatMap(({ handles }) => handles.remarks ?? []) },
  };
}

/** A round that resolves a merge conflict or fixes failed CI checks, once for each head commit. */
function roundForPullRequest({ handled }: TicketState, { pull }: Observation, verdict: CodingVerdict): Action | null {
  // Skip a pull request that does not show the agent's latest commit. Also skip a held change, which a reply would withdraw, and
  // a task that is not done, which waits for a person.
  if (pull === null || pull.head !== verdict.commit || verdict.state === 'held' || verdict.state === 'not-done') return null;
  if (pull.hasConflict === true && handled.conflictHead !== pull.head)
    return { is: 'round', update: true, handles: { conflictHead: pull.head } };
  const failed = pull.checks.filter(({ state }) => state === 'failed');
  return failed.length > 0 && handled.failedHead !== pull.head
    ? { is: 'round', failed, handles: { failedHead: pull.head } }
    : null;
}

/** Returns what the merge is waiting for, or null if the pull request can be merged. */
function mergeObstacle(
  observation: Observation,
  unhandled: readonly Remark[],
  unseenWithheld: readonly Withheld[],
  verdict: CodingVerdict,
  rules: Rules,
): string | null {
  const { pull, blockers, remarks } = observation;
  if (pull === null || pull.head !== verdict.commit || pull.hasConflict === null) return 'the forge to examine the latest commit';
  if (verdict.state !== 'landed' && verdict.state !== 'needs-input') return 'the agent';
  if (pull.hasConflict) return 'a conflict to be resolved';
  if (blockers.length > 0) return 'the tickets that block it';
  if (pull.checks.some(({ state }) => state !== 'passed')) return 'CI to pass';
  // A comment was withheld, and no trusted remark has followed it.
  if (unseenWithheld.some(({ at }) => at !== null && remarks.every((one) => one.at <= at)))
    return 'a new comment in place of the edited one';
  const decisions = remarks.filter(({ review }) => review === 'approved' || review === 'changes-requested');
  const latestReviewPerPerson = [...new Map(decisions.map((one) => [one.by, one])).values()];
  if (!latestReviewPerPerson.every(isApproval)) return 'the approval of everyone who requested changes';
  // Publishing marks all earlier approvals as handled. An unhandled one is therefore newer, and covers the current commit.
  if (latestReviewPerPerson.some((one) => unhandled.includes(one))) return null;
  // Passing CI is not enough in these cases:
  // - The rules require a review.
  // - The agent only answered a comment, and the answer may not settle it.
  // - Someone else, possibly untrusted, has pushed to the branch.
  if (rules.merge === 'approved' || verdict.state !== 'landed' || verdict.hasPushes === true) return 'an approving review';
  // No checks at all is not a pass, because CI takes a moment to report its first job.
  return pull.checks.length > 0 ? null : 'a passing CI check or an approving review';
}

function wait(status: Status): Action {
  return { is: 'wait', status };
}

/** The id that is stored as handled once the withheld text has been reported on the ticket. */
function reportId({ id }: Withheld): string {
  return `${id}/withheld`;
}

function isApproval({ review }: Remark): boolean {
  return review === 'approved';
}

function isMessage(remark: Remark): boolean {
  return remark.text !== '' && !isApproval(remark);
}

function remarkIds(remarks: readonly Remark[]): string[] {
  return remarks.map(({ id }) => id);
}
