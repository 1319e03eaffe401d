import { cpSync, rmSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { sha256Hex } from '../../src/core/kernel/index.ts';
import { MoveCursor, SavePositions } from '../../src/features/fleet/core/index.ts';
import { partitionDirectory } from '../../src/features/fleet/names.ts';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { NatsClient } from '../../src/runtime/nats/index.ts';
import { Database } from '../../src/runtime/postgres/index.ts';
import { hasKafka, startKafka } from '../fixtures/kafka.ts';
import { NatsServer } from '../runtime/nats/server.ts';
import { until } from '../support/poll.ts';
import { hasCluster, TestCluster, useCluster } from './cluster.ts';

const LONG = 180_000;
const Item = defineContract(
  'item',
  Type.Object({ n: Type.Integer(), id: Type.Optional(Type.Union([Type.String(), Type.Null()])) }),
);
const text = (bytes) => new TextDecoder().decode(bytes);
const range = (length) => Array.from({ length }, (_, n) => n);
const sorted = (numbers) => numbers.toSorted((a, b) => a - b);
const json = (numbers) => numbers.map((n) => JSON.stringify({ n }));
const letters = async (running) => (await running.deadLetters()).map((one) => JSON.stringify(one));
const problems = async (running) => (await running.readiness()).reasons.join();
let names = 0;

function newProject() {
  const project = new TestCluster({});
  onTestFinished(() => project.close());
  return project;
}

/**
 * Opens a fleet whose `seen` lists what its handler has received. `where` is a state directory or a
 * cluster.
 */
async function read(
  source,
  where = newProject().homeOf('a'),
  { handle, onEvent = () => {}, ...options } = {},
) {
  const seen = [];
  const see = agent('see', { inputs: [Item], ...options }, async ({ n }, ctx) => {
    await handle?.(n, ctx);
    seen.push(n);
  });
  const definition = fleet({
    name: 'audit',
    agents: [see],
    sources: [{ contract: Item, ...source }],
  });
  const running = await (typeof where === 'string'
    ? definition.open({ home: where, onEvent })
    : where.open(definition));
  onTestFinished(() => running.close());
  /** Waits for these numbers, and returns all that were received. */
  const receives = async (...numbers) => {
    await until(() => numbers.every((n) => seen.includes(n)));
    await running.settled();
    return sorted(seen);
  };
  return { running, seen, receives };
}

/**
 * A node refuses a clock that differs from its database's, so a cluster's keys are deleted instead.
 */
async function expireKeys(where) {
  if (typeof where === 'string') {
    const { now } = Date;
    const later = vi.spyOn(Date, 'now').mockImplementation(() => now() + 3 * 86_400_000);
    return onTestFinished(() => later.mockRestore());
  }
  const database = await Database.open({ url: where.store });
  const deleted = await database.query(
    `DELETE FROM skein.record WHERE "table" = 'seen' RETURNING 1`,
  );
  await database.close();
  expect(deleted.length).toBeGreaterThan(10);
}

/**
 * Applies to the Kafka connections that are opened until the test ends. The client's default is 30
 * s.
 */
async function shortenRequestTimeout(ms) {
  const { defaultOptions } = await import('@platformatic/kafka');
  const { requestTimeout } = defaultOptions;
  defaultOptions.requestTimeout = ms;
  onTestFinished(() => void Object.assign(defaultOptions, { requestTimeout }));
}

/** The behaviour that both brokers share. A topic's `publish` keeps the order of its records. */
function sharedCases(newTopic, servers) {
  it(
    'after a restore, rereads exactly the topic records that were published since the backup',
    async () => {
      const [topic, project] = [await newTopic(), newProject()];
      const [home, restored] = [project.homeOf('a'), project.homeOf('b')];
      await topic.publish(json([1]));
      const first = await read(topic.source, home);
      await first.receives(1);
      await first.running.drain();
      cpSync(home, restored, { recursive: true });
      await topic.publish(json([2, 3]));
      const second = await read(topic.source, home);
      await second.receives(2, 3);
      await until(async () => (await topic.acknowledged()) === 3);
      await second.running.drain();
      await topic.publish(json([4]));
      const third = await read(topic.source, restored);
      expect(await third.receives(4)).toEqual([2, 3, 4]);
      expect(await letters(third.running)).toEqual([]);
    },
    LONG,
  );

  it.each(hasCluster ? ['embedded', 'in a cluster'] : ['embedded'])(
    'duplicates no record of an unfinished batch after its idempotency keys have expired, %s',
    async (mode) => {
      const [topic, gate] = [await newTopic(), Promise.withResolvers()];
      const where =
        mode === 'embedded'
          ? newProject().homeOf('a')
          : await servers.create({ partitions: 2, leaseMs: 30_000 });
      await topic.publish(json(range(250)));
      // The full queue stops the batch before its position is stored.
      const first = await read(topic.source, where, {
        waitingMax: 64,
        handle: (n) => n >= 10 && gate.promise,
      });
      await until(async () => first.seen.length > 0 && (await first.running.status()).pressed);
      await first.running.drain({ timeoutMs: 500 });
      await expireKeys(where);
      const second = await read(topic.source, where);
      const later = await second.receives(249);
      expect(sorted([...first.seen, ...later])).toEqual(range(250));
    },
    LONG,
  );

  it(
    "continues from the broker's offset if the fleet has none stored",
    async () => {
      const topic = await newTopic();
      await topic.publish(json([1, 2]));
      await topic.readAsOlderRelease(2);
      await topic.publish(json([3]));
      expect(await (await read(topic.source)).receives(3)).toEqual([3]);
    },
    LONG,
  );

  it.each([
    ['earliest', 'its own'],
    ['latest', 'its own'],
    ['latest', 'the default'],
  ])(
    'rereads every record since its first start when the fleet has lost its stored position (from: %s, with %s name)',
    async (from, name) => {
      const topic = await newTopic();
      const source = { ...topic.source, ...(name === 'the default' && { name: undefined }), from };
      await topic.publish(json([1]));
      const first = await read(source);
      await until(async () => /^skein_connector_lag\{.*\} 0$/m.test(await first.running.metrics()));
      await topic.publish(json([2]));
      const seen = await first.receives(2);
      await topic.publish(json([3]));
      await first.receives(3);
      await first.running.drain();
      await topic.publish(json([4]));
      const restored = await read(source);
      expect(await restored.receives(4)).toEqual([...seen, 3, 4]);
      expect(await letters(restored.running)).toEqual([]);
      expect(seen).toEqual(from === 'latest' ? [2] : [1, 2]);
    },
    LONG,
  );

  it(
    'reports possibly missed records when it is added to an existing fleet and starts from the latest record',
    async () => {
      const [topic, home] = [await newTopic(), newProject().homeOf('a')];
      const agents = [agent('see', { inputs: [Item] }, () => {})];
      await (await fleet({ name: 'audit', agents }).open({ home })).close();
      await topic.publish(json([1]));
      const source = { ...topic.source, from: 'latest' };
      const first = await read(source, home);
      await until(async () => /^skein_connector_lag\{.*\} 0$/m.test(await first.running.metrics()));
      await first.running.drain();
      await topic.publish(json([2]));
      const { running, receives } = await read(source, home);
      expect(await receives(2)).toEqual([2]);
      expect(await letters(running)).toEqual([
        expect.stringMatching(/has a gap: it has no position, and starts at the latest/),
      ]);
    },
    LONG,
  );

  it(
    'reports missed records after a restore to a time before it took over the offset of another consumer',
    async () => {
      const topic = await newTopic();
      await topic.publish(json([1, 2]));
      await topic.readAsOlderRelease(1);
      const first = await read(topic.source);
      await first.receives(2);
      await until(async () => (await topic.acknowledged()) === 2);
      await first.running.drain();
      await topic.publish(json([3]));
      const { running, receives } = await read(topic.source);
      await receives(3);
      expect(await letters(running)).toEqual([
        expect.stringMatching(/has a gap: .*restored.* are missing/),
      ]);
    },
    LONG,
  );

  it.each(['latest', 'a date'])(
    'reads a topic from %s on its first start, and from its stored offset after a restart',
    async (start) => {
      const [topic, home] = [await newTopic(), newProject().homeOf('a')];
      await topic.publish(json([1]));
      const date = new Date(Date.now() + 2);
      await until(() => Date.now() > date.getTime());
      await topic.publish(json([2]));
      const source = { ...topic.source, from: start === 'latest' ? start : date };
      const first = await read(source, home);
      await until(async () => (await topic.acknowledged()) !== null);
      await topic.publish(json([3]));
      expect(await first.receives(3)).toEqual(start === 'latest' ? [3] : [2, 3]);
      expect(await letters(first.running)).toEqual([]);
      await first.running.drain();
      await topic.publish(json([4]));
      expect(await (await read(source, home)).receives(4)).toEqual([4]);
    },
    LONG,
  );

  it(
    'reports a deleted topic, and reads the recreated topic from the start',
    async () => {
      const topic = await newTopic();
      await topic.publish(json([1, 2]));
      const { running, receives } = await read(topic.source);
      await receives(1, 2);
      await topic.remove();
      await until(async () =>
        /has failed.*(?:unknown topic|no stream)/i.test(await problems(running)),
      );
      await topic.create();
      await topic.publish(json([3, 4, 5]));
      expect(await receives(5)).toEqual([1, 2, 3, 4, 5]);
      expect(await letters(running)).toEqual([
        expect.stringContaining('was deleted and created again'),
      ]);
    },
    LONG,
  );

  it(
    'skips and counts a tombstone, and dead-letters a record with an unsafe integer until a custom decoder reads it',
    async () => {
      const [topic, home] = [await newTopic(), newProject().homeOf('a')];
      await topic.tombstone();
      await topic.publish(['{"n":1800000000000000101}', '{"n":1}']);
      const first = await read(topic.source, home);
      expect(await first.receives(1)).toEqual([1]);
      expect(await letters(first.running)).toEqual([
        expect.stringContaining('1800000000000000101 would be rounded'),
      ]);
      await until(async () =>
        /^skein_source_skipped_records_total\{.*\} 1$/m.test(await first.running.metrics()),
      );
      await first.running.drain();
      const second = await read(
        { ...topic.source, decode: ({ value }) => ({ n: Number(text(value).slice(-4, -1)) }) },
        home,
      );
      await second.running.retry((await second.running.deadLetters())[0].key);
      expect(await second.receives(101)).toEqual([101]);
    },
    LONG,
  );

  it(
    'lets a custom decoder read tombstones and binary records or skip them, and retries it after a retryable error',
    async () => {
      const [topic, records] = [await newTopic(), []];
      await topic.tombstone();
      await topic.publish([Buffer.of(0xff, 7), Buffer.of(0xfe), Buffer.of(0xfd), '{"n":9}']);
      let isDown = true;
      const decode = async (record) => {
        await Promise.resolve();
        if (isDown) throw Object.assign(new Error('the registry is down'), { retryable: true });
        records.push(record);
        if (record.value === null) return { n: -1 };
        if (record.value[0] === 0xfd) throw new Error('unknown schema');
        return record.value[0] === 0xff
          ? { n: record.value[1] }
          : record.value[0] === 0xfe
            ? undefined
            : record.json();
      };
      const { running, receives } = await read({ ...topic.source, decode });
      await until(async () => (await problems(running)).includes('the registry is down'));
      isDown = false;
      expect(await receives(9)).toEqual([-1, 7, 9]);
      expect(await letters(running)).toEqual([expect.stringContaining('unknown schema')]);
      expect(records[0].key && text(records[0].key)).toEqual(topic.key);
      expect(text(records[0].headers['KV-Operation'])).toBe('DEL');
    },
    LONG,
  );
}

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a topic source', () => {
  const servers = useCluster({ ownServers: true });
  let [server, client] = [null, null];
  beforeAll(async () => {
    server = await NatsServer.start();
    client = await NatsClient.open(server.url);
  }, LONG);
  afterAll(async () => {
    await client?.close();
    await server?.stop();
  });

  async function newStream(config = {}) {
    const [name, { streams, consumers }] = [`s${(names += 1)}`, client.streams];
    const consumer = () => consumers.info(name, 'reader').catch(() => null);
    const addConsumer = (more) =>
      consumers.add(name, {
        durable_name: 'reader',
        filter_subject: name,
        ack_policy: 'explicit',
        ...more,
      });
    const topic = {
      source: { nats: server.url, subject: name, name: 'reader' },
      key: null,
      consumer,
      addConsumer,
      create: () => streams.add({ name, subjects: [name], ...config }),
      remove: () => streams.delete(name),
      acknowledged: async () => (await consumer())?.ack_floor.stream_seq ?? null,
      async publish(values) {
        for (const value of values) await client.records.publish(name, value);
      },
      async tombstone() {
        const headers = (await import('@nats-io/transport-node')).headers();
        headers.set('KV-Operation', 'DEL');
        await client.records.publish(name, '', { headers });
      },
      async readAsOlderRelease(count) {
        await addConsumer({ max_ack_pending: -1 });
        const reader = await client.records.consumers.get(name, 'reader');
        for (let i = 0; i < count; i++) await (await reader.next()).ackAck();
      },
    };
    await topic.create();
    return topic;
  }

  describe('of JetStream', () => {
    sharedCases(newStream, servers);

    it.each(['no position', 'a position that it shared'])(
      'continues after the cursor of 0.3.0 if the fleet has %s, and then ignores that cursor',
      async (stored) => {
        const [topic, home] = [await newStream(), newProject().homeOf('a')];
        await topic.publish(json([1, 2, 3]));
        const { config, created } = await client.streams.streams.info(topic.source.subject);
        const log = `${config.name} ${created}`;
        const cursor = {
          name: `skein-source-${sha256Hex(`reader ${log}`).slice(0, 24)}`,
          how: 'set',
        };
        const earlier = await fleet({
          name: 'audit',
          agents: [agent('see', { inputs: [Item] }, () => {})],
        }).open({ home });
        await earlier.host.say(MoveCursor, { ...cursor, after: 2 });
        const positions =
          stored === 'no position'
            ? []
            : [{ partition: 0, log, epoch: 0, next: 2, time: 0, isShared: true }];
        await earlier.host.say(SavePositions, {
          source: sha256Hex('reader nats').slice(0, 16),
          positions,
        });
        await earlier.close();

        const first = await read(topic.source, home);
        expect(await first.receives(3)).toEqual([3]);
        await first.running.host.say(MoveCursor, { ...cursor, after: 4 });
        await first.running.drain();
        await topic.publish(json([4, 5]));
        expect(await (await read(topic.source, home)).receives(5)).toEqual([4, 5]);
      },
      LONG,
    );

    it(
      'uses a consumer that an operator has created without changing its configuration',
      async () => {
        const topic = await newStream();
        await topic.publish(json([-1]));
        const { config } = await topic.addConsumer({
          deliver_policy: 'new',
          max_ack_pending: 5,
          max_batch: 3,
        });
        await topic.publish(json(range(20)));
        expect(await (await read(topic.source)).receives(19)).toEqual(range(20));
        expect((await topic.consumer()).config).toEqual(config);
      },
      LONG,
    );

    it(
      'refuses a consumer that delivers only headers',
      async () => {
        const topic = await newStream();
        await topic.addConsumer({ headers_only: true });
        const { running } = await read(topic.source);
        expect(await until(() => problems(running))).toContain(
          'the consumer reader delivers only headers',
        );
      },
      LONG,
    );

    it(
      "still reads the stream's last record after another client has acknowledged it on the same consumer",
      async () => {
        const [topic, entered, gate] = [
          await newStream(),
          Promise.withResolvers(),
          Promise.withResolvers(),
        ];
        await topic.publish(json([1]));
        const decode = async (record) => {
          entered.resolve();
          await gate.promise;
          return record.json();
        };
        const { receives } = await read({ ...topic.source, decode });
        await entered.promise;
        await topic.publish(json([2]));
        await (
          await (await client.records.consumers.get(topic.source.subject, 'reader')).next()
        ).ackAck();
        gate.resolve();
        expect(await receives(2)).toEqual([1, 2]);
      },
      LONG,
    );

    it(
      'counts as stalled while its consumer withholds a record',
      async () => {
        const topic = await newStream();
        await topic.addConsumer({ max_ack_pending: 1, ack_wait: 3600e9 });
        await topic.publish(json([1, 2]));
        await (await client.records.consumers.get(topic.source.subject, 'reader')).next();
        const { running, seen } = await read(topic.source);
        await until(
          async () =>
            Number(
              /^skein_connector_stalled_seconds\{.*\} (\d+)$/m.exec(await running.metrics())?.[1],
            ) >= 3,
        );
        expect(seen).toEqual([1]);
      },
      LONG,
    );

    it.each(['limits', 'workqueue'])(
      'keeps its position when its consumer is deleted, with %s retention',
      async (retention) => {
        const topic = await newStream({ retention });
        await topic.publish(json([1, 2]));
        const { running, receives } = await read(topic.source);
        await until(async () => (await topic.acknowledged()) === 2);
        await client.streams.consumers.delete(topic.source.subject, 'reader');
        await topic.publish(json([3]));
        expect(await receives(3)).toEqual([1, 2, 3]);
        expect(await letters(running)).toEqual([]);
        if (retention === 'workqueue') return;
        await running.drain();
        // As after a restore.
        expect(await (await read(topic.source)).receives(3)).toEqual([1, 2, 3]);
      },
      LONG,
    );

    it.each([
      ['is exhausted', 'embedded'],
      ['is exhausted', 'in a cluster'],
      ['cannot cover a step', 'embedded'],
      ['cannot cover a step', 'in a cluster'],
    ])(
      'leaves its records at the broker while a budget %s, %s, and then loses none',
      async (how, mode) => {
        const topic = await newStream();
        const where =
          mode === 'embedded'
            ? newProject().homeOf('a')
            : await servers.create({ partitions: 2, leaseMs: 30_000 });
        await topic.publish(json(range(600)));
        const handle = (_, ctx) =>
          how === 'is exhausted'
            ? ctx.spend({ usd: 1 })
            : ctx.step('pay', () => ctx.spend({ usd: 1 }), { reserve: { usd: 1 } });
        const first = await read(topic.source, where, {
          waitingMax: 64,
          budget: { usd: 1.5 },
          handle,
        });
        await until(
          async () =>
            Number(
              /^skein_connector_stalled_seconds\{.*\} (\d+)$/m.exec(
                await first.running.metrics(),
              )?.[1],
            ) >= 3,
        );
        expect((await first.running.status()).open).toBeLessThan(300);
        await first.running.drain();
        const second = await read(topic.source, where, { budget: { usd: 1000 }, handle });
        await until(() => first.seen.length + second.seen.length >= 600);
        await second.running.settled();
        expect(sorted([...first.seen, ...second.seen])).toEqual(range(600));
        expect(await letters(second.running)).toEqual([]);
      },
      LONG,
    );

    it.each(['embedded', 'in a cluster'])(
      "skips the records from before their user's erasure, %s",
      async (mode) => {
        const [topic, seen] = [await newStream(), []];
        const where =
          mode === 'embedded'
            ? newProject()
            : await servers.create({ partitions: 2, leaseMs: 30_000 });
        const contract = defineContract('note', Item.schema, { user: 'id' });
        const agents = [agent('see', { inputs: [contract] }, ({ n }) => void seen.push(n))];
        const open = async (sources) => {
          const definition = fleet({ name: 'audit', agents, sources });
          const running = await (mode === 'embedded'
            ? definition.open({ home: where.homeOf('a'), onEvent: () => {} })
            : where.open(definition, { node: 'a' }));
          onTestFinished(() => running.close());
          return running;
        };
        await topic.publish(['{"n":1,"id":"u1"}', '{"n":2,"id":"u2"}']);
        const first = await open([]);
        await first.forgetUser('u1');
        await first.drain();
        await topic.publish(['{"n":3,"id":"u1"}']);
        const running = await open([{ ...topic.source, contract }]);
        await until(async () =>
          /^skein_source_skipped_records_total\{.*\} 1$/m.test(await running.metrics()),
        );
        await until(() => seen.includes(3));
        await running.settled();
        expect(sorted(seen)).toEqual([2, 3]);
      },
      LONG,
    );

    it(
      'reports no gap if it starts from the latest record in a new cluster',
      async () => {
        const topic = await newStream();
        await topic.publish(json([1]));
        const { running, receives } = await read(
          { ...topic.source, from: 'latest' },
          await servers.create({ partitions: 2, leaseMs: 30_000 }),
        );
        await until(async () => (await topic.acknowledged()) !== null);
        await topic.publish(json([2]));
        expect(await receives(2)).toEqual([2]);
        expect(await letters(running)).toEqual([]);
      },
      LONG,
    );

    it.each(['embedded', 'in a cluster'])(
      'skips the records that wait at a full queue while their user is erased, %s',
      async (mode) => {
        const [topic, gate, seen] = [await newStream(), Promise.withResolvers(), []];
        const contract = defineContract('note', Item.schema, { user: 'id' });
        const see = agent(
          'see',
          { inputs: [contract], order: 'all', waitingMax: 8 },
          async ({ n }) => {
            await gate.promise;
            seen.push(n);
          },
        );
        await topic.publish(
          range(41).map((n) => JSON.stringify({ n, id: n === 39 ? 'u1' : 'u2' })),
        );
        const definition = fleet({
          name: 'audit',
          agents: [see],
          sources: [{ ...topic.source, contract }],
        });
        const running = await (mode === 'embedded'
          ? definition.open({ home: newProject().homeOf('a'), onEvent: () => {} })
          : (await servers.create({ partitions: 2, leaseMs: 30_000 })).open(definition, {
              node: 'a',
            }));
        onTestFinished(() => running.close());
        await until(async () => (await running.status()).pressed);
        await running.forgetUser('u1');
        gate.resolve(null);
        await until(
          async () =>
            seen.includes(40) &&
            /^skein_source_skipped_records_total\{.*\} 1$/m.test(await running.metrics()),
        );
        expect(await letters(running)).toEqual([]);
        expect(seen).toEqual([...range(39), 40]);
      },
      LONG,
    );

    it(
      'retries an invalid record with a decoder that was configured after the record failed',
      async () => {
        const [topic, home] = [await newStream(), newProject().homeOf('a')];
        await topic.publish(['{"after":{"n":1}}']);
        const first = await read(topic.source, home);
        await until(async () => (await letters(first.running)).length > 0);
        await first.running.close();
        const { running, receives } = await read(
          { ...topic.source, decode: (record) => record.json().after },
          home,
        );
        await running.retry((await running.deadLetters())[0].key);
        expect(await receives(1)).toEqual([1]);
        expect(await letters(running)).toEqual([]);
      },
      LONG,
    );

    it(
      'makes a dead letter of a record that repeats an idempotency field with different data',
      async () => {
        const topic = await newStream();
        await topic.publish(['{"n":1,"id":"a"}', '{"n":2,"id":"a"}', '{"n":3,"id":"b"}']);
        const { running, receives } = await read({ ...topic.source, idempotencyField: 'id' });
        expect(await receives(3)).toEqual([1, 3]);
        await expect
          .poll(() => letters(running))
          .toEqual([expect.stringContaining('the same id, but different data')]);
      },
      LONG,
    );

    it(
      'deduplicates by a field named id only if configured to',
      async () => {
        const topic = await newStream();
        await topic.publish([
          '{"n":1,"id":"a"}',
          '{"n":1,"id":"a"}',
          '{"n":2,"id":null}',
          '{"n":3,"id":null}',
          '{"n":4}',
          '{"n":5}',
        ]);
        expect(await (await read({ ...topic.source, idempotencyField: 'id' })).receives(5)).toEqual(
          [1, 2, 3, 4, 5],
        );
        expect(await (await read({ ...topic.source, name: 'other' })).receives(5)).toEqual([
          1, 1, 2, 3, 4, 5,
        ]);
        await expect(read({ ...topic.source, idempotencyField: 'ID' })).rejects.toThrow(
          'which has no "ID"',
        );
        const contract = defineContract('secret', Item.schema, { encrypted: ['id'] });
        await expect(read({ ...topic.source, contract, idempotencyField: 'id' })).rejects.toThrow(
          'the encrypted field "id"',
        );
      },
      LONG,
    );
  });

  describe.skipIf(!hasKafka)('with Kafka', () => {
    let [broker, admin] = [null, null];
    beforeAll(async () => {
      broker = await startKafka();
      const { Admin } = await import('@platformatic/kafka');
      admin = new Admin({
        clientId: 'test',
        bootstrapBrokers: broker.brokers,
        retries: 100,
        retryDelay: 200,
      });
      // Makes the broker create its offsets topic.
      await admin.listConsumerGroupOffsets({ groups: ['any'] });
    }, 300_000);
    afterAll(async () => {
      await admin?.close();
      await broker?.stop();
    });

    async function newTopic() {
      const name = `t${(names += 1)}`;
      const topic = {
        source: { kafka: { brokers: broker.brokers }, topic: name, name },
        key: 'gone',
        create: () => broker.createTopic(name),
        remove: () => broker.deleteTopic(name),
        publish: (values, partition = 0) =>
          broker.produceTo(
            name,
            partition,
            values.map((value) => ({ value: Buffer.from(value) })),
          ),
        tombstone: () =>
          broker.produceTo(name, 0, [
            {
              key: Buffer.from('gone'),
              headers: new Map([[Buffer.from('KV-Operation'), Buffer.from('DEL')]]),
            },
          ]),
        async acknowledged() {
          const [{ topics }] = await admin.listConsumerGroupOffsets({ groups: [name] });
          const first = topics[0]?.partitions.find(({ partitionIndex }) => partitionIndex === 0);
          return first === undefined ? null : Number(first.committedOffset);
        },
        readAsOlderRelease: (count) =>
          admin.alterConsumerGroupOffsets({
            groupId: name,
            topics: [{ name, partitionOffsets: [{ partition: 0, offset: BigInt(count) }] }],
          }),
      };
      await topic.create();
      return topic;
    }

    sharedCases(newTopic, servers);

    it(
      'reads an added partition from its first record, also if it started from the latest',
      async () => {
        const topic = await newTopic();
        const { receives } = await read({ ...topic.source, from: 'latest' });
        await until(async () => (await topic.acknowledged()) !== null);
        await broker.addPartitions(topic.source.topic, 5);
        await topic.publish(json([1, 2]), 4);
        expect(await receives(2)).toEqual([1, 2]);
      },
      LONG,
    );

    it(
      'reports a topic that was truncated below the committed offset',
      async () => {
        const topic = await newTopic();
        await topic.publish(json([1]));
        await topic.readAsOlderRelease(5);
        const { running, receives } = await read(topic.source);
        expect(await receives(1)).toEqual([1]);
        expect(await letters(running)).toEqual([
          expect.stringContaining('truncated below offset 5'),
        ]);
      },
      LONG,
    );

    // The last test, because it leaves a dead broker.
    it(
      'reads the other partitions while one has a missing or frozen leader, and keeps reporting that problem',
      async () => {
        const second = await broker.addBroker('spread');
        const source = { kafka: { brokers: broker.brokers }, topic: 'spread' };
        const publish = (n, partition) =>
          broker.produceTo('spread', partition, [{ value: Buffer.from(json([n])[0]) }]);
        await publish(1, 0);
        await shortenRequestTimeout(5000); // the source reports a frozen leader after four timeouts
        const events = [];
        const { running, receives } = await read(source, undefined, {
          onEvent: ({ detail }) => events.push(detail),
        });
        await receives(1);
        const expectProgress = async (cause, numbers) => {
          await until(async () => cause.test(await problems(running)));
          events.length = 0;
          for (const n of numbers) {
            await publish(n, 1);
            await receives(n);
          }
          expect(await problems(running)).toContain('partition 0 cannot be read');
          expect(events.join()).not.toContain('has recovered');
        };

        second.kill('SIGSTOP'); // it stays the leader until its session expires
        const late = await read({ ...source, name: 'late' });
        await expectProgress(/partition 0 cannot be read/, [2, 3]);
        expect(await late.receives(3)).toEqual([2, 3]);
        second.kill('SIGCONT');
        expect(await late.receives(1)).toEqual([1, 2, 3]);
        expect(await letters(late.running)).toEqual([]);
        await late.running.drain();
        await until(async () => (await problems(running)) === '');

        second.kill('SIGTERM');
        await expectProgress(/no broker is the leader/, [4, 5]);
        expect(await (await read({ ...source, name: 'later' })).receives(5)).toEqual([2, 3, 4, 5]);
        expect(await receives()).toEqual([1, 2, 3, 4, 5]);
        expect(await letters(running)).toEqual([]);
      },
      2 * LONG,
    );
  });
});

it(
  'a restored fleet reads again what another fleet has published since the backup',
  async () => {
    const project = newProject();
    const [home, backup] = [project.homeOf('a'), project.homeOf('backup')];
    const Order = defineContract('order', Item.schema);
    const work = agent('work', { inputs: [Order], outputs: [Item] }, (data, ctx) =>
      ctx.emit(Item, data),
    );
    const shop = await fleet({ name: 'shop', agents: [work], outputs: [Item] }).open({ home });
    onTestFinished(() => shop.close());
    const handle = async (n) => {
      await shop.call(Order, { n });
      const { running, receives } = await read({ fleet: 'shop' }, home);
      const seen = await receives(n);
      await running.drain();
      return seen;
    };
    const directory = partitionDirectory(home, 'audit', 0);
    await handle(1);
    cpSync(directory, backup, { recursive: true });
    expect(await handle(2)).toEqual([2]);
    rmSync(directory, { recursive: true });
    cpSync(backup, directory, { recursive: true });
    expect(await handle(3)).toEqual([2, 3]);
    rmSync(directory, { recursive: true }); // as a backup from before the source's first connection
    expect(await handle(4)).toEqual([1, 2, 3, 4]);
  },
  LONG,
);
