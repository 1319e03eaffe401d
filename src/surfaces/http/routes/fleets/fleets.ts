/**
 * The routes that describe the fleets and flows of the state directory and its cluster, running or
 * stopped.
 */
import type { AgentStatus } from '../../../../features/fleet/engine/index.ts';
import { errorMessage, SkeinError } from '../../../../core/kernel/index.ts';
import { readFleetSeries, requireFleet, type StoredFleet } from '../../../../operations/index.ts';
import { countMessages } from '../../../../operations/message-counts.ts';
import { listHosts } from '../../../../platform/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { hideLogins } from '../../../shared/surface.ts';
import { PAGE, paginate } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { FleetDetail, FleetList, FleetSeries } from './fleets-schemas.ts';

export const FLEET_ROUTES: readonly Route[] = [
  route({
    id: 'listFleets',
    method: 'GET',
    path: '/fleets',
    summary: 'List the fleets and flows',
    role: 'viewer',
    live: 2000,
    query: Type.Object(PAGE),
    response: FleetList,
    async handle({ context, query }) {
      const { hosts, unreadable } = listHosts(context.home);
      const notes = [...unreadable];
      // A fleet that cannot be read becomes a note, so that it does not hide the others.
      const recordAsNote = (error: unknown): never[] => {
        if (!(error instanceof SkeinError)) throw error;
        notes.push(hideLogins(errorMessage(error)));
        return [];
      };
      // The names of the fleets and flows in this state directory. The hosts of both are in the
      // realm `flow`.
      const embedded = hosts.flatMap(({ realm, label }) =>
        realm === 'flow' ? [label.slice('host/flow/'.length)] : [],
      );
      const { items, next } = paginate(
        [
          ...new Set([
            ...embedded,
            ...(await context.deployments.clusterFleets().catch(recordAsNote)),
          ]),
        ],
        query,
        (name) => [name],
      );
      // The list row of one fleet, which is its description without the details. Empty if the fleet
      // does not exist.
      const readRows = async (name: string) => {
        const found = await (await context.deployments.forFleet(name)).fleet(name);
        if (found === null) return [];
        const {
          agents: _a,
          nodes: _n,
          partitions: _p,
          inputs: _i,
          outputs: _o,
          readAt: _r,
          notes: fleetNotes,
          ...row
        } = await describeFleet(found);
        notes.push(...fleetNotes);
        return [row];
      };
      return {
        items: (await Promise.all(items.map((name) => readRows(name).catch(recordAsNote)))).flat(),
        next,
        notes,
      };
    },
  }),
  route({
    id: 'getFleet',
    method: 'GET',
    path: '/fleets/:fleet',
    summary:
      'Read the agents, queues, budgets, canaries, sources, sinks, nodes and partitions of a fleet or flow',
    role: 'viewer',
    live: 1000,
    params: Type.Object({ fleet: Type.String() }),
    response: FleetDetail,
    async handle({ context, params }) {
      const fleet = await requireFleet(
        await context.deployments.forFleet(params.fleet),
        params.fleet,
      );
      const described = await describeFleet(fleet);
      return { ...described, ...(await fleet.vitals(described.state !== 'stopped')) };
    },
  }),
  route({
    id: 'getFleetSeries',
    method: 'GET',
    path: '/fleets/:fleet/series',
    summary:
      'Read the throughput, latency, failures and spending of a fleet or one of its agents over time',
    role: 'viewer',
    live: 5000,
    params: Type.Object({ fleet: Type.String() }),
    query: Type.Object({
      range: Type.Optional(Type.Enum(['1h', '24h', '7d', '30d'], { default: '1h' })),
      agent: Type.Optional(Type.String()),
    }),
    response: FleetSeries,
    handle: async ({ context, params, query: { range = '1h', agent } }) =>
      readFleetSeries(await context.deployments.forFleet(params.fleet), params.fleet, range, agent),
  }),
];

/**
 * Builds the API's description of a fleet. `outline` is its stored structure (agents and
 * contracts), `status` has its counters, and `source.unread` says which parts could not be read.
 */
async function describeFleet(fleet: StoredFleet) {
  const { source, outline } = fleet;
  const overview = await fleet.overview();
  const { kind, state, status, cluster } = overview;
  const counts = await countMessages(source, overview);
  const agents = status.agents.map((agent) => {
    const { name, failed, p50, p95, slo, budget, release } = agent;
    const { inputs = [], outputs = [] } = outline.agents.find((one) => one.name === name) ?? {};
    const canary = release && describeCanary(release);
    return {
      name,
      inputs,
      outputs,
      ...counts(name),
      failedAttempts: failed,
      p50Ms: p50,
      p95Ms: p95,
      sloMs: slo,
      budget,
      canary,
    };
  });
  const nodes = (cluster?.nodes ?? []).map((node) => ({
    name: node.name,
    state: node.state,
    machine: node.machine,
    labels: Object.entries(node.labels).map((pair) => pair.join('=')),
    startedAt: node.startedAt,
  }));
  return {
    name: outline.name,
    kind,
    state,
    ...counts(),
    budget: status.budget,
    readAt: Date.now(),
    inputs: outline.inputs ?? [],
    outputs: outline.outputs ?? [],
    agents,
    nodes,
    partitions: cluster?.partitions ?? [],
    notes: source.unread,
  };
}

/**
 * Maps a stored canary release to the API's names. `now` counts the results of the stable version,
 * and `next` those of the canary.
 */
function describeCanary({
  edition: version,
  state,
  share,
  since,
  why,
  now,
  next,
}: NonNullable<AgentStatus['release']>): FleetDetail['agents'][number]['canary'] {
  const tally = ({ tried, failed, late }: typeof now) => ({ attempts: tried, failed, late });
  return {
    version,
    state,
    percent: share,
    since,
    reason: why,
    stable: tally(now),
    candidate: tally(next),
  };
}
