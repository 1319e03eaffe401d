/**
 * The state that a fleet stores for one task of a coding agent. The task is carried out by a run on
 * one machine, and starts again in a new run if that machine is lost. This state has everything
 * that another node needs for that. Here a "verdict" is the result of a call to the coding agent.
 *
 * A cost is "counted" once it has been charged to the fleet's budget. The state is committed
 * together with each charge, so a cost is counted once however often a step repeats. Costs are in
 * millionths of a USD.
 */
import type { work } from '../../features/runs/contracts/index.ts';
import { estimateFlag } from '../../core/kernel/cost-estimate.ts';
import type { Spend, SpendDetails } from '../../features/fleet/engine/index.ts';
import {
  agentModels,
  type ReadyDecisions,
  type RunView,
  spentBy,
  withRunningLanes,
} from '../../features/runs/index.ts';
import { type CodingRequest, type CodingVerdict, TEXT_CHARS_MAX } from './contract.ts';
import type { RunSettings } from './options.ts';
import type { Tip } from './remote.ts';
import type { StoredChange } from './stored-change.ts';
import type { StoredWork } from './stored-work.ts';

const DECIDED_MAX = 4;

/**
 * The newest decision records of a task's runs: of work that is ready, and of later attempts that
 * are not.
 */
export interface Decided {
  readonly landed: readonly ReadyDecisions[];
  readonly landedOmitted: number;
  readonly earlier: NonNullable<work.Inherited['earlier']>;
}

/** One message of the task's conversation, from the agent or a person. */
export interface Remark {
  /** For a reply, the id of the fleet message that delivered it. */
  readonly id?: string;
  readonly by: string;
  readonly text: string;
}

export type Summary = Pick<
  CodingVerdict,
  'description' | 'completion' | 'confirmed' | 'decisionRecord'
>;

export interface TaskState {
  /**
   * A unique id of the task. It stays the same across runs, until a `forget` request deletes the
   * task.
   */
  readonly conversation: string;
  /**
   * Identifies the current run across machines, unlike the run's number. Null if there is no run.
   */
  readonly runId: string | null;
  /** The settings that the latest run started with. */
  readonly settings?: RunSettings['versions'];
  /** The usage that has been charged to the fleet, by run id. */
  readonly counted: Readonly<
    Record<
      string,
      { readonly cost: number; readonly tokens: number } & Omit<SpendDetails, 'unpricedTokens'>
    >
  >;
  /**
   * The cost of the current run so far, including its agent's unfinished attempt. This amount is
   * charged if the run is lost.
   */
  readonly running: number;
  /**
   * The conversation before the current run. `recent` is the conversation within the current run.
   */
  readonly earlier: readonly Remark[];
  readonly recent: readonly Remark[];
  /** What agents decided before the current run. `recentDecided` is what they decided within it. */
  readonly earlierDecided?: Decided | undefined;
  readonly recentDecided?: Decided | undefined;
  /**
   * Set if the task was forgotten, and only these records remain for the tasks that need it on
   * other nodes.
   */
  readonly keptDecisions?: readonly ReadyDecisions[];
  /** The keys of the current run's attempts that are already recorded in the fleet's ledger. */
  readonly noted: readonly string[];
  /**
   * The ids of the most recent merges that were requested of the current run, so that none is
   * requested twice.
   */
  readonly merges: readonly string[];
  /**
   * The latest approval: the id of the fleet message that gave it, and the run task's activity
   * counter (`step`) at that time. If the counter has advanced when that message is retried, the
   * approval was already used.
   */
  readonly approval?: { readonly message: string; readonly step: number };
  /**
   * The branch that the work was last pushed to, and the commit of that work. `isUnchecked` is that
   * of its verdict.
   */
  readonly pushed?: {
    readonly branch: string;
    readonly commit: string;
    readonly isUnchecked?: boolean;
  };
  /**
   * The newest commit that the remote branch was seen to have, from any author. `pushing` is the
   * commit of a push whose outcome is not stored yet.
   */
  readonly seen?: {
    readonly branch: string;
    readonly commit: string | null;
    readonly pushing?: string;
  };
  /** The same as `CodingVerdict.bases`. */
  readonly bases?: readonly Tip[];
  /** The description of the finished work, which outlasts the run that did it. */
  readonly summary?: Summary | undefined;
  /** What a later run needs in order to judge and describe that work together with its own. */
  readonly work?: StoredWork | undefined;
  /** What every later agent has to know, such as that a person has removed files. */
  readonly notes?: readonly string[];
  /** Whether the task has merged commits that someone else pushed. */
  readonly hasPushes?: true | undefined;
  /** Whether the current run started from work that was pushed earlier. */
  readonly isContinued?: boolean;
  /** Whether that work has people's commits that were not checked against the base. */
  readonly startsUnchecked?: boolean;
  /**
   * Set if the task's work became ready in an earlier run, and the current run exists only to merge
   * other commits into it. The value is the commit of that work.
   */
  readonly mergesInto?: string | undefined;
  /**
   * The commit of the finished work while the current run only merges into it. If the run is lost,
   * no agent has to start again.
   */
  readonly merging?: string | undefined;
  /** The id of the fleet message during which the branch was last found rewritten. */
  readonly rewrittenIn?: string;
  /**
   * The fleet message during which the branch had work that this state did not know, and the time
   * of that work.
   */
  readonly recovered?: { readonly message: string; readonly until: number };
  /**
   * Whether the run has stopped because of a usage limit, or because too little was left in a
   * budget's window.
   */
  readonly awaitsBudget?: boolean;
  /**
   * The latest call that started an agent or reached a new verdict. A person's later reply is sent
   * with this call's request fields (`terms`) and for the same end user.
   */
  readonly call?: {
    readonly terms: Pick<
      CodingRequest,
      'task' | 'title' | 'text' | 'attributes' | 'needs' | 'branch' | 'base' | 'maxCostUsd'
    >;
    readonly user?: string;
    readonly correlation: string;
    readonly at: number;
  };
  /**
   * The change to show for review. It is stored with the verdict, and dropped when work continues.
   */
  readonly change?: StoredChange | undefined;
  /** The result that the last call returned, or null while the task is being worked on. */
  readonly verdict: CodingVerdict | null;
}

export function newState(conversation: string): TaskState {
  return {
    conversation,
    runId: null,
    counted: {},
    running: 0,
    earlier: [],
    recent: [],
    noted: [],
    merges: [],
    verdict: null,
  };
}

/**
 * The id that the task with this key has in its runs, or null if the key is no valid id and the run
 * chooses one.
 */
export function runTaskId(key: string): string | null {
  return /^[a-z][a-z0-9-]{0,39}$/.test(key) ? key : null;
}

export function totalCost({ counted }: TaskState): number {
  return Object.values(counted).reduce((sum, { cost }) => sum + cost, 0);
}

/** The usage that `after` has counted beyond `before`. */
export function spendBetween(before: TaskState, after: TaskState): Spend {
  const tokens = ({ counted }: TaskState): number =>
    Object.values(counted).reduce((sum, one) => sum + one.tokens, 0);
  return {
    usd: (totalCost(after) - totalCost(before)) / 1e6,
    tokens: tokens(after) - tokens(before),
  };
}

/**
 * Raises the counted usage of a run to these totals. It never decreases, so a repeat has no effect.
 */
export function withCost(state: TaskState, runId: string, cost: number, view?: RunView): TaskState {
  const before: TaskState['counted'][string] = state.counted[runId] ?? { cost: 0, tokens: 0 };
  const tokens = Object.values(view?.run.used ?? {}).reduce((sum, one) => sum + one.tokens, 0);
  const unknownAttempts = Math.max(before.unknownAttempts ?? 0, view?.run.unknownCosts ?? 0);
  if (
    cost <= before.cost &&
    tokens <= before.tokens &&
    unknownAttempts === (before.unknownAttempts ?? 0)
  ) {
    return state;
  }

  const counted = {
    ...(view === undefined ? before : describeAgents(view)),
    cost: Math.max(before.cost, cost),
    tokens: Math.max(before.tokens, tokens),
    ...(unknownAttempts > 0 && { unknownAttempts }),
  };
  return {
    ...state,
    counted: { ...state.counted, [runId]: counted },
  };
}

/**
 * The minimum cost of a run if its agent is interrupted now. `metered` is the usage that a running
 * attempt has reported. An attempt that has not reported a cost yet is charged its agent's fixed
 * price per attempt.
 */
export function costSoFar(view: RunView): number {
  const unreported = view.tasks
    .flatMap(withRunningLanes)
    .filter(({ state, metered }) => state === 'working' && metered?.cost == null);
  const attemptPrice = (agent: string): number =>
    view.run.spec.agents.find(({ name }) => name === agent)?.attemptPrice ?? 0;
  return unreported.reduce(
    (sum, { attempts }) => sum + attemptPrice(attempts.at(-1)!.agent),
    spentBy(view),
  );
}

export function collectRemarks({ tasks }: RunView): Remark[] {
  // Deduplicate, because a follow-up task in the run has copies of the earlier task's messages.
  const all = new Map(
    tasks
      .flatMap(({ messages = [] }) => messages)
      .map((one) => [one.id ?? `${one.at} ${one.fence}`, one]),
  );
  return [...all.values()].map(({ id, from, by, text }) => ({
    ...(id && { id }),
    by: from === 'agent' ? 'The agent' : by,
    text,
  }));
}

/**
 * Returns the state with which a task starts a new run. The previous run's cost (`running`) is
 * counted first.
 */
export function withNewRun(state: TaskState, runId: string | null): TaskState {
  const {
    counted,
    earlier,
    recent,
    conversation,
    pushed,
    hasPushes,
    call,
    seen,
    bases,
    notes,
    rewrittenIn,
    verdict,
  } = state.runId === null ? state : withCost(state, state.runId, state.running);
  const earlierDecided = state.recentDecided
    ? joinDecided(state.earlierDecided, state.recentDecided)
    : state.earlierDecided;
  const summary = state.summary ?? (verdict?.commit == null ? undefined : summaryOf(verdict));
  return {
    ...newState(conversation),
    runId,
    counted,
    earlier: [...earlier, ...recent],
    ...(call && { call }),
    ...(pushed && { pushed }),
    ...(hasPushes && { hasPushes }),
    ...(seen && { seen }),
    ...(bases && { bases }),
    ...(notes && { notes }),
    ...(rewrittenIn && { rewrittenIn }),
    ...(summary && { summary }),
    ...(state.settings && { settings: state.settings }),
    ...(state.work && { work: state.work }),
    ...(earlierDecided && { earlierDecided }),
  };
}

/** The newest decision records of the task's finished work. */
export function storedDecisions({
  keptDecisions = [],
  earlierDecided,
  recentDecided,
}: TaskState): ReadyDecisions[] {
  return [
    ...keptDecisions,
    ...(earlierDecided?.landed ?? []),
    ...(recentDecided?.landed ?? []),
  ].slice(-DECIDED_MAX);
}

/**
 * Appends the records of a later run. Once work is ready, the failed attempts of the runs before
 * it no longer matter.
 */
export function joinDecided(before: Decided | undefined, after: Decided): Decided {
  const ready = [...(before?.landed ?? []), ...after.landed];
  const unfinished = after.landed.length > 0 ? undefined : before?.earlier;
  const attempts = [...(unfinished?.attempts ?? []), ...after.earlier.attempts];
  const excess = (all: readonly unknown[]): number => Math.max(0, all.length - DECIDED_MAX);
  return {
    landed: ready.slice(-DECIDED_MAX),
    landedOmitted: (before?.landedOmitted ?? 0) + after.landedOmitted + excess(ready),
    earlier: {
      attempts: attempts.slice(-DECIDED_MAX),
      omitted: (unfinished?.omitted ?? 0) + after.earlier.omitted + excess(attempts),
    },
  };
}

export function summaryOf({
  description,
  completion,
  confirmed = false,
  decisionRecord,
}: Summary): Summary {
  return {
    description,
    completion,
    confirmed,
    ...(decisionRecord?.landed === true && { decisionRecord }),
  };
}

/**
 * Builds the task text for a new run, including the conversation so far. If it is too long, the
 * oldest messages are left out and the text says so.
 */
export function taskText(
  text: string,
  { earlier: remarks, isContinued, notes = [] }: TaskState,
): string {
  const parts = remarks.flatMap((one) => (one.text === '' ? [] : `${one.by} wrote:\n${one.text}`));
  for (let omitted = 0; ; omitted++) {
    const sections = [
      text,
      isContinued === true
        ? 'Earlier work on this task is already committed. Continue from it.'
        : '',
      ...notes,
      parts.length === 0
        ? ''
        : 'The conversation about this task follows, oldest first. Act on the latest replies.',
      omitted === 0 ? '' : `(${omitted} earlier messages are left out.)`,
      ...parts.slice(omitted),
    ];
    const whole = sections.filter((part) => part !== '').join('\n\n');
    // Always keep the last message. If the text is still too long, it is refused later, when the
    // run is prepared.
    if (whole.length <= TEXT_CHARS_MAX || omitted >= parts.length - 1) return whole;
  }
}

/** Describes the amount of `spendBetween` for the fleet's daily records. */
export function detailsBetween(before: TaskState, after: TaskState): SpendDetails {
  const unknown = ({ counted }: TaskState): number =>
    Object.values(counted).reduce((sum, { unknownAttempts = 0 }) => sum + unknownAttempts, 0);
  const { model, isEstimate } =
    Object.entries(after.counted).find(([id, one]) => one !== before.counted[id])?.[1] ?? {};
  const unknownAttempts = unknown(after) - unknown(before);
  return {
    ...(model && { model }),
    ...(isEstimate && { isEstimate }),
    unpricedTokens: 0,
    unknownAttempts,
  };
}

/** The model of a run, if all its agents have the same, and whether its cost is an estimate. */
function describeAgents(view: RunView): Pick<SpendDetails, 'model' | 'isEstimate'> {
  const [model, ...others] = new Set(agentModels(view).values());
  return {
    ...(model && others.length === 0 && { model }),
    ...estimateFlag(Object.values(view.run.used ?? {})),
  };
}
