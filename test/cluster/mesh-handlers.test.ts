/** The actions and gathers of a handler across the nodes of a cluster. */
import { describe, expect, it } from 'vitest';
import { connectFleet, defineContract, Type } from '../../src/entry/index.ts';
import { joined, Switch, Vote } from '../features/fleet/mesh/meshes.ts';
import { pathsOf, startCollector } from '../features/fleet/tracing/collector.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Job = defineContract('job', Type.Object({}));
const SOURCE = `
import { agent, defineContract, fleet, Type } from 'skein';
const Job = defineContract('job', Type.Object({}));
const Switch = defineContract('edge.intent.switch.v1', Type.Object({ version: Type.Integer() }));
const Vote = defineContract('vote', Type.Object({}), { result: Type.String() });
const voter = agent('voter', { offers: [Vote], placement: { zone: 'members' } }, (_, ctx) => (ctx.spend({ tokens: 1, usd: 0 }), 'yes'));
const lead = agent('lead', { offers: [Job], placement: { zone: 'lead' } }, (_, ctx) => Promise.all([
  ctx.gather(Vote, {}, { timeoutMs: 600_000 }),
  ctx.act(Switch, { version: 2 }, { marginMs: 3000, timeoutMs: 600_000 }),
]));
export default fleet({ name: 'edge', agents: [lead, voter], budget: { usd: 1 } });
`;

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a handler', () => {
  const servers = useCluster();

  it('has its mesh operations run once, charged and traced although its node is killed', async () => {
    const [cluster, collector] = await Promise.all([
      servers.create({ partitions: 3, leaseMs: 10_000 }),
      startCollector(),
    ]);
    const file = cluster.write('fleet.ts', SOURCE);
    const env = { OTEL_EXPORTER_OTLP_ENDPOINT: collector.url, OTEL_BSP_SCHEDULE_DELAY: '50' };
    const up = (node, zone) => cluster.up(file, { node, args: ['--label', `zone=${zone}`], env });
    const [a, b] = await Promise.all([up('a', 'members'), up('b', 'lead')]);
    const [calls, released] = [[], Promise.withResolvers()];
    await joined(
      { home: a.home, name: 'edge' },
      {
        members: ['far'],
        actions: [Switch],
        offers: [Vote],
        answer: () => (calls.push('answer'), released.promise),
        prepare: (_, { spend }) => (calls.push('prepare'), spend({ usd: 0.5 }), released.promise),
        commit: () => calls.push('commit'),
      },
    );
    const client = await connectFleet({
      store: cluster.store,
      nats: cluster.nats,
      home: cluster.homeOf('client'),
    });
    await until(async () => (await client.mesh.members()).some(({ name }) => name === 'far'));
    const { id } = await client.send(Job, {});
    const totals = async () => (await client.status()).agents.map(({ budget }) => budget?.total);
    await until(async () => calls.includes('answer') && (await totals()).every(Boolean));
    await b.kill('SIGKILL');
    released.resolve('yes');
    await up('c', 'lead');

    const [gathered, { counts }] = await client.result(id);
    expect(gathered).toMatchObject({ reached: true, invited: 2 });
    // A stalled member may miss the target time, and the result must then say so.
    const count = (name) => calls.filter((call) => call === name).length;
    expect(count('prepare')).toBe(1);
    expect(counts.invited).toBe(1);
    expect([counts.committed, counts.committed + counts.unknown]).toContain(count('commit'));
    expect(await totals()).toEqual([
      { tokens: 0, usd: 0.5 },
      { tokens: 1, usd: 0 },
    ]);
    for (const tail of [`step act > act ${Switch.type}`, `step gather > gather ${Vote.type}`]) {
      await until(() => pathsOf(collector.spans).some((path) => path.endsWith(tail)));
    }
  }, 180_000);
});
