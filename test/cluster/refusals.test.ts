import { afterAll, beforeAll, describe } from 'vitest';
import { startApi } from '../surfaces/http/fixture.ts';
import { refusalCases } from '../surfaces/http/refusal-cases.ts';
import { shop } from '../surfaces/http/search-shop.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a refused action in a cluster',
  { timeout: 180_000 },
  () => {
    const servers = useCluster({ ownServers: true });
    const { world, definition } = shop();
    let app, api;
    beforeAll(async () => {
      const cluster = await servers.create({ partitions: 2, leaseMs: 30_000, keep: true });
      app = await cluster.open(definition, { node: 'a' });
      api = await startApi({
        home: cluster.homeOf('a'),
        cluster: { store: cluster.store, nats: cluster.nats },
      });
    }, 240_000);
    afterAll(() => api?.close());

    refusalCases(() => ({ api, app, world }));
  },
);
