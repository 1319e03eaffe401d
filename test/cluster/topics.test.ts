import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { NatsClient } from '../../src/runtime/nats/index.ts';
import { hasKafka, startKafka } from '../fixtures/kafka.ts';
import { NatsServer } from '../runtime/nats/server.ts';
import { SOAK } from '../seeds.ts';
import { until } from '../support/poll.ts';
import { hasCluster, TestCluster, useCluster } from './cluster.ts';
import { hasOpenssl } from './security/certificates.ts';

const [Order, Done] = ['order', 'done'].map((name) =>
  defineContract(name, Type.Object({ n: Type.Integer() })),
);
const work = agent('work', { inputs: [Order], outputs: [Done] }, (data, ctx) =>
  ctx.emit(Done, data),
);
const collector = (seen, source) =>
  fleet({
    name: 'audit',
    agents: [agent('see', { inputs: [Done] }, ({ n }) => void seen.push(n))],
    sources: [{ contract: Done, ...source }],
  });
const sorted = (numbers) => numbers.toSorted((a, b) => a - b);

const problems = async (running) => (await running.readiness()).reasons.join();
const gaps = async (running) =>
  (await running.deadLetters()).map((one) => /has a gap: ([^"\\]*)/.exec(JSON.stringify(one))[1]);

function newProject() {
  const project = new TestCluster({});
  onTestFinished(() => project.close());
  return project;
}

/** The stream `in`, on a server of its own. */
async function newStream(config) {
  const server = await NatsServer.start();
  onTestFinished(() => server.stop());
  const client = await NatsClient.open(server.url);
  onTestFinished(() => client.close());
  const { streams, consumers } = client.streams;
  await streams.add({ name: 'in', subjects: ['in'], ...config });
  const publish = async (numbers, subject = 'in') => {
    for (const n of numbers) await client.records.publish(subject, JSON.stringify({ n }));
  };
  const consumer = () => consumers.info('in', 'reader').catch(() => ({}));
  const drained = () =>
    until(() => consumer().then((one) => one.num_pending + one.num_ack_pending === 0));
  return {
    source: { nats: server.url, subject: 'in', name: 'reader' },
    streams,
    publish,
    consumer,
    drained,
  };
}

async function embed(definition, home) {
  const running = await definition.open({ home, onEvent: () => {} });
  onTestFinished(() => running.close());
  return running;
}

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, topics', () => {
  const servers = useCluster({ ownServers: true });

  it.each(['embedded', 'clustered'])(
    'connect %s fleets through bad records, an outage and a halt',
    async (mode) => {
      const server = await NatsServer.start();
      onTestFinished(() => server.stop());
      const cluster = await servers.create({ partitions: 2, leaseMs: 30_000 });
      const open = (one) =>
        mode === 'embedded' ? embed(one, cluster.homeOf('a')) : cluster.open(one);
      const [nats, seen] = [server.url, []];
      const client = await NatsClient.open(nats);
      onTestFinished(() => client.close());
      for (const name of ['in', 'out']) {
        await client.streams.streams.add({ name, subjects: [name] });
      }
      for (const text of ['{"n":1}', '{', '{"n":"x"}', '{"n":2}']) {
        await client.records.publish('in', text);
      }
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

      const isDown = async () =>
        (await shop.readiness()).reasons.join().includes('the source nats:in has failed');
      await server.kill();
      await until(isDown);
      await server.run();
      await until(async () => client.isUp && !(await isDown()));
      await client.records.publish('in', '{"n":3}');
      await until(
        async () =>
          seen.includes(3) && (await client.streams.streams.info('out')).state.messages === 3,
      );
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

  const SHARED = { subjects: ['in', 'other'] };
  it.each([
    [
      'a limit',
      { max_msgs: 1 },
      () => {},
      [1, 4],
      /^2 of the sequences 2 to 4 were deleted before they were read$/,
    ],
    [
      'a purge, in a cluster',
      {},
      (streams) => streams.purge('in'),
      [1],
      /^3 of the sequences 2 to 4 /,
    ],
    [
      'a purge of a shared stream',
      SHARED,
      (streams) => streams.purge('in', { keep: 1 }),
      [1, 4],
      /^2 of .*other subjects$/,
    ],
    [
      'a deletion in a shared stream',
      SHARED,
      (streams) => streams.deleteMessage('in', 4),
      [1, 2, 4],
      /^1 of /,
    ],
  ])(
    'report the gap that JetStream leaves by %s',
    async (how, config, remove, left, gap) => {
      const [{ source, streams, publish, drained }, seen] = [await newStream(config), []];
      const cluster = how.includes('cluster')
        ? await servers.create({ partitions: 2, leaseMs: 30_000 })
        : newProject();
      const open = (one) =>
        how.includes('cluster') ? cluster.open(one) : embed(one, cluster.homeOf('a'));
      if (config === SHARED) await publish([0], 'other');
      await publish([1]);
      const first = await open(collector(seen, source));
      await drained();
      await first.settled();
      await first.drain();
      await publish([2, 3, 4]);
      await remove(streams);
      const next = await open(collector(seen, source));
      await expect.poll(() => gaps(next), { timeout: 60_000 }).not.toEqual([]);
      await publish([5]);
      await until(() => seen.includes(5));
      await drained();
      await next.settled();
      expect(sorted(seen)).toEqual([...left, 5]);
      expect(await gaps(next)).toEqual([expect.stringMatching(gap)]);
    },
    180_000,
  );

  it('leave records at the broker while a queue is full', async () => {
    const [{ source, publish, consumer, drained }, seen, gate] = [
      await newStream(),
      [],
      Promise.withResolvers(),
    ];
    const numbers = Array.from({ length: 400 }, (_, n) => n);
    await publish(numbers);
    const slow = agent('slow', { inputs: [Done], waitingMax: 64 }, ({ n }) =>
      gate.promise.then(() => void seen.push(n)),
    );
    const audit = await embed(
      fleet({ name: 'audit', agents: [slow], sources: [{ contract: Done, ...source }] }),
      newProject().homeOf('a'),
    );
    await until(async () => (await audit.status()).pressed);
    const [{ open }, { num_pending: unread, ack_floor: floor }] = [
      await audit.status(),
      await consumer(),
    ];
    gate.resolve();
    expect(open).toBeLessThanOrEqual(64);
    expect(floor.stream_seq).toBeLessThanOrEqual(open);
    expect(unread).toBeGreaterThan(0);
    await drained();
    await audit.settled();
    expect(sorted(seen)).toEqual(numbers);
  }, 180_000);

  it.each(SOAK ? ['fleet/shop', 'host/flow', 'global'] : ['fleet/shop'])(
    'pause sources and sinks during a halt of %s',
    async (scope) => {
      const [{ source, streams, publish, consumer }, project] = [await newStream(), newProject()];
      await streams.add({ name: 'out', subjects: ['out'] });
      const [home, plain] = [
        project.homeOf('a'),
        { name: 'shop', agents: [work], outputs: [Done] },
      ];
      const first = await embed(fleet(plain), home);
      await first.send(Order, { n: 1 });
      await first.settled();
      await project.skein(['halt', scope, '--reason', 'test', '--home', home]);
      await first.close();
      await publish([2]);
      const sinks = [{ contract: Done, nats: source.nats, subject: 'out' }];
      const shop = await embed(
        fleet({ ...plain, sources: [{ contract: Order, ...source }], sinks }),
        home,
      );
      const published = async () => (await streams.info('out')).state.messages;
      await until(async () => (await consumer()).num_pending === 0);
      // Time in which both would have moved their record.
      await project.skein(['status', '--home', home]);
      expect(await published()).toBe(0);
      expect((await shop.status()).open).toBe(0);
      expect((await consumer()).num_ack_pending).toBe(1);
      expect(await problems(shop)).toContain('is HALTED');
      expect(
        await project.skein(['resume', 'halt/1', '--reason', 'test', '--yes', '--home', home]),
      ).toMatchObject({ code: 0 });
      await until(async () => (await published()) === 2);
    },
    180_000,
  );

  if (SOAK && hasKafka) {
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
      const next = await cluster.open(
        fleet({ name: 'audit', agents: [see], sources: [{ contract: Wider, ...source }] }),
      );
      await next.retry((await next.deadLetters())[0].key);
      const isDown = async () =>
        (await next.readiness()).reasons.join().includes('kafka:in has failed');
      await broker.restart(() => until(isDown));
      await until(async () => !(await isDown()));
      await broker.produce('in', ['{"n":2}']);
      await until(() => seen.length >= 3);
      expect(sorted(seen)).toEqual([1, 1.5, 2]);
    }, 300_000);
  }
});

it('a source reports the gap in the outputs of another fleet, and continues', async () => {
  const [home, seen] = [newProject().homeOf('a'), []];
  const shop = await embed(
    fleet({ name: 'shop', agents: [work], outputs: [Done], keepOutputs: 2 }),
    home,
  );
  await shop.subscribe({ name: 'reader', follow: false }, () => {});
  for (const n of [1, 2, 3, 4, 5]) await shop.call(Order, { n });
  const audit = await embed(collector(seen, { fleet: 'shop', name: 'reader' }), home);
  await until(() => seen.length === 2);
  await audit.settled();
  expect(sorted(seen)).toEqual([4, 5]);
  expect(await gaps(audit)).toEqual(['outputs 1 to 3 were deleted before they were read']);
}, 180_000);

it('a fleet whose client is not installed does not open, and names the package', () => {
  const project = newProject();
  const file = project.write(
    'bare.js',
    `import { registerHooks } from 'node:module';
    import { agent, defineContract, fleet, Type } from 'skein/fleet';
    registerHooks({ resolve: (name, from, next) => next(name.replace(/@(platformatic|nats-io)/, '$&-absent'), from) });
    const contract = defineContract('order', Type.Object({}));
    for (const place of [{ kafka: { brokers: ['127.0.0.1:0'] }, topic: 'in' }, { nats: 'nats://127.0.0.1:1', subject: 'in' }])
      await fleet({ name: 'shop', agents: [agent('work', { inputs: [contract] }, () => {})], sources: [{ contract, ...place }] })
        .open({ home: process.argv[2] }).then((shop) => shop.close(), (error) => console.log(error.code, error.message));`,
  );
  const { stdout } = spawnSync(process.execPath, [file, project.homeOf('a')], { encoding: 'utf8' });
  expect(stdout).toMatch(
    /^unavailable .*npm install @platformatic\/kafka.*\nunavailable .*npm install @nats-io\//,
  );
}, 180_000);

describe.skipIf(!hasKafka)('with Kafka', () => {
  let broker;
  beforeAll(async () => void (broker = await startKafka()), 300_000);
  afterAll(() => broker?.stop());

  it('a source reports the gap that deleted records leave, but not that of a transaction marker', async () => {
    await broker.createTopic('short');
    const [home, seen] = [newProject().homeOf('a'), []];
    const { Admin, Producer } = await import('@platformatic/kafka');
    const options = {
      clientId: 'test',
      bootstrapBrokers: broker.brokers,
      retries: 200,
      retryDelay: 100,
    };
    const [admin, producer] = [
      new Admin(options),
      new Producer({ ...options, idempotent: true, transactionalId: 'test' }),
    ];
    onTestFinished(() => Promise.all([admin.close(), producer.close()]));
    const transaction = await producer.beginTransaction();
    await transaction.send({
      messages: [{ topic: 'short', partition: 0, value: Buffer.from('{"n":1}') }],
    });
    await transaction.commit();
    const audit = collector(seen, {
      kafka: { brokers: broker.brokers },
      topic: 'short',
      name: 'reader',
    });
    const first = await embed(audit, home);
    await until(() => seen.length === 1);
    await until(async () => {
      const [{ topics }] = await admin.listConsumerGroupOffsets({ groups: ['reader'] });
      return topics[0]?.partitions.some(({ committedOffset }) => committedOffset > 0n);
    });
    await first.drain();
    for (const n of [2, 3, 4]) await broker.produce('short', [JSON.stringify({ n })]);
    await broker.deleteRecords('short', 4n);
    const next = await embed(audit, home);
    await until(() => seen.length === 2);
    await next.settled();
    expect(await gaps(next)).toEqual([
      'partition 0, offsets 2 to 3 were deleted before they were read',
    ]);
    expect(seen).toEqual([1, 4]);
  }, 180_000);

  it.skipIf(!hasOpenssl)(
    'and with openssl, TLS and SASL work, and a wrong password or certificate is named',
    async () => {
      await broker.createTopic('secure');
      const [home, seen] = [newProject().homeOf('a'), []];
      const topic = (mechanism, password, more) => ({
        contract: Done,
        topic: 'secure',
        kafka: { ...broker.secure, sasl: { mechanism, username: 'shop', password }, ...more },
      });
      const sinks = [
        topic('PLAIN', 's3cret'),
        topic('PLAIN', 'mistyped'),
        topic('PLAIN', 's3cret', { tls: {} }),
      ];
      const shop = await embed(
        fleet({
          name: 'shop',
          agents: [work],
          sinks: sinks.map((one, i) => ({ ...one, name: `s${i}` })),
        }),
        home,
      );
      await embed(collector(seen, topic('SCRAM-SHA-512', 's3cret')), home);
      await shop.send(Order, { n: 1 });
      await expect.poll(() => seen, { timeout: 60_000 }).toEqual([1]);
      await expect
        .poll(() => problems(shop), { timeout: 60_000 })
        .toMatch(/authentication failed.*certificate/i);
      expect(await problems(shop)).not.toMatch(/s3cret|mistyped/);
    },
    180_000,
  );

  if (SOAK) {
    it('a source waits for its topic, and reports what is deleted while its queue is full', async () => {
      const [seen, gate] = [[], Promise.withResolvers()];
      const slow = agent('slow', { inputs: [Done] }, ({ n }) =>
        gate.promise.then(() => void seen.push(n)),
      );
      const sources = [{ contract: Done, kafka: { brokers: broker.brokers }, topic: 'long' }];
      const audit = await embed(
        fleet({ name: 'audit', agents: [slow], sources }),
        newProject().homeOf('a'),
      );
      expect(await until(() => problems(audit))).toMatch(/unknown topic/i);
      await broker.createTopic('long');
      for (let from = 0; from < 12_000; from += 600) {
        await broker.produce(
          'long',
          Array.from({ length: 600 }, (_, i) => `{"n":${from + i}}`.padEnd(2000)),
        );
      }
      await until(async () => (await audit.status()).pressed);
      await broker.deleteRecords('long', 4000n);
      gate.resolve();
      const [, first] = /offsets (\d+) to 3999/.exec(
        await until(async () => (await gaps(audit))[0]),
      );
      await until(() => seen.length >= 8000 + Number(first));
      await audit.settled();
      expect(seen.length).toEqual(8000 + Number(first));
      expect(new Set(seen).size).toEqual(seen.length);
    }, 180_000);
  }

  // The last test, because it stops the broker.
  it('a source and a sink neither lose nor duplicate records when their process is killed', async () => {
    const project = newProject();
    for (const topic of ['in', 'out']) await broker.createTopic(topic);
    const [kafka, home, kills, each] = [
      { brokers: broker.brokers },
      project.homeOf('a'),
      SOAK ? 20 : 2,
      150,
    ];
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
      const child = spawn(process.execPath, [file, settings], { stdio: 'inherit' });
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
    await until(async () =>
      (await shop.readiness()).reasons.join().includes('the source kafka:in has failed'),
    );
  }, 300_000);
});
