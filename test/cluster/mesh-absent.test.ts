/** Absent members and current values across the nodes of a cluster. */
import { mkdirSync, realpathSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, connectFleet, fleet } from '../../src/entry/index.ts';
import { outcomes, Switch, Vote } from '../features/fleet/mesh/meshes.ts';
import { LONG_LEASE, remote } from '../features/fleet/mesh/remote-members.ts';
import { until } from '../support/poll.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { released, releasedVersion } from './install-release.ts';

const SAFE = { marginMs: 3000 };
const FLEET = `
import { agent, defineContract, fleet, Type } from 'skein/fleet';
const Switch = defineContract('${Switch.type}', Type.Object({ version: Type.Integer() }));
export default fleet({ name: 'edge', agents: [agent('gateway', { actions: [Switch] }, { commit() {} })] });`;

async function startNode(cluster, node) {
  const own = [];
  const gateway = agent('gateway', { actions: [Switch] }, { commit: ({ version }) => void own.push(version) });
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
    const { joined } = await remote({ url: api.origin, token, members, key: join(cluster.directory, members[0]), ...handlers });
    const stop = () => joined.leave().then(() => until(async () => (await app.mesh.status()).away.includes(members[0])));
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
    const refused = await b.mesh.act(Switch, { version: 1 }, { requireAll: true, keep: true, outcomes: 'exceptions' });
    expect(refused).toMatchObject({ decision: 'abort', away: ['kiosk'], kept: false, counts: { invited: 9, missed: 1 } });
    const kept = await b.mesh.cascade(Switch, { version: 2 }, { ...SAFE, keep: true });
    expect(kept).toMatchObject({ completed: true, away: ['kiosk'], kept: true });

    const kiosk = await a.boot('kiosk');
    expect(await b.mesh.act(Switch, { version: 3 }, { ...SAFE, requireAll: true, keep: true })).toMatchObject({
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

  it.skipIf(released === undefined)(
    'with SKEIN_TEST_RELEASED, is listed as absent while the root node runs that release',
    async () => {
      const cluster = await servers.create({ partitions: 1, leaseMs: 30_000 });
      const bin = realpathSync(released);
      mkdirSync(join(cluster.directory, 'old/node_modules'), { recursive: true });
      symlinkSync(bin.replace(/(?<=node_modules\/skein)\/.*/, ''), join(cluster.directory, 'old/node_modules/skein'));
      const old = await cluster.up(cluster.write('old/fleet.ts', FLEET), { node: 'a', cli: [bin] });
      // The client has chosen the old node, which is the only one so far.
      const { mesh } = await connectFleet({ store: cluster.store, nats: cluster.nats, home: cluster.directory });
      const act = (options) => mesh.act(Switch, { version: 1 }, { ...SAFE, ...options });
      if (releasedVersion === '0.4.0') await expect(act({ requireAll: true })).rejects.toMatchObject({ code: 'unsupported' });
      expect((await act({})).counts.committed).toBe(1);

      const b = await startNode(cluster, 'b');
      await (await b.boot('kiosk')).stop();
      expect(await act({})).toMatchObject({ away: ['kiosk'], counts: { invited: 2, committed: 2 } });
      expect(outcomes(await act({ requireAll: true }))).toEqual({
        'gateway@a': 'aborted',
        'gateway@b': 'aborted',
        kiosk: 'missed',
      });
      expect(await mesh.cascade(Switch, { version: 1 }, SAFE)).toMatchObject({ completed: true, away: ['kiosk'] });
      if (releasedVersion === '0.4.0') await expect(act({ keep: true })).rejects.toThrow('upgrade every node first');
      else expect((await act({ keep: true })).kept).toBe(true);

      await old.kill();
      expect((await until(() => b.mesh.act(Switch, { version: 2 }, { ...SAFE, keep: true }).catch(() => null))).kept).toBe(true);
      const kiosk = await b.boot('kiosk');
      await until(() => kiosk.versions.includes(2));
    },
    300_000,
  );
});
