/**
 * What the agents of a host do when they are asked: nothing, wait as long as agents of their class usually take, or run a program
 * of the user. Chosen for a whole mesh; a program is a module whose default export is called for each agent.
 */
import { pathToFileURL } from 'node:url';
import { naturalExp, seededRandom } from '../../../kernel/index.ts';

/** `none`: ready at once. `pace`: a timer as long as the class usually takes, and no work. Else the path of a module. */
export type WorkName = 'none' | 'pace' | (string & {});

/** The argument of a `work` module's default export. */
export interface AgentCall {
  /** The agent's number. */
  readonly agent: number;
  /** `sync` (broadcast to all), `record` (targeted broadcast), `observe` (question or measurement) or `act` (task). */
  readonly verb: string;
  readonly text: string;
  /** In a pipeline: the answer of the previous stage. */
  readonly before?: string;
  /** A 32-bit hash of the broadcasts that this agent has received; 0 after a restart. */
  readonly context: number;
  /** Number of earlier broadcasts that are no longer retained, so this agent will never receive them. */
  readonly leftOut: number;
  /** Names what the agent is waiting for, for `skein top`. */
  readonly waitingOn: (what: string) => void;
  /** Aborted when the agent is halted. If the call is still running 500 ms later, its thread is terminated. */
  readonly signal: AbortSignal;
}

/**
 * The default export of a `work` module. It is called when the message arrives, before the target time. The return value is the
 * agent's answer, cut to 200 characters. A thrown error is recorded as a conflict.
 * @example
 * const agent: AgentProgram = ({ agent, text }) => `agent ${agent} got ${text}`;
 * export default agent;
 */
export type AgentProgram = (asked: AgentCall) => unknown;

export interface Work {
  /** How long this agent takes now, in ms; 0: at once. */
  ms(agent: number, weight: number): number;
  readonly call: AgentProgram | null;
}

/** Of A to F, ms: the middle of what the class is said to take, and how far two thirds are from it, as a logarithm. */
const PACE_MS: readonly number[] = [12, 90, 180, 320, 240, 2_000];
const PACE_SPREAD: readonly number[] = [0.25, 0.3, 0.3, 0.3, 0.5, 0.5];

/** What is expected of each class before anybody measured it, ms; null: nobody knows what the program of a user takes. */
export function usualMs(name: WorkName): readonly number[] | null {
  return name === 'none' ? PACE_MS.map(() => 1) : name === 'pace' ? PACE_MS : null;
}

export async function workOf(name: WorkName, classOf: (agent: number) => number, seed: string): Promise<Work> {
  if (name === 'none') return { ms: () => 0, call: null };
  if (name === 'pace') {
    const random = seededRandom(seed);
    // A sum of four draws is close enough to a bell.
    const bell = (): number => (random.unit() + random.unit() + random.unit() + random.unit() - 2) * 1.73;
    return {
      ms: (agent, weight) => {
        const agentClass = classOf(agent);
        return PACE_MS[agentClass]! * naturalExp(PACE_SPREAD[agentClass]! * bell()) * (1 + weight / 2);
      },
      call: null,
    };
  }
  const module = (await import(pathToFileURL(name).href)) as { readonly default?: unknown };
  if (typeof module.default !== 'function')
    throw new Error(`${name} must default-export a function, which is called for each agent`);
  return { ms: () => 0, call: module.default as AgentProgram };
}
