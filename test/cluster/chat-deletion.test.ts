import { chatStore } from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { expectVerified, tablesWith } from '../features/fleet/erasure.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { modelServer, shop } from '../features/fleet/llm/model-server.ts';
import { SDKS } from '../features/fleet/llm/sdks.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a deleted chat',
  { timeout: 120_000 },
  () => {
    const servers = useCluster();

    it('has its blobs removed without affecting another chat with the same text', async () => {
      const cluster = await servers.create({ partitions: 1 });
      const place = clusterPlace(cluster);
      const support = SDKS[0].chatAgent((await modelServer(shop)).url, {}, {});
      const app = await place.open(fleet({ name: 'shop', agents: [support] }));
      const { database } = await cluster.link();
      const text = `${'x'.repeat(9000)} Quixobar`;
      await Promise.all(
        ['ann', 'bob'].map((user) =>
          app.forUser(user).call(support.contract, { chat: 'main', text }),
        ),
      );
      await chatStore(app, support).delete('ann', 'main');
      expect(await tablesWith(database, 'Quixobar')).toContain('large_value');
      expect(JSON.stringify(await app.exportUser('bob'))).toContain(text);
      await expectVerified(place);
      await chatStore(app, support).delete('bob', 'main');
      expect(await tablesWith(database, 'Quixobar')).toEqual([]);
    });
  },
);
