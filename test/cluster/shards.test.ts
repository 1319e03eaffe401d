import { describe, expect, it } from 'vitest';
import { connectFleet } from '../../src/entry/index.ts';
import { IncidentStatus } from '../../src/entry/shards.ts';
import { pathsOf, startCollector } from '../features/fleet/tracing/collector.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const SOURCE = `import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { shard } from 'skein/shards';

const text = Type.Optional(Type.String());
const request = Type.Object({ region: text, incident: text, mode: text, user: text });
export const [Fix, Ticket, Price] = ['fix', 'ticket', 'price'].map((name) => defineContract(name, request, { user: 'user' }));

export const ops = (node) => {
  const fix = async ({ mode, user }, ctx) => {
    const began = await ctx.step('begin', () => (ctx.spend({ usd: 1 }), node));
    if (mode === 'fail' && ctx.runtime.name === 'eu') throw new Error('down');
    if (mode === 'hang' && node === 'doomed') await ctx.step('hang', () => new Promise(() => console.log('hanging')));
    if (mode === 'wait') return ctx.waitForSignal('go');
    if (mode === 'price') return ctx.call(Price, {});
    if (mode === 'recall') return (await ctx.recall('pool')).map((one) => one.text);
    if (user !== undefined) ctx.learn('the pool was full');
    return [ctx.runtime.name, began, node].join(' ');
  };
  const options = { offers: [Fix], timeoutMs: Infinity, maxAttempts: 3 };
  const agents = [
    shard('eu', { ...options, kind: 'geographic', scope: { region: 'eu' } }, fix),
    shard('swat', { ...options, kind: 'swat' }, fix),
    shard('standby', { ...options, kind: 'replica', bid: ({ mode }) => (mode === 'hang' || mode === 'eu' ? null : 0) }, fix),
  ];
  return fleet({ name: 'ops', agents, budget: { usd: 1000 } });
};
export const desk = fleet({
  name: 'desk',
  agents: [agent('ticket', { offers: [Ticket] }, (data, ctx) => ctx.call(Fix, data)), agent('price', { offers: [Price] }, () => 42)],
});
export default ops('doomed');
`;

const SCALED = `import { defineContract, fleet, Type } from 'skein/fleet';
import { shard } from 'skein/shards';

export const Fix = defineContract('fix', Type.Object({ key: Type.String(), n: Type.Integer() }), { orderingKey: 'key' });
export const ops = (log, gate) => {
  const instances = { max: 3, growAfterMs: 50, retireAfterMs: 600_000, stop: (_, { name }) => log('stop ' + name) };
  const fix = shard('fix', { offers: [Fix], state: [], concurrency: 1, timeoutMs: Infinity, instances }, async ({ n }, ctx) => {
    await ctx.step('begin', () => void log('begin ' + n + ' on ' + ctx.instance.name));
    await ctx.step('work', () => (log('working'), gate));
    ctx.setState([...ctx.state, n]);
    return [...ctx.state, n];
  });
  return fleet({ name: 'ops', agents: [fix] });
};
export default ops(console.log, new Promise(() => {}));
`;

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, shards', { timeout: 300_000 }, () => {
  const servers = useCluster();

  it('are chosen by region, halts and incidents across nodes, share a memory, and call other fleets', async () => {
    const cluster = await servers.create({ leaseMs: 60_000, partitions: 3 });
    const { ops, desk, Fix, Ticket } = await import(cluster.write('fleet.mjs', SOURCE));
    const skein = async (...args) => {
      const { code, stdout, stderr } = await cluster.skein([...args, '--store', cluster.store]);
      expect(stdout, `${code} ${stderr}`).not.toBe('');
      return stdout;
    };
    const us = await cluster.open(ops('us'), { labels: { region: 'us' } });
    expect(await us.call(Fix, { region: 'eu' })).toBe('standby us us');
    expect(JSON.parse(await skein('shards', '--json'))).toMatchObject({
      unreadable: [],
      fleetShards: [
        { name: 'eu', state: 'stopped', scope: { region: 'eu' } },
        { name: 'standby', state: 'running', completed: 1 },
        { name: 'swat' },
      ],
    });
    const eu = await cluster.open(ops('paris'), {
      labels: { region: 'eu' },
      regionStores: { eu: 'main' },
    });
    await cluster.balanced(2);
    expect(await us.call(Fix, { region: 'eu', mode: 'eu', user: 'ada' })).toBe('eu paris paris');
    expect(await us.call(Fix, { region: 'eu', mode: 'fail' })).toMatch(/^standby/);
    await us.settled();
    expect(await us.deadLetters()).toEqual([]);

    const recall = () => us.call(Fix, { region: 'us', mode: 'recall', user: 'ada' });
    expect(await recall()).toEqual(['the pool was full']);
    await us.forgetUser('ada');
    expect(await recall()).toEqual([]);

    for (const [status, winner] of [
      ['open', /^swat/],
      ['resolved', /^standby/],
    ]) {
      await eu.call(IncidentStatus, { incident: '7', status });
      expect(await us.call(Fix, { region: 'us', incident: '7' })).toMatch(winner);
    }

    await skein('halt', 'agent/eu', '--reason', 'drill');
    const { id } = await us.send(Fix, { mode: 'eu' });
    expect((await until(async () => (await us.describe(id)).status)).paused.eu).toMatch(
      /^agent\/eu is/,
    );
    expect(await us.call(Fix, { region: 'eu' })).toMatch(/^standby/);
    expect(
      JSON.parse(await skein('shards', '--json')).fleetShards.map(({ state }) => state),
    ).toEqual(['halted', 'running', 'running']);
    await skein('resume', 'halt/1', '--yes');
    expect(await us.result(id)).toBe('eu paris paris');
    const explained = await skein('explain', id);
    expect(explained).toMatch(/award to eu[^]*it declined/);

    const other = await cluster.open(desk, { partitions: 1 });
    expect(await other.call(Ticket, { mode: 'price' })).toBe(42);
  });

  it('export a single trace for a request that moves between shards', async () => {
    const [cluster, collector] = [
      await servers.create({ leaseMs: 60_000, partitions: 2 }),
      await startCollector(),
    ];
    const file = cluster.write('fleet.mjs', SOURCE);
    const { Fix } = await import(file);
    const node = await cluster.up(file, {
      args: ['--label', 'region=eu', '--region-store', 'eu=main'],
      env: { OTEL_EXPORTER_OTLP_ENDPOINT: collector.url },
    });
    await cluster.balanced(1);
    const client = await connectFleet({ store: cluster.store, nats: cluster.nats });

    const [trace, parent] = ['ab'.repeat(16), 'cd'.repeat(8)];
    await client.call(
      Fix,
      { region: 'eu', mode: 'fail' },
      { traceparent: `00-${trace}-${parent}-01` },
    );
    await node.kill('SIGTERM');
    const spans = collector.spans.filter((span) => span.trace === trace);
    const paths = pathsOf(spans);
    expect(paths.filter((path) => !path.startsWith(`${parent} > send ${Fix.type}`))).toEqual([]);
    for (const name of ['eu', 'standby']) {
      for (const end of [`step award to ${name}`, `invoke_agent ${name} > step begin`]) {
        expect(
          paths.filter((path) => path.endsWith(`process ${Fix.type} > ${end}`)),
          paths.join('\n'),
        ).toHaveLength(1);
      }
    }
    expect(spans.filter(({ error }) => error !== null).map(({ name }) => name)).toEqual(
      Array(3).fill('invoke_agent eu'),
    );
    expect(
      spans.reduce((usd, { attributes }) => usd + (attributes['skein.usage.usd'] ?? 0), 0),
    ).toBe(2);
  });

  it('stay within their instance limits across nodes, and finish draining an instance whose node is killed', async () => {
    const cluster = await servers.create({ partitions: 4 });
    const file = cluster.write('fleet.mjs', SCALED);
    const { ops, Fix } = await import(file);
    const [lines, gate] = [[], Promise.withResolvers()];
    const doomed = await cluster.up(file);
    const heir = await cluster.open(ops((line) => void lines.push(line), gate.promise));
    await cluster.balanced(2);
    const skein = (...args) =>
      cluster.skein([
        'shards',
        ...args,
        '--json',
        '--store',
        cluster.store,
        '--nats',
        cluster.nats,
      ]);
    const instances = async () => JSON.parse((await skein()).stdout).fleetShards[0].instances;
    const logged = (pattern) => [doomed.output, ...lines].join('\n').match(pattern) ?? [];
    const ids = [];
    for (let n = 0; n < 16; n++) ids.push((await heir.send(Fix, { key: `k${n % 8}`, n })).id);
    await until(() => logged(/working/g).length >= 3);
    expect((await skein('spawn', 'fix')).code).not.toBe(0);
    expect(logged(/(?<=on )fix-\d/g).toSorted((a, b) => a.localeCompare(b))).toEqual([
      'fix-1',
      'fix-2',
      'fix-3',
    ]);
    expect(JSON.parse((await skein('retire', 'fix')).stdout)).toMatchObject({
      instance: 'fix-3',
      instances: 2,
    });
    expect((await instances()).draining).toEqual(['fix-3']);

    await doomed.kill('SIGKILL');
    gate.resolve(null);
    for (const [n, id] of ids.entries()) {
      expect(await heir.result(id)).toEqual(n < 8 ? [n] : [n - 8, n]);
    }
    expect(logged(/begin \d+/g)).toHaveLength(16);
    expect(logged(/on fix-3$/gm)).toHaveLength(1);
    await until(async () => (await instances()).draining.length === 0);
    const { active } = await instances();
    expect(active.includes('fix-3')).toBe(false);
    expect(active.length <= 3).toBe(true);
    expect(await heir.deadLetters()).toEqual([]);
  });

  it('finish a request after their node is killed, without repeating a step', async () => {
    const cluster = await servers.create({ partitions: 2 });
    const file = cluster.write('fleet.mjs', SOURCE);
    const { ops, Fix } = await import(file);
    const doomed = await cluster.up(file, {
      args: ['--label', 'region=eu', '--region-store', 'eu=main'],
    });
    const client = await connectFleet({ store: cluster.store, nats: cluster.nats });
    const { id } = await client.send(Fix, { mode: 'hang' });
    await until(() => doomed.output.includes('hanging'));
    await doomed.kill('SIGKILL');
    const heir = await cluster.open(ops('heir'), {
      labels: { region: 'eu' },
      regionStores: { eu: 'main' },
    });
    expect(await heir.result(id)).toBe('eu doomed heir');
    expect((await heir.status()).budget.used.usd).toBeGreaterThanOrEqual(1);
  });
});
