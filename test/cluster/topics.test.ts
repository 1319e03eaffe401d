import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../src/index.ts';
import { NatsClient } from '../../src/runtime/nats/index.ts';
import { hasKafka, startKafka } from '../fixtures/kafka.ts';
import { NatsServer } from '../runtime/nats/server.ts';
import { SOAK } from '../seeds.ts';
import { hasCluster, TestCluster, until, useCluster } from './cluster.ts';

const [Order, Done] = ['order', 'done'].map((name) => defineContract(name, Type.Object({ n: Type.Integer() })));
const work = agent('work', { inputs: [Order], outputs: [Done] }, (data, ctx) => ctx.emit(Done, data));
const collector = (seen, source) =>
  fleet({
    name: 'audit',
    agents: [agent('see', { inputs: [Done] }, ({ n }) => void seen.push(n))],
    sources: [{ contract: Done, ...source }],
  });
const sorted = (numbers) => numbers.toSorted((a, b) => a - b);

async function embed(definition, home) {
  const running = await definition.open({ home, onEvent: () => {} });
  onTestFinished(() => running.close());
  return running;
}

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, topics', () => {
  const servers = useCluster();

  it.each(['embedded', 'clustered'])(
    'connect %s fleets through bad records, an outage and a halt',
    async (mode) => {
      const server = await NatsServer.start();
      onTestFinished(() => server.stop());
      const cluster = await servers.create({ partitions: 2, leaseMs: 30_000 });
      const open = (one) => (mode === 'embedded' ? embed(one, cluster.homeOf('a')) : cluster.open(one));
      const [nats, seen] = [server.url, []];
      const client = await NatsClient.open(nats);
      onTestFinished(() => client.close());
      for (const name of ['in', 'out']) await client.streams.streams.add({ name, subjects: [name] });
      for (const text of ['{"n":1}', '{', '{"n":"x"}', '{"n":2}']) await client.records.publish('in', text);
      // A process took the first record and crashed.
      await client.streams.consumers.add('in', {
        durable_name: 'shop',
        filter_subject: 'in',
        ack_policy: 'explicit',
        max_ack_pending: -1,
      });
      const taken = await (await client.records.consumers.get('in', 'shop')).next();
      const shop = await open(
        fleet({
          name: 'shop',
          agents: [work],
          sources: [{ contract: Order, nats, subject: 'in', name: 'shop' }],
          sinks: [{ contract: Done, nats, subject: 'out' }],
        }),
      );
      await open(collector(seen, { fleet: 'shop' }));
      await until(async () => seen.length >= 2 && (await shop.deadLetters()).length === 2);
      expect(JSON.stringify(await shop.deadLetters())).toContain('nats:in, sequence 3 is invalid');
      taken.nak();
      const consumer = () => client.streams.consumers.info('in', 'shop');
      await until(async () => (await consumer()).num_ack_pending === 0);

      const isDown = async () => (await shop.readiness()).reasons.join().includes('the source nats:in has failed');
      await server.kill();
      await until(isDown);
      await server.run();
      await until(async () => client.isUp && !(await isDown()));
      await client.records.publish('in', '{"n":3}');
      await until(async () => seen.includes(3) && (await client.streams.streams.info('out')).state.messages === 3);
      expect(sorted(seen)).toEqual([1, 2, 3]);

      await shop.settled();
      await cluster.skein(['halt', '--reason', 'test', '--home', shop.home]);
      await until(async () => (await shop.readiness()).status === 'not-ready');
      await client.records.publish('in', '{"n":4}');
      await until(async () => (await consumer()).num_pending === 0);
      expect((await shop.status()).open).toBe(0);
      expect((await consumer()).num_ack_pending).toBeGreaterThan(0);
    },
    180_000,
  );

  if (SOAK && hasKafka)
    it('continue from Kafka after a node has left and the broker has restarted, and retry an invalid record', async () => {
      const broker = await startKafka();
      onTestFinished(() => broker.stop());
      await broker.createTopic('in');
      const cluster = await servers.create({ partitions: 2 });
      const [seen, source] = [[], { kafka: { brokers: broker.brokers }, topic: 'in' }];
      const first = await cluster.open(collector(seen, source));
      await broker.produce('in', ['{"n":1}', '{"n":1.5}']);
      await until(async () => seen.length === 1 && (await first.deadLetters()).length === 1);
      await first.drain();
      const Wider = defineContract('done', Type.Object({ n: Type.Number() }));
      const see = agent('see', { inputs: [Wider] }, ({ n }) => void seen.push(n));
      const next = await cluster.open(fleet({ name: 'audit', agents: [see], sources: [{ contract: Wider, ...source }] }));
      await next.retry((await next.deadLetters())[0].key);
      const isDown = async () => (await next.readiness()).reasons.join().includes('kafka:in has failed');
      await broker.restart(() => until(isDown));
      await until(async () => !(await isDown()));
      await broker.produce('in', ['{"n":2}']);
      await until(() => seen.length >= 3);
      expect(sorted(seen)).toEqual([1, 1.5, 2]);
    }, 300_000);
});

describe.skipIf(!hasKafka)('with Kafka', () => {
  it('a source and a sink lose and double nothing when their process is killed', async () => {
    const broker = await startKafka();
    onTestFinished(() => broker.stop());
    const project = new TestCluster({});
    onTestFinished(() => project.close());
    for (const topic of ['in', 'out']) await broker.createTopic(topic);
    const [kafka, home, kills, each] = [{ brokers: broker.brokers }, project.homeOf('a'), SOAK ? 20 : 2, 150];
    const file = project.write(
      'shop.js',
      `import { agent, defineContract, fleet, Type } from 'skein/fleet';
      const [Order, Done] = ['order', 'done'].map((name) => defineContract(name, Type.Object({ n: Type.Integer() })));
      const { kafka, home, after } = JSON.parse(process.argv[2]);
      const work = agent('work', { inputs: [Order], outputs: [Done] }, (data, ctx) => ctx.emit(Done, data));
      const onOutput = ({ message }) => message.data.n >= after && process.kill(process.pid, 'SIGKILL');
      const [sources, sinks] = [[{ contract: Order, kafka, topic: 'in' }], [{ contract: Done, kafka, topic: 'out' }]];
      await fleet({ name: 'shop', agents: [work], sources, sinks, onOutput }).open({ home });`,
    );
    const numbers = Array.from({ length: kills * each }, (_, n) => n);
    await broker.produce('in', ['not JSON']);
    for (let i = 0; i < kills; i++) {
      await broker.produce(
        'in',
        numbers.slice(i * each, (i + 1) * each).map((n) => JSON.stringify({ n })),
      );
      const settings = JSON.stringify({ kafka, home, after: i * each + ((i * 67) % each) });
      const child = spawn(process.execPath, ['--conditions=skein-source', file, settings], { stdio: 'inherit' });
      onTestFinished(() => void child.kill('SIGKILL'));
      expect(await once(child, 'exit')).toEqual([null, 'SIGKILL']);
    }
    const last = [-3, -2, -1]; // one for each partition, behind whatever is delivered again
    await broker.produce(
      'in',
      last.map((n) => JSON.stringify({ n })),
    );
    const shop = await embed(
      fleet({
        name: 'shop',
        agents: [work],
        sources: [{ contract: Order, kafka, topic: 'in' }],
        sinks: [{ contract: Done, kafka, topic: 'out' }],
      }),
      home,
    );
    const seen = [];
    await embed(collector(seen, { kafka, topic: 'out' }), home);
    await until(() => new Set(seen).size === numbers.length + 3);
    await shop.settled();
    expect(sorted(seen)).toEqual([...last, ...numbers]);
    expect((await shop.status()).outputs.last).toBe(seen.length);
    expect(await shop.deadLetters()).toHaveLength(1);
    await broker.stop();
    await until(async () => (await shop.readiness()).reasons.join().includes('the source kafka:in has failed'));
  }, 300_000);
});
