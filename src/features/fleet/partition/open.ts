/**
 * Opens one partition of a clustered fleet in this process: its flow, the forwarder of its messages
 * to other partitions, and the server that answers requests for it.
 */
import { setMaxListeners } from 'node:events';
import { flow as contracts } from '../../../core/contracts/index.ts';
import { ClosedError } from '../../../core/kernel/index.ts';
import type { HostBackend } from '../../../platform/host-backend.ts';
import { inputContracts } from '../engine/client/client.ts';
import type { FlowPlan, PartitionOptions } from '../engine/core/index.ts';
import type { FlowInternals } from '../engine/definition/description.ts';
import type { Drained, DrainOptions, Flow, FlowOptions } from '../engine/index.ts';
import type { HostInternals } from '../engine/open.ts';
import { FleetHost } from '../embedded/fleet-host.ts';
import { partitionHost } from '../names.ts';
import type { ComposedFleet, FleetEvent } from '../types.ts';
import { Forwarder } from './forwarder.ts';
import type { PartitionLink } from './link.ts';
import type { NodeLimits } from './node-limits.ts';
import { PartitionServer } from './server.ts';

const WAKE_AGAIN_MS = 100;

export interface OpenPartitionOptions extends Omit<PartitionOptions, 'limits'> {
  readonly fleet: string;
  readonly link: PartitionLink;
  readonly limits: NodeLimits;
  /**
   * Builds the options of this partition's flow from the fleet's definition. `stopping` is aborted
   * once the partition starts no more handlers.
   */
  readonly compose: (stopping: AbortSignal) => ComposedFleet;
  readonly onEvent: ((event: FleetEvent) => void) | undefined;
  /** What the node adds to the options of the flow. */
  readonly options: Pick<FlowOptions, 'home' | 'halts' | 'onFailed'>;
  readonly internals: Omit<FlowInternals, 'fleet'> &
    HostInternals & { readonly backend: HostBackend };
}

export interface OpenPartition {
  readonly flow: Flow;
  readonly server: PartitionServer;
  readonly schedules: FleetHost['schedules'];
  /** Aborted once it starts no more handlers. */
  readonly stopping: AbortSignal;
  drain(options: DrainOptions): Promise<Drained>;
  close(): Promise<void>;
}

/** The agents of a composed fleet, with its input and output contracts. */
export function toFlowPlan({ options }: ComposedFleet): FlowPlan {
  return {
    agents: options.agents.map(({ plan }) => plan),
    inputs: options.inputs ?? [],
    outputs: options.outputs ?? [],
  };
}

export async function openPartition(setup: OpenPartitionOptions): Promise<OpenPartition> {
  const { fleet, number, layout, link, onEvent, budgets, previousHolder } = setup;
  const name = partitionHost(fleet, number);
  const stopping = new AbortController();
  const ended = new AbortController();
  setMaxListeners(0, stopping.signal, ended.signal);
  const composed = setup.compose(stopping.signal);
  const { options, internals } = composed;
  const plan = toFlowPlan(composed);
  const fleetHost = new FleetHost(fleet, plan.outputs, stopping);
  const server = Promise.withResolvers<PartitionServer>();
  const host = fleetHost.flow.then((flow) => flow.host);
  const { blobs } = setup.internals.backend;
  const forwarder = new Forwarder(number, link, host, blobs, ended.signal);
  // Called when the node has a free concurrency slot for this partition. `LookIntent` makes the
  // flow actor look for messages to start.
  const wake = (): void => {
    host
      .then((open) => open.say(contracts.LookIntent, {}, { priority: 0 }))
      .catch(() => ended.signal.aborted || setTimeout(wake, WAKE_AGAIN_MS));
  };
  const limits = setup.limits.join(wake);
  const end = (): void => {
    stopping.abort();
    ended.abort(new ClosedError(`the partition ${name} is closed`));
    limits.leave();
  };

  const opening = fleetHost.open(
    { ...options, ...setup.options, name },
    {
      ...internals,
      ...setup.internals,
      partition: { number, layout, limits, budgets, previousHolder },
      commands: (say) => ({
        ...setup.internals.commands?.(say),
        partition: async (request) => (await server.promise).answer(request),
      }),
      onCommitted(writes, loaded) {
        forwarder.onCommitted(writes, loaded);
        setup.internals.onCommitted?.(writes, loaded);
      },
    },
    onEvent,
  );
  const flow = await opening.catch((error: unknown) => {
    end();
    throw error;
  });
  const partitionServer = new PartitionServer({
    flow,
    client: await fleetHost.client,
    log: fleetHost.log,
    blobs,
    schedules: fleetHost.schedules,
    inputs: inputContracts(plan),
  });
  server.resolve(partitionServer);
  const close = async (): Promise<void> => {
    stopping.abort();
    try {
      await flow.close();
    } finally {
      end();
      partitionServer.close();
      fleetHost.log.wake();
    }
  };
  return {
    flow,
    server: partitionServer,
    schedules: fleetHost.schedules,
    stopping: stopping.signal,
    // oxlint-disable-next-line typescript/no-misused-promises -- `finally` awaits it
    drain: (how) => fleetHost.drain(flow, how).finally(close),
    close,
  };
}
