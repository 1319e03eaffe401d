import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../src/entry/fleet.ts';
import { memberProofTest } from '../features/fleet/mesh/member-proofs.ts';
import { cli } from '../features/fleet/erasure.ts';
import { clusterPlace, runCli } from '../features/fleet/places.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Order = defineContract('order', Type.Object({ source: Type.String() }));
const Quote = defineContract('quote', Type.Object({ item: Type.String() }), {
  orderingKey: 'item',
});
const ITEMS = ['a', 'b', 'c', 'd', 'e', 'f'];
const buyer = agent('buyer', { offers: [Order] }, (_, ctx) =>
  ctx.callAll(
    Quote,
    ITEMS.map((item) => ({ item })),
  ),
);
const seller = agent('seller', { offers: [Quote] }, ({ item }) => `price of ${item}`);

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a proof', { timeout: 180_000 }, () => {
  const servers = useCluster();

  memberProofTest(
    async () => clusterPlace(await servers.create({ partitions: 1, leaseMs: 10_000 })),
    ['a', 'b'],
  );

  it('attributes cross-node calls and replies to their senders, and rejects forged attributions', async () => {
    const cluster = await servers.create({ partitions: 2 });
    const place = clusterPlace(cluster);
    const market = fleet({ name: 'market', agents: [buyer, seller] });
    const [app] = [await place.open(market), await place.open(market, { node: 'b' })];
    await cluster.balanced(2);
    await app.call(Order, { source: './flow/seller' }, { id: 'order' });
    const proof = JSON.parse((await cli(place, 'proof', 'order')).out);
    const [file, keys] = [join(newHome(), 'proof'), join(newHome(), 'keys')];
    writeFileSync(keys, proof.keys.join('\n'));
    const check = async (sender, text = JSON.stringify(proof)) => {
      writeFileSync(file, text);
      const { code, out } = await runCli([
        'proof',
        '--check',
        file,
        '--keys',
        keys,
        '--sender',
        sender,
      ]);
      return { code, ...JSON.parse(out) };
    };

    const { code, sent } = await check('buyer');
    expect(code).toBe(0);
    expect(sent.map(({ data }) => data.item).toSorted()).toEqual(ITEMS);
    const crossed = sent.filter(({ toPartitions }) => toPartitions.length > 0);
    const replies = (await check('seller')).sent;
    expect(replies).toHaveLength(crossed.length);
    const [{ id, data, signedBy }] = crossed;
    expect(replies[0].signedBy).not.toBe(signedBy);
    expect(replies.find((reply) => reply.id === id)).toMatchObject({
      data: `price of ${data.item}`,
      kind: 'reply',
    });

    const commits = proof.commits.filter(({ entry }) => signedBy.startsWith(`${entry.origin}+`));
    expect(JSON.stringify(commits)).toContain(`price of ${data.item}`);
    expect(await check('seller', JSON.stringify({ ...proof, commits }))).toMatchObject({
      code: 1,
      sound: true,
      sent: [],
    });
    expect(
      await check('other', JSON.stringify(proof).replaceAll('flow/buyer', 'flow/other')),
    ).toMatchObject({
      code: 1,
      sound: false,
    });
    expect((await runCli(['proof', '--check', file, '--sender', 'buyer'])).code).toBe(2);
  });
});
