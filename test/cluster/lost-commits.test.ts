import { agent, connectFleet, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runCli } from '../features/fleet/places.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { hasPgBouncer, startPgBouncer } from '../runtime/postgres/pgbouncer.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { ownServer } from './own-server.ts';

const SOON = { timeout: 90_000, interval: 200 };
const Data = Type.Object({ customer: Type.String(), id: Type.String() });
const Order = defineContract('order', Data, { user: 'customer', orderingKey: 'customer' });
const Ship = defineContract('ship', Data, { orderingKey: 'id' });
const Shipped = defineContract('shipped', Data);

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a cluster whose database server changes',
  { timeout: 400_000 },
  () => {
    const servers = useCluster();

    async function newShop(onShip = (): unknown => undefined) {
      const place = await ownServer();
      const { nats } = await servers.create();
      const shipped = [];
      const log = [];
      const definition = fleet({
        name: 'shop',
        outputs: [Shipped],
        agents: [
          agent('checkout', { inputs: [Order], outputs: [Ship] }, (data, ctx) =>
            ctx.emit(Ship, data),
          ),
          agent('shipper', { inputs: [Ship], outputs: [Shipped] }, async (data, ctx) => {
            await ctx.step('ship', async () => {
              shipped.push(data.id);
              await onShip();
            });
            ctx.emit(Shipped, data);
          }),
        ],
      });
      const onEvent = ({ kind, detail }) =>
        void (['cluster', 'crashed'].includes(kind) && log.push(detail));
      const open = (options) =>
        place.open(definition, { nats, partitions: 3, leaseMs: 10_000, onEvent, ...options });
      const cli = (...args) => runCli([...args, ...place.flags, '--nats', nats]);
      return {
        ...place,
        nats,
        shipped,
        open,
        cli,
        log: () => log.join('\n'),
        reopenings: () => log.filter((line) => line.includes('reopens')).length,
        losses: async () =>
          JSON.parse((await cli('status')).out).attention.filter(
            ({ kind }) => kind === 'lost-commits',
          ),
      };
    }

    async function order(app, prefix, count, customer = 'ann') {
      const ids = Array.from({ length: count }, (_, i) => `${prefix}-${i}`);
      for (const id of ids) await app.send(Order, { customer, id });
      await app.settled();
      return ids;
    }

    async function expectLaterOrdersShipped(shop, options) {
      const app = await shop.open(options);
      await shop.open({ ...options, home: newHome() });
      const restore = await shop.snapshot();
      await order(app, 'lost', 12);
      await restore();
      await expect.poll(shop.reopenings, SOON).toBe(2);
      const ids = await order(app, 'new', 8);
      expect(shop.shipped.filter((id) => id.startsWith('new')).toSorted()).toEqual(ids);
    }

    it('processes every order that it accepts after the database has lost commits', async () => {
      await expectLaterOrdersShipped(await newShop());
    });

    it.skipIf(!hasPgBouncer)(
      'processes every order that it accepts after the database has lost commits, with PgBouncer',
      async () => {
        const shop = await newShop();
        const pooled = await startPgBouncer(shop.postgres, [
          'pool_mode = transaction',
          'server_login_retry = 0',
        ]);
        await expectLaterOrdersShipped(shop, { store: pooled(shop.store) });
      },
    );

    it('does not interrupt a running step if nothing was lost', async () => {
      const release = Promise.withResolvers();
      const shop = await newShop(() => release.promise);
      const app = await shop.open({ leaseMs: 60_000, partitions: 1 });
      await shop.open({ leaseMs: 60_000, partitions: 1, home: newHome() });
      await app.send(Order, { customer: 'ann', id: 'first' });
      await expect.poll(() => shop.shipped).toEqual(['first']);
      await shop.stop().then(() => shop.promote());
      release.resolve();
      await app.settled();
      expect(shop.shipped).toEqual(['first']);
      expect(shop.reopenings()).toBe(0);
      expect(await shop.losses()).toEqual([]);
    });

    it('needs no operator if a node is gone after a failover that lost nothing', async () => {
      const shop = await newShop();
      const app = await shop.open();
      const other = await shop.open({ home: newHome() });
      await order(app, 'old', 2);
      await shop.stop();
      await other.close();
      await shop.promote();
      await expect.poll(shop.reopenings, SOON).toBe(1);
      await order(app, 'new', 1);
      expect(shop.shipped).toContain('new-0');
      expect(await shop.losses()).toEqual([]);
    });

    it('reports not ready after lost commits while a node that may have recorded user erasures is missing', async () => {
      const shop = await newShop();
      const app = await shop.open();
      const other = await shop.open({ home: newHome(), node: 'gone' });
      const restore = await shop.snapshot();
      await order(app, 'lost', 8);
      await shop.stop();
      await other.close();
      await restore();
      await expect
        .poll(() => app.readiness(), SOON)
        .toEqual({ status: 'not-ready', reasons: [expect.stringMatching(/erasures: gone$/)] });
      await app.close();
      expect(shop.log()).not.toContain('could not reopen');
    });

    it('reports lost commits in its status and ledger until an operator dismisses them', async () => {
      const shop = await newShop();
      const first = await shop.open();
      const restore = await shop.snapshot();
      await order(first, 'lost', 4);
      await first.close();
      await restore();
      await (await shop.open()).close();
      await shop.open();
      expect(await shop.losses()).toMatchObject([
        { what: expect.stringMatching(/ledger entries: at least \d+ in shop/) },
      ]);
      expect((await shop.cli('verify')).out).toContain('has lost entries');

      expect((await shop.cli('status', '--dismiss-loss')).out).toContain(
        'dismissed: the database lost commits',
      );
      expect(await shop.losses()).toEqual([]);
      expect((await shop.cli('verify')).code).toBe(0);
      const query =
        "SELECT body FROM skein.ledger WHERE body::text LIKE '%lostCommits%' ORDER BY at";
      const entries = async () =>
        (await shop.postgres.program('psql', shop.store, '-XAtc', query)).stdout.trim().split('\n');
      await expect
        .poll(entries, SOON)
        .toEqual([expect.stringContaining('lost commits'), expect.stringContaining('Dismissed')]);
    });

    it('passes verify once lost commits are dismissed while no node runs', async () => {
      const shop = await newShop();
      const first = await shop.open();
      const restore = await shop.snapshot();
      await order(first, 'lost', 4);
      await first.close();
      await restore();
      await (await shop.open()).close();
      expect((await shop.cli('verify')).out).toContain('has lost entries');
      await shop.cli('status', '--dismiss-loss');
      expect((await shop.cli('verify')).code).toBe(0);
    });

    it.each(['its own process', 'another process'])(
      'delivers outputs to a subscriber in %s after commits were lost',
      async (where) => {
        const shop = await newShop();
        const app = await shop.open();
        const client =
          where === 'its own process'
            ? app
            : await connectFleet({ store: shop.store, nats: shop.nats });
        const received: string[] = [];
        const stop = new AbortController();
        const subscription = client.subscribe({ name: 'audit', signal: stop.signal }, ({ id }) =>
          received.push(id),
        );
        onTestFinished(() => (stop.abort(), subscription));
        const restore = await shop.snapshot();
        await order(app, 'lost', 4);
        await expect.poll(() => received).toHaveLength(4);
        await restore();
        await expect.poll(shop.reopenings, SOON).toBe(1);
        const ids = await order(app, 'new', 2);
        await expect.poll(() => received.slice(4).toSorted()).toEqual(ids);
      },
    );

    it('reapplies an erasure lost in a database restart when a node that recorded it returns', async () => {
      const shop = await newShop();
      const first = await shop.open();
      await order(first, 'Quixobar', 1);
      await first.close();
      const restore = await shop.snapshot({ isCold: true });
      const second = await shop.open();
      await second.forgetUser('ann');
      await second.close();
      await restore();

      const fresh = await shop.open({ home: newHome() });
      expect(shop.log()).toContain('no running node has confirmed');
      // The log's version overtakes that of the copy.
      for (const user of ['bob', 'cy', 'di']) await fresh.forgetUser(user);
      expect(JSON.stringify(await fresh.exportUser('ann'))).toContain('Quixobar');
      await shop.open();
      expect(shop.reopenings()).toBe(1);
      expect(JSON.stringify(await fresh.exportUser('ann'))).not.toContain('Quixobar');
      expect(await shop.losses()).toHaveLength(1);
    });
  },
);
