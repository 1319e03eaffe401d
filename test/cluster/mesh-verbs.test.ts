import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { agent, Ask, Broadcast, Delegate, fleet } from '../../src/entry/index.ts';
import { cli } from '../features/fleet/erasure.ts';
import { joined, PATIENT } from '../features/fleet/mesh/meshes.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, broadcast, ask and delegate',
  { timeout: 180_000 },
  () => {
    const servers = useCluster();
    const definition = fleet({
      name: 'edge',
      agents: [agent('desk', { offers: [Broadcast] }, () => true)],
    });

    it('reach the members of every node, and a task runs once whichever node is asked', async () => {
      const cluster = await servers.create({ leaseMs: 60_000, partitions: 1 });
      const [a, b] = [
        await cluster.open(definition, { node: 'a' }),
        await cluster.open(definition, { node: 'b' }),
      ];
      const tasks = [];
      for (const [node, app] of Object.entries({ a, b })) {
        await joined(app, {
          members: Array.from({ length: 40 }, (_, i) => `worker-${i}`),
          offers: [Broadcast, Ask, Delegate],
          answer({ text }, { type, signal }) {
            if (type === Delegate.type) tasks.push(text);
            return text === 'hang' ? once(signal, 'abort') : node;
          },
        });
      }
      const place = clusterPlace(cluster);
      expect(await cli(place, 'broadcast', 'hi')).toMatchObject({
        code: 0,
        received: 81,
        acknowledged: 1,
        unavailable: [],
      });
      expect(await cli(place, 'ask', 'where?', '--sample', '50')).toMatchObject({
        answered: 50,
        groups: { length: 2 },
      });
      expect(await cli(place, 'top')).toMatchObject({ health: { active: 80 } });
      expect(
        (await a.mesh.ask('where?', { members: ['sector/b'], sample: 3 })).groups,
      ).toMatchObject([{ value: 'b' }]);

      const options = { members: ['sector/b'], idempotencyKey: 'k' };
      const [first, second] = await Promise.all([
        a.mesh.delegate('pay', options),
        b.mesh.delegate('pay', options),
      ]);
      expect(first).toMatchObject({ outcome: 'done', node: 'b', value: 'b' });
      expect(second).toEqual(first);

      const cancelled = a.mesh.delegate('hang', { ...options, idempotencyKey: 'c' });
      await expect.poll(() => tasks, PATIENT).toEqual(['pay', 'hang']);
      const follower = b.mesh.delegate('hang', {
        ...options,
        idempotencyKey: 'c',
        signal: AbortSignal.timeout(200),
      });
      await expect(follower).rejects.toMatchObject({ name: 'TimeoutError' });
      expect(await cancelled).toMatchObject({
        outcome: 'unknown',
        error: expect.stringContaining('cancelled'),
      });
      tasks.pop();

      const hanging = a.mesh
        .delegate('hang', { ...options, idempotencyKey: 'h' })
        .catch(() => null);
      await expect.poll(() => tasks, PATIENT).toEqual(['pay', 'hang']);
      await a.close();
      await hanging;
      expect(await b.mesh.delegate('hang', { ...options, idempotencyKey: 'h' })).toMatchObject({
        outcome: 'unknown',
        node: 'b',
      });
      expect(tasks).toEqual(['pay', 'hang']);
      const { database } = await cluster.link();
      const unrecorded = () =>
        database.query('SELECT FROM skein.mesh_operation WHERE NOT recorded');
      await expect.poll(async () => (await unrecorded()).length, PATIENT).toBe(0);
    });
  },
);
