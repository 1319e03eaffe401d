import { copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { openHost } from '../../../src/entry/index.ts';
import { main } from '../../../src/surfaces/cli/main.ts';
import { processSurface } from '../../../src/surfaces/cli/process.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { hasNats, NatsServer } from './server.ts';

it.skipIf(!hasNats)(
  'a halt lists the peers in other state directories (needs nats-server)',
  async () => {
    const directory = temporaryDirectory('halt-peers');
    const server = await NatsServer.start();
    const hosts = [];
    onTestFinished(async () => {
      for (const host of hosts) await host.close();
      await server.stop();
    });
    const [east, west] = [join(directory, 'east'), join(directory, 'west')];
    for (const name of ['one', 'two']) {
      hosts.push(await openHost({ realm: 'shop', name, home: east, nats: server.url, rooms: [] }));
    }
    mkdirSync(west);
    copyFileSync(join(east, 'realm.seed'), join(west, 'realm.seed'));
    hosts.push(
      await openHost({ realm: 'shop', name: 'far', home: west, nats: server.url, rooms: [] }),
    );
    const far = hosts[2].address.replace('host:', 'host/');
    await expect.poll(() => hosts[0].bus.peers, { timeout: 20_000 }).toContain(far.slice(-12));
    const own = processSurface();
    const halt = async (target) => {
      let out = '';
      const stdout = { ...own.stdout, isTTY: false, write: (text) => (out += text) };
      return {
        code: await main(['halt', target, '--home', east], { ...own, stdout }),
        ...JSON.parse(out),
      };
    };

    expect(await halt('host/shop/one')).toMatchObject({ code: 0, everybody: true });
    expect(await halt('host/shop/far')).toMatchObject({ code: 1, answers: [] });
    for (const target of ['host/shop', 'all']) {
      expect(await halt(target)).toMatchObject({ code: 1, everybody: false, unreached: [far] });
    }
  },
);
