/** What the service stores for each ticket. */
import type { CodingVerdict } from '../coding/contract.ts';
import type { Description } from './observation.ts';

/** What a round takes care of. It is stored only when the round succeeds, so one that was stopped is repeated. */
export interface Handled {
  /** The description that the agent has. */
  readonly description?: Description;
  /** Ids of remarks. */
  readonly remarks?: readonly string[];
  /** The commits whose CI failure and conflict the agent was given. */
  readonly failedHead?: string | null;
  readonly conflictHead?: string | null;
  /** The version of the run, and the commit that a person pushed, that were taken in. */
  readonly runVersion?: string;
  readonly pushedHead?: string;
}

/** One call of the coding agent. */
export interface Round {
  /** The message to cancel. */
  readonly message: string;
  readonly key: string;
  readonly handles: Handled;
}

export interface TicketState {
  /** What the task starts with, here or on another node. Null until the first round. */
  readonly task: { readonly title: string; readonly text: string } | null;
  readonly round: Round | null;
  /** The message of the latest round. */
  readonly work: string | null;
  readonly handled: Handled;
  readonly verdict: CodingVerdict | null;
  /** The commits that were pushed for it, newest last. A forge shows an earlier one for a moment after a push. */
  readonly heads: readonly string[];
  readonly pull: { readonly number: number; readonly url: string } | null;
  /** Identifies the content that the pull request has. */
  readonly published: string;
  /** The rounds of feedback on the pull request since the last `/skein retry`. */
  readonly feedbackRounds: number;
  /** Why it waits for `/skein retry`. */
  readonly failure: string | null;
  /** `/skein retry` was accepted, and no round has started since. */
  readonly isRetried: boolean;
  /** A round was stopped or has failed, so the verdict is out of date. */
  readonly isInterrupted: boolean;
  /** How often the forge has refused to merge the current commit. */
  readonly mergeRefusals: number;
  /** Identifies the status that the ticket shows. */
  readonly shown: string;
  /** That status, for the board of tasks. */
  readonly card?: {
    readonly title: string;
    readonly url: string;
    readonly state: string;
    readonly summary: string;
    readonly at: number;
  };
  /** Since when it is closed or unlabelled, and when its pull request was seen merged. */
  readonly stoppedAt: number | null;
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
