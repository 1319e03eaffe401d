import { describe, expect, it } from 'vitest';
import { fleet } from '../../src/entry/index.ts';
import { idle, joined, PATIENT, recorder, Switch, Vote } from '../features/fleet/mesh/meshes.ts';
import { filesWith, tablesWith } from '../features/fleet/erasure.ts';
import { accountingTests } from '../features/fleet/mesh/accounting.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS', { timeout: 180_000 }, () => {
  const servers = useCluster();
  accountingTests(async () => {
    const cluster = await servers.create({ partitions: 2, leaseMs: 60_000 });
    const holders = async (mark) => [
      ...filesWith(cluster.homeOf('a'), mark),
      ...(await tablesWith((await cluster.link({ fleet: 'shop' })).database, mark)),
    ];
    return { ...clusterPlace(cluster), holders };
  });

  it('spending by members on another node counts against the budget, which stops an action when exceeded', async () => {
    const cluster = await servers.create({ partitions: 1, leaseMs: 60_000 });
    const open = (node) =>
      cluster.open(fleet({ name: 'shop', agents: [idle], budget: { usd: 2 } }), { node });
    const [app] = [await open('a'), await open('b')];
    await app.mesh.members();
    const { calls, handlers } = recorder((_, { spend }) => (spend({ usd: 2 }), 'routes'));
    const answer = (_, { spend }) => (spend({ usd: 1 }), 'yes');
    await joined(
      { home: cluster.homeOf('b'), name: 'shop' },
      { members: ['far'], actions: [Switch], offers: [Vote], answer, ...handlers },
    );
    await expect.poll(() => app.mesh.members(), PATIENT).toHaveLength(2);
    await app.mesh.gather(Vote, {}, { priority: 1 });
    expect((await app.status()).budget.used.usd).toBe(1);
    expect(await app.mesh.act(Switch, { version: 1 })).toMatchObject({
      reason: 'the budget of the fleet is exhausted',
    });
    await expect.poll(() => calls, PATIENT).toEqual(['abort far routes']);
  });
});
