/** The backup and restore of docs/guides/operations.md. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import desk, { Resolved, Ticket } from '../../examples/cluster/fleet.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { blocksOf } from '../manual/examples.ts';
import { hasCluster, until, useCluster } from './cluster.ts';

const [backup, restore] = blocksOf('docs/guides/operations.md').filter(({ heading }) => heading === 'Backups');

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, the operations guide', () => {
  const servers = useCluster();

  async function run(block, cluster, list) {
    for (const line of block.text.trim().split('\n')) {
      const [program, ...args] = line.split(' ').map((word) => word.replace('"$SKEIN_STORE"', cluster.store));
      if (program !== 'skein') await servers.postgres.program(program, ...args);
      else {
        const words = args.includes('>') ? args.slice(0, -2) : args.map((word) => (word === 'erasures.json' ? list : word));
        const { code, stdout, stderr } = await cluster.skein(words, { SKEIN_STORE: cluster.store });
        expect(code, stdout + stderr).toBe(0);
        if (args.includes('>')) writeFileSync(list, stdout);
      }
    }
  }

  it('restores the dump of a running fleet, which then finishes its open message', async () => {
    const [original, restored] = [await servers.create({ partitions: 2 }), await servers.create({ partitions: 2 })];
    const before = await original.open(desk);
    const { id } = await before.send(Ticket, { id: 'open' }, 'key');
    await until(async () => (await before.status()).agents.some(({ suspended }) => suspended === 1));
    const list = join(newHome(), 'erasures.json');
    await run(backup, original, list);
    await before.close();

    await run(restore, restored, list);
    const after = await restored.open(desk);
    await after.signal(id, 'reply', {});
    await until(async () => (await after.status()).open === 0);
    const resolved = [];
    await after.subscribe({ name: 'test', contracts: [Resolved], follow: false }, (data) => resolved.push(data.id));
    expect(resolved).toEqual(['open']);
  });
});
