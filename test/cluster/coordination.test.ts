import { describe, expect, it } from 'vitest';
import { Batch, coordination } from '../features/fleet/coordination.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a handler on two nodes',
  { timeout: 180_000 },
  () => {
    const servers = useCluster();

    it('maps, races, signals, awaits and cancels across partitions, also after a node has left', async () => {
      const { definition, charged, charges, expected, release } = coordination();
      const cluster = await servers.create({ partitions: 4, leaseMs: 20_000 });
      const [a, b] = await Promise.all([cluster.open(definition), cluster.open(definition)]);
      await cluster.balanced(2);
      const keys = ['w', 'x', 'y', 'z'];
      const sent = await Promise.all(keys.map((key) => a.send(Batch, { key })));
      await until(() => charged.length >= charges(keys).length);
      for (const [index, { id }] of sent.entries()) {
        if (index === 2) await a.close();
        await release(b, id);
        expect(await b.result(id)).toEqual(expected(keys[index]));
      }
      expect(charged.toSorted((one, other) => one.localeCompare(other))).toEqual(charges(keys));
      expect(await b.deadLetters()).toEqual([]);
    });
  },
);
