import { expect, test } from 'vitest';
import { mesh } from '../../core/contracts/index.ts';
import { MeshPlacement } from './core/index.ts';
import { MeshMonitor } from './monitor.ts';

const shape = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 10 };

test('counts one conflict for an agent that cannot prepare, whether or not its standby can', () => {
  const places = new MeshPlacement({ shape, classCounts: [10, 0, 0, 0, 0, 0], root: 'r', regions: ['r'], hosts: ['h'] });
  const picture = new MeshMonitor(places);
  const order = { operation: 'ask-1#0', epoch: 0, target: 100, window_ms: 50, sent: 0, verb: 'observe', payload: null } as const;
  const prepare = (runs: number[], standsFor?: number[]): void =>
    picture.sent(mesh.PrepareIntent, { ...order, weight: 0, tokens: 0, runs, ...(standsFor && { stands_for: standsFor }) });
  const answer = (agents: number[], conflicts: number[], standsFor: number[]): void => {
    const none = agents.map(() => 0);
    const took = { forward_us: none, wait_us: none, service_us: none, bound_us: 0 };
    const data = { operation: 'ask-1#0', epoch: 0, agents, conflicts, stands_for: standsFor, ...took };
    picture.received(mesh.PreparedEvent.type, data, 50);
  };
  prepare([0, 4]);
  answer([0, 1, 2, 3], [1, 2], [0, 1, 2, 3]);
  prepare([4, 2], [1, 2]);
  answer([4, 5], [1], [1, 2]);
  expect(picture.summary('ask-1').conflict).toBe(2);
  expect(picture.operation('ask-1')!.conflicts).toBe(2);
});
