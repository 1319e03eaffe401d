/** The settings by which `skein watch` decides, and the actions that it can decide on. */
import type { CommitCheck } from '../../features/runs/forges/index.ts';
import type { CodingRequest } from '../coding/contract.ts';
import type { Place, Remark } from './observation.ts';
import type { TeamRules } from './settings.ts';
import type { Handled, Listener, TicketState } from './ticket-state.ts';
import type { Status } from './ticket-text.ts';

export interface Rules extends TeamRules {
  /** The branch that new pull requests are for. */
  readonly base: string;
  readonly hasForge: boolean;
}

/** A comment to post once. */
export interface Post extends Place {
  readonly key: string;
  readonly markdown: string;
}

/** Starts a round, which is one call of the coding agent. */
export interface RoundAction extends Pick<
  CodingRequest,
  'reply' | 'approve' | 'discard' | 'update'
> {
  readonly is: 'round';
  /** Why the round is needed. It is shown on the ticket and logged. */
  readonly cause: string;
  readonly handles: Handled;
  /** The task's title and text, for the first round. */
  readonly task?: NonNullable<TicketState['task']>;
  /** The comments that the round gives to the agent. */
  readonly remarks?: readonly Remark[];
  /** The failed checks to report to the agent. */
  readonly failed?: readonly CommitCheck[];
  readonly listeners?: readonly Listener[];
  /** The answer to the command that started the round. */
  readonly post?: Post;
  /** Whether the round counts towards `Rules.rounds`. */
  readonly isFeedback?: boolean;
  /** Whether it only takes in what people have pushed. */
  readonly isSync?: boolean;
}

/** Shows a status and ends the turn. A ticket leaves Skein's merge queue unless it `keepsPlace`. */
export interface WaitAction {
  readonly is: 'wait';
  readonly status: Status;
  readonly handles?: Handled;
  readonly keepsPlace?: boolean;
  /** When to decide again, even if nothing changes. */
  readonly until?: number;
}

/** `handles` lists the inputs that an action marks as handled. */
export type Action =
  | RoundAction
  | WaitAction
  | {
      readonly is: 'post';
      readonly posts: readonly Post[];
      readonly handles: Handled;
      readonly changes?: Partial<TicketState>;
    }
  /** Opens or updates the pull request. `content` is a hash of what it then shows. */
  | { readonly is: 'publish'; readonly content: string }
  /** Adds `branch` to the observation. */
  | { readonly is: 'inspect' }
  /** Joins Skein's merge queue, and adds `ahead` to the observation. */
  | { readonly is: 'queue' }
  /**
   * Merges the pull request, or adds it to the forge's merge queue, if its latest commit is still
   * `head`.
   */
  | { readonly is: 'merge'; readonly head: string }
  /** Takes the pull request out of the forge's merge queue. */
  | { readonly is: 'dequeue' }
  | { readonly is: 'cancel-round' }
  /** Ends a ticket whose pull request is merged, or stops one that is not active. */
  | { readonly is: 'finish' | 'stop' };

export function wait(status: Status, more: Omit<WaitAction, 'is' | 'status'> = {}): WaitAction {
  return { is: 'wait', status, ...more };
}
