/**
 * The state that a fleet stores for one task of a coding agent. It is committed together with each cost, so a cost counts once
 * however often a step repeats. It also has everything that another node needs to restart the task in a new run.
 */
import type { Spend } from '../../features/flow/index.ts';
import { type RunView, spentBy } from '../../features/run/index.ts';
import { type CodingRequest, type CodingVerdict, TEXT_CHARS_MAX } from './contract.ts';
import type { StoredChange } from './stored-change.ts';

/** One message of the task's conversation, from the agent or a person. */
export interface Remark {
  /** For a reply, the id of the fleet message that delivered it. */
  readonly id?: string;
  readonly by: string;
  readonly text: string;
}

export interface TaskState {
  /** Identifies the task until it is forgotten. */
  readonly conversation: string;
  /** Identifies the current run across machines, unlike the run's number. Null before the first run. */
  readonly runId: string | null;
  /** The usage that the fleet has counted, by run id. Cost is in millionths of a USD. */
  readonly counted: Readonly<Record<string, { readonly cost: number; readonly tokens: number }>>;
  /** The cost of the current run, including its running agent. It is counted if the run is lost. */
  readonly running: number;
  /** The conversation before the current run. `recent` is the conversation within it. */
  readonly earlier: readonly Remark[];
  readonly recent: readonly Remark[];
  /** The attempts of the current run that are already recorded in the fleet's ledger. */
  readonly noted: readonly string[];
  /** The most recent merges that were requested of the current run. */
  readonly merges: readonly string[];
  /** The latest message that approved a change, and the task's step at the time. */
  readonly approval?: { readonly message: string; readonly step: number };
  /** The newest commit that a branch of the remote is known to have. */
  readonly pushed?: { readonly branch: string; readonly commit: string };
  /** Whether the task has merged commits that someone else pushed. */
  readonly hasPushes?: true;
  /** Whether the current run started from work that was pushed earlier. */
  readonly isContinued?: boolean;
  /** A commit that landed in an earlier run. The current run started from it only to merge other commits into it. */
  readonly mergesInto?: string | undefined;
  /** Whether the run has stopped because too little was left in a budget's window. */
  readonly awaitsBudget?: boolean;
  /** The latest call that started an agent or reached a new verdict. A person's reply repeats its terms, for the same end user. */
  readonly call?: {
    readonly terms: Pick<CodingRequest, 'task' | 'title' | 'text' | 'attributes' | 'branch'>;
    readonly user?: string;
    readonly correlation: string;
    readonly at: number;
  };
  /** Stored with the verdict, and dropped when work continues. */
  readonly change?: StoredChange | undefined;
  /** Null while the task is being worked on. */
  readonly verdict: CodingVerdict | null;
}

export function newState(conversation: string): TaskState {
  return { conversation, runId: null, counted: {}, running: 0, earlier: [], recent: [], noted: [], merges: [], verdict: null };
}

export function totalCost({ counted }: TaskState): number {
  return Object.values(counted).reduce((sum, { cost }) => sum + cost, 0);
}

/** The usage that `after` has counted beyond `before`. */
export function spendBetween(before: TaskState, after: TaskState): Spend {
  const tokens = ({ counted }: TaskState): number => Object.values(counted).reduce((sum, one) => sum + one.tokens, 0);
  return { usd: (totalCost(after) - totalCost(before)) / 1e6, tokens: tokens(after) - tokens(before) };
}

/** Raises the counted usage of a run to these totals. It never decreases, so a repeat has no effect. */
export function withCost(state: TaskState, runId: string, cost: number, view?: RunView): TaskState {
  const before = state.counted[runId] ?? { cost: 0, tokens: 0 };
  const tokens = Object.values(view?.run.used ?? {}).reduce((sum, one) => sum + one.tokens, 0);
  if (cost <= before.cost && tokens <= before.tokens) return state;
  return {
    ...state,
    counted: { ...state.counted, [runId]: { cost: Math.max(before.cost, cost), tokens: Math.max(before.tokens, tokens) } },
  };
}

/** The minimum cost of a run if its agent is interrupted now. An attempt that has reported no cost is charged its flat price. */
export function costSoFar(view: RunView): number {
  const unreported = view.tasks.filter(({ state, metered }) => state === 'working' && metered?.cost == null);
  const attemptPrice = (agent: string): number => view.run.spec.agents.find(({ name }) => name === agent)?.attemptPrice ?? 0;
  return unreported.reduce((sum, { attempts }) => sum + attemptPrice(attempts.at(-1)!.agent), spentBy(view));
}

export function collectRemarks({ tasks }: RunView): Remark[] {
  // Deduplicate, because a follow-up task inherits the messages before it.
  const all = new Map(tasks.flatMap(({ messages = [] }) => messages).map((one) => [one.id ?? `${one.at} ${one.fence}`, one]));
  return [...all.values()].map(({ id, from, by, text }) => ({
    ...(id && { id }),
    by: from === 'agent' ? 'The agent' : by,
    text,
  }));
}

/** The state in which a task starts a new run. What the previous run's agent had spent is counted. */
export function withNewRun(state: TaskState, runId: string): TaskState {
  const { counted, earlier, recent, conversation, pushed, hasPushes, call } =
    state.runId === null ? state : withCost(state, state.runId, state.running);
  return {
    ...newState(conversation),
    runId,
    counted,
    earlier: [...earlier, ...recent],
    ...(call && { call }),
    ...(pushed && { pushed }),
    ...(hasPushes && { hasPushes }),
  };
}

/**
 * Builds the task text for a new run, including the conversation so far. If it is too long, the oldest messages are left out and
 * the text says so.
 */
export function taskText({ text = '' }: CodingRequest, remarks: readonly Remark[], isContinued: boolean): string {
  const parts = remarks.flatMap((one) => (one.text === '' ? [] : `${one.by} wrote:\n${one.text}`));
  for (let omitted = 0; ; omitted++) {
    const sections = [
      text,
      isContinued ? 'Earlier work on this task is already committed. Continue from it.' : '',
      parts.length === 0 ? '' : 'The conversation about this task follows, oldest first. Act on the latest replies.',
      omitted === 0 ? '' : `(${omitted} earlier messages are left out.)`,
      ...parts.slice(omitted),
    ];
    const whole = sections.filter((part) => part !== '').join('\n\n');
    // A text that is too long even with the last message alone is refused when the run is prepared.
    if (whole.length <= TEXT_CHARS_MAX || omitted >= parts.length - 1) return whole;
  }
}
