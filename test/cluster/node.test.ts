import { randomBytes } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { checkCluster } from '../../src/features/fleet/cluster/checks.ts';
import { recordPath } from '../../src/features/fleet/cluster/node-record.ts';
import { NatsServer, TOKEN } from '../runtime/nats/server.ts';
import { PASSWORD } from '../runtime/postgres/server.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

/**
 * Hosts without a store, which answer with the name of their node. `held` has the nodes on which
 * each is open.
 */
function hostsOf(
  node,
  held,
  { count = 6, labels = () => ({}), onOpen = (): unknown => undefined } = {},
) {
  return Array.from({ length: count }, (_, index) => ({
    name: `h${index}`,
    labels: labels(index),
    async open(lease) {
      await onOpen(index, lease);
      const entry = { host: `h${index}`, node: node.name, lease };
      held.add(entry);
      const stop = lease.backend.serve({ who: async () => ({ ok: true, node: node.name }) });
      const close = async () => (stop(), void held.delete(entry));
      return { close, drain: async () => (await close(), { unfinished: 0 }) };
    },
  }));
}

const loads = (owners) =>
  Object.values(Object.groupBy(owners, ({ node }) => node))
    .map((all) => all.length)
    .toSorted((a, b) => a - b);

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a node', { timeout: 120_000 }, () => {
  const servers = useCluster({ ownServers: true });
  const holding = async (cluster, held, options, hosts) => {
    const node = await cluster.join('shop', options);
    await node.hold(hostsOf(node, held, hosts));
    return node;
  };

  it.each([
    ['NATS', {}],
    ['PostgreSQL', { nats: undefined }],
  ])(
    'exchanges encrypted requests of up to 16 MiB with another node over %s',
    async (_, options) => {
      const cluster = await servers.create({ leaseMs: 60_000 });
      const [a, b] = [await cluster.join('shop', options), await cluster.join('shop', options)];
      b.serve({
        echo: async ({ text }) => ({ ok: true, text }),
        grow: async () => ({ ok: true, text: 'x'.repeat(17 << 20) }),
        fail: () => Promise.reject(new Error('no')),
      });
      const text = `é${randomBytes(12_000_000).toString('base64')}`;
      expect((await a.ask({ node: b.name }, { verb: 'echo', text })).text === text).toBe(true);
      await expect(
        a.ask({ node: b.name }, { verb: 'echo', text: text + text }),
      ).rejects.toMatchObject({
        code: 'payload-too-large',
      });
      expect(await a.ask({ node: b.name }, { verb: 'grow' })).toEqual({
        ok: false,
        detail: expect.stringMatching(/16 MiB/),
      });
      expect(await a.ask({ node: b.name }, { verb: 'fail' })).toEqual({ ok: false, detail: 'no' });
      expect(await a.ask({ node: b.name }, { verb: 'toString' })).toMatchObject({ ok: false });
      await expect(a.ask({ node: 'nobody' }, { verb: 'echo' })).rejects.toThrow(
        'the node nobody is not up',
      );
    },
  );

  it('needs no NATS, and is reachable through its state directory or the database', async () => {
    const cluster = await servers.create();
    const a = await holding(cluster, new Set(), { nats: undefined });
    expect(await a.ask({ host: 'h1' }, { verb: 'who' })).toEqual({ ok: true, node: a.name });
    const beside = await cluster.link({ nats: undefined, home: a.home });
    expect(await beside.ask({ host: 'h1' }, { verb: 'who', padding: 'x'.repeat(100_000) })).toEqual(
      { ok: true, node: a.name },
    );
    expect(await (await cluster.link()).ask({ host: 'h1' }, { verb: 'who' })).toEqual({
      ok: true,
      node: a.name,
    });
    expect(readFileSync(recordPath(a.home, 'shop'), 'utf8')).toContain(PASSWORD);
    expect(statSync(recordPath(a.home, 'shop')).mode & 0o077).toBe(0);
  });

  it('rebalances its hosts evenly onto nodes that join, and hands them over when it leaves', async () => {
    const cluster = await servers.create({ leaseMs: 60_000 });
    const held = new Set();
    const hosts = {
      onOpen: (index) => expect([...held].map(({ host }) => host)).not.toContain(`h${index}`),
    };
    const a = await holding(cluster, held, {}, hosts);
    const b = await holding(cluster, held, {}, hosts);
    const before = await cluster.balanced(2);
    expect(loads(before)).toEqual([3, 3]);
    const c = await holding(cluster, held, {}, hosts);
    const after = await cluster.balanced(3);
    expect(loads(after)).toEqual([2, 2, 2]);
    expect(
      after.filter(({ node }, index) => node !== before[index].node).map(({ node }) => node),
    ).toEqual([c.name, c.name]);
    await a.close();
    for (const { host } of after) {
      expect([b.name, c.name]).toContain((await b.ask({ host }, { verb: 'who' })).node);
    }
    expect(loads(await cluster.balanced(2))).toEqual([3, 3]);
    expect(cluster.events.filter(({ level }) => level !== 'info')).toEqual([]);
  });

  it('owns only the hosts that its labels and code support, and reports why it refuses others', async () => {
    const cluster = await servers.create({ leaseMs: 60_000 });
    const held = new Set();
    const labels = (index) => (index === 0 ? { region: 'eu' } : {});
    const old = await holding(
      cluster,
      held,
      { node: 'old', labels: { region: 'us' } },
      { count: 3, labels },
    );
    expect(old.degraded()).toEqual([
      'no node can hold the partition h0, so its messages wait (old: it lacks the label region=eu)',
    ]);
    await expect(old.ask({ host: 'h0' }, { verb: 'who' }, { timeoutMs: 1 })).rejects.toThrow(
      /lacks the label region=eu/,
    );
    const onOpen = (index) => {
      if (index > 0) throw new Error('no agent bill');
    };
    const next = await holding(
      cluster,
      held,
      { node: 'next', labels: { region: 'eu' } },
      { count: 3, labels, onOpen },
    );
    expect((await cluster.balanced(2)).map(({ node }) => node)).toEqual(['next', 'old', 'old']);
    await old.close();
    await until(() =>
      next.degraded().some((reason) => /hold the partition h2.*next: no agent bill/.test(reason)),
    );
    await expect
      .poll(async () => (await next.owners()).map(({ node }) => node))
      .toEqual(['next', null, null]);
  });

  it('stops before its lease expires in a PostgreSQL outage, and recovers from that and a NATS restart', async () => {
    const cluster = await servers.create({ leaseMs: 2000 });
    const held = new Set();
    const [a, b] = [await holding(cluster, held), await holding(cluster, held)];
    await cluster.balanced(2);
    await until(() => held.size === 6);
    const leases = [...held].map(({ lease }) => lease);
    await servers.postgres.kill();
    await until(() => held.size === 0 && !a.hasLease);
    expect(leases.every(({ lost }) => lost.aborted)).toBe(true);
    await expect
      .poll(() => a.notReady())
      .toEqual([expect.stringMatching(/no lease: PostgreSQL at/)]);
    await servers.nats.kill();
    const asking = Promise.all(
      leases.map((_, index) =>
        b.ask({ host: `h${index}` }, { verb: 'who' }, { timeoutMs: Infinity }),
      ),
    );
    await Promise.all([servers.postgres.run(), servers.nats.run()]);
    expect((await asking).every(({ ok }) => ok)).toBe(true);
    expect(loads(await cluster.balanced(2))).toEqual([3, 3]);
  });

  it('reports why it cannot join, without revealing a password', async () => {
    const cluster = await servers.create();
    const a = await cluster.join('shop', { node: 'a' });
    const elsewhere = await NatsServer.start();
    onTestFinished(() => elsewhere.stop());
    const refusals = [
      [{ node: 'a', home: cluster.homeOf('other') }, /a node named a is already up \(process \d+/],
      [{ home: a.home }, /is running in process \d+/],
      [{ partitions: 5 }, /created with 4 partitions, not 5/],
      [{ leaseMs: 9000 }, /a lease of 4 s, not 9 s/],
      [{ store: cluster.store.replace(PASSWORD, `${PASSWORD}2`) }, /refused the login/],
      [{ store: cluster.store.replace('postgres:', 'mysql:') }, /not a valid PostgreSQL URL/],
      [{ nats: cluster.nats.replace(TOKEN, `${TOKEN}2`) }, /NATS server at .*Authorization/i],
      [{ nats: elsewhere.url }, /the node a did not answer.*same NATS cluster/],
    ];
    await Promise.all(
      refusals.map(async ([options, cause]) => {
        const { message } = await cluster.join('shop', options).catch((error) => error);
        expect(message).toMatch(cause);
        expect(message).not.toMatch(new RegExp(`${PASSWORD}|${TOKEN}`));
      }),
    );
    const failing = async (options) =>
      (await checkCluster({ ...cluster.settings, ...options }))
        .filter(({ ok }) => !ok)
        .map(({ name }) => name);
    expect(await failing({ node: 'a', home: a.home })).toEqual([]);
    expect(await failing({ node: 'a', partitions: 5 })).toEqual(['settings', 'node']);
    expect(await failing(Object.assign({}, refusals[4][0], refusals[6][0]))).toEqual([
      'postgres',
      'nats',
    ]);
    const now = Date.now;
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + 600_000);
    onTestFinished(() => clock.mockRestore());
    await expect(cluster.join('shop')).rejects.toThrow(/clock is \d+ s ahead of PostgreSQL's/);
    expect(await failing({})).toEqual(['clock']);
    expect((await a.nodes()).map(({ name }) => name)).toEqual(['a']);
  });
});
