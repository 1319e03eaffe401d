import { describe } from 'vitest';
import { meteredTests } from '../features/fleet/llm/metered.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, on two nodes', () => {
  const servers = useCluster();

  meteredTests(async () => {
    const cluster = await servers.create({ leaseMs: 8000 });
    const open = async (definition) => {
      const nodes = await Promise.all([cluster.open(definition), cluster.open(definition)]);
      await cluster.balanced(2);
      return nodes;
    };
    return {
      open,
      options: { ...cluster.settings, node: 'killed', home: cluster.homeOf('killed') },
    };
  });
});
