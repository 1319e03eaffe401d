/**
 * The types that a flow actor and a handler's activity exchange for one *run* (one call) of the
 * handler: the message, the activity's payload, and its possible outcomes.
 *
 * - The *step log* holds the stored results of a message's steps and waits.
 * - An agent's state is stored in *parts*: a snapshot followed by patches.
 * - A *run without a host* is a direct call of the handler, such as in a test or a replay.
 */
import type { Id, Json, Millis } from '../../../../../core/kernel/index.ts';
import type { TraceContext } from '../../../../../core/ports/index.ts';
import type {
  UnhashedOutcome,
  UnhashedPayload,
} from '../../../../../migrations/features/fleet/engine/core/unhashed-states.ts';
import type { ApprovalState } from '../approval-decision.ts';
import type { Attributes } from '../input-options.ts';
import { BROKER_AGENT, type FlowAgent } from '../plan.ts';
import type { StateChange, StatePart } from '../state.ts';
import type { Leftovers, Operation, Relay, StepEntry, UnreportedCalls } from './steps.ts';

/** A message in a flow. */
export interface FlowMessage extends TraceContext {
  readonly id: Id;
  /** The type of its contract. */
  readonly type: string;
  readonly data: Json;
  /** The address of its sender. For a call from another fleet, it is `agent:<fleet>/<agent>`. */
  readonly source: string;
  /** When it was sent, in milliseconds since the epoch. */
  readonly time: Millis;
  /** The id of the input that this message goes back to. */
  readonly correlation: Id;
  /** The id of the message whose handler emitted or called this one. */
  readonly causation: Id | null;
  /**
   * For a message whose contract has `risk: 'gated'`, and so must pass the policy gate: the
   * decisions that let it pass.
   */
  readonly approvals: readonly string[];
  /**
   * Its end user: from the `user` field of its contract, or else from the message that caused it. A
   * very long id is shortened.
   */
  readonly user?: string;
  /**
   * Unlike `id`, it is the same when a restore repeats the work. A topic's record, a tick and an
   * input with `stableKeys` have one, and so has every message that they cause.
   */
  readonly workId?: string;
  /** @internal Set for a sub-agent. */
  readonly relay?: Relay;
}

/** The payload of the activity `flow.<agent>`. */
export interface AgentPayload extends UnhashedPayload {
  readonly message: FlowMessage;
  readonly now: Millis;
  /** The number of the attempt, starting at 1. */
  readonly attempt: number;
  /** The canary version that is to run. Absent for the stable version. */
  readonly edition?: string;
  /**
   * The number of this run for the message, starting at 1. A stored activity without it is started
   * again.
   */
  readonly run?: number;
  /**
   * For a shard: replaces the message's idempotency key, so that it stays the same if the request
   * is reassigned to another shard.
   */
  readonly requestKey?: string;
  /** For a shard with instances: the one that runs the handler. */
  readonly instance?: string;
  /** The contract type that this instance serves first. */
  readonly role?: string;
  /** Set if the message has a step log to read. */
  readonly hasSteps?: true;
  /** The owner (`<agent>/<ordering key>`) of the state to read. Absent if there is no state. */
  readonly stateOf?: string;
  /**
   * This field and the next four are copied from the item's record:
   * - `named`: the idempotency keys of steps derive from their names instead of their positions.
   * - `restart` and `repeat`: salts that change those keys after a retry.
   * - `compensating`: the run only undoes finished steps.
   */
  readonly named?: true;
  readonly restart?: string;
  readonly repeat?: string;
  readonly compensating?: true;
  /** Set if the last run continued after it was suspended. */
  readonly isWoken?: true;
  readonly attributes?: Attributes;
  /** See `ItemRecord.callSalt`. */
  readonly callSalt?: string;
  /** For `skein-call`, which passes it on: the message's priority, unless it is 0. */
  readonly priority?: number;
  /** See `ItemRecord.payers`. */
  readonly payers?: readonly string[];
  /** The number of `spend` calls outside steps that earlier runs of this attempt have reported. */
  readonly spends?: number;
  readonly unreported?: UnreportedCalls;
  /** Set if the handler's return value is to be kept. */
  readonly hasResult?: true;
  /**
   * In a cluster: set if this message is suspected of having crashed the process. Suspects of
   * different partitions must not run at the same time.
   */
  readonly isSuspect?: true;
  /**
   * Set for a suspect that a crash has counted against. Nothing else on its node may run beside it.
   */
  readonly isBlamed?: true;
  readonly approval?: ApprovalState;
  /**
   * For a message without a trace context: `ItemRecord.trace`, so that all its runs are in one
   * trace.
   */
  readonly trace?: string;
  /**
   * For a run without a host: the state as a value. The outcome then returns the new state in
   * `memory` instead of `state`.
   */
  readonly memory?: Json;
  /** For a run without a host: the stored state and step log. */
  readonly stateParts?: readonly StatePart[];
  readonly steps?: readonly StepEntry[];
}

export interface Emitted {
  readonly type: string;
  readonly data: Json;
  /** Set for an output of the flow that needs approval. */
  readonly held?: true;
  /** In milliseconds. */
  readonly ttl?: number;
  readonly workId?: string;
}

/** The outcome of a handler that has returned. `said` are the messages that it emitted. */
export interface Completed extends UnhashedOutcome {
  readonly said: readonly Emitted[];
  /**
   * Emitted messages that are too large for one outcome are sent to the actor in advance, and
   * precede those in `said`. This has their count, and a digest that a replay compares.
   */
  readonly staged?: { readonly count: number; readonly digest: string };
  readonly state?: StateChange;
  /** The number of parts of the state that the handler started with. */
  readonly stateParts?: number;
  /** The new state of a run without a host. See `AgentPayload.memory`. */
  readonly memory?: Json;
  readonly result?: Json;
  /**
   * For the ledger: the names of the steps, and the results of the steps that asked to have their
   * result recorded.
   */
  readonly steps?: readonly string[];
  readonly results?: readonly { readonly step: string; readonly value: Json }[];
  readonly leftovers?: Leftovers;
}

/** The outcome of a handler that can only continue when one of its waits ends. */
export interface Suspended {
  /** The first few waits, for the ledger. */
  readonly waiting: readonly Operation[];
  /**
   * The number of log entries that the run has seen, or -1 if the handler has to run again at once.
   */
  readonly seen: number;
  readonly spends: number;
  readonly unreported?: UnreportedCalls;
}

/** The outcome of an activity that the host restarted after a crash: the handler was not called. */
export interface Interrupted {
  readonly interrupted: true;
}

/** The outcome of a run. Its `trace` context is stored as `ItemRecord.trace`. */
export type RunOutcome = (Completed | Suspended | Interrupted) & { readonly trace?: string };

/** Why an agent may not emit this type, or null if it may. */
export function findUndeclared({ name, outputs }: FlowAgent, type: string): string | null {
  if (outputs.some((one) => one.type === type)) return null;
  return `${name} emitted ${type}, which is not in its outputs (${outputs.map((one) => one.type).join(', ') || 'none'})`;
}

/**
 * For a request from the broker: an idempotency key that is the same for every shard. It includes
 * the time of the message, because an id that the sender chose can be reused later.
 */
export function shardRequestKey(
  caller: string | undefined,
  { time }: Pick<FlowMessage, 'time'>,
): string | undefined {
  return caller?.startsWith(`${BROKER_AGENT}/`) === true ? `${caller}/${time}` : undefined;
}
