import { expect, test } from 'vitest';
import { impedanceScore, Registry, SETTLED_AFTER } from './registry.ts';
import { Topology } from '../../../features/mesh/core/topology.ts';
import { applyHostHeartbeat } from './host-heartbeat.ts';

const small = (): Registry =>
  new Registry(new Topology({ sectors: 2, clustersPerSector: 1, agentsPerCluster: 4 }, [8, 0, 0, 0, 0, 0]));
const settled = (registry: Registry): Registry => {
  for (let agent = 0; agent < registry.size; agent++) {
    registry.recordHeartbeat(agent, 1_000, 0);
    registry.observations[agent] = SETTLED_AFTER;
  }
  return registry;
};

test("maps an agent's lead time to an impedance score from 0 to 1,000: 500 at 500 ms and 800 at 2 s", () => {
  expect([0, 100, 500, 2_000, 4_500, Infinity].map(impedanceScore)).toEqual([0, 167, 500, 800, 900, 1_000]);
  expect(() => impedanceScore(-1)).toThrow('a lead of -1 ms');
});

test('an agent is offline before its first heartbeat, degraded above 2 s of lead time, and stays quarantined despite heartbeats', () => {
  const registry = small();
  expect(registry.healthState(0)).toBe('offline');
  registry.recordHeartbeat(0, 1_000, 3);
  expect(registry.read(0, 1_500)).toMatchObject({
    state: 'active',
    queueDepth: 3,
    queueAgeMs: 500,
    agentClass: 'A',
    reliability: null,
  });
  registry.setImpedance(0, 2_100);
  expect(registry.healthState(0)).toBe('degraded');
  registry.setImpedance(0, 400);
  expect(registry.healthState(0)).toBe('active');
  registry.setState(0, 'quarantined');
  registry.recordHeartbeat(0, 2_000, 0);
  expect(registry.healthState(0)).toBe('quarantined');
  expect(registry.counts()).toMatchObject({ active: 0, quarantined: 1, offline: 7 });
});

test('a delayed heartbeat does not move the last-seen time back', () => {
  const registry = settled(small());
  registry.recordHeartbeat(1, 20_000, 1);
  registry.recordHeartbeat(1, 15_000, 9);
  expect(registry.queueDepth[1]).toBe(1);
  expect(registry.heardAt[1]).toBe(20_000);
});

test('reliability is the share of successes of the last hour', () => {
  const registry = small();
  const minute = 60_000;
  for (let i = 0; i < 4; i++) registry.record(0, minute, i !== 0);
  expect(registry.reliability(0, minute)).toBe(0.75);
  registry.record(0, 45 * minute, false);
  expect(registry.reliability(0, 45 * minute)).toBe(0.6);
  expect(registry.reliability(0, 65 * minute)).toBe(0);
  expect(registry.reliability(0, 300 * minute)).toBeNull();
});

test('routes a capability to the agent with the lowest impedance, avoiding slow and new agents', () => {
  const registry = settled(small());
  for (let agent = 0; agent < 8; agent++) {
    registry.describe(agent, [{ capability: 'transform' }]);
    registry.setImpedance(agent, 400 - agent * 10);
  }
  registry.setImpedance(7, 2_100);
  registry.observations[6] = 0;
  expect(registry.route([{ capability: 'transform' }], 2)).toEqual({ ok: true, agents: [5, 4] });
  const isWanted = (agent: number): boolean => registry.topology.clusterOf[agent] === 0;
  expect(registry.route([{ capability: 'transform' }], 2, { isWanted })).toEqual({ ok: true, agents: [3, 2] });
  registry.setImpedance(5, 600);
  expect(registry.route([{ capability: 'transform' }], 1)).toEqual({ ok: true, agents: [4] });
  // All of them are slow: the best of those.
  for (let agent = 0; agent < 8; agent++) registry.setImpedance(agent, 3_000 - 100 * agent);
  expect(registry.route([{ capability: 'transform' }], 1, { scoreMax: 1_000 })).toEqual({ ok: true, agents: [7] });
});

test('routing fails with no-capable-agent, and names the capability, if no agent has it', () => {
  expect(settled(small()).route([{ capability: 'llm-inference' }], 1)).toMatchObject({
    ok: false,
    reason: 'no-capable-agent',
    lacking: [{ term: 'llm-inference >= 1', have: 0 }, { term: 'available' }],
  });
});

test('adding agents preserves the state of existing ones', () => {
  const registry = settled(small());
  registry.describe(3, [{ capability: 'vision' }]);
  registry.topology.add(5, 1);
  registry.grow();
  expect(registry.size).toBe(13);
  expect(registry.healthState(3)).toBe('active');
  expect(registry.healthState(12)).toBe('offline');
  expect(registry.counts()).toMatchObject({ active: 8, offline: 5 });
  expect(registry.route([{ capability: 'vision' }], 1)).toEqual({ ok: true, agents: [3] });
});

test("a host's heartbeat updates only its own agents, once, in the receiver's time", () => {
  const registry = small();
  const last = { sequence: 0 };
  const alive = Uint8Array.of(0b0101);
  const beat = { at: 6_000, sequence: 1, alive, rows: [{ index: 2, queueDepth: 4, queueAgeMs: 300 }], wakeLateMs: 1 };
  expect(applyHostHeartbeat(registry, [4, 5, 6], beat, 1_000, last)).toEqual({ ok: true, alive: 2, gone: 0 });
  expect([4, 5, 6].map((agent) => registry.healthState(agent))).toEqual(['active', 'offline', 'active']);
  expect(registry.read(6, 5_000)).toMatchObject({ queueDepth: 4, queueAgeMs: 300, heardAt: 5_000 });
  expect(registry.wakeLateMs[4]).toBe(1);
  expect(registry.wakeLateMs[5]).toBe(0);
  expect(applyHostHeartbeat(registry, [4, 5, 6], beat, 0, last)).toEqual({ ok: false, reason: 'old' });
  expect(applyHostHeartbeat(registry, [4], { ...beat, sequence: 2 }, 0, last)).toEqual({ ok: false, reason: 'row-outside' });
  expect(applyHostHeartbeat(registry, [4, 5, 6], { ...beat, sequence: 2, alive: new Uint8Array(2) }, 0, last)).toEqual({
    ok: false,
    reason: 'wrong-length',
  });
  expect(
    applyHostHeartbeat(registry, [4, 5, 6], { ...beat, sequence: 3, alive: Uint8Array.of(1), rows: [] }, 0, last),
  ).toMatchObject({ gone: 1 });
});
