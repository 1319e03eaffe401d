import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { cli, erasureTests, expectVerified, filesWith, shop, tablesWith, visit } from '../features/fleet/erasure.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, erasure and proofs in a cluster', { timeout: 180_000 }, () => {
  const servers = useCluster();
  async function newPlace() {
    const cluster = await servers.create({ partitions: 2 });
    const holders = async (mark) => [
      ...['a', 'b'].flatMap((node) => (existsSync(cluster.homeOf(node)) ? filesWith(cluster.homeOf(node), mark) : [])),
      ...(await tablesWith((await cluster.link()).database, mark)),
    ];
    return { ...clusterPlace(cluster), cluster, holders };
  }
  erasureTests(newPlace);

  it('both nodes lose a user, and an edited record is found', async () => {
    const place = await newPlace();
    const nodes = [await place.open(shop()), await place.open(shop(), { node: 'b' })];
    await place.cluster.balanced(2);
    await Promise.all([visit(nodes[0], 'ann', 'Quixobar'), visit(nodes[1], 'bob', 'Zanzubar')]);
    expect(await nodes[1].forgetUser('ann')).toMatchObject({ memories: 2, unreached: [] });
    expect(await place.holders('Quixobar')).toEqual([]);
    await expectVerified(place);
    const { database } = await place.cluster.link();
    await database.query("UPDATE skein.record SET value = replace(value, 'Zanzubar', 'Zanzubaz')");
    expect(await cli(place, 'verify', '--all')).toMatchObject({ code: 1, out: expect.stringContaining('differs') });
  });

  it("pruning reaches a node's policy log", async () => {
    const place = await newPlace();
    await visit(await place.open(shop()), 'ann', 'Quixobar');
    const logs = () => filesWith(join(place.home, 'policy'), 'Quixobar');
    await expect.poll(logs).toHaveLength(1);
    await expect.poll(() => cli(place, 'prune', '--older-than', '1s').then(logs), { interval: 500 }).toEqual([]);
  });

  it('an encrypted cluster erases, proves and verifies', async () => {
    vi.stubEnv('SKEIN_ENCRYPTION_KEY', 'ab'.repeat(32));
    onTestFinished(() => vi.unstubAllEnvs());
    const place = await newPlace();
    const app = await place.open(shop(), { security: { keySource: 'env:SKEIN_ENCRYPTION_KEY' } });
    await visit(app, 'ann', 'Quixobar');
    expect(await tablesWith((await place.cluster.link()).database, 'Quixobar')).toEqual([]);
    expect((await cli(place, 'proof', 'of ann')).out).toContain('step Quixobar');
    expect(await app.forgetUser('ann')).toMatchObject({ memories: 2, unreached: [] });
    expect(await place.holders('Quixobar')).toEqual([]);
    expect(JSON.stringify(await app.exportUser('ann'))).not.toContain('Quixobar');
    await expectVerified(place);
  });
});
