/**
 * Opens the host that runs the agents (the flow) of a fleet or of one of its partitions. It adds
 * the actors for subscription cursors, source positions and feature flags, and reports outputs,
 * approvals and alerts as events.
 */
import { pickTraceContext } from '../../../core/ports/trace-context.ts';
import type { FlowClient } from '../engine/client/client.ts';
import { guarded } from '../engine/definition/description.ts';
import type { Drained, DrainOptions, Flow, FlowOptions } from '../engine/index.ts';
import { type HostInternals, openEngine } from '../engine/open.ts';
import { CursorActor, FlagActor, PositionActor } from '../core/index.ts';
import { ON_OUTPUT, OutputCallback } from './output-callback.ts';
import { LocalOutputLog } from './output-log.ts';
import { ScheduleIndex } from '../schedules/schedule-index.ts';
import type { ComposedFleet, FleetEvent } from '../types.ts';

export class FleetHost {
  /** `flow` and `client` resolve once the host is open. They never settle if it fails to open. */
  readonly flow: Promise<Flow>;
  readonly client: Promise<FlowClient>;
  readonly log: LocalOutputLog;
  readonly schedules: ScheduleIndex;
  readonly #fleet: string;
  readonly #stopping: AbortController;
  readonly #flow = Promise.withResolvers<Flow>();
  readonly #client = Promise.withResolvers<FlowClient>();

  /** `drain` aborts `stopping` once no more handlers can start. */
  constructor(
    fleet: string,
    outputs: readonly { readonly type: string }[],
    stopping: AbortController,
  ) {
    this.#fleet = fleet;
    this.#stopping = stopping;
    this.flow = this.#flow.promise;
    this.client = this.#client.promise;
    this.schedules = new ScheduleIndex(this.client);
    this.log = new LocalOutputLog(
      this.flow,
      outputs.map(({ type }) => type),
    );
  }

  async open(
    options: FlowOptions,
    internals: ComposedFleet['internals'] & HostInternals,
    onEvent: ((event: FleetEvent) => void) | undefined,
  ): Promise<Flow> {
    const report = guarded(`onEvent of fleet ${this.#fleet}`, onEvent);
    const hasOutputLog = (internals.partition?.number ?? 0) === 0;
    const callback =
      hasOutputLog && options.onOutput
        ? new OutputCallback(this.#fleet, this.log, options.onOutput)
        : null;
    const holders = callback === null ? internals.sinks : [...internals.sinks, ON_OUTPUT];
    this.log.holdFor(holders, options.keepOutputs);
    const flow = await openEngine(
      {
        ...options,
        // The log applies the default, because it knows the subscriptions.
        keepOutputs: options.keepOutputs ?? Infinity,
        onOutput: (output) => {
          const { number, message } = output;
          this.log.wake();
          // If it fails, as when the fleet closes, a later output repeats it.
          if (options.keepOutputs === undefined) this.log.trim(number).catch(() => {});
          report?.({
            kind: 'output',
            number,
            type: message.type,
            correlation: message.correlation,
            ...pickTraceContext(message),
          });
          callback?.offer(output);
        },
        onApproval(request) {
          report?.({ kind: 'approval', request });
          return options.onApproval?.(request);
        },
        onAlert(alert) {
          report?.({ kind: 'alert', alert });
          return options.onAlert?.(alert);
        },
      },
      {
        ...internals,
        onEvent,
        holdsOutputs: holders.length > 0,
        onOpened: this.#client.resolve,
        beforeClose: async () => callback?.stop(),
        onCommitted: (writes, loaded) => {
          this.schedules.onCommitted(writes, loaded);
          internals.onCommitted?.(writes, loaded);
        },
        actors: [
          () => new CursorActor(),
          () => new FlagActor(),
          () => new PositionActor(),
          ...(internals.actors ?? []),
        ],
      },
    );
    this.#flow.resolve(flow);

    // The cursor of a removed `onOutput` would keep outputs forever. If deleting it fails, the next
    // start does so.
    if (hasOutputLog && callback === null) this.log.unsubscribe(ON_OUTPUT).catch(() => {});
    await callback?.start(flow).catch(async (error: unknown) => {
      await flow.close();
      throw error;
    });
    return flow;
  }

  async drain(flow: Flow, options: DrainOptions): Promise<Drained> {
    const drained = flow.drain(options);
    // Wait until the flow has stopped starting handlers: `status` is answered only after the drain
    // request has been handled.
    await Promise.race([drained, flow.status().catch(() => {})]);
    this.#stopping.abort();
    return drained;
  }
}
