/** The state that `skein watch` stores for each ticket. A round is one call of the coding agent for the ticket. */
import type { CodingVerdict } from '../coding/contract.ts';
import type { Description } from './observation.ts';

/** The inputs that a round handles. They are stored only when the round succeeds, so a stopped round is repeated. */
export interface Handled {
  /** The description that the agent was given. */
  readonly description?: Description;
  /** The ids of the handled comments and reviews. */
  readonly remarks?: readonly string[];
  /** The last commit whose CI failure was reported to the agent. */
  readonly failedHead?: string | null;
  /** The last commit whose merge conflict was reported to the agent. */
  readonly conflictHead?: string | null;
  /** The version of the ticket's run for which a round was last started. The version changes whenever the run does. */
  readonly runVersion?: string;
  /** If someone else pushes to the ticket's branch, a round merges that commit. This is the last such commit. */
  readonly pushedHead?: string;
}

/** One call of the coding agent. */
export interface Round {
  /** The id of the round's `Work` message, by which it can be cancelled. */
  readonly message: string;
  /** The key that matches the round with its result, the `Worked` message. */
  readonly key: string;
  readonly handles: Handled;
}

export interface TicketState {
  /** The title and text that the task starts with, also after a restart on another node. Null until the first round. */
  readonly task: { readonly title: string; readonly text: string } | null;
  /** The round in progress, if any. */
  readonly round: Round | null;
  /** The id of the latest round's message. */
  readonly work: string | null;
  readonly handled: Handled;
  /** The coding agent's report from the last successful round. */
  readonly verdict: CodingVerdict | null;
  /** The commits that were pushed for the ticket, newest last. A forge may still show an earlier one just after a push. */
  readonly heads: readonly string[];
  readonly pull: { readonly number: number; readonly url: string } | null;
  /** A hash of the content that was last published in the pull request. */
  readonly published: string;
  /** The number of feedback rounds on the pull request since the last `/skein retry`. */
  readonly feedbackRounds: number;
  /** The error that has stopped work on the ticket until someone comments `/skein retry`, or null. */
  readonly failure: string | null;
  /** Whether `/skein retry` was accepted and no round has started since. */
  readonly isRetried: boolean;
  /** Whether a round was stopped or has failed, so that the verdict is out of date. */
  readonly isInterrupted: boolean;
  /** How often the forge has refused to merge the current commit. */
  readonly mergeRefusals: number;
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
  heads: [],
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

const HEADS_KEPT = 8;

export function withHandled(state: TicketState, more: Handled): TicketState {
  const remarks = [...new Set([...(state.handled.remarks ?? []), ...(more.remarks ?? [])])];
  return { ...state, handled: { ...state.handled, ...more, remarks } };
}

export function withVerdict(state: TicketState, round: Round, verdict: CodingVerdict): TicketState {
  const { commit } = verdict;
  const isNew = commit !== null && commit !== state.heads.at(-1);
  const pushed = isNew ? { heads: [...state.heads, commit].slice(-HEADS_KEPT), mergeRefusals: 0 } : {};
  return { ...withHandled(state, round.handles), ...pushed, round: null, isInterrupted: false, verdict };
}
