/**
 * What the fleet stores for a task. It is committed together with each cost, so a cost counts once however often a step repeats, and
 * it has what another node needs in order to start the task again.
 */
import type { Spend } from '../../features/flow/index.ts';
import { type RunView, spentBy } from '../../features/run/index.ts';
import { type CodingRequest, type CodingVerdict, TEXT_CHARS_MAX } from './contract.ts';
import type { StoredChange } from './stored-change.ts';

export interface Remark {
  /** Of a reply: the message that brought it. */
  readonly id?: string;
  readonly by: string;
  readonly text: string;
}

export interface TaskState {
  /** Identifies the task until it is forgotten. */
  readonly conversation: string;
  /** Identifies its current run on every machine, which a run's number does not. Null before the first. */
  readonly runId: string | null;
  /** By run id: what the fleet has counted, in millionths of a USD and in tokens. */
  readonly counted: Readonly<Record<string, { readonly cost: number; readonly tokens: number }>>;
  /** The cost of the current run with its running agent. It is counted if the run is lost. */
  readonly running: number;
  /** The conversation before the current run, and within it. */
  readonly earlier: readonly Remark[];
  readonly recent: readonly Remark[];
  /** The attempts of the current run that the fleet's ledger has. */
  readonly noted: readonly string[];
  /** The newest merges that the current run was asked for. */
  readonly merges: readonly string[];
  /** The latest message that approved a change, and the task's step at the time. */
  readonly approval?: { readonly message: string; readonly step: number };
  /** The newest commit that a branch of the remote is known to have. */
  readonly pushed?: { readonly branch: string; readonly commit: string };
  /** It has taken in commits that it did not push itself. */
  readonly hasPushes?: true;
  /** The current run started from pushed work. */
  readonly isContinued?: boolean;
  /** The current run started from this commit, which had landed elsewhere, only in order to merge others into it. */
  readonly mergesInto?: string | undefined;
  /** The run has stopped because a budget's window had too little left. */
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

/** What `after` has counted beyond `before`. */
export function spendBetween(before: TaskState, after: TaskState): Spend {
  const tokens = ({ counted }: TaskState): number => Object.values(counted).reduce((sum, one) => sum + one.tokens, 0);
  return { usd: (totalCost(after) - totalCost(before)) / 1e6, tokens: tokens(after) - tokens(before) };
}

export function withCost(state: TaskState, runId: string, cost: number, view?: RunView): TaskState {
  const before = state.counted[runId] ?? { cost: 0, tokens: 0 };
  const tokens = Object.values(view?.run.used ?? {}).reduce((sum, one) => sum + one.tokens, 0);
  if (cost <= before.cost && tokens <= before.tokens) return state;
  return {
    ...state,
    counted: { ...state.counted, [runId]: { cost: Math.max(before.cost, cost), tokens: Math.max(before.tokens, tokens) } },
  };
}

/** The least that a run is charged if its agent is interrupted now. */
export function costSoFar(view: RunView): number {
  const unreported = view.tasks.filter(({ state, metered }) => state === 'working' && metered?.cost == null);
  const priceOf = (agent: string): number => view.run.spec.agents.find(({ name }) => name === agent)?.attemptPrice ?? 0;
  return unreported.reduce((sum, { attempts }) => sum + priceOf(attempts.at(-1)!.agent), spentBy(view));
}

export function remarksOf({ tasks }: RunView): Remark[] {
  // A follow-up task inherits the messages before it.
  const all = new Map(tasks.flatMap(({ messages = [] }) => messages).map((one) => [one.id ?? `${one.at} ${one.fence}`, one]));
  return [...all.values()].map(({ id, from, by, text }) => ({
    ...(id && { id }),
    by: from === 'agent' ? 'The agent' : by,
    text,
  }));
}

/** The state with which a task starts a new run. What the last one's agent had used by then is counted. */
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

/** The text of a task that starts with a conversation. If that does not fit, its oldest messages are left out, and the text says so. */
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
