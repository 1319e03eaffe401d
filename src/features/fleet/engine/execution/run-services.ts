/**
 * The dependencies of one run (one call) of a handler. `RunIo` is always given. `FlowServices` is
 * given only within a running flow, and not in a run without a host, such as a replay or a fuzz
 * test.
 */
import type { Json, HighChurnMap } from '../../../../core/kernel/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import type { AgentRuntime } from '../definition/context.ts';
import type {
  AgentPayload,
  FlowAgent,
  Reservation,
  RunOutcome,
  Spend,
  StatePart,
} from '../core/index.ts';
import type { ReservationState } from '../core/limits/accounting.ts';
import type { RunningSteps } from '../operations/running-steps.ts';
import type { StepLink } from './execution-types.ts';
import type { WriterSource } from '../streams/publisher.ts';
import type { TransactionOwner } from '../transactions/transaction-table.ts';
import type { ReplayRules } from './replay-check.ts';
import type { RunTrace } from '../inspection/tracing.ts';
import type { ReadThreads } from '../storage/thread-queries.ts';
import type { HandlerServices } from './context-services.ts';

export interface RunIo {
  readonly idempotencyKey: string;
  readonly signal: AbortSignal;
  /** Moves the run's deadline to this many milliseconds from now. */
  readonly renew?: ((ms: number) => void) | undefined;
  /**
   * In a simulation: gets a function that says whether all running steps only wait for a budget.
   */
  readonly onBudgetWait?: (onlyWaits: () => boolean) => void;
  /** Where large values are read and put when there is no flow. Default: in memory. */
  readonly blobs?: Blobs;
  /**
   * Without a host: whether a step that has no stored result may run. Otherwise such a step is an
   * error.
   */
  readonly dry?: boolean;
  /**
   * Without a host: whether the run only checks that the handler still matches the stored steps of
   * an open message.
   */
  readonly isCheck?: boolean;
  /** Without a host: the services of the agent's fleet. */
  readonly services?: HandlerServices | undefined;
  /** Without a host: `FlowServices.instance`. */
  readonly instance?: object;
  readonly systemOutputs?: readonly Contract[];
  /** Without a host: the flow's option `strictReplay`. */
  readonly strictReplay?: boolean | undefined;
}

/** A run that is about to start on a node of a cluster. */
export interface IsolatedRun<T> {
  readonly signal: AbortSignal;
  /**
   * Set if its message is suspected of crashing the process. `cleared` resolves when it has stored
   * a step.
   */
  readonly suspect: { readonly isBlamed: boolean; readonly cleared: Promise<void> } | undefined;
  /** Call before waiting. The time limit restarts with `start`. */
  stopTimeLimit(): void;
  start(): Promise<T>;
}

export type Isolate = <T>(run: IsolatedRun<T>) => Promise<T>;

/** What a flow provides for one run. */
export interface FlowServices {
  /** The agent's plan within this flow. */
  readonly plan: FlowAgent;
  readonly runtime: AgentRuntime;
  /** The connection to the flow actor, through which steps are stored and read. */
  readonly link: StepLink;
  /** Provides the writer of the message's stream (`ctx.write`). */
  readonly writers: WriterSource;
  readonly trace: RunTrace | null;
  readonly isCancelled: () => boolean;
  readonly blobs: Blobs;
  /** The time on the wall clock. */
  readonly now: () => number;
  readonly after: (ms: number, callback: () => void) => () => void;
  readonly onStorageFailure: (error: Error) => void;
  readonly isSimulated: boolean;
  /**
   * Whether the flow belongs to a fleet, and so has the system agent that authorizes tool calls.
   */
  readonly isFleet: boolean;
  /** Whether any contract of the flow has encrypted fields. */
  readonly hasEncrypted: boolean;
  readonly replayRules: ReplayRules;
  readonly transactionOwner: TransactionOwner;
  /** Whether a budget covers the agent, or one of the message's callers. */
  readonly hasBudget: boolean;
  /** Whether one of those budgets is in dollars. */
  readonly hasDollarBudget: boolean;
  /** The amount of budget that a running step of this message has reserved. */
  readonly reservationOf: (messageId: string) => Promise<Reservation | null>;
  /** Whether this input, or a message that it has caused, is unfinished. */
  readonly hasOpenWork: (inputId: string) => Promise<boolean>;
  /** Whether the call with this id, inside a running step, has got its reservation. */
  readonly describeReservation: (id: string) => Promise<ReservationState>;
  /**
   * In a cluster: what the operation at this position has reserved, or null if the budgets have not
   * admitted it.
   */
  readonly readAdmission: (at: number) => Promise<{ readonly ceiling?: Spend } | null>;
  /**
   * In a cluster: reads the reservations of all nodes afresh, and resolves with whether they fit
   * into the budgets.
   */
  readonly confirmReservation: ((ceiling?: Spend) => Promise<boolean>) | undefined;
  /**
   * The results of this message's finished steps whose commit is not confirmed yet, by idempotency
   * key. A later run sends them again instead of repeating the step. Null stands for `undefined`.
   */
  readonly unstored: Pick<HighChurnMap<string, string | null>, 'get' | 'set' | 'delete'>;
  readonly runningSteps: RunningSteps;
  /** The handler as the last run left it, if it has stayed in memory. */
  readonly suspended: SuspendedRun | undefined;
  /** Keeps a suspended handler in memory, so that its next run needs no replay. */
  readonly keep: (suspended: SuspendedRun) => void;
  readonly readThreads: ReadThreads;
  readonly readState: (owner: string) => Promise<readonly StatePart[]>;
  readonly hasOtherWriter: (owner: string, user: string) => Promise<boolean>;
  /** Returns why the contract cannot be called in this flow, or null if it can. */
  readonly findUncallable: (contract: Contract) => string | null;
  readonly onSignalContract: (contract: Contract) => void;
  /**
   * Whether a policy objects to an emitted output of the flow, to a tool call, or to a signal for
   * the agent `receiver`.
   */
  readonly holds:
    | ((agent: string, type: string, data: Json, receiver?: string) => boolean)
    | undefined;
  /** The agents to which the policies do not let this agent send the signal. */
  readonly findBarred: (signal: string, data: Json) => string[];
  /**
   * If a contract names a user: the own id of the message that a signal of `sender` to `id` is for,
   * or null.
   */
  readonly findRecipient:
    | ((id: string, sender: string | undefined) => Promise<string | null>)
    | undefined;
  /** The `ctx.instance` of a shard. */
  readonly instance?: object;
  /** Whether that instance is retiring, so that the handler should continue on another. */
  readonly isRetiring?: () => boolean;
}

/** A suspended handler that has stayed in memory. */
export interface SuspendedRun {
  /** Continues the handler. Returns undefined if it has to run again from the top. */
  resume(payload: AgentPayload, io: RunIo, flow: FlowServices): Promise<RunOutcome> | undefined;
}
