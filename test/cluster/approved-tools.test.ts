// A node is killed while it runs an approved tool, and the next node must not run that tool again.
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { bankServer, shopSource } from '../features/fleet/llm/bank.ts';
import { modelServer } from '../features/fleet/llm/model-server.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, an approved tool',
  { timeout: 300_000 },
  () => {
    const servers = useCluster();

    it('is not repeated after its node was killed', async () => {
      const bank = await bankServer(() => {});
      const cluster = await servers.create({ partitions: 1, leaseMs: 5000 });
      const model = await modelServer();
      const file = cluster.write(
        'fleet.ts',
        shopSource(join(import.meta.dirname, '../features/fleet/llm/sdks.ts'), 1, model, bank),
      );
      const node = await cluster.up(file);
      await cluster.skein([
        'send',
        'support',
        '{"chat":"a","text":"refund A"}',
        '--home',
        node.home,
      ]);
      await until(async () =>
        (await cluster.skein(['approve', '--all', '--yes', '--home', node.home])).stdout.includes(
          'approval/',
        ),
      );
      await until(() => bank.keys.length === 1);
      await node.kill('SIGKILL');

      await cluster.up(file);
      await until(() => model.requests.at(-1).messages.at(-1).role === 'tool');
      expect(model.requests.at(-1).messages.at(-1).content).toContain('is unknown');
      expect(bank.keys).toHaveLength(1);
    });
  },
);
