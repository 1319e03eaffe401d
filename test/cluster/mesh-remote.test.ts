/** A remote member that moves between the nodes of a cluster. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { fleet } from '../../src/entry/index.ts';
import { idle, recorder, SAFE, Switch, Vote } from '../features/fleet/mesh/meshes.ts';
import { LONG_LEASE, remote, startLink } from '../features/fleet/mesh/remote-members.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { hasCluster, until, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a remote member', () => {
  const servers = useCluster();

  it('that moves to another node counts once, its spending follows it, and any node revokes its token', async () => {
    const cluster = await servers.create({ partitions: 1, leaseMs: 30_000 });
    const up = async (node) => {
      const app = await cluster.open(fleet({ name: 'edge', agents: [idle], budget: { usd: 1 } }), { node });
      const api = await startApi({ home: cluster.homeOf(node) });
      onTestFinished(() => api.close());
      return { app, url: api.origin };
    };
    const [a, b] = [await up('a'), await up('b')];
    const { id, token } = await b.app.createMemberToken({ members: ['device'], ...LONG_LEASE });
    const link = await startLink(a.url);
    const { calls, handlers } = recorder();
    let context;
    const answer = (_payload, ctx) => ((context = ctx), 'yes');
    const options = { members: ['device'], actions: [Switch], offers: [Vote], answer, ...handlers };
    const { joined, errors } = await remote({ url: [link.url, b.url], token, ...options });
    expect((await b.app.mesh.gather(Vote, {})).answers).toMatchObject([{ member: 'device', node: 'a' }]);

    // Node a still has the connection, and its lease lasts for another minute.
    link.silence();
    context.spend({ usd: 0.5 });
    link.cutClients();
    await until(() => errors.length > 0 && joined.isConnected);
    expect((await a.app.mesh.members()).filter(({ name }) => name === 'device')).toMatchObject([{ node: 'b' }]);
    expect((await a.app.mesh.act(Switch, { version: 1 }, SAFE)).counts).toMatchObject({ invited: 1, committed: 1 });
    expect(calls).toEqual(['commit device routes-1']);
    await until(async () => (await a.app.status()).budget.total.usd === 0.5);

    await a.app.mesh.revoke([id]);
    await until(() => errors.includes('unauthenticated'));
    expect((await b.app.mesh.members()).map(({ name }) => name)).toEqual(['idle']);
  }, 180_000);
});
