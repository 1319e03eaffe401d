/** The public types of a fleet. */
import type { Alert } from '../../core/governance/index.ts';
import type { TraceContext } from '../../core/ports/index.ts';
import type { Contract } from '../../core/protocol/index.ts';
import type { Retention } from '../../runtime/embedded/store/pruning/retention.ts';
import type {
  Agent,
  ApprovalRequest,
  FeatureFlag,
  Flow,
  FlowReplayed,
  Receipt,
  SendOptions,
} from './engine/index.ts';
import type { HolderState } from './engine/core/leases.ts';
import type { FlowInternals } from './engine/definition/description.ts';
import type { FlowEvent, FlowStatus, Layout } from './engine/core/index.ts';
import type { ReplayFlowOptions } from './engine/testing/replay.ts';
import type { Embeddings, Memory, MemoryOptions } from '../memory/index.ts';
import type { ClusterEvent, ClusterOptions } from './cluster/options.ts';
import type { FlagControl } from './flags/control.ts';
import type { FlagStore } from './flags/store.ts';
import type { Readiness } from './monitoring/health.ts';
import type { FleetMesh } from './mesh/types.ts';
import type { RecallStore } from './memory/context-methods.ts';
import type { RemoteCalls } from './calls/remote-calls.ts';
import type { FlowDefinition, SharedFlowOptions, UserView } from './engine/flow.ts';
import type { ScheduleControl } from './schedules/control.ts';
import type { Schedule, Timetable } from './schedules/schedules.ts';
import type { SubscribeOptions, Subscriber } from './subscriptions.ts';
import type {
  FleetTopic,
  JetStreamTopic,
  KafkaSinkOptions,
  KafkaTopic,
  Sink,
  Source,
  SourceOptions,
} from './topics/types.ts';
import type { UserTokenMethods } from './users/token-types.ts';
import type { UserMethods } from './users/types.ts';
import type { HandlerMesh } from './mesh/handler-methods.ts';

/** How long a fleet keeps its history, and optionally its agents' state. */
export interface FleetRetention extends Retention {
  /**
   * Deletes the state of an ordering key that has had no message for this long, in milliseconds. A
   * key with an unfinished message or a dead letter keeps its state. Default: state is never
   * deleted.
   */
  readonly idleStateMs?: number;
}

/** The options of `fleet`. */
export interface FleetOptions<
  S extends readonly unknown[] = readonly unknown[],
  A extends readonly Agent[] = readonly Agent[],
  I extends readonly Contract[] = readonly Contract[],
> extends SharedFlowOptions {
  /**
   * Lower-case letters, digits and hyphens. The fleet's data is stored under it, and its agents are
   * `agent:<name>/<agent>`.
   */
  readonly name: string;
  /**
   * The agents, each from `agent()`. A fleet that only has members which join its mesh needs none.
   */
  readonly agents: A;
  /**
   * Further contracts that `send` accepts. It always accepts the contracts that agents offer, and
   * those that an agent receives but no other agent emits.
   */
  readonly inputs?: I;
  /**
   * Further contracts to publish to subscribers. Those that agents emit and no agent receives are
   * always published.
   */
  readonly outputs?: readonly Contract[];
  /**
   * Cedar `forbid` rules, or the path or URL of a `.cedar` file. A rule annotated
   * `@approval("why")` asks a person instead.
   */
  readonly policy?: string | URL;
  /** Deletes the history that is older than `maxAgeMs`. Default: all history is kept. */
  readonly retention?: FleetRetention;
  /**
   * Turns on semantic recall for `ctx.recall`, as in `openMemory`. Default: the
   * `SKEIN_EMBEDDINGS_*` variables, else off.
   */
  readonly embeddings?: Embeddings;
  /** The reranker, conflict rules and consensus group of the fleet's memory. */
  readonly memory?: FleetMemoryOptions;
  /**
   * The feature flags that handlers read with `ctx.flag`, each from `defineFlag()`. At most 256.
   */
  readonly flags?: readonly FeatureFlag[];
  /** Topics, and outputs of other fleets, whose records become inputs. At most 64. */
  readonly sources?: readonly (((KafkaTopic | JetStreamTopic) & SourceOptions) | FleetTopic)[];
  /**
   * Topics that outputs are published to. Each output is delivered at least once. At most 64
   * topics.
   */
  readonly sinks?: readonly ((KafkaTopic & KafkaSinkOptions) | JetStreamTopic)[];
  /** Messages that the fleet sends to itself at fixed times. */
  readonly schedules?: { readonly [K in keyof S]: Schedule<S[K]> };
  /**
   * Closes what the fleet's file has opened, such as a connection pool. It is awaited once the
   * fleet has closed, or new code has replaced this definition. Its errors become process warnings.
   */
  readonly onClose?: () => unknown;
}

/**
 * Options of `openMemory` that a fleet's memory takes. `consensus` and `nats` are for embedded
 * fleets.
 */
export interface FleetMemoryOptions extends Pick<
  MemoryOptions,
  'reranker' | 'onConflict' | 'consensus' | 'nats'
> {
  /** By kind of conflict: the rule that resolves it. */
  readonly conflicts?: NonNullable<MemoryOptions['config']>['conflicts'];
  /**
   * The relations for which a subject has only one value at a time, so that two different values
   * conflict. Default: `['is']`.
   */
  readonly functional?: readonly string[];
  /**
   * How far agents believe each other's memories. Default: a reputation that starts at two thirds
   * and follows `ctx.verify`.
   */
  readonly trust?: NonNullable<MemoryOptions['config']>['trust'];
}

/**
 * The result of `fleet`, which accepts the contracts `C`. Export it as the default of a file for
 * `skein up`, or call `open`.
 */
export interface FleetDefinition<C extends Contract = Contract> {
  /** The fleet's name. */
  readonly name: string;
  /** Its agents. */
  readonly agents: readonly Agent[];
  /** The contracts that start work from outside, except those in `offers`. */
  readonly inputs: readonly C[];
  /** The contracts that its agents answer, for this fleet's callers and for other fleets. */
  readonly offers: readonly C[];
  /** The contracts that it publishes to subscribers. */
  readonly outputs: readonly Contract[];
  /** Its feature flags. */
  readonly flags: readonly FeatureFlag[];
  /** @internal How long history is kept. */
  readonly retention: Retention | undefined;
  readonly idleStateMs: number | undefined;
  /** @internal Whether a retention applies to outputs. `keepOutputs` takes its place. */
  readonly expiresOutputs: boolean;
  /** @internal The fleet's own Cedar rules. */
  readonly policy: FleetOptions['policy'];
  /** @internal Whether the fleet as a whole has a budget. */
  readonly hasBudget: boolean;
  /** @internal The options for opening its memory. */
  readonly memoryOptions: () => Partial<MemoryOptions>;
  /** @internal Its validated schedules. */
  readonly timetables: readonly Timetable[];
  /** @internal The topics that it reads inputs from. */
  readonly sources: readonly Source[];
  /** @internal The topics that it publishes outputs to. */
  readonly sinks: readonly Sink[];
  /** @internal Calls `onClose`, and never rejects. */
  readonly closeResources: (() => Promise<void>) | undefined;
  /**
   * @internal Builds the options of the flow that runs this fleet, connected to the given services.
   *   Does no I/O.
   */
  compose(services: FleetServices): ComposedFleet;
  /**
   * Starts the fleet in this process, and resumes the messages that an earlier process left
   * unfinished. With `store`, the process joins the fleet's cluster as a node, and the result
   * stands for the whole fleet.
   *
   * @throws StoreError with the code `busy` if another process runs it.
   * @throws CannotStart if the active policy does not allow it to open, or an open message has no
   *   agent any more.
   */
  open(options?: OpenFleetOptions): Promise<RunningFleet<C['type']>>;
  /**
   * Runs the recorded messages through this definition's handlers and reports where they behave
   * differently, and which open messages would fail, as `replayFlow` does.
   * `agent` limits it to one agent. If the handlers recall memories, the fleet must not be running.
   */
  replay(
    options?: Partial<Pick<ReplayFlowOptions, 'home' | 'from' | 'to' | 'canary'>> & {
      readonly agent?: string;
    },
  ): Promise<FlowReplayed>;
}

/** The options of `FleetDefinition.open`. */
export interface OpenFleetOptions extends ClusterOptions {
  /**
   * The state directory. Default: `SKEIN_HOME`, else the nearest `.skein` upwards, else `.skein` in
   * the working directory.
   */
  readonly home?: string;
  /** Called for each event that is worth a log line. */
  readonly onEvent?: (event: FleetEvent) => void;
  /** With `false`, the fleet's sources and sinks do not run, as a test needs. Default: true. */
  readonly topics?: boolean;
  /**
   * While the disk is full, or a node cannot join its cluster yet, `open` waits. This signal ends
   * that wait with a `ClosedError`. It has no effect on an open fleet.
   */
  readonly signal?: AbortSignal;
  /** @internal The clock of the mesh, in milliseconds with a fraction. It must not go back. */
  readonly clock?: () => number;
  /** @internal Leaves `closeResources` to the caller, which may open this definition again. */
  readonly keepsResources?: boolean;
}

/** Something that happened in a running fleet. */
export type FleetEvent =
  | FlowEvent
  | ClusterEvent
  | ({
      readonly kind: 'output';
      readonly number: number;
      readonly type: string;
      readonly correlation: string;
    } & TraceContext)
  | { readonly kind: 'approval'; readonly request: ApprovalRequest }
  | { readonly kind: 'alert'; readonly alert: Alert }
  /** A warning about the mesh, for example that a member is quarantined. */
  | { readonly kind: 'mesh'; readonly detail: string }
  /** A source or sink has failed or recovered. */
  | { readonly kind: 'topic'; readonly level: 'info' | 'warn'; readonly detail: string }
  /** `open` waits, because the disk is full. */
  | { readonly kind: 'disk-full'; readonly detail: string }
  /** The fleet has stopped permanently, for example because its store is damaged. */
  | { readonly kind: 'crashed'; readonly detail: string };

/** A fleet that runs in this process, and accepts contracts of the types `Types`. */
export interface RunningFleet<Types extends string = string>
  extends Flow<Contract, Types>, FlagControl, ScheduleControl, UserMethods, UserTokenMethods {
  /** The methods for the messages, schedules and tasks of one end user. */
  forUser(id: string): UserView<Types> & ScheduleControl & Pick<FleetMesh, 'delegate'>;
  /** The fleet's name. */
  readonly name: string;
  /** The absolute path of the state directory. */
  readonly home: string;
  /** The fleet's members: coordinated actions and scatter-gather. */
  readonly mesh: FleetMesh;
  /**
   * The memory behind `ctx.recall` and `ctx.learn`, for example to seed or erase it. It is closed
   * with the fleet. On a node of a region that has its own database, `region` selects the memory of
   * that region.
   */
  memory(options?: { readonly region?: string }): Promise<Memory>;
  /**
   * Calls `subscriber` for each output after a stored cursor, in order and at least once. Resolves
   * when `signal` is aborted or the fleet closes. If `subscriber` throws, rejects with its error
   * and leaves the cursor before that output.
   */
  subscribe<C extends Contract>(
    options: SubscribeOptions<C>,
    subscriber: Subscriber<C>,
  ): Promise<void>;
  /**
   * Deletes a subscription, so that the fleet no longer keeps its unread outputs. False if there is
   * none with this name.
   */
  unsubscribe(name: string): Promise<boolean>;
  /**
   * The public key with which the policy gate signs orders, for `verifyApproval`. All nodes of a
   * cluster have the same.
   */
  approvalKey(): Promise<string>;
  /** The fleet's metrics in the Prometheus text format. */
  metrics(): Promise<string>;
  /** Whether the fleet takes work, and if not, why. */
  readiness(): Promise<Readiness>;
}

/** The services that `compose` connects a fleet's agents to. */
export interface FleetServices {
  readonly memory: RecallStore;
  readonly remote: RemoteCalls;
  /** Default: every flag has its default. */
  readonly flags?: Pick<FlagStore, 'read'>;
  /**
   * Reads the state of the agents that bid for requests. Default: every such agent is idle, and no
   * incident is open.
   */
  readonly shards?: ShardProbe;
  /** Default: the policy gate cannot sign orders. */
  readonly approvalSeed?: () => Promise<Uint8Array>;
  /** The id of the fleet's cluster, if it has one. */
  readonly cluster?: string;
  readonly partition?: number;
  /** Default: actions and gathers fail. */
  readonly mesh?: HandlerMesh | undefined;
  /** Whether handlers may connect to the fleet's sinks. Default: false. */
  readonly hasTopics?: boolean;
  /** Sends a message of the backlog again. Default: it stays refused. */
  readonly sendQueued?: SendWithChosenId;
  /** Logs a warning. Default: none is logged. */
  readonly warn?: (detail: string) => void;
}

/**
 * Reads the load and the halts of a fleet's shards, for the broker: the built-in agent that
 * collects their bids and calls the winner.
 */
export interface ShardProbe {
  /** The state directory with the halt record. A simulation has none. */
  readonly home?: string;
  /** Which partitions run each agent. Absent in an embedded fleet. */
  readonly layout?: Layout;
  /** Rejects if no node holds the partition, or once the signal aborts. */
  status(partition: number, signal: AbortSignal): Promise<FlowStatus>;
  /** The agent's committed state for this ordering key, as stored, or null if it has none. */
  readState(agent: Agent['plan'], key: string): Promise<unknown>;
  /** Whether the message with this id has neither completed nor failed, and was not cancelled. */
  isOpen(id: string): Promise<boolean>;
  /**
   * Whether the item `key` still has a lease. The answer is empty if the partition's node does not
   * know that query.
   */
  readHolder(
    partition: number,
    key: string,
    token: string,
  ): Promise<HolderState | null | undefined>;
}

/**
 * The functions with which a fleet sets up bidding. Each shard carries them, so that a fleet
 * without shards loads none of that code. `goals` lists the feature flags that the shard's bids
 * read.
 */
export interface ShardSupport {
  readonly goals: readonly FeatureFlag[];
  /**
   * The contract with which an operator adds or retires an instance, if the shard has `instances`.
   */
  readonly commands: readonly Contract[];
  /**
   * Returns all agents of the fleet as one partition runs them, with the system agents that scale
   * shards.
   */
  attach(fleet: string, agents: readonly Agent[], services: FleetServices): readonly Agent[];
  /**
   * Returns the built-in agents that the shards need, and throws if `agents` are inconsistent. Only
   * the first shard's is called.
   */
  companions(fleet: string, agents: readonly Agent[]): Agent[];
  /** Throws if requests would leave one of these regions, which have databases of their own. */
  checkResidency(agents: readonly Agent[], regions: readonly string[]): void;
  broker(fleet: string, agents: readonly Agent[], services: FleetServices): Agent;
}

export interface ComposedFleet {
  readonly options: FlowDefinition;
  /** `sinks` has the names of the sinks' cursors. */
  readonly internals: FlowInternals & { readonly sinks: readonly string[] };
}

/** Sends a message whose sender has chosen its id. */
export type SendWithChosenId = (
  message: { readonly type: string; readonly data: unknown } & SendOptions,
) => Promise<Receipt>;
