/**
 * The plan of a flow: its agents as plain data, with their contracts and limits, and the validation
 * of how they are wired together. The handlers are not part of the plan. They run as activities.
 */
import type { Contract } from '../../../../core/protocol/index.ts';
import type { RetryPolicy } from '../../../../core/structures/index.ts';
import type { InstancePlan } from './instances.ts';
import type { RateLimit } from './limits/rate.ts';

/** The system agent through which a fleet calls other fleets and shards. */
export const CALL_AGENT = 'skein-call';
/**
 * The system agent that runs the actions and gathers of handlers, which call it with `MESH_TYPE`.
 */
export const MESH_AGENT = 'skein-mesh';
export const MESH_TYPE = 'skein.intent.mesh.v1';

/**
 * The system agent that receives the requests for a fleet's shards, and awards each to one of them.
 * It precedes them in the plan.
 */
export const BROKER_AGENT = 'skein-shards';
/**
 * The system agent of the schedules that are set at run time. It emits only the flow's own inputs.
 */
export const SCHEDULES_AGENT = 'skein-stored-schedules';

/** The version of the flow actor's record format. */
export const FLOW_RECORD_VERSION = 3;

/** A schedule of a fleet's definition, as the stored outline lists it. */
export type OutlinedSchedule = {
  readonly name: string;
  readonly cron: string;
  readonly timeZone: string;
  readonly catchUp: 'latest' | 'all' | 'none';
  readonly overlap?: 'skip';
  /** The type of the contract that it sends. */
  readonly type: string;
};

/** The contracts and limits of one agent. */
export interface FlowAgent {
  /** Lower-case letters, digits and hyphens, such as `price-watch`. */
  readonly name: string;
  /** Its inputs and its offers. */
  readonly inputs: readonly Contract[];
  readonly outputs: readonly Contract[];
  /** The contracts that it can be called with. */
  readonly offers?: readonly Contract[];
  /**
   * The contracts of the actions that the agent performs as a member of a mesh. Such an agent needs
   * no inputs.
   */
  readonly actions?: readonly Contract[];
  readonly rateLimit?: RateLimit;
  readonly perKey?: KeyLimit;
  readonly debounce?: Debounce;
  readonly budget?: Budget;
  /**
   * Set if an exhausted budget does not pause the whole agent. Only steps that reserve an amount
   * wait for the budget. If less is left than a step asks for, the step gets the remainder.
   */
  readonly isMetered?: true;
  /**
   * The agent is a shard: the contracts that it offers reach it only through `BROKER_AGENT`, or
   * when it is addressed by name.
   */
  readonly isShard?: true;
  /**
   * Set for a person. `forms` describes the question and the answer of each offered contract type,
   * as JSON text.
   */
  readonly person?: PersonAccess & {
    readonly forms: Readonly<Record<string, string>>;
    readonly onCall?: { readonly hours: string; readonly timeZone: string };
  };
  /** How `skein shards` describes this shard. */
  readonly profile?: {
    readonly kind: string;
    readonly scope: Readonly<Record<string, string>>;
    readonly trust?: number;
    /** The contract type with which an operator retires the shard. */
    readonly command?: string;
    /** `command` is the contract type with which an operator adds or retires one. */
    readonly instances?: { readonly min: number; readonly max: number; readonly command: string };
  };
  /**
   * For a shard: the system agent through which it retires, and through which its instances change.
   */
  readonly scaler?: string;
  /**
   * Set for a shard whose number of instances changes. `concurrency` is then that of the most that
   * it may have.
   */
  readonly instances?: InstancePlan;
  /**
   * Only for system agents, to keep a request in its region. For each contract type, it lists the
   * regions that a request can be bound to. Each region is paired with an agent that is placed
   * there, and the request follows that agent's placement.
   */
  readonly regions?: Readonly<
    Record<string, readonly (readonly [region: string, agent: string])[]>
  >;
  /** The most that one message may spend and reserve, in US dollars. */
  readonly maxCostUsd?: number;
  /** In a cluster: the labels of the nodes that may run it. */
  readonly placement?: Readonly<Record<string, string>>;
  /**
   * With `key`, messages with the same ordering key are handled one after the other, and those
   * without one in any order. With `all`, each message waits for the one before it. The agent
   * accordingly has one state for each key, or one in total.
   */
  readonly order: 'key' | 'all';
  /**
   * `once` means at most once: an attempt that may have had an effect is not retried, and its
   * message becomes a dead letter.
   */
  readonly kind: 'idempotent' | 'once';
  readonly concurrency: number;
  /** The capacity of its queue. */
  readonly waitingMax: number;
  readonly timeoutMs: number;
  /**
   * Set if it has no `timeoutMs`. That limit then does not run during a step, which has a default
   * limit of its own.
   */
  readonly hasDefaultTimeout?: true;
  readonly retry: RetryPolicy;
  /** Set if it has no retry option. */
  readonly hasDefaultRetry?: true;
  readonly breaker?: BreakerOptions | false;
  /**
   * Set if the source of its handler mentions `onAbort`, so that a cancelled message may have work
   * to undo.
   */
  readonly compensates?: true;
  /** The halt scopes that stop it, besides `agent/<name>`. */
  readonly scopes: readonly string[];
  /** Its p95 latency target, in milliseconds. */
  readonly slo?: number;
  /** A new version of the handler that runs beside the stable one. */
  readonly canary?: CanaryPlan;
}

/**
 * Who may answer for a member that is a person: the holders of the role, or only those of them in
 * `people`.
 */
export interface PersonAccess {
  readonly role: 'operator' | 'approver';
  readonly people?: readonly string[];
}

/** Limits that apply to each value of one field of the messages, such as a customer. */
export interface KeyLimit<K extends string = string> {
  /** The field. Messages that lack it share one key. Default: the message's end user. */
  readonly key?: K;
  /**
   * The maximum number of running handlers for one key. Suspended ones do not count. Default: no
   * limit.
   */
  readonly concurrency?: number;
  /** How often an attempt starts for one key. Default: no limit. */
  readonly rateLimit?: RateLimit;
  /**
   * What the agent, with the agents that it calls or starts, may spend for one key. Once that is
   * used, the key's messages and steps wait, and other keys continue. Setting a budget changes the
   * default of `concurrency` to 1. Default: no limit.
   */
  readonly budget?: Budget;
}

/** Handles only the last of a burst of messages with one ordering key, and cancels the others. */
export interface Debounce {
  /** The pause that ends a burst, in milliseconds. */
  readonly ms: number;
  /**
   * How long after the start of a burst its last message is handled in any case, in milliseconds.
   * Default: no limit.
   */
  readonly maxWaitMs?: number;
}

/**
 * When the circuit breaker of an agent opens, and how long it then holds back the messages that
 * have failed.
 */
export interface BreakerOptions {
  /** It opens after this many failed attempts in a row. Default: 10. */
  readonly failures?: number;
  /**
   * The first pause between two retries while it is open, in milliseconds. It doubles with each
   * failure. Default: 1,000.
   */
  readonly pauseMs?: number;
  /** The longest pause, in milliseconds. Default: 30,000. */
  readonly maxPauseMs?: number;
}

export interface CanaryPlan {
  /**
   * The version id. It changes with the handler's source, and a version that was rolled back is
   * only tried again under a new id.
   */
  readonly version: string;
  /** The percentage of the agent's messages that the canary receives at first. */
  readonly share: number;
  /**
   * The most additional failures, per million messages, that one increase of the share may cause.
   */
  readonly costMax: number;
}

export interface FlowPlan {
  readonly agents: readonly FlowAgent[];
  /** The contracts of the flow's inputs. */
  readonly inputs: readonly Contract[];
  /** The contracts of the flow's outputs. */
  readonly outputs: readonly Contract[];
}

export const AGENTS_MAX = 64; // keeps the graph readable and bounds the number of metrics
const NAME = /^[a-z][a-z0-9-]{0,62}$/;

/**
 * Agents that Skein adds to a flow. They are hidden from its status, and budgets do not apply to
 * them.
 */
export function isSystemAgent(name: string): boolean {
  return name.startsWith('skein-');
}

/** The names of the agents that offer each contract, by type. */
export function offerersByType(
  agents: readonly FlowAgent[],
): ReadonlyMap<string, readonly string[]> {
  const offerers = new Map<string, string[]>();
  for (const { name, offers = [] } of agents) {
    for (const type of new Set(offers.map((one) => one.type))) {
      offerers.set(type, [...(offerers.get(type) ?? []), name]);
    }
  }
  return offerers;
}

/** The contract types that the agent receives without being addressed by name. */
export function receivedTypes({ inputs, offers = [], isShard }: FlowAgent): ReadonlySet<string> {
  const types = new Set(inputs.map(({ type }) => type));
  if (isShard === true) for (const { type } of offers) types.delete(type);
  return types;
}

/**
 * Returns an error message if several agents (`offerers`) offer the contract `type`, so that a call
 * would have no single result. Otherwise returns null. Shards may share a contract, because the
 * broker chooses one of them.
 */
export function findAmbiguity(type: string, offerers: readonly string[] = []): string | null {
  if (offerers.length < 2 || offerers[0] === BROKER_AGENT) return null;
  return `${type} is offered by both ${offerers[0]} and ${offerers[1]}: a call needs one result, so ask them with mesh.gather of a fleet`;
}

/** An input whose envelope has the subject `to:<agent>` goes to that agent alone. */
export const ADDRESSED_PREFIX = 'to:';

/** Validates the agents and their wiring. Returns a message for each problem. */
export function findPlanProblems({
  agents,
  inputs: flowInputs,
  outputs: flowOutputs,
}: FlowPlan): readonly string[] {
  const problems: string[] = [];
  const count = agents.filter(({ name }) => !isSystemAgent(name)).length;
  if (agents.length === 0 || count > AGENTS_MAX) {
    problems.push(`a flow must have 1 to ${AGENTS_MAX} agents, not ${count}`);
  }

  const offerers = offerersByType(agents);
  const names = new Set<string>();
  for (const { name, inputs, canary, actions, order } of agents) {
    if (
      canary !== undefined &&
      !(Number.isInteger(canary.share) && canary.share >= 1 && canary.share <= 50)
    ) {
      problems.push(
        `the canary share of ${name} is ${canary.share}: it must be a whole percentage from 1 to 50`,
      );
    }
    if (!NAME.test(name) || name === WHOLE) {
      problems.push(
        `"${name}" is not a valid agent name: use lower-case letters, digits and hyphens, such as price-watch ("flow" is reserved)`,
      );
    }
    if (names.has(name)) problems.push(`two agents are called ${name}`);
    if (inputs.length === 0 && actions === undefined && !isSystemAgent(name)) {
      problems.push(`${name} has no inputs, so it would never run`);
    }
    for (const { type } of order === 'all'
      ? inputs.filter(({ statePerUser }) => statePerUser === true)
      : []) {
      problems.push(
        `${type} has statePerUser, but ${name} has order: 'all', and so one state for all users: remove either`,
      );
    }
    names.add(name);
  }

  // The outside world emits the flow's inputs and receives its outputs.
  const wired = agents.map((agent) =>
    agent.name === SCHEDULES_AGENT ? { ...agent, outputs: [] } : agent,
  );
  const parties = [{ name: 'the flow', inputs: flowOutputs, outputs: flowInputs }, ...wired];
  const partiesWith = (side: 'inputs' | 'outputs', type: string): string =>
    parties
      .flatMap((each) => (each[side].some((one) => one.type === type) ? [each.name] : []))
      .join(', ');

  const known = new Map<string, Contract>();
  for (const contract of parties.flatMap((each) => [...each.inputs, ...each.outputs])) {
    const { type, hash } = contract;
    const first = known.get(type);
    if (first === undefined) {
      known.set(type, contract);
    } else if (
      first.hash !== hash ||
      (first.statePerUser ?? false) !== (contract.statePerUser ?? false) ||
      first.stableKeys !== contract.stableKeys
    ) {
      problems.push(
        `${type} has two different definitions: use the same contract wherever it is an input or output`,
      );
    }
  }

  for (const type of known.keys()) {
    const producers = partiesWith('outputs', type);
    const receivers = partiesWith('inputs', type);
    const isFlowInput = producers === 'the flow';
    if (receivers === '') {
      problems.push(
        `${type} ${isFlowInput ? 'is an input of the flow' : `is emitted by ${producers}`}, but no agent receives it`,
      );
    }
    // A contract needs no producer if it is only called (offered, and not an output), or if a
    // system agent receives it.
    if (
      producers === '' &&
      !(offerers.has(type) && !flowOutputs.some((one) => one.type === type)) &&
      !isSystemAgent(receivers)
    ) {
      problems.push(
        `${type} is ${receivers === 'the flow' ? 'an output of the flow' : `an input of ${receivers}`}, but no agent emits it`,
      );
    }
    if (isFlowInput && receivers === 'the flow') {
      problems.push(`${type} is both an input and an output of the flow, but no agent receives it`);
    }
  }

  return [...new Set(problems)];
}

/**
 * Splits each agent's consumers, the agents that receive what it emits, into two groups:
 * - `cyclic` consumers can send messages back to the agent. Backpressure from them could deadlock,
 *   and the exchange could go on forever.
 * - `downstream` consumers are all others.
 */
export function consumersByAgent(
  agents: readonly FlowAgent[],
): ReadonlyMap<string, { cyclic: Set<string>; downstream: string[] }> {
  const direct = new Map(
    agents.map(({ name, outputs }) => {
      const types = new Set(outputs.map(({ type }) => type));
      return [
        name,
        agents
          .filter(({ inputs }) => inputs.some(({ type }) => types.has(type)))
          .map((one) => one.name),
      ];
    }),
  );
  const reached = new Map(agents.map(({ name }) => [name, new Set([name])]));
  for (const names of reached.values()) {
    for (const name of names) for (const next of direct.get(name)!) names.add(next);
  }
  return new Map(
    [...direct].map(([name, consumers]) => {
      const cyclic = new Set(consumers.filter((one) => reached.get(one)!.has(name)));
      return [name, { cyclic, downstream: consumers.filter((one) => !cyclic.has(one)) }];
    }),
  );
}

export const FLOW_ACTOR = 'flow';

/** Limits on what handlers report with `ctx.spend`. Set `tokens`, `usd` or both. */
export interface Budget {
  /** The maximum number of tokens. */
  readonly tokens?: number;
  /** The maximum cost in US dollars. */
  readonly usd?: number;
  /**
   * The length of the window that the limits apply to, in milliseconds. Default: they apply to the
   * total.
   */
  readonly perMs?: number;
}

/** The name that stands for the whole flow wherever counts and budgets are kept by agent. */
export const WHOLE = 'flow';

/** Whether any contract of the flow has a `user` field. */
export function namesUsers({ agents }: FlowPlan): boolean {
  return agents.some(({ inputs, outputs }) =>
    [...inputs, ...outputs].some(({ user }) => user !== undefined),
  );
}
