import { describe } from 'vitest';
import { heldBudgetTests } from '../features/fleet/held-budgets.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, on two nodes', { timeout: 120_000 }, () => {
  const servers = useCluster();

  heldBudgetTests(async (definition) => {
    const cluster = await servers.create({ leaseMs: 60_000 });
    const [app] = await Promise.all([cluster.open(definition), cluster.open(definition)]);
    await cluster.balanced(2);
    return app;
  });
});
