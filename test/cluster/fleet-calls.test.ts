import { describe, expect, it, vi } from 'vitest';
import { agent, connectFleet, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { shard } from '../../src/entry/shards.ts';
import { FleetCalls } from '../../src/features/fleet/partition/fleet-calls.ts';
import { newHome, opened } from '../features/fleet/running-fleets.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Repair = defineContract('repair', Type.String());
const Alert = defineContract('alert', Type.String());
const watch = agent('watch', { offers: [Alert] }, (job, ctx) => ctx.call(Repair, job));

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a call between fleets',
  { timeout: 180_000 },
  () => {
    const servers = useCluster();

    function crews() {
      const started = [];
      const crew = (name, usd) => {
        const repair = async (job, ctx) => {
          await ctx.step('start', () =>
            started.push({ job, name, id: ctx.message.correlation, source: ctx.message.source }),
          );
          if (job.startsWith('slow')) await ctx.waitForSignal('go');
          return name;
        };
        return fleet({
          name,
          agents: [shard('crew', { offers: [Repair], bid: () => usd }, repair)],
        });
      };
      return { started, crew };
    }

    it('goes to the best bidder, and stays with it while it has no node', async () => {
      const cluster = await servers.create({ partitions: 2, leaseMs: 60_000 });
      const { started, crew } = crews();
      await cluster.open(crew('a-dear', 5));
      const cheap = await cluster.open(crew('b-cheap', 1));
      const app = await cluster.open(fleet({ name: 'monitor', agents: [watch] }));
      expect(await app.call(Alert, 'quick')).toBe('b-cheap');
      const { id } = await app.send(Alert, 'slow');
      await until(() => started.length === 2);
      await cheap.close();
      expect(await app.call(Alert, 'meanwhile')).toBe('a-dear');

      const again = await cluster.open(crew('b-cheap', 1));
      await again.signal(started[1].id, 'go', true);
      expect(await app.result(id)).toBe('b-cheap');
      expect(started.map(({ job }) => job)).toEqual(['quick', 'slow', 'meanwhile']);
      expect(new Set(started.map(({ source }) => source))).toEqual(
        new Set(['agent:monitor/watch']),
      );
    });

    it('goes to the first fleet by name if it was made beside an earlier node, also once that node has left', async () => {
      const cluster = await servers.create({ partitions: 2, leaseMs: 60_000 });
      const { started, crew } = crews();
      const dear = await cluster.open(crew('a-dear', 5));
      await cluster.open(crew('b-cheap', 1));
      const monitor = fleet({ name: 'monitor', agents: [watch] });
      const bind = Reflect.get(FleetCalls.prototype, 'until');
      const spy = vi.spyOn(FleetCalls.prototype, 'until').mockImplementation(function (signal) {
        return { ...bind.call(this, signal), holdsBids: () => false };
      });
      const first = await cluster.open(monitor);
      const { id } = await first.send(Alert, 'slow');
      await until(() => started.length === 1);
      await first.close();
      spy.mockRestore();

      const second = await cluster.open(monitor);
      expect(await second.call(Alert, 'quick')).toBe('b-cheap');
      await dear.signal(started[0].id, 'go', true);
      expect(await second.result(id)).toBe('a-dear');
      expect(started).toHaveLength(2);
    });

    it('reaches a cluster from an embedded fleet through a gateway agent, once, and passes on a cancellation', async () => {
      const cluster = await servers.create({ partitions: 2, leaseMs: 60_000 });
      const { started, crew } = crews();
      await cluster.open(crew('ops', 1));
      const ops = await connectFleet({
        name: 'ops',
        store: cluster.store,
        nats: cluster.nats,
        home: cluster.homeOf('client'),
      });
      const gateway = agent(
        'gateway',
        { offers: [Repair], timeoutMs: Infinity },
        async (request, ctx) => {
          const { id } = await ctx.step('send', ({ idempotencyKey }) =>
            ops.send(Repair, request, idempotencyKey),
          );
          ctx.onAbort('cancel', () => ops.cancel(id));
          return ctx.step('result', ({ signal }) => ops.result(id, { signal }));
        },
      );
      const monitor = fleet({ name: 'monitor', agents: [watch, gateway] });
      const home = newHome();
      const first = await opened(monitor, { home });
      const { id } = await first.send(Alert, 'slow');
      await until(() => started.length === 1);
      await first.close();
      const second = await opened(monitor, { home });
      await ops.signal(started[0].id, 'go', true);
      expect(await second.result(id)).toBe('ops');

      const cancelled = await second.send(Alert, 'slow too');
      await until(async () => started.length === 2 && (await second.status()).open > 0);
      await second.cancel(cancelled.id);
      await expect(ops.result(started[1].id)).rejects.toMatchObject({ code: 'cancelled' });
      expect(started).toHaveLength(2);
    });
  },
);
