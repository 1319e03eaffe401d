import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { hasNats, NatsServer } from '../runtime/nats/server.ts';
import { scratchProject } from './examples.ts';
import { SHOP_HOSTS } from './shop-hosts.ts';

it.skipIf(!hasNats)(
  'delivers a sale between hosts with separate state directories (needs nats-server)',
  async () => {
    const server = await NatsServer.start();
    onTestFinished(() => server.stop());
    const options = { env: { SHOP_NATS: server.url }, files: { 'shop.ts': SHOP_HOSTS } };
    const [first, second] = [scratchProject(options), scratchProject(options)];
    const office = first.start('exec node shop.ts office');
    const seed = join(first.directory, '.skein/realm.seed');
    await expect.poll(() => existsSync(seed)).toBe(true);
    expect(await second.run('mkdir .skein; cp "$1" .skein/', { args: [seed] })).toMatchObject({
      code: 0,
    });
    second.start('exec node shop.ts till');
    const [line] = await office.waitFor(/^sold .*\n/m);
    expect(line).toBe('sold 2\n');
  },
);
