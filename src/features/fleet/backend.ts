/**
 * The interface between a fleet and the place where it runs: either embedded in one process, or as
 * a node of a cluster. `open.ts` builds the `RunningFleet` on top of either backend.
 */
import type { Metrics } from '../../runtime/embedded/index.ts';
import type { Drained, Flow } from './engine/index.ts';
import type { PositionChange } from './core/index.ts';
import type { FlagStore } from './flags/store.ts';
import type { MeshService, MeshServiceOptions } from './mesh/service.ts';
import type { ConnectorMonitor } from './monitoring/vitals.ts';
import type { ScheduleStore } from './schedules/requests.ts';
import type { OutputLog } from './subscriptions.ts';
import type { FleetDefinition, FleetEvent, OpenFleetOptions, RunningFleet } from './types.ts';
import type { ServedTokens } from './users/methods.ts';
import type { UserMethods } from './users/types.ts';

/**
 * What `open.ts` passes to a backend. `how` holds the caller's options, and `how.home` is the state
 * directory. `stopping` is aborted when the fleet shuts down.
 */
export interface BackendContext {
  readonly definition: FleetDefinition;
  readonly how: OpenFleetOptions & { readonly home: string };
  /** The caller's `onEvent` callback, wrapped so that it does not throw. */
  readonly report: ((event: FleetEvent) => void) | undefined;
  /** Told why a node that reopens has to wait. */
  readonly onWait: ((reason: string) => void) | undefined;
  /** Told when a node has reached its database. */
  readonly onConnected?: (() => void) | undefined;
  readonly telemetry: Metrics;
  readonly stopping: AbortController;
  /**
   * Reports a failure that the fleet cannot recover from, and closes it. Not to be called before
   * `start`.
   */
  readonly onFailed: (error: Error) => void;
}

export interface FleetBackend {
  readonly mesh: Pick<MeshServiceOptions, 'calls' | 'link' | 'cluster' | 'clock'>;
  /**
   * In a cluster: whether the database may have gone back, so that this backend does no more work.
   */
  readonly isOutdated?: () => boolean;
  /** Resolves with the reason when an outdated backend can be closed, and a new one started. */
  readonly reopening?: Promise<string>;
  start(mesh: MeshService): Promise<StartedFleet>;
  /**
   * Releases the backend's resources. Also called after `start` has failed. The mesh is already
   * closed by then.
   */
  close(): Promise<void>;
}

/**
 * A running backend. `log` holds the fleet's output messages for subscribers, and `flags` stores
 * its feature flags.
 */
export interface StartedFleet {
  readonly methods: Omit<Flow, 'tell' | 'said' | 'drain' | 'close' | 'forUser'> &
    Pick<
      RunningFleet,
      | 'memory'
      | 'metrics'
      | 'readiness'
      | 'createUserToken'
      | 'createMemberToken'
      | keyof UserMethods
    >;
  readonly answerToken: ServedTokens;
  readonly log: OutputLog;
  readonly flags: FlagStore;
  readonly schedules: ScheduleStore;
  /** This process's directory for the fleet, which has the list of erasures. */
  readonly directory: string;
  /** Resolves once the positions of a source are durable. */
  readonly savePositions: (change: PositionChange) => Promise<unknown>;
  /** Adds the sources and sinks to the fleet's status, metrics and alerts. */
  readonly monitorConnectors: (monitor: ConnectorMonitor) => void;
  /** In a cluster: whether this node holds the first partition. */
  readonly isLeader?: () => boolean;
  /**
   * Waits up to `timeoutMs` for running handlers to finish, and aborts the context's `stopping`
   * controller.
   */
  drain(timeoutMs: number): Promise<Drained>;
}
