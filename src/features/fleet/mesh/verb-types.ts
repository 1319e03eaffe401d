/**
 * The options and results of `mesh.broadcast`, `mesh.ask` and `mesh.delegate`, which send an
 * operator's text to members.
 */
import type { GatherAmount, GatherOptions } from '../../../platform/gather-types.ts';
import type { MemberFailure, MeshDelegateResult } from '../engine/definition/mesh-types.ts';

export type { MemberFailure, MeshDelegateResult };

/**
 * The options that `broadcast`, `ask` and `delegate` share. A member must match each selector that
 * is given.
 */
export interface MeshTextOptions extends Pick<GatherOptions, 'priority' | 'approvedBy'> {
  /**
   * Only members that match one of these: the name of a member, agent, cluster or sector, or a
   * class such as `class/A`.
   */
  readonly members?: readonly string[];
  /** Only members with all of these labels. */
  readonly labels?: Readonly<Record<string, string>>;
  /**
   * Only members that have this capability: as the value of their label `capability`, as the name
   * or type of a contract that they offer or act on, or as their name if they are an agent.
   */
  readonly capability?: string;
  /**
   * The time limit in milliseconds. Default: 60,000, an hour if `ask` has a person in `members`,
   * and 300,000 for `delegate`.
   */
  readonly timeoutMs?: number;
  /**
   * Who asks. The members and the ledger get this name, which is not verified. Default: the user of
   * this process.
   */
  readonly from?: string;
  /**
   * Rejects the call with the signal's reason. Open calls are aborted, and a delegated task is
   * cancelled.
   */
  readonly signal?: AbortSignal;
}

/** The options of `mesh.broadcast`. */
export interface MeshBroadcastOptions extends MeshTextOptions {
  /**
   * How many of the invited members must receive it for `reached` to be true. It never ends the
   * delivery. Default: all.
   */
  readonly quorum?: GatherAmount;
  /**
   * The time at which it takes effect. Only members that have `Broadcast` among their `actions` can
   * take it then.
   */
  readonly at?: Date | number;
}

/** The options of `mesh.ask`. */
export interface MeshAskOptions extends MeshTextOptions, Pick<GatherOptions, 'quorum' | 'hedge'> {
  /** How many members to ask. They are chosen at random. Default: 100. */
  readonly sample?: number;
}

/** The options of `mesh.delegate`. */
export interface MeshDelegateOptions extends MeshTextOptions {
  /** A repeated key waits for the first task and returns its result. Nothing runs again. */
  readonly idempotencyKey?: string;
  /**
   * Makes it a pipeline: the task goes to one member of each of these capabilities in turn, with
   * the previous answer as `before`. It stops at a stage that is not `done`. The other options
   * apply to each stage, and a repeated key repeats no stage.
   */
  readonly stages?: readonly string[];
}

/**
 * How a broadcast ended. Each invited member is counted in `received`, or listed in `inInbox`,
 * `failures` or `unanswered`.
 */
export interface MeshBroadcastResult {
  /** Names the broadcast in the ledger. */
  readonly id: string;
  /** Whether a quorum of the invited members received it or have it in their inbox. */
  readonly reached: boolean;
  /** The selected members that take broadcasts and are available. */
  readonly invited: number;
  /** The members whose function returned. */
  readonly received: number;
  /** The people to whose inbox it was delivered. They may not have read it. */
  readonly inInbox: readonly string[];
  /** Those among `received` that answered `true`, or committed it as an action. */
  readonly acknowledged: number;
  /** The members that threw, were stopped by a halt, a policy or a budget, or were lost. */
  readonly failures: readonly MemberFailure[];
  /** The members that did not reply in time. They may have received it. */
  readonly unanswered: readonly string[];
  /** The selected members that do not take broadcasts. */
  readonly unsupported: readonly string[];
  /**
   * The selected members that take broadcasts, but are quarantined, behind a circuit breaker, or
   * have just left.
   */
  readonly unavailable: readonly string[];
  /** The selected enrolled members that were not connected. */
  readonly away: readonly string[];
  /** The milliseconds that it took. */
  readonly durationMs: number;
}

/** The members that gave one answer. */
export interface AnswerGroup {
  /** The whole answer. */
  readonly value: unknown;
  /** Their names, in order. */
  readonly members: readonly string[];
}

/** How a question ended. */
export interface MeshAskResult {
  /** Names the question in the ledger and for `skein proof`. */
  readonly id: string;
  /** Whether a quorum of the sample answered, by default all of it. */
  readonly reached: boolean;
  /** The size of the sample. */
  readonly invited: number;
  /** The number of answers. */
  readonly answered: number;
  /** Equal answers, the most frequent first. */
  readonly groups: readonly AnswerGroup[];
  /** The members that threw, were refused or were lost. */
  readonly failures: readonly MemberFailure[];
  /** The members that had not answered when it ended. */
  readonly unanswered: readonly string[];
  /** The selected enrolled members that were not connected. */
  readonly away: readonly string[];
  /** The milliseconds that it took. */
  readonly durationMs: number;
}

/**
 * The methods of a fleet's mesh that send a text. Members take part by offering `Broadcast`, `Ask`
 * or `Delegate`.
 */
export interface MeshTextMethods {
  /**
   * Sends a text to every selected member that offers `Broadcast` or acts on it, and counts
   * receipts and acknowledgements.
   *
   * @throws SkeinError with the code `no-members` if none takes broadcasts, `over-budget` or
   *   `degraded`.
   */
  broadcast(text: string, options?: MeshBroadcastOptions): Promise<MeshBroadcastResult>;
  /**
   * Asks a random sample of the available members that offer `Ask`, and groups equal answers.
   *
   * @throws SkeinError with the code `no-members`, `denied` if halts or policies stop all of them,
   *   `over-budget` or `degraded`.
   */
  ask(question: string, options?: MeshAskOptions): Promise<MeshAskResult>;
  /**
   * Gives a task to the member that offers `Delegate` and will probably answer first, and waits for
   * its answer. Another member gets the task only if the first fails and both are `idempotent`.
   * Inside a handler, the task belongs to the message's end user.
   *
   * @throws SkeinError as `ask` does; with the code `conflict` if the idempotency key was used with
   *   another task, or its result is no longer stored; and with `unreachable` if `signal` could not
   *   cancel the task.
   */
  delegate(task: string, options?: MeshDelegateOptions): Promise<MeshDelegateResult>;
}
