import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connectFleet } from '../../src/entry/fleet.ts';
import { NatsClient } from '../../src/runtime/nats/index.ts';
import { hasKafka, startKafka } from '../fixtures/kafka.ts';
import { NatsServer } from '../runtime/nats/server.ts';
import { SOAK } from '../seeds.ts';
import { until } from '../support/poll.ts';
import { hasCluster, TestCluster } from './cluster.ts';

const [TOTAL, ROUNDS, BUCKETS] = SOAK ? [20_000, 10, 200] : [1_200, 4, 12];
const EACH = TOTAL / ROUNDS;
/** The record whose output is too large for either broker. */
const REFUSED = EACH + 7;

const CONTRACTS = `import { defineContract, Type } from 'skein/fleet';
  const options = { orderingKey: 'bucket', result: Type.Array(Type.Integer()) };
  export const Order = defineContract('order', Type.Object({ bucket: Type.String(), n: Type.Integer() }), { orderingKey: 'bucket' });
  export const List = defineContract('list', Type.Object({ bucket: Type.String() }), options);
  export const Done = defineContract('done', Type.Object({ n: Type.Integer(), text: Type.String() }));`;

/**
 * Appends each record to the state of its bucket, and kills itself while it handles `killAt` or a
 * later record.
 */
const PROGRAM = `import { agent, fleet } from 'skein/fleet';
  import { Done, List, Order } from './contracts.js';
  const { kafka, nats, home, killAt } = JSON.parse(process.argv[2]);
  const keep = agent('keep', { inputs: [Order], offers: [List], outputs: [Done], state: [] }, ({ n }, ctx) => {
    if (n === undefined) return ctx.state;
    if (killAt !== null && n >= killAt) setTimeout(() => process.kill(process.pid, 'SIGKILL'));
    ctx.setState([...ctx.state, n]);
    if (n % 50 === 0 || n === ${REFUSED}) ctx.emit(Done, { n, text: n === ${REFUSED} ? 'x'.repeat(2_000_000) : '' });
  });
  const places = (name, contract) => [{ contract, kafka, topic: name }, { contract, nats, subject: name }];
  await fleet({ name: 'shop', agents: [keep], sources: places('in', Order), sinks: places('out', Done) }).open({ home, onEvent() {} });
  console.log('open');`;

describe.skipIf(!hasCluster || !hasKafka)(
  'with PostgreSQL and NATS, and with Kafka, a fleet',
  () => {
    it(`processes each of ${TOTAL} records once despite kills, added partitions, poison records, a refused output and a restore`, async () => {
      const [project, server] = [new TestCluster({}), await NatsServer.start()];
      onTestFinished(() => project.close());
      onTestFinished(() => server.stop());
      const broker = await startKafka();
      onTestFinished(() => broker.stop());
      const client = await NatsClient.open(server.url);
      onTestFinished(() => client.close());
      for (const name of ['in', 'out']) {
        await broker.createTopic(name);
        await client.streams.streams.add({ name, subjects: [name] });
      }
      const { List } = await import(project.write('contracts.js', CONTRACTS));
      const file = project.write('shop.js', PROGRAM);
      let [home, partitions] = [project.homeOf('a'), 3];
      const start = async (killAt) => {
        const settings = JSON.stringify({
          kafka: { brokers: broker.brokers },
          nats: server.url,
          home,
          killAt,
        });
        const child = spawn(process.execPath, [file, settings], {
          stdio: ['ignore', 'pipe', 'inherit'],
        });
        onTestFinished(() => void child.kill('SIGKILL'));
        const exit = once(child, 'exit');
        await Promise.race([once(child.stdout, 'data'), exit]);
        return { exit };
      };
      /** Even numbers go to Kafka, and odd ones to JetStream. */
      const publish = async (round) => {
        const numbers = Array.from({ length: EACH }, (_, i) => round * EACH + i);
        const encode = (n) => Buffer.from(JSON.stringify({ bucket: `b${n % BUCKETS}`, n }));
        const even = Map.groupBy(
          numbers.filter((n) => n % 2 === 0),
          (n) => (n / 2) % partitions,
        );
        await Promise.all([
          ...numbers
            .filter((n) => n % 2 === 1)
            .map((n) => client.records.publish('in', encode(n), { timeout: 120_000 })),
          (async () => {
            for (const [partition, part] of even) {
              await broker.produceTo(
                'in',
                partition,
                part.map((n) => ({ value: encode(n) })),
              );
            }
          })(),
        ]);
      };

      const backup = `${project.directory}/night.backup`;
      for (let round = 0; round < ROUNDS - 1; round++) {
        const { exit } = await start(round * EACH + ((round * 67 + 30) % EACH));
        if (round === 1) {
          await broker.produce('in', ['{"bucket":"b0","n":1800000000000000101}']);
          await client.records.publish('in', 'not JSON');
        }
        await publish(round);
        expect(await exit).toEqual([null, 'SIGKILL']);
        // The backup has the unfinished batches of the kill.
        if (round === 0) {
          expect(await project.skein(['backup', backup, '--home', home])).toMatchObject({
            code: 0,
          });
        }
        if (round === 1) await broker.addPartitions('in', (partitions = 4));
        if (round === Math.floor(ROUNDS / 2)) {
          home = project.homeOf('restored');
          expect(await project.skein(['restore', backup, '--home', home])).toMatchObject({
            code: 0,
          });
        }
      }
      await start(null);
      const shop = await connectFleet({ name: 'shop', home });
      const stored = async () =>
        (
          await Promise.all(
            Array.from({ length: BUCKETS }, (_, i) => shop.call(List, { bucket: `b${i}` })),
          )
        ).flat();
      const reaches = (count) =>
        expect
          .poll(async () => new Set(await stored()).size, {
            timeout: SOAK ? 1_200_000 : 180_000,
            interval: SOAK ? 5_000 : 500,
          })
          .toBe(count);
      await reaches(TOTAL - EACH);
      await broker.addPartitions('in', (partitions = 6)); // this time while the source runs
      await publish(ROUNDS - 1);
      await reaches(TOTAL);
      expect((await stored()).toSorted((a, b) => a - b)).toEqual(
        Array.from({ length: TOTAL }, (_, n) => n),
      );

      const letters = async () => (await project.skein(['dlq', '--json', '--home', home])).stdout;
      const listed = await until(async () => {
        const text = await letters();
        return ['kafka:out', 'nats:out'].every((sink) => text.includes(sink)) && text;
      });
      expect(listed).toMatch(
        /kafka:in, partition 0, offset \d+ is invalid: the integer 1800000000000000101 would be rounded/,
      );
      expect(listed).toMatch(/nats:in, sequence \d+ is invalid/);
      expect(listed).not.toContain('has a gap');
    }, 3_000_000);
  },
);
