/** The input and the outcome of one run of a handler. */
import type { Id, Json, Millis } from '../../../core/kernel/index.ts';
import type { TraceContext } from '../../../core/ports/index.ts';
import type { ApprovalState } from './approval-decision.ts';
import type { Attributes } from './input-options.ts';
import type { FlowAgent } from './plan.ts';
import type { StateChange, StatePart } from './state.ts';
import type { Operation, StepEntry } from './steps.ts';

/** A message in a flow. */
export interface FlowMessage extends TraceContext {
  readonly id: Id;
  /** The type of its contract. */
  readonly type: string;
  readonly data: Json;
  /** The address of its sender. */
  readonly source: string;
  /** When it was sent, in milliseconds since the epoch. */
  readonly time: Millis;
  /** The id of the input that this message goes back to. */
  readonly correlation: Id;
  /** The id of the message whose handler emitted or called this one. */
  readonly causation: Id | null;
  /** For a gated message: the policy decisions that let it pass. */
  readonly approvals: readonly string[];
  /** Its end user: from the `user` field of its contract, or else from the message that caused it. A very long id is shortened. */
  readonly user?: string;
}

/** The payload of the activity `flow.<agent>`. */
export interface AgentPayload {
  readonly message: FlowMessage;
  readonly now: Millis;
  /** From 1. */
  readonly attempt: number;
  /** The canary version that is to run. Absent: the stable one. */
  readonly edition?: string;
  /** Counts the runs for this message. Absent in an activity that record version 1 started. */
  readonly run?: number;
  /** Replaces the idempotency key of a request that may go to several shards in turn. */
  readonly requestKey?: string;
  /** There is a step log to read. */
  readonly hasSteps?: true;
  /** The owner of the state to read. Absent: there is none. */
  readonly stateOf?: string;
  /** Where to read the state if `stateOf` has none. */
  readonly formerStateOf?: string;
  /** These are copied from `ItemRecord`. */
  readonly named?: true;
  readonly restart?: string;
  readonly repeat?: string;
  readonly compensating?: true;
  readonly attributes?: Attributes;
  /** The number of `spend` calls outside steps that earlier runs of this attempt have reported. */
  readonly spends?: number;
  /** The handler's return value is kept. */
  readonly hasResult?: true;
  /** In a partition: it may have killed the process, so no suspect of another partition may run beside it. */
  readonly isSuspect?: true;
  readonly approval?: ApprovalState;
  /** For a message without a trace context: `ItemRecord.trace`, so that all its runs are in one trace. */
  readonly trace?: string;
  /** For a run without a host: the state as a value. The outcome then has `memory` instead of `state`. */
  readonly memory?: Json;
  /** For a run without a host: the stored state and step log. */
  readonly stateParts?: readonly StatePart[];
  readonly steps?: readonly StepEntry[];
}

export interface Emitted {
  readonly type: string;
  readonly data: Json;
  /** An output of the flow that needs approval. */
  readonly held?: true;
}

/** The outcome of a handler that has returned. */
export interface Said {
  readonly said: readonly Emitted[];
  /** The messages that come before those of `said`, and were staged. A replay compares their digest. */
  readonly staged?: { readonly count: number; readonly digest: string };
  readonly state?: StateChange;
  /** The number of parts of the state that the handler started with. */
  readonly stateParts?: number;
  /** Those parts were read from `AgentPayload.formerStateOf`. */
  readonly isFormerState?: true;
  /** See `AgentPayload.memory`. */
  readonly memory?: Json;
  readonly result?: Json;
  /** For the ledger: the names of the steps, and the results of those that asked for it. */
  readonly steps?: readonly string[];
  readonly results?: readonly { readonly step: string; readonly value: Json }[];
}

/** The outcome of a handler that can only continue when one of its waits ends. */
export interface Suspended {
  /** The first few waits, for the ledger. */
  readonly waiting: readonly Operation[];
  /** The number of log entries that the run has seen, or -1 if the handler has to run again at once. */
  readonly seen: number;
  readonly spends: number;
}

/** The outcome of an activity that the host restarted after a crash: the handler was not called. */
export interface Interrupted {
  readonly interrupted: true;
}

/** `trace` becomes `ItemRecord.trace`. */
export type RunOutcome = (Said | Suspended | Interrupted) & { readonly trace?: string };

/** Why an agent may not emit this type; null if it may. */
export function findUndeclared({ name, says }: FlowAgent, type: string): string | null {
  if (says.some((one) => one.type === type)) return null;
  return `${name} emitted ${type}, which is not in its outputs (${says.map((one) => one.type).join(', ') || 'none'})`;
}
