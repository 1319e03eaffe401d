import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { agent, connectFleet, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { startLink } from '../features/fleet/mesh/remote-members.ts';
import { TOKEN } from '../runtime/nats/server.ts';
import { PASSWORD } from '../runtime/postgres/server.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Order = defineContract('order', Type.Object({ n: Type.Number() }));
const Lookup = defineContract('lookup', Type.Object({ n: Type.Number() }), {
  result: Type.Number(),
});
const SOURCE = `
import { agent, defineContract, fleet, Type } from 'skein';
const Order = defineContract('order', Type.Object({ n: Type.Number() }));
const Billed = defineContract('billed', Type.Object({ n: Type.Number() }));
const bill = agent('bill', { inputs: [Order], outputs: [Billed] }, async ({ n }, ctx) => {
  const go = await ctx.waitForSignal('go');
  ctx.emit(Billed, { n });
  return n + go;
});
export default fleet({ name: 'shop', agents: [bill] });
`;
const shop = fleet({
  name: 'shop',
  agents: [agent('bill', { inputs: [Order] }, (_, ctx) => ctx.waitForSignal('go'))],
});

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, skein up --store',
  { timeout: 240_000 },
  () => {
    const servers = useCluster();

    it('loses nothing when nodes are paused, killed with their disks, restarted and drained', async () => {
      const cluster = await servers.create();
      const { store, nats } = cluster;
      const file = cluster.write('fleet.ts', SOURCE);
      const a = await cluster.up(file, { node: 'a' });
      const client = await connectFleet({
        store,
        nats,
        home: cluster.directory,
        timeoutMs: 200_000,
      });
      const ids = await Promise.all(
        [0, 1, 2, 3, 4, 5].map(async (n) => (await client.send(Order, { n }, `k${n}`)).id),
      );
      const b = await cluster.up(file, { node: 'b', args: ['--listen', '0'] });
      await cluster.balanced(2);

      void a.kill('SIGSTOP');
      await cluster.balanced(1);
      const sent = await cluster.skein([
        'send',
        'order',
        '{"n":0}',
        '--key',
        'k0',
        '--home',
        b.home,
      ]);
      expect(JSON.parse(sent.stdout).id, sent.stderr).toBe(ids[0]);
      void a.kill('SIGCONT');
      await a.waitFor(({ change }) => change === 'lease-renewed');
      await cluster.balanced(2);

      await a.kill('SIGKILL');
      rmSync(a.home, { recursive: true });
      const again = await cluster.up(file, { node: 'a' });
      await cluster.balanced(2);
      const { url } = b.events.find(({ event }) => event === 'started');
      expect(await (await fetch(`${url}/metrics`)).text()).toMatch(
        /^skein_agent_waiting\{agent="bill"\}.*^skein_cluster_nodes \d$/ms,
      );
      expect(await b.kill('SIGTERM')).toBe(0);

      for (const id of ids.slice(1)) expect(await client.signal(id, 'go', 10)).toBe(true);
      expect(await Promise.all(ids.slice(1).map((id) => client.result(id)))).toEqual([
        11, 12, 13, 14, 15,
      ]);
      expect((await cluster.skein(['cancel', ids[0], '--store', store, '--nats', nats])).code).toBe(
        0,
      );
      const billed = new Set();
      const all = new AbortController();
      await client.subscribe(
        { name: 'test', signal: all.signal },
        ({ n }) => billed.add(n).size === 5 && all.abort(),
      );
      expect(billed).toEqual(new Set([1, 2, 3, 4, 5]));
      expect(a.output + b.output + again.output).not.toMatch(new RegExp(`${PASSWORD}|${TOKEN}`));
    });

    it('holds a message for a new agent until its partition has the new code', async () => {
      const cluster = await servers.create({ partitions: 2 });
      const bill = agent('bill', { offers: [Order] }, ({ n }) => n);
      const vault = agent('vault', { offers: [Lookup] }, ({ n }) => n * 2);
      const old = await cluster.open(fleet({ name: 'shop', agents: [bill] }));
      const client = await connectFleet({
        store: cluster.store,
        nats: cluster.nats,
        home: cluster.directory,
      });
      await cluster.open(fleet({ name: 'shop', agents: [bill, vault] }));
      const calls = Promise.all([1, 2, 3, 4].map((n) => client.call(Lookup, { n })));
      await Promise.race([calls, sleep(1000)]);
      await old.close();
      expect(await calls).toEqual([2, 4, 6, 8]);
    });

    it('reaches contracts that only the newest node has', async () => {
      const cluster = await servers.create();
      const { store, nats } = cluster;
      const placement = { region: 'eu' };
      const Found = defineContract('found', Type.Object({ n: Type.Number() }));
      const bill = agent('bill', { offers: [Order] }, ({ n }) => n);
      const vault = agent(
        'vault',
        { offers: [Lookup], outputs: [Found], placement },
        ({ n }, ctx) => {
          ctx.emit(Found, { n });
          return n * 2;
        },
      );
      const old = fleet({ name: 'shop', agents: [bill] });
      await cluster.open(old);
      // A client keeps to the node that answered it first, so these start from the old code.
      const connect = (more = {}) =>
        connectFleet({ store, nats, home: cluster.directory, name: 'shop', ...more });
      const [caller, queueing, subscriber] = await Promise.all([
        connect(),
        connect({ queueWhenDown: true }),
        connect(),
      ]);
      await queueing.status();
      await cluster.open(old);
      await cluster.open(fleet({ name: 'shop', agents: [bill, vault] }), {
        labels: { region: 'eu' },
        regionStores: { eu: 'main' },
      });

      expect(await caller.call(Lookup, { n: 1 })).toBe(2);
      expect(await queueing.result((await queueing.send(Lookup, { n: 2 })).id)).toBe(4);
      const address = ['--store', store, '--nats', nats];
      for (const more of [['--wait'], ['--wait'], ['--queue', '--fleet', 'shop']]) {
        const sent = await cluster.skein([
          'send',
          'lookup',
          '{"n":3}',
          '--key',
          'k',
          ...address,
          ...more,
        ]);
        expect(sent.code, sent.stdout + sent.stderr).toBe(0);
        expect(await caller.result(JSON.parse(sent.stdout).id)).toBe(6);
      }
      const [found, all] = [[], new AbortController()];
      await subscriber.subscribe(
        { name: 'test', contracts: [Found], signal: all.signal },
        ({ n }) => found.push(n) === 3 && all.abort(),
      );
      expect(found.toSorted((a, b) => a - b)).toEqual([1, 2, 3]);
      const printed = await cluster.skein([
        'subscribe',
        'other',
        'found',
        '--no-follow',
        ...address,
      ]);
      expect(printed.stdout.trim().split('\n'), printed.stderr).toHaveLength(3);

      const unknown = await cluster.skein(['send', 'nothing', ...address]);
      expect(unknown.code).toBe(2);
      expect(unknown.stdout + unknown.stderr).toContain(Lookup.type);
      await expect(caller.send(Found, { n: 1 })).rejects.toThrow(
        'is not an input of the fleet shop',
      );
    });

    it('refuses to use one state directory for both an embedded fleet and a cluster node', async () => {
      const cluster = await servers.create({ partitions: 1 });
      const home = cluster.homeOf('a');
      await expect(shop.open({ home, node: 'a' })).rejects.toThrow(
        /node is for a cluster, and requires store/,
      );
      let embedded = await shop.open({ home });
      const { id } = await embedded.send(Order, { n: 1 });
      await embedded.close();
      await expect(cluster.open(shop, { node: 'a' })).rejects.toThrow(
        /embedded fleet shop with unfinished messages/,
      );
      embedded = await shop.open({ home });
      await embedded.cancel(id);
      await embedded.close();
      const node = await cluster.open(shop, { node: 'a' });
      await node.close();
      expect(await node.readiness()).toMatchObject({ status: 'not-ready' });
      await expect(shop.open({ home })).rejects.toThrow(/home of a cluster node/);
    });
  },
);

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, an idle client',
  { timeout: 240_000 },
  () => {
    const servers = useCluster();

    it('waits for NATS if its next request finds it down', async () => {
      const cluster = await servers.create({ partitions: 1, leaseMs: 60_000 });
      await cluster.open(
        fleet({ name: 'shop', agents: [agent('bill', { offers: [Order] }, ({ n }) => n)] }),
      );
      const [nats, link] = [new URL(cluster.nats), await startLink(cluster.nats)];
      nats.port = new URL(link.url).port;
      const connect = () =>
        connectFleet({
          store: cluster.store,
          nats: nats.href,
          home: cluster.directory,
          timeoutMs: 100_000,
        });
      const client = await connect();
      link.isDown = true;
      await until(() => !link.hasClients(), { what: 'the idle client has disconnected' });
      const called = client.call(Order, { n: 1 }).catch((error) => error);
      // A client that has never had an answer may have a wrong address, and says so at once.
      await expect(connect()).rejects.toThrow('cannot connect to the NATS server');
      link.isDown = false;
      expect(await called).toBe(1);
    });
  },
);
