/** Runs a fleet as one partition, on whichever node holds it. */
import type { Metrics } from '../../../runtime/embedded/index.ts';
import type { Flow } from '../../flow/index.ts';
import { openFlowWith } from '../../flow/open.ts';
import { clientOf } from '../client.ts';
import { CommandServer } from '../command-server.ts';
import { FleetConnection } from '../connection.ts';
import { CursorRoom } from '../core/index.ts';
import { LocalOutputLog } from '../output-log.ts';
import type { RecallStore } from '../recall.ts';
import { runTimetable } from '../schedule-timer.ts';
import type { OutputLog } from '../subscriptions.ts';
import type { FleetDefinition, FleetEvent } from '../types.ts';
import type { FleetAnswer } from '../wire.ts';
import type { ClusterNode, HostLease, LeasedHost } from './types.ts';

interface Services {
  readonly memory: RecallStore;
  readonly onEvent: ((event: FleetEvent) => void) | undefined;
  readonly telemetry: Metrics;
  readonly stopping: AbortSignal;
}

export function startPartitions(
  node: ClusterNode,
  definition: FleetDefinition,
  { memory, onEvent, telemetry }: Services,
): { readonly hosts: readonly LeasedHost[]; readonly flow: Flow; readonly log: OutputLog; close(): void } {
  const { name } = definition;
  const outputs = definition.outputs.map(({ type }) => type);
  const open = async ({ backend, lost, failed }: HostLease): Promise<Flow> => {
    const opened = Promise.withResolvers<Flow>();
    const log = new LocalOutputLog(opened.promise, outputs);
    const server = new CommandServer(definition, node.home, opened.promise, log);
    const remote = { call: () => Promise.reject(new Error('a cluster cannot call other shards')) };
    const { options, internals } = definition.compose({ memory, remote });
    const flow = await openFlowWith(
      { ...options, home: node.home, scopes: [`agent/${name}`], onFailed: failed, onOutput: (one) => (log.wake(), options.onOutput?.(one)) },
      {
        ...internals,
        onEvent,
        backend,
        telemetry,
        rooms: [() => new CursorRoom()],
        commands: () => ({ fleet: (request) => server.answer(request) }),
      },
    );
    opened.resolve(flow);
    for (const timetable of definition.timetables) void runTimetable(flow, timetable, lost);
    return flow;
  };
  const connection = new FleetConnection(
    { name, pid: process.pid, accepts: [], outputs },
    async (request) => (await node.ask({ host: name }, { verb: 'fleet', request })) as unknown as FleetAnswer,
    Infinity,
  );
  return { hosts: [{ name, open }], flow: clientOf(connection) as unknown as Flow, log: connection.outputLog(), close() {} };
}
