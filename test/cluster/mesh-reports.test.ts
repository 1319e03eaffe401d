import { describe, expect, it } from 'vitest';
import { agent, fleet } from '../../src/entry/index.ts';
import { cli } from '../features/fleet/erasure.ts';
import { recorder, SAFE, Switch } from '../features/fleet/mesh/meshes.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { expectTrustLevels, TRUSTING } from '../features/fleet/project/shard-trust.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS', { timeout: 180_000 }, () => {
  const servers = useCluster();

  it("the mesh's KPIs add up all nodes, also one that has stopped", async () => {
    const definition = fleet({
      name: 'edge',
      agents: [agent('gateway', { actions: [Switch] }, recorder().handlers)],
    });
    const cluster = await servers.create({ leaseMs: 60_000, partitions: 1 });
    const a = await cluster.open(definition, { node: 'a' });
    const b = await cluster.open(definition, { node: 'b' });
    const act = (app, idempotencyKey) =>
      app.mesh.act(Switch, { version: 1 }, { ...SAFE, idempotencyKey });
    await Promise.all([act(a, 'a'), act(b, 'b'), act(a, 'both'), act(b, 'both')]);
    await b.close();
    const daily = async () => (await cli(clusterPlace(cluster), 'mesh', 'daily')).data;
    await expect
      .poll(async () => (await daily()).rows[4].value, { timeout: 60_000, interval: 4_000 })
      .toMatch(/% of /);
    expect(await daily()).toMatchObject({
      operations: 3,
      rows: { 0: { met: true } },
      checks: { 0: { ok: true } },
    });
  });

  it("the policy reads a shard's trust level", async () => {
    const cluster = await servers.create({ leaseMs: 60_000, partitions: 2 });
    await expectTrustLevels(await cluster.open(fleet(TRUSTING), { node: 'a' }));
  });
});
