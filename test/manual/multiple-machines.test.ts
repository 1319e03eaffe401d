import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { hasNats, NatsServer } from '../runtime/nats/server.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const shop = blockOf(blocksOf('docs/reference/hosts.md#run-hosts-on-multiple-machines'), {
  file: 'shop.ts',
});

it.skipIf(!hasNats)(
  'delivers a sale between hosts with separate state directories (needs nats-server)',
  async () => {
    const server = await NatsServer.start();
    onTestFinished(() => server.stop());
    const env = { SHOP_NATS: server.url };
    const [first, second] = [scratchProject({ env }), scratchProject({ env })];
    const office = first.start(shop, { args: ['office'] });
    const seed = join(first.directory, '.skein/realm.seed');
    await expect.poll(() => existsSync(seed)).toBe(true);
    expect(await second.run('mkdir .skein; cp "$1" .skein/', { args: [seed] })).toMatchObject({
      code: 0,
    });
    second.start(shop, { args: ['till'] });
    const [line] = await office.waitFor(/^sold .*\n/m);
    expect(line).toBe('sold 2\n');
  },
);
