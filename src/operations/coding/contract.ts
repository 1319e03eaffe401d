/**
 * The request and the result of a coding agent: an agent of a fleet that carries out each task in a
 * run. In this file, "verdict" means that result, the state of the task after a call.
 */
import { work } from '../../features/runs/contracts/index.ts';
import { type Contract, defineContract, Type } from '../../core/protocol/index.ts';
import type { ReadyDecisions, TaskAttributes } from '../../features/runs/index.ts';

/**
 * A file for a coding agent to read: a text, or an image that is downloaded from `source`. `name`
 * may be any text.
 */
export type Attachment =
  | { readonly name: string; readonly text: string }
  | { readonly name: string; readonly source: string };

/** A call to a coding agent. */
export interface CodingRequest {
  /**
   * The task's key. The first call with a key starts a run, and later calls continue that run, one
   * at a time.
   */
  readonly task: string;
  /** What to do, in one line of plain text. Required when the task starts. */
  readonly title?: string;
  /** Further instructions. */
  readonly text?: string;
  /** The attributes that a task file could give it, such as `{ claims: ['src/**'] }`. */
  readonly attributes?: TaskAttributes;
  /**
   * A person's reply to the coding agent, of at most 8,000 characters. The agent continues its work
   * with it. `by` names the person.
   */
  readonly reply?: { readonly text: string; readonly by: string };
  /**
   * Approves a held change, named by at least 7 digits of its commit. Does nothing if that change
   * is not held.
   */
  readonly approve?: { readonly by: string; readonly change: string };
  /**
   * Discards the work that was not pushed to `branch`: a held change, or an attempt that did not
   * finish.
   */
  readonly discard?: { readonly by: string };
  /**
   * Fetches the base branch and merges it into the task's finished work. Commits that people pushed
   * are then checked against the base too.
   */
  readonly update?: true;
  /** The branch that this task starts from and is updated from. Default: the agent's `base`. */
  readonly base?: string;
  /**
   * The most that this task may cost over all its calls. It may not exceed the agent's
   * `maxRequestedCostUsd`.
   */
  readonly maxCostUsd?: number;
  /**
   * Files for the agent to read during this call. A `source` is passed to the agent's `download`.
   */
  readonly attachments?: readonly Attachment[];
  /**
   * A branch of the git remote to push the finished work to, never removing a commit. Commits that
   * people pushed to that branch are merged first. If they rewrite or delete it, the task continues
   * from what they left.
   */
  readonly branch?: string;
  /**
   * Removes the task's state and its runs. Runs on other nodes of a cluster stay until
   * `skein runs prune`.
   */
  readonly forget?: true;
  /**
   * With `forget`: also deletes `branch` on the remote, unless it has commits that the task has not
   * seen.
   */
  readonly deleteBranch?: true;
  /**
   * @internal The caller keeps track of the agent's questions, so merges need not wait for a reply.
   *   It also decides afresh about an `update` if the branch was rewritten meanwhile.
   */
  readonly isSupervised?: true;
  /**
   * @internal Pushes copies of the task's commits on their base instead of merge commits, unless
   *   people have pushed to `branch`.
   */
  readonly rebase?: true;
  /** @internal For the supervisor: the number of the task's pull request. */
  readonly pullRequest?: number;
  /**
   * @internal For the supervisor: the task was forgotten on purpose, so earlier work on its branch
   *   is not its result.
   */
  readonly startsOver?: true;
  /**
   * @internal For the supervisor: the keys of the finished tasks that this one depends on. It gets
   *   their decision records.
   */
  readonly needs?: readonly string[];
  /**
   * @internal The `readyDecisions` of the tasks in `needs`. In a cluster, their runs may have been
   *   in other clones.
   */
  readonly neededDecisions?: readonly ReadyDecisions[];
  /** @internal Asks only for the task's `readyDecisions`, and changes nothing. */
  readonly readsDecisions?: true;
  /** @internal Identifies the call for the agent's `onProgress`. */
  readonly progressKey?: readonly string[];
  /**
   * @internal Reports the cost of a run that was left on a node when the task started again
   *   elsewhere. `conversation` and `id` are the unique ids of the task and the run. `cost` is the
   *   run's total cost, and `counted` is the part that the fleet is known to have charged, both in
   *   millionths of a USD.
   */
  readonly lostRun?: {
    readonly conversation: string;
    readonly id: string;
    readonly cost: number;
    readonly counted: number;
  };
}

/** The state of a task after a call. */
export interface CodingVerdict {
  /** `needs-input` waits for a `reply`, and `held` for `approve` or a `reply`. */
  readonly state: 'landed' | 'needs-input' | 'held' | 'not-done' | 'forgotten';
  /**
   * The number of the run in the repository of the machine that ran it. Empty once it is forgotten
   * or discarded.
   */
  readonly run: string;
  /**
   * The newest commit of finished work, or null if there is none. It can be set in any `state`. It
   * has been pushed if `branch` was given.
   */
  readonly commit: string | null;
  /**
   * Present if `commit` includes commits that someone else pushed to `branch`. Those were not
   * screened.
   */
  readonly hasPushes?: true;
  /** True if such commits were not yet checked against the base, which `update` does. */
  readonly isUnchecked?: boolean;
  /**
   * The newest commit of `branch` on the remote when the call ended, or null if there was no such
   * branch.
   */
  readonly branchHead?: string | null;
  /**
   * The commits of base branches that the work started from or was updated from. If someone else
   * has put the work on top of other commits, those count as the base's too, because the base may
   * have had them and lost them since.
   */
  readonly bases?: readonly { readonly branch: string; readonly commit: string }[];
  /** The commit of the change that awaits review, or null. */
  readonly heldChange: string | null;
  /**
   * The diff of that change, and the files that are left out of it because it would be too long.
   */
  readonly heldDiff?: { readonly text: string; readonly omittedFiles: number };
  /** Present if the task is not done because it has reached its cost limit. */
  readonly isOverBudget?: true;
  /**
   * @internal Present if the supervisor has stopped the call. `message` is the reason, and nothing
   *   else describes the task.
   */
  readonly isWithdrawn?: true;
  /**
   * @internal Present if the branch had work that the task's state did not know, as after a
   *   restore. It is the time of the newest such commit. The call has then given nothing to the
   *   agent.
   */
  readonly recoveredUntil?: number;
  /**
   * Depending on `state`: the agent's question, the reasons for the hold, why the task is not done,
   * or the agent's last message.
   */
  readonly message: string;
  /**
   * The evidence that the finished work is complete, such as `confirmed` or `verified by test`.
   * Empty if nothing is finished.
   */
  readonly completion: string;
  /**
   * True if the finished work is confirmed: an independent reproduction passes, and screening found
   * no reason for a hold. Absent if that was not recorded.
   */
  readonly confirmed?: boolean;
  /**
   * The measurements of the held change if `state` is `held`, and otherwise of the finished work.
   * Absent if there are none.
   */
  readonly evidence?: work.Evidence;
  /**
   * The decisions that the coding agent stated, as untrusted text. They are those of the finished
   * work if `landed` is true, and otherwise those of the latest attempt. Absent if no agent has
   * finished an attempt at that work.
   */
  readonly decisionRecord?: work.DecisionRecord & { readonly landed: boolean };
  /** @internal The answer to `readsDecisions`. Nothing else then describes the task. */
  readonly readyDecisions?: readonly ReadyDecisions[];
  /** Markdown for a pull request, with the evidence and the cost. */
  readonly description: string;
  /** The cost of the task over all calls. */
  readonly costUsd: number;
  /**
   * The version of the task's run. `CodingAgent.versions` returns the same value until the run
   * changes.
   */
  readonly version: string;
}

export const TEXT_CHARS_MAX = 32_768;

export function codingContract(agent: string): Contract<CodingRequest, CodingVerdict> {
  const closed = { additionalProperties: false } as const;
  const Name = Type.String({ minLength: 1, maxLength: 200 });
  const Text = Type.String();
  const Flag = Type.Optional(Type.Literal(true));
  const Word = Type.Optional(Text);
  const Texts = Type.Optional(Type.Array(Text));
  const Micros = Type.Number({ minimum: 0 });
  const ReadyDecisionsList = Type.Optional(
    Type.Unsafe<readonly ReadyDecisions[]>({ type: 'array', items: { type: 'object' } }),
  );
  const MaybeText = Type.Union([Text, Type.Null()]);
  // It sets no limits, because an attachment that is too large must not fail its task.
  const File = Type.Union([
    Type.Object({ name: Text, text: Text }, closed),
    Type.Object({ name: Text, source: Text }, closed),
  ]);

  const request = Type.Object(
    {
      task: Name,
      title: Type.Optional(Type.String({ minLength: 1, maxLength: 500 })),
      text: Type.Optional(Type.String({ maxLength: TEXT_CHARS_MAX })),
      attributes: Type.Optional(
        Type.Object(
          {
            claims: Texts,
            checks: Texts,
            allow: Texts,
            capabilities: Texts,
            agent: Word,
            directory: Word,
            mends: Word,
          },
          closed,
        ),
      ),
      reply: Type.Optional(
        Type.Object(
          { text: Type.String({ pattern: '\\S', maxLength: work.REPLY_CHARS_MAX }), by: Name },
          closed,
        ),
      ),
      approve: Type.Optional(
        Type.Object({ by: Name, change: Type.String({ pattern: '^[0-9a-f]{7,64}$' }) }, closed),
      ),
      discard: Type.Optional(Type.Object({ by: Name }, closed)),
      update: Flag,
      base: Type.Optional(Type.String({ minLength: 1 })),
      maxCostUsd: Type.Optional(Type.Number({ minimum: 0 })),
      attachments: Type.Optional(Type.Array(File)),
      needs: Texts,
      neededDecisions: ReadyDecisionsList,
      readsDecisions: Flag,
      progressKey: Texts,
      isSupervised: Flag,
      rebase: Flag,
      pullRequest: Type.Optional(Type.Number()),
      startsOver: Flag,
      branch: Type.Optional(Name),
      forget: Flag,
      deleteBranch: Flag,
      lostRun: Type.Optional(
        Type.Object({ conversation: Name, id: Name, cost: Micros, counted: Micros }, closed),
      ),
    },
    closed,
  );

  const result = Type.Object({
    state: Type.Enum(['landed', 'needs-input', 'held', 'not-done', 'forgotten']),
    run: Text,
    commit: MaybeText,
    hasPushes: Flag,
    isUnchecked: Type.Optional(Type.Boolean()),
    branchHead: Type.Optional(MaybeText),
    bases: Type.Optional(Type.Array(Type.Object({ branch: Text, commit: Text }))),
    heldChange: MaybeText,
    heldDiff: Type.Optional(Type.Object({ text: Text, omittedFiles: Type.Number() })),
    isOverBudget: Flag,
    isWithdrawn: Flag,
    recoveredUntil: Type.Optional(Type.Number()),
    message: Text,
    completion: Text,
    confirmed: Type.Optional(Type.Boolean()),
    evidence: Type.Optional(Type.Unsafe<work.Evidence>({ type: 'object' })),
    decisionRecord: Type.Optional(
      Type.Object({
        landed: Type.Boolean(),
        status: Type.Enum(['stated', 'none', 'unreadable']),
        decisions: Type.Unsafe<readonly work.Decision[]>(
          Type.Array(Type.Object({ decision: Text, reason: Text })),
        ),
        omitted: Type.Number(),
      }),
    ),
    readyDecisions: ReadyDecisionsList,
    description: Text,
    costUsd: Type.Number(),
    version: Text,
  });

  return defineContract(`coding.intent.${agent}.v1`, request, { orderingKey: 'task', result });
}
