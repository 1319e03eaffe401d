/** Absent members and current values across the nodes of a cluster. */
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, fleet } from '../../src/entry/index.ts';
import { Switch, Vote } from '../features/fleet/mesh/meshes.ts';
import { LONG_LEASE, remote } from '../features/fleet/mesh/remote-members.ts';
import { until } from '../support/poll.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { hasCluster, useCluster } from './cluster.ts';

const SAFE = { marginMs: 3000 };

async function startNode(cluster, node) {
  const own = [];
  const gateway = agent(
    'gateway',
    { actions: [Switch] },
    { commit: ({ version }) => void own.push(version) },
  );
  const app = await cluster.open(fleet({ name: 'edge', agents: [gateway] }), { node });
  const api = await startApi({ home: cluster.homeOf(node) });
  onTestFinished(() => api.close());
  const boot = async (...members) => {
    const { token } = await app.createMemberToken({ members, ...LONG_LEASE });
    const versions = [];
    const handlers = {
      actions: [Switch],
      commit: ({ version }) => void versions.push(version),
      offers: [Vote],
      answer: () => 'yes',
    };
    const { joined } = await remote({
      url: api.origin,
      token,
      members,
      key: join(cluster.directory, members[0]),
      ...handlers,
    });
    const stop = () =>
      joined
        .leave()
        .then(() => until(async () => (await app.mesh.status()).away.includes(members[0])));
    return { versions, stop };
  };
  return { app, mesh: app.mesh, own, boot };
}

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, an offline mesh member', () => {
  const servers = useCluster();

  it('is listed as absent by every node, and on reconnecting to any node receives the retained action that it missed', async () => {
    const cluster = await servers.create({ partitions: 1, leaseMs: 30_000 });
    const a = await startNode(cluster, 'a');
    const b = await startNode(cluster, 'b');
    const rack = await b.boot('r1', 'r2', 'r3', 'r4', 'r5', 'r6');
    await (await b.boot('kiosk')).stop();
    expect((await a.mesh.gather(Vote, {})).away).toEqual(['kiosk']);
    const refused = await b.mesh.act(
      Switch,
      { version: 1 },
      { requireAll: true, keep: true, outcomes: 'exceptions' },
    );
    expect(refused).toMatchObject({
      decision: 'abort',
      away: ['kiosk'],
      kept: false,
      counts: { invited: 9, missed: 1 },
    });
    const kept = await b.mesh.cascade(Switch, { version: 2 }, { ...SAFE, keep: true });
    expect(kept).toMatchObject({ completed: true, away: ['kiosk'], kept: true });

    const kiosk = await a.boot('kiosk');
    expect(
      await b.mesh.act(Switch, { version: 3 }, { ...SAFE, requireAll: true, keep: true }),
    ).toMatchObject({
      away: [],
      kept: true,
    });
    expect(rack.versions.join('')).toBe('222222333333');
    expect(kiosk.versions).toEqual([2, 3]);
    expect(a.own).toEqual([2, 3]);

    await a.app.close();
    const c = await startNode(cluster, 'c');
    await until(() => c.own.length > 0);
    expect(c.own).toEqual([3]);
    expect(await c.mesh.clear(Switch)).toHaveLength(1);
    expect(await b.mesh.status()).toMatchObject({ away: ['kiosk'], current: [] });
  }, 300_000);
});
