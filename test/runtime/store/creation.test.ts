import { globSync, mkdirSync, readdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/index.ts';
import { openMemory } from '../../../src/features/memory/open.ts';
import { listStateFiles } from '../../../src/operations/backup/io/parts.ts';
import { openHost } from '../../../src/platform/open-host.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const Echo = defineContract('echo', Type.String());
const shop = fleet({ name: 'shop', agents: [agent('desk', { offers: [Echo] }, (text) => text)] });
const OPEN = {
  host: (home) => openHost({ home, realm: 'shop', name: 'orders', rooms: [] }),
  memory: (home) => openMemory({ home, host: 'notes' }),
  fleet: (home) => shop.open({ home }),
};

async function createdStore(open) {
  const home = temporaryDirectory('creation');
  await (await open(home)).close();
  const [store] = globSync('hosts/*/store.db', { cwd: home });
  return { home, store };
}

describe.for(Object.keys(OPEN))('the store of a %s', (kind) => {
  it('opens after its creation was interrupted', async () => {
    const open = OPEN[kind];
    const { store } = await createdStore(open);
    const home = temporaryDirectory('creation');
    const directory = join(home, dirname(store));

    // The key is read in the transaction that creates the tables, so a damaged one leaves what a
    // kill at that point leaves.
    mkdirSync(directory, { recursive: true });
    writeFileSync(join(directory, 'host.key'), 'damaged');
    await expect(open(home)).rejects.toThrow('host.key');
    expect(readdirSync(directory)).toContain('store.db');
    // A backup fails on an unknown file.
    expect(listStateFiles(home).filter((file) => file.kind === null)).toEqual([]);
    rmSync(join(directory, 'host.key'));

    await (await open(home)).close();
    expect(readdirSync(directory)).not.toContain('store.db-creating');
  });
});

it.for(['host', 'fleet'])('the truncated store of a %s is refused', async (kind) => {
  const { home, store } = await createdStore(OPEN[kind]);
  truncateSync(join(home, store));
  await expect(OPEN[kind](home)).rejects.toThrow('is empty');
});
