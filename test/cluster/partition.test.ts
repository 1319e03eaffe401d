import { describe, expect, it } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../src/entry/index.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const fields = Type.Object({ key: Type.String(), n: Type.Optional(Type.Unknown()) });
const [Job, Ask, Done] = ['job', 'ask', 'done'].map((name) =>
  defineContract(name, fields, { orderingKey: 'key' }),
);
const range = (length) => Array.from({ length }, (_, i) => i);

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the partitions of a fleet',
  { timeout: 180_000 },
  () => {
    const servers = useCluster();

    it('keep message order and per-key state when a node that holds half of them is killed', async () => {
      const cluster = await servers.create({ leaseMs: 3000 });
      const file = cluster.write(
        'fleet.ts',
        `import { agent, defineContract, fleet, Type } from 'skein';
      const fields = Type.Object({ key: Type.String(), n: Type.Optional(Type.Unknown()) });
      const [Job, Ask, Done] = ['job', 'ask', 'done'].map((name) => defineContract(name, fields, { orderingKey: 'key' }));
      const count = agent('count', { offers: [Ask], state: 0 }, (_, ctx) => (ctx.setState(ctx.state + 1), ctx.state));
      const work = agent('work', { inputs: [Job], outputs: [Done] }, async ({ key, n }, ctx) => {
        ctx.emit(Done, { key, n: [n, await ctx.call(Ask, { key: key + '-count' })] });
      });
      export default fleet({ name: 'shop', agents: [work, count] });`,
      );
      const count = agent(
        'count',
        { offers: [Ask], state: 0 },
        (_, ctx) => (ctx.setState(ctx.state + 1), ctx.state),
      );
      const work = agent('work', { inputs: [Job], outputs: [Done] }, async ({ key, n }, ctx) => {
        ctx.emit(Done, { key, n: [n, await ctx.call(Ask, { key: `${key}-count` })] });
      });
      const [shop, other] = await Promise.all([
        cluster.open(fleet({ name: 'shop', agents: [work, count] })),
        cluster.up(file),
      ]);
      await cluster.balanced(2);
      const sent = range(160).map((i) =>
        shop.send(Job, { key: `k${i % 8}`, n: Math.floor(i / 8) }, `job-${i}`),
      );
      await shop.result((await sent[8]).id);
      await other.kill('SIGKILL');
      await Promise.all(sent);
      await expect(shop.send(Job, { key: 'elsewhere' }, 'job-0')).rejects.toMatchObject({
        code: 'idempotency-conflict',
      });
      await shop.settled();
      const done = (await shop.outputs(0, 1000)).map(({ message }) => message.data);
      expect(
        [...Map.groupBy(done, ({ key }) => key).values()].map((list) => list.map(({ n }) => n)),
      ).toEqual(range(8).map(() => range(20).map((n) => [n, n])));
      expect((await shop.status()).agents).toMatchObject([
        { done: 160, failed: 0 },
        { done: 160, failed: 0 },
      ]);
    });

    it('run an agent only on nodes that match its placement labels, and share one rate limit and one schedule', async () => {
      const cluster = await servers.create({ leaseMs: 60_000 });
      const [ran, ticks] = [[], []];
      const Tick = defineContract('tick', Type.Object({ at: Type.Number() }));
      const definition = (node, placement = { region: 'eu' }) =>
        fleet({
          name: 'shop',
          agents: [
            agent(
              'front',
              { offers: [Job], rateLimit: { max: 10, perMs: 1000 } },
              async ({ key }, ctx) => [ctx.now, await ctx.call(Ask, { key })],
            ),
            agent('vault', { offers: [Ask], placement }, () => (ran.push(node), node)),
            agent('clock', { inputs: [Tick], outputs: [Done] }, ({ at }, ctx) =>
              ctx.emit(Done, { key: 'tick', n: at }),
            ),
          ],
          schedules: [
            { cron: '* * * * * *', contract: Tick, data: (at) => ({ at: at.getTime() }) },
          ],
          onOutput: ({ message }) => ticks.push(message.data.n),
        });
      const us = await cluster.open(definition('us'), { labels: { region: 'us' } });
      await cluster.open(definition('eu'), {
        labels: { region: 'eu' },
        regionStores: { eu: 'main' },
      });
      await cluster.balanced(2);
      const started = Date.now();
      const results = await Promise.all(range(12).map((n) => us.call(Job, { key: `k${n}` })));
      expect(Math.max(...results.map(([now]) => now)) - started).toBeGreaterThanOrEqual(1090);
      expect(new Set(ran)).toEqual(new Set(['eu']));
      await until(() => ticks.length >= 3);
      expect(new Set(ticks).size).toBe(ticks.length);

      const { database } = await cluster.link();
      const rows = await database.query(
        `SELECT DISTINCT p.placement FROM skein.fleet_partition p JOIN skein.host h USING (host) JOIN skein.record r ON r.host = h.id
       WHERE r."table" = 'count' AND r.key = 'vault'`,
      );
      expect(rows).toEqual([{ placement: { region: 'eu' } }]);
      await expect(cluster.open(definition('x', { region: 'us' }))).rejects.toThrow(
        'has stored its data with the placement region=eu',
      );
    });

    it('complete a call to another fleet exactly once, although both fleets move to new nodes during the call', async () => {
      const cluster = await servers.create({ partitions: 2, leaseMs: 60_000 });
      let steps = 0;
      const answer = agent('answer', { offers: [Ask] }, async ({ key }, ctx) => {
        const id = await ctx.step('note', () => ((steps += 1), ctx.message.id));
        waiting.resolve(id);
        return `${key} ${(await ctx.waitForSignal('go')) as string}`;
      });
      const waiting = Promise.withResolvers();
      const bank = fleet({ name: 'bank', agents: [answer] });
      const shop = fleet({
        name: 'shop',
        agents: [agent('caller', { offers: [Job] }, (job, ctx) => ctx.call(Ask, job))],
      });
      const first = [await cluster.open(bank), await cluster.open(shop)];
      const { id } = await first[1].send(Job, { key: 'a' });
      const asked = await waiting.promise;
      await Promise.all(first.map((node) => node.close()));
      const next = [await cluster.open(bank), await cluster.open(shop)];
      await next[0].signal(asked, 'go', 'paid');
      expect(await next[1].result(id)).toBe('a paid');
      expect(steps).toBe(1);
    });

    it('widen and promote a canary based on counts from all partitions', async () => {
      const cluster = await servers.create({ partitions: 2, leaseMs: 30_000 });
      const Probe = defineContract('probe', Type.Object({}));
      const canary = { version: '2', share: 40, maxFailurePercent: 20, handler: async () => 'new' };
      const node = await cluster.open(
        fleet({
          name: 'trial',
          agents: [agent('tried', { inputs: [Probe] }, async () => 'old', { canary })],
        }),
      );
      const release = async () =>
        (await node.status()).agents.find(({ name }) => name === 'tried').release;
      const answers = async () =>
        new Set(await Promise.all(range(40).map(() => node.call(Probe, {}))));
      await until(async () => (await answers(), (await release()).state === 'promoted'));
      expect((await release()).why).toMatch(/^no worse at 50 % on all partitions: 0 of /);
      expect(await answers()).toEqual(new Set(['new']));
    });

    it("all roll back a failing canary, and all apply an operator's decision", async () => {
      const cluster = await servers.create({ leaseMs: 30_000 });
      const Probe = defineContract('probe', Type.Object({ isHard: Type.Boolean() }));
      const handler = ({ isHard }) =>
        isHard ? Promise.reject(new NonRetryableError('broken')) : 'new';
      const tried = agent('tried', { inputs: [Probe] }, async () => 'old', {
        canary: { version: '2', share: 40, handler },
      });
      const node = await cluster.open(fleet({ name: 'trial', agents: [tried] }));
      const state = async () =>
        (await node.status()).agents.find(({ name }) => name === 'tried').release.state;
      const answers = async () =>
        new Set(
          await Promise.all(Array.from({ length: 40 }, () => node.call(Probe, { isHard: false }))),
        );
      await until(
        async () => (await node.call(Probe, { isHard: true }), (await state()) === 'rolled-back'),
      );
      expect(await answers()).toEqual(new Set(['old']));

      expect(
        await cluster.skein(['flow', 'promote', 'trial', 'tried', '--yes', '--home', node.home]),
      ).toMatchObject({
        code: 0,
        stderr: '',
      });
      await until(async () => (await state()) === 'promoted');
      expect(await answers()).toEqual(new Set(['new']));
    });
  },
);
