import { describe, it } from 'vitest';
import { team } from '../operations/coding/scene.ts';
import { noChromium, openConsole } from '../surfaces/console/harness.ts';
import { reviewFleetTask, reviewScene } from '../surfaces/console/runs-fleet-review.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster || noChromium)(
  'with PostgreSQL, NATS and Chromium, the console of a cluster',
  { timeout: 400_000 },
  () => {
    const servers = useCluster();

    it('answers a coding agent on one of three nodes, comments on a line and approves its new diff', async () => {
      const scene = reviewScene();
      const cluster = await servers.create({ partitions: 3, leaseMs: 30_000 });
      const nodes = [];
      // With the repository on one node, no rebalancing can move the task during the review.
      for (const node of ['a', 'b', 'c']) {
        nodes.push(
          await cluster.open(
            team(node === 'a' ? scene.top : scene.at('absent'), {}, { budget: { usd: 9 } })
              .definition,
            {
              node,
            },
          ),
        );
      }
      const api = await startApi({ cluster: { store: cluster.store, nats: cluster.nats } });
      const ui = await openConsole(api.urlAs('operator,approver'));
      try {
        await reviewFleetTask(ui, api, nodes[1], scene);
      } finally {
        await Promise.all([ui.close(), api.close()]);
      }
    });
  },
);
