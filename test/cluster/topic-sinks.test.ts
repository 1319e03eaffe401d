import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { ALERT_INTERVAL } from '../../src/core/governance/index.ts';
import { userHash } from '../../src/core/protocol/user-key.ts';
import { recordPath } from '../../src/features/fleet/cluster/node-record.ts';
import { partitionDirectory } from '../../src/features/fleet/names.ts';
import { copyUnlessErasing } from '../../src/features/fleet/users/erasure-fence.ts';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { NatsClient } from '../../src/runtime/nats/index.ts';
import { hasKafka, startKafka } from '../fixtures/kafka.ts';
import { NatsServer } from '../runtime/nats/server.ts';
import { until } from '../support/poll.ts';
import { shortenTimers } from '../support/timers.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { hasCluster, TestCluster, useCluster } from './cluster.ts';

const Row = Type.Object({ key: Type.String(), text: Type.String() });
const Go = defineContract('go', Type.Array(Row));
const Out = defineContract('out', Row, { orderingKey: 'key' });
const write = agent('write', { inputs: [Go], outputs: [Out] }, (rows, ctx) => {
  for (const one of rows) ctx.emit(Out, one);
});
const Ask = defineContract('ask', Type.Object({ user: Type.String() }), { user: 'user' });
const row = (key, size = 1) => ({ key, text: 'x'.repeat(size) });
const shop = (sinks, more = {}) =>
  fleet({
    name: 'shop',
    agents: [write],
    outputs: [Out],
    sinks: sinks.map((one) => ({ contract: Out, ...one })),
    ...more,
  });
const details = async (running) =>
  (await running.deadLetters()).map(({ detail }) => detail).toSorted();
const gauge = async (running, name) =>
  Number(new RegExp(`^${name}\\b.* (\\S+)$`, 'm').exec(await running.metrics())?.[1]);

async function caughtUp(running) {
  await sleep(1_100); // the lag is cached for a second, so a zero may be older than the outputs
  await until(async () => (await gauge(running, 'skein_connector_lag')) === 0);
}

function newProject() {
  const project = new TestCluster({});
  onTestFinished(() => project.close());
  return project;
}

async function embed(definition, home, events = []) {
  const running = await definition.open({ home, onEvent: (event) => events.push(event) });
  onTestFinished(() => running.close());
  return running;
}

/**
 * A server of its own. `add` creates a stream whose duplicate window is too short to hide a repeat.
 */
async function newServer() {
  const server = await NatsServer.start();
  onTestFinished(() => server.stop());
  const client = await NatsClient.open(server.url);
  onTestFinished(() => client.close());
  const { streams } = client.streams;
  const add = (name, config = {}) =>
    streams.add({ name, subjects: [name], duplicate_window: 100e6, ...config });
  const keys = async (name) => {
    const { first_seq: first, messages: length } = (await streams.info(name)).state;
    return Promise.all(
      Array.from(
        { length },
        async (_, i) => (await streams.getMessage(name, { seq: first + i })).json().key,
      ),
    );
  };
  return { nats: server.url, streams, add, keys };
}

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a sink', { timeout: 180_000 }, () => {
  const servers = useCluster({ ownServers: true });
  async function deploy(mode, definition) {
    const cluster =
      mode === 'embedded' ? newProject() : await servers.create({ partitions: 2, leaseMs: 30_000 });
    const running = await (mode === 'embedded'
      ? embed(definition, cluster.homeOf('a'))
      : cluster.open(definition));
    return { cluster, running };
  }

  it.each(['embedded', 'clustered'])(
    '(%s) dead-letters refused outputs and publishes them on retry',
    async (mode) => {
      const { nats, streams, add, keys } = await newServer();
      await add('out', { max_msg_size: 5000 });
      const { running } = await deploy(mode, shop([{ nats, subject: 'out' }]));
      await running.send(Go, [
        row('a'),
        row('large', 9000),
        row('b'),
        row('huge', 1_100_000),
        row('c'),
      ]);
      await until(
        async () => (await details(running)).length === 2 && (await keys('out')).includes('c'),
      );
      expect(await details(running)).toEqual([
        expect.stringMatching(
          /nats:out could not publish output 2: .* exceed max_msg_size of the stream out/,
        ),
        expect.stringMatching(/output 4: .* exceed the server's max_payload/),
      ]);
      await streams.update('out', { max_msg_size: -1 });
      for (const { key } of await running.deadLetters()) await running.retry(key);
      await running.settled();
      await caughtUp(running);
      expect(await keys('out')).toEqual(['a', 'b', 'c', 'large']);
      expect(await details(running)).toEqual([expect.stringContaining('output 4')]);
    },
  );

  it.each(['embedded', 'clustered'])(
    '(%s) dead-letters outputs of maximum size and nesting depth',
    async (mode) => {
      const size = 16 * 2 ** 20;
      const server = await NatsServer.configured('max_payload: 20MB');
      onTestFinished(() => server.stop());
      const nats = `nats://127.0.0.1:${server.port}`;
      const client = await NatsClient.open(nats);
      onTestFinished(() => client.close());
      const { streams } = client.streams;
      await streams.add({ name: 'out', subjects: ['out'], max_msg_size: 400 });
      const Any = defineContract('any', Type.Unknown());
      const deep = `${'['.repeat(256)}${']'.repeat(256)}`;
      const emit = agent('emit', { inputs: [Go], outputs: [Any] }, (_, ctx) => {
        for (const data of ['x'.repeat(size - 2), JSON.parse(deep), 'last']) ctx.emit(Any, data);
      });
      const { running } = await deploy(
        mode,
        shop([{ nats, subject: 'out', contract: Any }], { agents: [emit], outputs: [Any] }),
      );
      await running.send(Go, []);
      await until(
        async () =>
          (await details(running)).length === 2 && (await streams.info('out')).state.messages === 1,
      );
      await streams.update('out', { max_msg_size: -1 });
      for (const { key } of await running.deadLetters()) await running.retry(key);
      await running.settled();
      const [reader, lengths] = [await client.records.consumers.get('out'), []];
      while (lengths.length < 3) lengths.push((await until(() => reader.next())).data.length);
      expect(lengths.toSorted((a, b) => a - b)).toEqual([6, deep.length, size]);
      expect(await details(running)).toEqual([]);
    },
  );

  it.each(['embedded', 'clustered'])(
    '(%s) dead-letters a refused output despite a full queue, and can erase that dead letter',
    async (mode) => {
      const [{ nats, add, keys }, gate] = [await newServer(), Promise.withResolvers()];
      const answer = agent('answer', { inputs: [Ask], outputs: [Out] }, ({ user }, ctx) =>
        ctx.emit(Out, row(user, user === 'u3' ? 1 : 9000)),
      );
      const slow = agent('slow', { inputs: [Go], waitingMax: 64 }, () => gate.promise);
      const { running } = await deploy(
        mode,
        shop([{ nats, subject: 'out' }], { agents: [answer, slow] }),
      );
      for (const user of ['u1', 'u2', 'u3']) await running.call(Ask, { user });
      const sends = Promise.all(Array.from({ length: 200 }, () => running.send(Go, [])));
      await until(async () => (await running.status()).open >= (mode === 'embedded' ? 48 : 96));
      await add('out', { max_msg_size: 5000 });
      await until(
        async () => (await details(running)).length === 2 && (await keys('out')).includes('u3'),
      );
      expect((await running.forgetUser('u1')).unreached).toEqual([]);
      gate.resolve();
      await sends;
      await running.settled();
      expect(await details(running)).toEqual([expect.stringContaining('could not publish')]);
      expect((await running.exportUser('u1')).messages).toEqual([]);
      expect((await running.exportUser('u2')).messages.length > 0).toBe(true);
    },
  );

  it.each(['embedded', 'clustered'])(
    '(%s) leaves no dead letter of a user who is being erased concurrently',
    async (mode) => {
      const { running } = await deploy(
        mode,
        shop([], { agents: [agent('answer', { inputs: [Ask], outputs: [Out] }, () => {})] }),
      );
      const directory =
        mode === 'embedded'
          ? partitionDirectory(running.home, 'shop', 0)
          : dirname(recordPath(running.home, 'shop'));
      const copy = (user, work = async () => {}) =>
        copyUnlessErasing(directory, userHash(user), work).then(
          () => true,
          () => false,
        );
      const gate = Promise.withResolvers();
      const late = copy('u1', () => gate.promise.then(() => running.call(Ask, { user: 'u1' })));
      const erasure = running.forgetUser('u1');
      await until(async () => !(await copy('u1')));
      expect(await copy('u2')).toBe(true);
      gate.resolve();
      expect(await late).toBe(true);
      expect((await erasure).messages).toBe(1);
      // A node that has just started may repeat the erasure in the background.
      await expect.poll(() => copy('u1'), { timeout: 60_000 }).toBe(true);
    },
  );

  it.each(['embedded', 'clustered'])(
    '(%s) reports an outage and retains unpublished outputs beyond keepOutputs',
    async (mode) => {
      shortenTimers('setInterval', ALERT_INTERVAL, 500);
      const { nats, add, keys } = await newServer();
      await add('fast');
      const sinks = ['late', 'fast'].map((subject) => ({ nats, subject, name: subject }));
      const { cluster, running } = await deploy(mode, shop(sinks, { keepOutputs: 2 }));
      const sent = Array.from({ length: 600 }, (_, i) => `k${i}`);
      for (let i = 0; i < sent.length; i += 100) {
        await running.call(
          Go,
          sent.slice(i, i + 100).map((key) => row(key)),
        );
      }
      await until(
        async () =>
          (await keys('fast')).length === 600 &&
          (await gauge(running, 'skein_connector_lag')) === 600,
      );
      expect(await gauge(running, 'skein_connector_failing')).toBe(1);
      expect(await until(() => gauge(running, 'skein_store_bytes'))).toBeGreaterThan(10_000);

      const late = {
        role: 'sink',
        topic: 'nats:late',
        lag: 600,
        failing: true,
        cause: expect.stringContaining('stream'),
      };
      const vitals = {
        connectors: [late, { topic: 'nats:fast', failing: false }],
        storeBytes: expect.any(Number),
      };
      const status = JSON.parse(
        (await cluster.skein(['status', '--json', '--home', running.home])).stdout,
      );
      expect(status.flows).toMatchObject([vitals]);
      expect(status.attention.filter(({ kind }) => kind === 'connector')).toMatchObject([
        { what: expect.stringContaining('the sink nats:late is failing, with a lag of 600') },
      ]);
      const api = await startApi({ cwd: cluster.directory, home: running.home });
      onTestFinished(() => api.close());
      expect((await api.get('/fleets/shop')).body).toMatchObject(vitals);
      if (mode === 'clustered') {
        await until(() => running.host.alerts.some(({ rule }) => rule === 'connector-failing'));
      }

      await add('late');
      await until(async () => (await running.status()).outputs.first === 599);
      expect(await keys('late')).toEqual(sent);
      expect(await details(running)).toEqual([]);
      await until(async () => (await gauge(running, 'skein_connector_failing')) === 0);
    },
  );

  it('waits on a full stream without duplicates, but dead-letters an output that can never fit', async () => {
    const { nats, streams, add, keys } = await newServer();
    await add('out', { max_msgs: 2, max_bytes: 5000, discard: 'new' });
    const running = await embed(shop([{ nats, subject: 'out' }]), newProject().homeOf('a'));
    await running.call(Go, [row('a'), row('large', 9000), row('b'), row('c')]);
    await until(async () => (await gauge(running, 'skein_connector_failing')) === 1);
    await until(
      async () =>
        (await gauge(running, 'skein_connector_lag')) === 1 && (await details(running)).length > 0,
    );
    await streams.update('out', { max_msgs: -1 });
    await caughtUp(running);
    expect(await keys('out')).toEqual(['a', 'b', 'c']);
    expect(await details(running)).toEqual([expect.stringContaining('max_bytes')]);
  });

  it('reports the outputs that were deleted while the fleet ran without it', async () => {
    const [{ nats, add, keys }, home] = [await newServer(), newProject().homeOf('a')];
    await add('out');
    const first = await embed(shop([], { keepOutputs: 1 }), home);
    await first.subscribe({ name: 'out', follow: false }, () => {});
    await first.call(Go, [row('a'), row('b'), row('c')]);
    await first.close();
    const next = await embed(shop([{ nats, subject: 'out', name: 'out' }]), home);
    await caughtUp(next);
    await next.settled();
    expect(await keys('out')).toEqual(['c']);
    expect(await details(next)).toEqual([expect.stringContaining('gap: outputs 1 to 2')]);
  });

  it.each(['embedded', 'clustered'])(
    '(%s) neither publishes nor counts an output that is erased during a halt',
    async (mode) => {
      const { nats, add, keys } = await newServer();
      const agents = [
        agent('answer', { inputs: [Ask], outputs: [Out] }, ({ user }, ctx) =>
          ctx.emit(Out, row(user)),
        ),
      ];
      const { cluster, running } = await deploy(
        mode,
        shop([{ nats, subject: 'out', name: 'out' }], { agents }),
      );
      const skein = (...args) => cluster.skein([...args, '--home', running.home]);
      for (const user of ['u1', 'u2']) await running.call(Ask, { user });
      const [halt] = /halt\/[\w-]+/.exec(
        (await skein('halt', 'fleet/shop', '--reason', 'test')).stdout,
      );
      await until(async () => (await running.readiness()).status === 'not-ready');
      await add('out');
      await until(
        async () =>
          (await running.status()).outputs.last === 2 &&
          (await running.host.ask('subscriptions', 'out')) === 0,
      );
      await skein('status'); // time in which the sink reads both outputs
      await running.forgetUser('u2');
      expect(await keys('out')).toEqual([]);
      expect(await skein('resume', halt, '--reason', 'test', '--yes')).toMatchObject({ code: 0 });
      await caughtUp(running);
      expect(await keys('out')).toEqual(['u1']);
    },
  );
});

describe.skipIf(!hasKafka)('with Kafka, a sink', { timeout: 180_000 }, () => {
  let broker;
  beforeAll(async () => void (broker = await startKafka()), 300_000);
  afterAll(() => broker?.stop());

  async function client(type, more = {}) {
    const Kafka = await import('@platformatic/kafka');
    const one = new Kafka[type]({
      clientId: 'test',
      bootstrapBrokers: broker.brokers,
      retries: 200,
      retryDelay: 100,
      ...more,
    });
    onTestFinished(() => one.close(type === 'Consumer' ? true : undefined));
    return one;
  }

  /** Every record of the topic, as its key and partition. */
  async function readAll(topic) {
    const consumer = await client('Consumer', { groupId: `test-${crypto.randomUUID()}` });
    const count = Number(
      (await consumer.listOffsets({ topics: [topic] })).get(topic).reduce((a, b) => a + b),
    );
    const records = [];
    for await (const { key, partition } of await consumer.consume({
      topics: [topic],
      mode: 'earliest',
      maxWaitTime: 200,
    })) {
      if (records.push([String(key), partition]) === count) break;
    }
    return records;
  }

  it('publishes the rest of a batch once, and its refused record on retry', async () => {
    await broker.createTopic('small');
    const admin = await client('Admin');
    const limit = async (value) => {
      const resource = { resourceType: 2, resourceName: 'small' };
      await admin.alterConfigs({
        resources: [{ ...resource, configs: [{ name: 'max.message.bytes', value }] }],
      });
      await until(async () => {
        const resources = [{ ...resource, configurationKeys: ['max.message.bytes'] }];
        return (await admin.describeConfigs({ resources }))[0].configs[0].value === value;
      });
    };
    await limit('3000');
    const running = await embed(
      shop([{ kafka: { brokers: broker.brokers }, topic: 'small' }]),
      newProject().homeOf('a'),
    );
    // Together, the other records of a partition exceed the limit too.
    const rows = Array.from({ length: 30 }, (_, i) => row(`k${i}`, i === 15 ? 9000 : 1000));
    await running.call(Go, rows);
    await until(async () => (await details(running)).length > 0);
    await caughtUp(running);
    expect(await details(running)).toEqual([
      expect.stringMatching(/output 16: .*MESSAGE_TOO_LARGE/),
    ]);
    await limit('100000');
    await running.retry((await running.deadLetters())[0].key);
    await running.settled();
    expect(await details(running)).toEqual([]);
    expect((await readAll('small')).map(([key]) => String(key)).toSorted()).toEqual(
      rows.map(({ key }) => String(key)).toSorted(),
    );
  });

  it("partitions keys like Kafka's producer if it is new, and otherwise keeps its mapping until reconfigured", async () => {
    // The hashes are those of Kafka's own test of `Utils.murmur2`.
    const hashes = { 21: -973_932_308, foobar: -790_332_482, abc: 479_470_107 };
    const placed = (toPositive) =>
      Object.entries(hashes).map(([key, hash]) => [key, toPositive(hash) % 3]);
    const [kafkaPlaces, oldPlaces] = [
      placed((hash) => hash & 0x7f_ff_ff_ff),
      placed((hash) => hash >>> 0),
    ];
    expect(kafkaPlaces).not.toEqual(oldPlaces);
    const home = newProject().homeOf('a');
    // All that Skein 0.3.0 has stored of a sink is its cursor.
    const first = await embed(shop([]), home);
    await first.subscribe({ name: 'old', follow: false }, () => {});
    await first.close();
    let round = 0;
    const publish = async (sink) => {
      const [topic, events] = [`keys${round++}`, []];
      await broker.createTopic(topic);
      const running = await embed(
        shop([{ kafka: { brokers: broker.brokers }, topic, ...sink }]),
        home,
        events,
      );
      await running.call(
        Go,
        Object.keys(hashes).map((key) => row(key)),
      );
      const { last } = (await running.status()).outputs;
      await until(async () => (await running.host.ask('subscriptions', sink.name)) === last);
      await running.close();
      const places = Object.fromEntries(await readAll(topic));
      return [
        Object.keys(hashes).map((key) => [key, places[key]]),
        JSON.stringify(events).includes("partitioner: 'kafka'"),
      ];
    };
    expect(await publish({ name: 'old' })).toEqual([oldPlaces, true]);
    expect(await publish({ name: 'old', partitioner: 'legacy' })).toEqual([oldPlaces, false]);
    expect(await publish({ name: 'old', partitioner: 'kafka' })).toEqual([kafkaPlaces, false]);
    expect(await publish({ name: 'old' })).toEqual([kafkaPlaces, false]);
    expect(await publish({ name: 'new' })).toEqual([kafkaPlaces, false]);
    expect(await publish({ name: 'new' })).toEqual([kafkaPlaces, false]);
    for (const name of ['old', 'new', 'newer']) {
      await expect(publish({ name, partitioner: 'legacy' })).rejects.toThrow(
        'only for a sink that already uses it',
      );
    }
  });
});
