/** Several nodes that reach each other through PostgreSQL. */
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, connectFleet, defineContract, fleet, Type } from '../../src/entry/fleet.ts';
import { startDespiteOutages } from '../../src/features/fleet/cluster/start-attempts.ts';
import { OutageError } from '../../src/runtime/postgres/index.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { hasPgBouncer, startPgBouncer } from '../runtime/postgres/pgbouncer.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const ALONE = { nats: undefined };
const Data = Type.Object({ order: Type.String(), customer: Type.String() });
const Order = defineContract('order', Data, { orderingKey: 'order' });
const Bill = defineContract('bill', Data, { orderingKey: 'customer' });
const ORDERS = Array.from({ length: 30 }, (_, n) => ({
  order: `order-${n}`,
  customer: `customer-${n}`,
}));

/** Most orders are billed in another partition than the one that takes them. */
const SHOP = `import { agent, defineContract, fleet, Type } from 'skein/fleet';
  const Data = Type.Object({ order: Type.String(), customer: Type.String() });
  const Order = defineContract('order', Data, { orderingKey: 'order' });
  const Bill = defineContract('bill', Data, { orderingKey: 'customer' });
  const take = agent('take', { offers: [Order] }, (data, ctx) => ctx.call(Bill, data));
  export default fleet({ name: 'shop', agents: [take, agent('bill', { offers: [Bill] }, () => process.pid)] });`;

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, nodes without NATS',
  { timeout: 120_000 },
  () => {
    const servers = useCluster({ ownServers: true });

    it.each([
      ['none of three has it', [ALONE, ALONE, ALONE]],
      ['two of three have it', [{}, ALONE, {}]],
    ])('share the work if %s', async (_, options) => {
      const cluster = await servers.create({ partitions: 6, leaseMs: 10_000 });
      const billed = [];
      const take = agent('take', { offers: [Order] }, (data, ctx) => ctx.call(Bill, data));
      const nodes = [];
      for (const [index, own] of options.entries()) {
        const bill = agent('bill', { offers: [Bill] }, ({ order }) => (billed.push(order), index));
        nodes.push(await cluster.open(fleet({ name: 'shop', agents: [take, bill] }), own));
      }
      await cluster.balanced(3);

      const billers = await Promise.all(ORDERS.map((order, n) => nodes[n % 3].call(Order, order)));
      expect(new Set(billers)).toEqual(new Set([0, 1, 2]));
      expect(new Set(billed)).toEqual(new Set(ORDERS.map(({ order }) => order)));
      expect(billed).toHaveLength(ORDERS.length);
    });

    it.for(['directly', 'through PgBouncer'])(
      'deliver one-way messages in order, %s',
      async (way, { skip }) => {
        skip(way !== 'directly' && !hasPgBouncer, 'with PgBouncer');
        const cluster = await servers.create({ leaseMs: 10_000 });
        const store =
          way === 'directly'
            ? cluster.store
            : (await startPgBouncer(servers.postgres, ['pool_mode = transaction']))(cluster.store);
        const [a, b] = [
          await cluster.join('shop', { ...ALONE, store }),
          await cluster.join('shop', { store }),
        ];
        const received = [];
        a.receivePosts((post, from) => received.push([post, from]));
        for (let n = 0; n < 200; n++) {
          b.post(a.session, n);
          if (n % 20 === 0) await sleep(1);
        }
        await until(() => received.length === 200);
        expect(received).toEqual(Array.from({ length: 200 }, (__, n) => [n, b.session]));
      },
    );

    it('resend a request whose mail was lost, and run a slow one once', async () => {
      const cluster = await servers.create({ leaseMs: 20_000 });
      const [a, b] = [await cluster.join('shop', ALONE), await cluster.join('shop', ALONE)];
      const database = new pg.Pool({ connectionString: cluster.store });
      onTestFinished(() => database.end());
      await database.query(`CREATE SEQUENCE mail; CREATE FUNCTION lose() RETURNS trigger LANGUAGE plpgsql AS
      $$ BEGIN RETURN CASE WHEN nextval('mail') = 1 THEN NULL ELSE NEW END; END $$;
      CREATE TRIGGER lose BEFORE INSERT ON skein.cluster_mail FOR EACH ROW EXECUTE FUNCTION lose()`);
      const sent = async () =>
        Number((await database.query('SELECT last_value FROM mail')).rows[0].last_value);
      let runs = 0;
      b.serve({
        slow: async () => ((runs += 1), await until(async () => (await sent()) >= 3), { ok: true }),
      });

      expect(await a.ask({ node: b.name }, { verb: 'slow' })).toEqual({ ok: true });
      expect(runs).toBe(1);
    });

    it('both work after one was paused beyond its lease', async () => {
      const cluster = await servers.create({ partitions: 4, leaseMs: 3000 });
      const file = cluster.write('shop.mjs', SHOP);
      const env = { SKEIN_NATS: '' };
      const [first, second] = await Promise.all([
        cluster.up(file, { env }),
        cluster.up(file, { env }),
      ]);
      await cluster.balanced(2);
      await first.kill('SIGSTOP');
      await cluster.balanced(1);
      await first.kill('SIGCONT');
      await cluster.balanced(2);

      const client = await connectFleet({ store: cluster.store, home: newHome() });
      const billers = await Promise.all(ORDERS.map((order) => client.call(Order, order)));
      expect(new Set(billers)).toEqual(new Set([first.pid, second.pid]));
    });

    it('are told that the option standby was removed', async () => {
      const opening = fleet({
        name: 'shop',
        agents: [agent('take', { inputs: [Order] }, () => {})],
      }).open({ standby: false });
      await expect(opening).rejects.toThrow('the option "standby" was removed');
    });

    it.each([
      [true, 'started'],
      [false, 'down'],
    ])(
      'outlast an outage at their start only if they have connected (%s)',
      async (hasConnected, outcome) => {
        let attempts = 0;
        const start = async (onConnected) => {
          if (hasConnected && attempts === 0) onConnected();
          if (++attempts <= 5) throw new OutageError('down');
          return 'started';
        };
        const starting = startDespiteOutages(start, {
          isReopening: false,
          signal: undefined,
          onWait() {},
        });
        expect(await starting.catch(({ message }) => message)).toBe(outcome);
      },
    );
  },
);
