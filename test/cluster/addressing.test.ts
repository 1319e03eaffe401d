import { describe } from 'vitest';
import { addressingTests, priorityTest } from '../features/fleet/addressing.ts';
import { userNamespaceTests } from '../features/fleet/user-namespaces.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a fleet on two nodes',
  { timeout: 120_000 },
  () => {
    const servers = useCluster();
    addressingTests(async (definition) => {
      const cluster = await servers.create();
      const nodes = await Promise.all([cluster.open(definition), cluster.open(definition)]);
      await cluster.balanced(2);
      return nodes;
    });
    userNamespaceTests(async (definition, scenario) => {
      const cluster = await servers.create();
      const [node] = await Promise.all([cluster.open(definition), cluster.open(definition)]);
      await cluster.balanced(2);
      await scenario(node);
    });
    priorityTest(async (definition) => (await servers.create()).open(definition));
  },
);
