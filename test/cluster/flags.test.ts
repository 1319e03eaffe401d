import { describe, expect, it } from 'vitest';
import { agent, defineContract, defineFlag, fleet, Type } from '../../src/entry/index.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Ask = defineContract('ask', Type.Object({ key: Type.String() }), { orderingKey: 'key' });
const Level = defineFlag('level', { default: 0 });
const shop = (node) =>
  fleet({
    name: 'shop',
    flags: [Level],
    agents: [
      agent('reader', { offers: [Ask] }, async (_, ctx) => `${node} ${await ctx.flag(Level)}`),
    ],
  });

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a feature flag',
  { timeout: 180_000 },
  () => {
    const servers = useCluster();

    it('applies on every node as soon as it is set, and persists after the nodes stop', async () => {
      const cluster = await servers.create({ leaseMs: 60_000 });
      const nodes = await Promise.all([cluster.open(shop('a')), cluster.open(shop('b'))]);
      await cluster.balanced(2);
      const answers = async (node) =>
        new Set(
          await Promise.all(Array.from({ length: 40 }, (_, i) => node.call(Ask, { key: `k${i}` }))),
        );
      for (const level of [1, 2]) {
        await nodes[level % 2].setFlag(Level, level);
        expect(await answers(nodes[0])).toEqual(new Set([`a ${level}`, `b ${level}`]));
      }
      await Promise.all(nodes.map((node) => node.close()));
      const later = await cluster.open(shop('c'));
      expect(await answers(later)).toEqual(new Set(['c 2']));
      await later.resetFlag(Level);
      expect(await answers(later)).toEqual(new Set(['c 0']));
    });
  },
);
