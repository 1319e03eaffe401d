/** A remote member that moves between the nodes of a cluster. */
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { fleet } from '../../src/entry/index.ts';
import { idle, recorder, SAFE, Switch, Vote } from '../features/fleet/mesh/meshes.ts';
import {
  duplicates,
  LONG_LEASE,
  remote,
  startLink,
} from '../features/fleet/mesh/remote-members.ts';
import { until } from '../support/poll.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a remote member', () => {
  const servers = useCluster();

  async function startNodes() {
    const cluster = await servers.create({ partitions: 1, leaseMs: 30_000 });
    const up = async (node) => {
      const app = await cluster.open(fleet({ name: 'edge', agents: [idle], budget: { usd: 1 } }), {
        node,
      });
      const api = await startApi({ home: cluster.homeOf(node) });
      onTestFinished(() => api.close());
      return { app, url: api.origin };
    };
    return { a: await up('a'), b: await up('b') };
  }

  it('whose key is in use on another node is reported, and waits until the name is free', async () => {
    const { a, b } = await startNodes();
    const { token } = await a.app.createMemberToken({ members: ['till'], leaseMs: 15_000 });
    const options = {
      token,
      key: join(a.app.home, 'till.key'),
      members: ['till'],
      actions: [Switch],
      commit() {},
    };
    const first = await remote({ url: a.url, ...options });
    const second = await remote({ url: b.url, ...options });
    await until(async () => (await duplicates(a.app)).includes('till'));
    expect((await a.app.mesh.act(Switch, { version: 1 }, SAFE)).members).toMatchObject([
      { node: 'b', outcome: 'committed' },
    ]);
    expect(first.errors).toEqual(['replaced', 'key-in-use']);
    expect(second.errors).toEqual([]);

    await second.joined.leave();
    await until(() => first.joined.isConnected);
  }, 180_000);

  it('that moves to another node counts once, its spending follows it, and any node revokes its token', async () => {
    const { a, b } = await startNodes();
    const { id, token } = await b.app.createMemberToken({ members: ['device'], ...LONG_LEASE });
    const link = await startLink(a.url);
    const { calls, handlers } = recorder();
    let context;
    const answer = (_payload, ctx) => ((context = ctx), 'yes');
    const options = { members: ['device'], actions: [Switch], offers: [Vote], answer, ...handlers };
    const { joined, errors } = await remote({ url: [link.url, b.url], token, ...options });
    expect((await b.app.mesh.gather(Vote, {})).answers).toMatchObject([
      { member: 'device', node: 'a' },
    ]);

    // Node a still has the connection, and its lease lasts for another minute.
    link.silence();
    context.spend({ usd: 0.5 });
    link.cutClients();
    await until(() => errors.length > 0 && joined.isConnected);
    expect((await a.app.mesh.members()).filter(({ name }) => name === 'device')).toMatchObject([
      { node: 'b' },
    ]);
    expect((await a.app.mesh.act(Switch, { version: 1 }, SAFE)).counts).toMatchObject({
      invited: 1,
      committed: 1,
    });
    expect(calls).toEqual(['commit device routes-1']);
    await until(async () => (await a.app.status()).budget.total.usd === 0.5);

    await a.app.mesh.revoke([id]);
    await until(() => errors.includes('unauthenticated'));
    expect((await b.app.mesh.members()).map(({ name }) => name)).toEqual(['idle']);
  }, 180_000);
});
