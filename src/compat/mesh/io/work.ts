/**
 * What the agents of a mesh do for an operation. They either do nothing, wait as long as their latency class usually takes, or
 * call the user's module. This file defines the API of that `work` module, and loads it.
 */
import { pathToFileURL } from 'node:url';
import { naturalExp } from '../../../core/kernel/math.ts';
import { seededRandom } from '../../../core/kernel/index.ts';

/**
 * `none`: agents are ready at once. `pace`: they only wait for their class's usual time. Any other value is the path of a module.
 */
export type WorkName = 'none' | 'pace' | (string & {});

/** The first argument of every function of a `work` module. */
export interface AgentCall {
  /** The agent's number. */
  readonly agent: number;
  /** `sync` (broadcast to all), `record` (targeted broadcast), `observe` (question) or `act` (task). */
  readonly verb: string;
  /** The message. */
  readonly text: string;
  /** A copy of the operation's `data` option. */
  readonly data?: unknown;
  /** In a pipeline: the answer of the previous stage. */
  readonly before?: string;
  /** The target time T in milliseconds since the epoch. Absent if the operation has none, or while it is still to be chosen. */
  readonly at?: number;
  /** The id of the operation. It is the same for all of its agents. */
  readonly idempotencyKey: string;
  /** A 32-bit hash of the broadcasts that this agent has received; 0 after a restart. */
  readonly context: number;
  /** The number of earlier broadcasts that are no longer retained, so this agent will never receive them. */
  readonly leftOut: number;
  /** True for an earlier broadcast that the agent missed or lost in a restart. Only the default export receives those. */
  readonly replay: boolean;
  /** Names what the agent is waiting for, for `skein top`. */
  readonly waitingOn: (what: string) => void;
  /**
   * Aborted when the operation or its time limit ends, when the agent will not commit, and when it is halted. If a halted agent's
   * call is still running 500 ms later, its thread is terminated.
   */
  readonly signal: AbortSignal;
}

/**
 * The default export of a `work` module. It is called when the message arrives. The return value is the agent's answer: a string or
 * a JSON value of at most 1 MiB. A thrown error is recorded as a conflict.
 * @example
 * const agent: AgentProgram = ({ agent, text }) => `agent ${agent} got ${text}`;
 * export default agent;
 */
export type AgentProgram = (call: AgentCall) => unknown;

/**
 * The functions of a `work` module that acts at the target time, as named exports or as its default export. They handle broadcasts
 * and tasks. `P` is what `prepare` returns.
 * @example
 * const actions: AgentActions<Routes> = {
 *   prepare: ({ text }) => loadRoutes(text),
 *   commit: ({ agent }, routes) => void active.set(agent, routes),
 * };
 * export default actions;
 */
export interface AgentActions<P = unknown> {
  /** Does the slow part ahead of the target time, without a visible effect. Throwing votes against the action. */
  prepare?(call: AgentCall): P | Promise<P>;
  /** Makes the action take effect. It is called at the target time, at most once. Its return value is the agent's answer. */
  commit(call: AgentCall, prepared: P): unknown;
  /** Releases what `prepare` returned, if `commit` will not be called. */
  abort?(call: AgentCall, prepared: P): unknown;
}

/** What a `work` module exports. */
export interface ModuleShape {
  readonly twoPhase: boolean;
  readonly hasDefault: boolean;
}

export interface Work {
  /** Returns how long the agent's simulated work takes in milliseconds, or 0 for none. */
  ms(agent: number, weight: number): number;
  readonly call: AgentProgram | null;
  readonly actions?: AgentActions;
  readonly shape?: ModuleShape;
}

/** The log-normal work time of classes A to F: the median in milliseconds, and the standard deviation of its logarithm. */
const PACE_MS: readonly number[] = [12, 90, 180, 320, 240, 2_000];
const PACE_SPREAD: readonly number[] = [0.25, 0.3, 0.3, 0.3, 0.5, 0.5];

/** Returns the expected work time of each class in milliseconds, or null for a user's module, whose time is unknown. */
export function usualMs(name: WorkName): readonly number[] | null {
  return name === 'none' ? PACE_MS.map(() => 1) : name === 'pace' ? PACE_MS : null;
}

export async function loadWork(name: WorkName, classOf: (agent: number) => number, seed: string): Promise<Work> {
  if (name === 'none') return { ms: () => 0, call: null };
  if (name === 'pace') {
    const random = seededRandom(seed);
    // A sum of four uniform draws approximates a standard normal distribution.
    const normal = (): number => (random.unit() + random.unit() + random.unit() + random.unit() - 2) * 1.73;
    return {
      ms: (agent, weight) => {
        const agentClass = classOf(agent);
        return PACE_MS[agentClass]! * naturalExp(PACE_SPREAD[agentClass]! * normal()) * (1 + weight / 2);
      },
      call: null,
    };
  }
  return moduleWork(name, (await import(pathToFileURL(name).href)) as Exports);
}

type Exports = Readonly<Record<string, unknown>>;

/** Validates a module's exports. The functions of `AgentActions` may be named exports or properties of the default export. */
export function moduleWork(name: string, module: Exports): Work {
  const call = typeof module['default'] === 'function' ? (module['default'] as AgentProgram) : null;
  const holders = [module, call === null ? (module['default'] as Exports | null | undefined) : null];
  const actions = holders.find((each) => typeof each?.['commit'] === 'function');
  const shape = { twoPhase: Boolean(actions), hasDefault: call !== null };
  if (!actions) {
    if (call !== null) return { ms: () => 0, call, shape };
    const found = Object.keys(module).join(', ') || 'nothing';
    throw new Error(
      `${name} must default-export a function, or export a function commit (with optional prepare and abort); it exports ${found}`,
    );
  }
  for (const key of ['prepare', 'abort']) {
    if (actions[key] !== undefined && typeof actions[key] !== 'function') {
      throw new Error(`the export ${key} of ${name} must be a function, but is of type ${typeof actions[key]}`);
    }
  }
  // A module without a default export ignores replayed broadcasts, and cannot answer questions.
  const withoutDefault: AgentProgram = ({ replay }) => {
    if (!replay) throw new Error(`${name} cannot answer questions, because it has no default function`);
  };
  return { ms: () => 0, call: call ?? withoutDefault, actions: actions as unknown as AgentActions, shape };
}
