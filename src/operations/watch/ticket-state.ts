/**
 * The state that `skein watch` stores for each ticket. A round is one call of the coding agent for
 * the ticket.
 */
import type { Attachment, CodingVerdict } from '../coding/contract.ts';
import type { Progress } from '../coding/progress.ts';
import type { Description, Observation, Place } from './observation.ts';
import { replyInVerdict } from '../../migrations/operations/watch/earlier-state.ts';

/**
 * The inputs that a round handles. They are stored only when the round succeeds, so a stopped round
 * is repeated.
 */
export interface Handled {
  /** The description that the agent was given. */
  readonly description?: Description;
  /** The ids of the handled comments and reviews. */
  readonly remarks?: readonly string[];
  /** The ids of the comments and commands that were never meant for the agent. */
  readonly noted?: readonly string[];
  /**
   * The last commit whose CI failures were reported to the agent, and their names. Without names,
   * all count as reported.
   */
  readonly failedHead?: string | null;
  readonly failedChecks?: readonly string[];
  /** The checks that block no merge, and whose failure was reported to the agent for any commit. */
  readonly optionalChecks?: readonly string[];
  /** The last commit whose merge conflict was reported to the agent. */
  readonly conflictHead?: string | null;
  /**
   * The version of the ticket's run for which a round was last started. The version changes
   * whenever the run does.
   */
  readonly runVersion?: string;
  /** Identifies the commits for which an update from the base was last tried. */
  readonly update?: string | null;
  /** Identifies the checks that the base had at the first round or the last update. */
  readonly checks?: string | undefined;
}

/** Where someone waits for the agent's answer. */
export interface Listener extends Place {
  /** The number by which the agent was told to answer this thread. */
  readonly label?: number;
  /** True if an answer is posted only when the agent has changed nothing. */
  readonly isQuiet?: boolean;
}

export interface LastSeenPull {
  readonly head: string;
  readonly base: string;
  /** When `head` was first seen. */
  readonly since: number;
  /**
   * The names of the CI checks that have run on `head`, and of those that ran on the commit before
   * it and are expected again.
   */
  readonly checks: readonly string[];
  readonly expected: readonly string[];
  /** The checks that have failed on `head` while they also failed on the base. */
  readonly failedOnBase?: readonly string[];
  /** Since when a failure on `head` has awaited the result of the same job on the base. */
  readonly awaitsBaseSince?: number | null;
  /** By id, the commit that each approval belongs to. */
  readonly approvals: Readonly<Record<string, string>>;
  /** The ids of the approvals that are older than the last change of the base. */
  readonly approvalsOfEarlierBase: readonly string[];
}

/** One call of the coding agent. */
export interface Round {
  /** The id of the round's `Work` message, by which it can be cancelled. */
  readonly message: string;
  /** The key that matches the round with its result, the `Worked` message. */
  readonly key: string;
  readonly handles: Handled;
  /** Why the round was started, for people. */
  readonly cause?: string;
  /**
   * What the round is doing. Absent for the first seconds. `queued` means that it waits for a free
   * agent.
   */
  readonly progress?: Progress | { readonly is: 'queued' };
  /** True if it only brings the branch up to date. */
  readonly isUpdate?: boolean;
  /** True if it only takes in what people have pushed. */
  readonly isSync?: boolean;
  /** When it started, and the base that the pull request had then. */
  readonly startedAt?: number;
  readonly base?: string;
  /** When its message for the agent was written. Absent if it has none. */
  readonly askedAt?: number;
  readonly listeners?: readonly Listener[];
}

export interface TicketState {
  /**
   * The title and text that the task starts with, also after a restart on another node. Null until
   * the first round.
   */
  readonly task: { readonly title: string; readonly text: string } | null;
  /** The round in progress, if any. */
  readonly round: Round | null;
  /** The id of the latest round's message. */
  readonly work: string | null;
  readonly handled: Handled;
  /** The coding agent's report from the last successful round. */
  readonly verdict: CodingVerdict | null;
  /**
   * The agent's last message, if it changed nothing in reply to a message from `askedAt`. An update
   * of the branch keeps it.
   */
  readonly reply?: { readonly text: string; readonly askedAt: number } | null;
  /** Whether the agent's question is posted and not yet answered. */
  readonly isAsking?: boolean;
  /**
   * Those who wait for the agent's answer, and that answer once there is one. `key` makes posting
   * it idempotent.
   */
  readonly listeners?: readonly Listener[];
  readonly answer?: {
    readonly key: string;
    readonly text: string;
    readonly commit: string | null;
  } | null;
  /** Where the latest message for the agent was written. A request to a person is posted there. */
  readonly place?: Place | null;
  /**
   * The ids of the plain comments on the pull request that are for the agent, such as answers to
   * its question.
   */
  readonly accepted?: readonly string[];
  /** The images that named people have put into the ticket and its comments. */
  readonly images?: readonly Attachment[];
  /** The ticket's cost limit, if a named person has set one. */
  readonly budgetUsd?: number;
  readonly pull: { readonly number: number; readonly url: string } | null;
  readonly seen?: LastSeenPull;
  /** Present while the ticket is in Skein's merge queue: when the turn of the first ticket ends. */
  readonly queuedUntil?: number | null;
  /** The commit that Skein has added to the forge's merge queue. */
  readonly enqueuedHead?: string | null;
  /** A hash of the content that was last published in the pull request. */
  readonly published: string;
  /** The number of feedback rounds on the pull request since the last `/skein retry`. */
  readonly feedbackRounds: number;
  /**
   * How many rounds gave the agent work and left no new commit. The branch cannot show those, so
   * the status comment does.
   */
  readonly roundsWithoutCommit?: number;
  /**
   * The error that has stopped work on the ticket until someone comments `/skein retry`, or null.
   */
  readonly failure: string | null;
  /** Whether `/skein retry` was accepted and no round has started since. */
  readonly isRetried: boolean;
  /** Whether a round was stopped or has failed, so that the verdict is out of date. */
  readonly isInterrupted: boolean;
  /** How often the forge has refused to merge the current commit. */
  readonly mergeRefusals: number;
  /** When the merge is next tried. */
  readonly mergeRetryAt?: number;
  /** A key for the status that was last written to the ticket, so that it is not written again. */
  readonly shown: string;
  /** The status that was last written, as the console's task board shows it. */
  readonly card?: {
    readonly title: string;
    readonly url: string;
    readonly state: string;
    readonly summary: string;
    readonly at: number;
  };
  /**
   * Present from a verdict with `recoveredUntil` until the comments up to that time are passed
   * over.
   */
  readonly recoveredUntil?: number | undefined;
  /** Whether the ticket's earlier task was removed, because the ticket was stopped for long. */
  readonly startsOver?: true;
  /** When the ticket was closed or lost its label. */
  readonly stoppedAt: number | null;
  /** When the ticket's pull request was first seen as merged. */
  readonly mergedAt: number | null;
}

export const NEW_TICKET: TicketState = {
  task: null,
  round: null,
  work: null,
  handled: {},
  verdict: null,
  pull: null,
  published: '',
  feedbackRounds: 0,
  failure: null,
  isRetried: false,
  isInterrupted: false,
  mergeRefusals: 0,
  shown: '',
  stoppedAt: null,
  mergedAt: null,
};

export function withHandled(state: TicketState, more: Handled): TicketState {
  const union = (list: 'remarks' | 'noted'): string[] => [
    ...new Set([...(state.handled[list] ?? []), ...(more[list] ?? [])]),
  ];
  return {
    ...state,
    handled: { ...state.handled, ...more, remarks: union('remarks'), noted: union('noted') },
  };
}

export function isHandled({ handled }: TicketState, id: string): boolean {
  return handled.remarks?.includes(id) === true || handled.noted?.includes(id) === true;
}

/** The agent's last message if it changed nothing. */
export function lastReply(state: TicketState): NonNullable<TicketState['reply']> | null {
  return state.reply === undefined ? replyInVerdict(state.verdict) : state.reply;
}

export function withVerdict(state: TicketState, round: Round, verdict: CodingVerdict): TicketState {
  if (verdict.recoveredUntil !== undefined) return withRecoveredWork(state, round, verdict);
  const before = state.verdict;
  const earlierReply = lastReply(state);
  const isNewCommit = verdict.commit !== before?.commit;
  const askedAt =
    round.askedAt ??
    (verdict.message === earlierReply?.text ? earlierReply.askedAt : (round.startedAt ?? 0));
  // A round that gave the agent no message leaves its last reply standing, unless someone has
  // continued the run itself.
  const keepsReply =
    round.askedAt === undefined &&
    (round.isUpdate === true || round.isSync === true || !isNewCommit);
  const reply =
    verdict.state === 'needs-input'
      ? { text: verdict.message, askedAt }
      : keepsReply
        ? earlierReply
        : null;
  const isWithoutCommit =
    (before === null || round.askedAt !== undefined) && verdict.commit === (before?.commit ?? null);
  const listeners = [...(state.listeners ?? []), ...(round.listeners ?? [])];
  const isAnswered =
    listeners.length > 0 && (verdict.state === 'landed' || verdict.state === 'needs-input');
  // If the agent said nothing, the verdict repeats its earlier message.
  const text =
    verdict.state === 'landed' && verdict.message === before?.message ? '' : verdict.message;
  return {
    // If people go back to the earlier commit, its update is due again.
    ...withHandled(state, { ...round.handles, ...(isNewCommit && { update: null }) }),
    round: null,
    isInterrupted: false,
    verdict,
    reply,
    listeners,
    answer: isAnswered
      ? {
          key: round.message,
          text,
          commit: verdict.state === 'landed' && isNewCommit ? verdict.commit : null,
        }
      : null,
    mergeRefusals: isNewCommit ? 0 : state.mergeRefusals,
    ...(isWithoutCommit && { roundsWithoutCommit: (state.roundsWithoutCommit ?? 0) + 1 }),
  };
}

/**
 * The round has given nothing to the agent, and what the state says about the conversation is out
 * of date.
 */
function withRecoveredWork(
  state: TicketState,
  { handles }: Round,
  verdict: CodingVerdict,
): TicketState {
  const remarks = (state.handled.remarks ?? []).filter(
    (id) => id.endsWith('/command') || handles.remarks?.includes(id) !== true,
  );
  const conversation = {
    handled: { ...state.handled, remarks },
    reply: null,
    isAsking: false,
    listeners: [],
    answer: null,
  };
  return {
    ...state,
    ...conversation,
    round: null,
    isInterrupted: false,
    verdict,
    recoveredUntil: verdict.recoveredUntil,
  };
}

/**
 * What remains of a ticket whose task is removed, or null if nothing has to. If the ticket returns,
 * its description and comments become a new task, but no command takes effect again. A merged
 * ticket gets a new pull request, so only its own commands matter.
 */
export function withoutTask(
  state: TicketState,
  { remarks }: Pick<Observation, 'remarks'>,
): TicketState | null {
  const { task, handled, mergedAt, budgetUsd } = state;
  const noted = [...(handled.remarks ?? []), ...(handled.noted ?? [])].filter(
    (id) =>
      id.endsWith('/command') && (mergedAt === null || remarks.some((remark) => remark.id === id)),
  );
  const startsOver = task !== null || state.startsOver === true;
  if (noted.length === 0 && !startsOver) return null;
  const budget = task === null && budgetUsd !== undefined ? { budgetUsd } : {};
  return { ...NEW_TICKET, handled: { noted }, ...budget, ...(startsOver && { startsOver }) };
}
