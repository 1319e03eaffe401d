import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { NatsClient } from '../../src/runtime/nats/index.ts';
import { newHome, opened } from '../features/fleet/running-fleets.ts';
import { KEYS_PER_ORDER, placeOrders, workShop } from '../features/fleet/work-shop.ts';
import { hasKafka, startKafka } from '../fixtures/kafka.ts';
import { until } from '../support/poll.ts';
import { hasCluster, TestCluster, useCluster } from './cluster.ts';

const ORDERS = 5_000;
const BEFORE_BACKUP = 1_000;
const IN_FLIGHT = 5;
const Order = defineContract('order', Type.Object({ n: Type.Integer() }));
const Charge = defineContract('charge', Type.Object({ n: Type.Integer(), at: Type.Number() }), {
  orderingKey: 'n',
});
const range = (from, to) => Array.from({ length: to - from }, (_, index) => from + index);
const orders = (from, to) => range(from, to).map((n) => JSON.stringify({ n }));
const STARTED_AT = BigInt(Date.now());
let names = 0;

/** A payment service that acts once for each idempotency key. */
class Payments {
  readonly charges = new Map();
  requests = 0;

  charge(order, key) {
    this.requests += 1;
    if (!this.charges.has(key)) this.charges.set(key, order);
  }

  get chargedOrders() {
    return [...this.charges.values()].toSorted((a, b) => a - b);
  }
}

function shop(source, payments, { afterCharge, ...more } = {}) {
  const desk = agent(
    'desk',
    { inputs: [Order], outputs: [Charge], concurrency: 64 },
    ({ n }, ctx) => ctx.emit(Charge, { n, at: ctx.now }),
  );
  const cashier = agent(
    'cashier',
    { inputs: [Charge], concurrency: 64, timeoutMs: Infinity },
    ({ n }, ctx) =>
      ctx.step('charge', async ({ idempotencyKey }) => {
        payments.charge(n, idempotencyKey);
        await afterCharge?.(n);
      }),
  );
  return fleet({
    name: 'shop',
    agents: [desk, cashier],
    sources: [{ contract: Order, ...source }],
    ...more,
  });
}

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, reprocessing of topic records',
  { timeout: 400_000 },
  () => {
    const servers = useCluster({ ownServers: true });
    const newCluster = () => servers.create({ partitions: 3, leaseMs: 30_000 });

    const deployments = {
      async embedded() {
        const project = new TestCluster({});
        onTestFinished(() => project.close());
        let home = project.homeOf('first');
        const run = async (verb) =>
          expect(await project.skein([verb, 'night.backup', '--home', home])).toMatchObject({
            code: 0,
          });
        return {
          open: (definition) => opened(definition, { home }),
          backUp: () => run('backup'),
          async restore() {
            home = project.homeOf('restored');
            await run('restore');
          },
        };
      },
      async 'in a cluster'() {
        let cluster = await newCluster();
        return {
          open: (definition) => cluster.open(definition),
          backUp: () => servers.postgres.program('pg_dump', cluster.store, '-f', 'night.sql'),
          async restore() {
            cluster = await newCluster();
            await servers.postgres.program(
              'psql',
              cluster.store,
              '-Xqv',
              'ON_ERROR_STOP=1',
              '-f',
              'night.sql',
            );
          },
        };
      },
    };

    function topicCases(newTopic) {
      it.each(Object.keys(deployments))(
        'charges each of 5,000 orders once through a restore, %s',
        async (mode) => {
          const topic = await newTopic();
          const deployment = await deployments[mode]();
          const payments = new Payments();
          const backedUp = Promise.withResolvers();
          const definition = shop(topic.source, payments, {
            afterCharge: (n) => n < IN_FLIGHT && backedUp.promise,
          });
          await topic.publish(orders(0, BEFORE_BACKUP));
          const first = await deployment.open(definition);
          await until(() => payments.requests >= BEFORE_BACKUP);
          await deployment.backUp();
          backedUp.resolve();
          await topic.publish(orders(BEFORE_BACKUP, ORDERS));
          await until(() => payments.requests >= ORDERS);
          await first.close();

          await deployment.restore();
          const restored = await deployment.open(definition);
          await until(() => payments.requests >= 2 * ORDERS - BEFORE_BACKUP + IN_FLIGHT);
          await restored.settled();
          expect(payments.chargedOrders).toEqual(range(0, ORDERS));
          expect(await restored.deadLetters()).toEqual([]);
          await restored.close();
        },
      );

      it('treats an identical record in a recreated topic as new work', async () => {
        const topic = await newTopic();
        const payments = new Payments();
        for (const count of [1, 2]) {
          if (count === 2) await topic.recreate();
          await topic.publish(orders(0, 1));
          const app = await opened(shop({ ...topic.source, idempotencyField: 'n' }, payments));
          await until(() => payments.requests === count);
          await app.close();
        }
        expect(payments.chargedOrders).toEqual([0, 0]);
      });

      it("delivers each output to a sink's consumer once", async () => {
        const topic = await newTopic();
        const sunk = await newTopic();
        const seen = [];
        const place = { contract: Charge, ...sunk.source };
        const see = agent('see', { inputs: [Charge] }, ({ n }) => void seen.push(n));
        const reader = await opened(fleet({ name: 'books', agents: [see], sources: [place] }));
        for (const n of [0, 1]) {
          await topic.publish(orders(n, n + 1));
          const payments = new Payments();
          const app = await opened(
            shop(topic.source, payments, { outputs: [Charge], sinks: [place] }),
            { home: newHome() },
          );
          await until(() => payments.requests === n + 1 && seen.includes(n));
          await app.drain();
        }
        await until(async () => /^skein_connector_lag\{.*\} 0$/m.test(await reader.metrics()));
        await reader.settled();
        expect(seen).toEqual([0, 1]);
      });
    }

    async function newStream() {
      const client = await NatsClient.open(servers.nats.url);
      onTestFinished(() => client.close());
      const name = `s${(names += 1)}`;
      const create = () => client.streams.streams.add({ name, subjects: [name] });
      await create();
      return {
        source: { nats: servers.nats.url, subject: name },
        recreate: () => client.streams.streams.delete(name).then(create),
        async publish(values) {
          for (const value of values) await client.records.publish(name, value);
        },
      };
    }

    describe('of JetStream', () => topicCases(newStream));

    describe.skipIf(!hasKafka)('with Kafka', () => {
      let broker;
      beforeAll(async () => void (broker = await startKafka()), 300_000);
      afterAll(() => broker?.stop());

      it.each(Object.keys(deployments))(
        'treats the records of a recreated topic with the same timestamps as new work, %s',
        async (mode) => {
          const topic = `t${(names += 1)}`;
          const payments = new Payments();
          const deployment = await deployments[mode]();
          for (const n of [0, 1, 2]) {
            await broker.createTopic(topic);
            await broker.produceTo(topic, 0, [
              { value: Buffer.from(orders(n, n + 1)[0]), timestamp: STARTED_AT },
            ]);
            const app = await deployment.open(
              shop({ kafka: { brokers: broker.brokers }, topic }, payments),
            );
            await until(() => payments.chargedOrders.includes(n));
            await app.drain();
            await broker.deleteTopic(topic);
          }
          expect(payments.chargedOrders).toEqual([0, 1, 2]);
        },
      );

      topicCases(async () => {
        const topic = `t${(names += 1)}`;
        await broker.createTopic(topic);
        return {
          source: { kafka: { brokers: broker.brokers }, topic },
          recreate: () => broker.deleteTopic(topic).then(() => broker.createTopic(topic)),
          publish: (values) => broker.produce(topic, values),
        };
      });
    });

    it('reuses the idempotency keys of an invalid record whose dead letter was retried', async () => {
      const topic = await newStream();
      const payments = new Payments();
      let isFixed = false;
      const definition = shop(
        { ...topic.source, decode: (record) => (isFixed ? record.json() : {}) },
        payments,
      );
      await topic.publish(orders(0, 1));
      const first = await opened(definition);
      const letter = await until(async () => (await first.deadLetters())[0]);
      isFixed = true;
      await first.retry(letter.key);
      await until(() => payments.requests === 1);
      await first.close();
      await opened(definition);
      await until(() => payments.requests === 2);
      expect(payments.chargedOrders).toEqual([0]);
    });

    it('uses the same idempotency keys in any partition and in a called fleet', async () => {
      const lives = [workShop(), workShop(true)];
      for (const [index, life] of lives.entries()) {
        const cluster = await servers.create({ partitions: 2 + index, leaseMs: 30_000 });
        await cluster.open(life.bank);
        await placeOrders(await cluster.open(life.shop));
        await cluster.close();
      }
      expect(lives[1].keys).toEqual(lives[0].keys);
      expect(new Set(Object.values(lives[0].keys)).size).toBe(3 * KEYS_PER_ORDER);
    });
  },
);
