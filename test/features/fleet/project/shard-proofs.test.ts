import { expect, it } from 'vitest';
import { cli, expectVerified } from '../erasure.ts';
import { checkSender } from '../mesh/member-proofs.ts';
import { useShards } from '../../shards/fixture.ts';

const shards = useShards();

it('a proof attributes requests and results to the shard that sent them, and to no other', async ({ annotate }) => {
  await annotate('opens two shards');
  const [seller, buyer] = [await shards.shard('seller', { work: { quote: () => 'nine euros' } }), await shards.shard('buyer')];
  expect(await buyer.need('quote', 'green tea')).toMatchObject({ ok: true });
  await Promise.all([seller.close(), buyer.close()]);
  const place = { flags: ['--home', shards.home] };
  const [asked, answered] = [
    await cli(place, 'proof', 'host/fleet/buyer', '--since', '1h'),
    await cli(place, 'proof', 'host/fleet/seller'),
  ];
  expect(asked.code).toBe(0);
  expect(answered.code).toBe(0);
  expect(asked.out.includes('nine euros')).toBe(false);
  expect((await checkSender(asked, 'buyer')).sent[0]).toMatchObject({
    to: seller.address,
    data: { work: { input: '"green tea"' } },
  });
  expect((await checkSender(answered, 'seller')).sent.at(-1)).toMatchObject({ data: { result: '"nine euros"' } });
  expect(await checkSender(asked, 'seller')).toMatchObject({ code: 1, sound: true });
  for (const changed of [
    { ...asked, shard: 'seller' },
    { ...answered, keys: asked.keys },
    JSON.parse(answered.out.replace('nine euros', 'one euro')),
  ]) {
    expect(await checkSender(changed, 'seller')).toMatchObject({ code: 1, sound: false });
  }
  expect((await cli(place, 'proof', 'host/fleet/buyer', '--until', '1h')).code).toBe(4);
  await expectVerified(place);
}, 120_000);
