import { expect, test } from 'vitest';
import {
  ABSTAIN,
  type ArrivalPlan,
  clusterSketch,
  feasibleMs,
  LATE_JOIN,
  leadSketch,
  planArrival,
  SEND,
  SUBSTITUTED,
  hedgeWinner,
} from './arrival.ts';
import { Estimator } from './estimator.ts';
import { Operation } from './operation.ts';
import { Registry } from './registry.ts';
import { Topology } from '../../../features/mesh/core/topology.ts';

const TAU = [0.95, 0.95, 0.95, 0.95, 0.95, 0.95];
const NOTHING = [0, 0, 0, 0, 0, 0];
const LATE_BINDING = ['just-in-time', 'just-in-time', 'just-in-time', 'just-in-time', 'just-in-time', 'just-in-time'] as const;

/** Two clusters of four: A in the first, C in the second. */
function mesh(): Estimator {
  const registry = new Registry(new Topology({ sectors: 2, clustersPerSector: 1, agentsPerCluster: 4 }, [4, 0, 4, 0, 0, 0]));
  for (let agent = 0; agent < registry.size; agent++) {
    registry.recordHeartbeat(agent, 0, 0);
    registry.observations[agent] = 10;
  }
  return new Estimator(registry);
}

const request = { now: 1_000, target: 11_000, windowMs: 10, units: NOTHING, tau: TAU } as const;

function planned(estimator: Estimator, change: object = {}): ArrivalPlan {
  const answer = planArrival(estimator, { ...request, ...change });
  if (!answer.ok) throw new Error(answer.reason);
  return answer.plan;
}

test('notifies all agents at once by default, and each just in time, slowest first, under the late-binding policy', () => {
  const estimator = mesh();
  expect([...planned(estimator).sendInMs]).toEqual([0, 0, 0, 0, 0, 0, 0, 0]);
  const { order, sendInMs, leadMs } = planned(estimator, { policy: LATE_BINDING, hedge: false });
  expect([...order]).toEqual([4, 5, 6, 7, 0, 1, 2, 3]);
  expect(sendInMs[4]! + leadMs[4]!).toBeCloseTo(10_000, 1);
});

test('notifies an agent early enough that its standby can still replace it before the target time', () => {
  const { sendInMs, hedgeInMs, leadMs, standby } = planned(mesh(), { policy: LATE_BINDING });
  expect([...standby]).toEqual([1, 2, 3, 0, 5, 6, 7, 4]);
  for (let slot = 0; slot < 8; slot++) {
    expect(sendInMs[slot]! + leadMs[slot]!).toBeLessThan(hedgeInMs[slot]!);
    expect(hedgeInMs[slot]! + leadMs[standby[slot]!]!).toBeLessThanOrEqual(10_000.1);
  }
});

test('the plan gives slow agents a later target time, replaces offline ones and accounts for every invited agent', () => {
  const estimator = mesh();
  estimator.registry.setState(2, 'offline');
  const plan = planned(estimator, { target: 1_200 });
  expect([...plan.fate]).toEqual([SEND, SEND, SUBSTITUTED, SEND, LATE_JOIN, LATE_JOIN, LATE_JOIN, LATE_JOIN]);
  expect([...plan.counts]).toEqual([3, 1, 4, 0]);
  expect(plan.now + plan.sendInMs[4]! + plan.leadMs[4]!).toBeGreaterThan(1_200);
  expect(plan.target).toBe(1_200);
  expect(plan.counts.reduce((sum, count) => sum + count)).toBe(plan.invited.length);
  expect(planned(estimator, { target: 1_200, hedge: false }).counts[ABSTAIN]).toBe(1);
});

test('chooses the earliest target time that the required share of agents can meet', () => {
  const estimator = mesh();
  const half = planned(estimator, { target: { share: 0.5 }, hedge: false });
  const all = planned(estimator, { target: { share: 1 }, hedge: false });
  expect([...half.counts]).toEqual([4, 0, 4, 0]);
  expect([...all.counts]).toEqual([8, 0, 0, 0]);
  expect(all.target).toBeLessThan(1_000 + all.leadMs[4]! * 1.08);
});

test("merges clusters' lead-time histograms to estimate how long a given share of agents needs to be ready", () => {
  const [left, right] = [leadSketch(), leadSketch()];
  for (let i = 1; i <= 30; i++) {
    left.add(i * 10);
    right.add(i * 100);
  }
  expect([...left.entries()].length * 4).toBeLessThanOrEqual(256);
  left.merge(right);
  expect(feasibleMs(left, 0.5)! / 280).toBeCloseTo(1, 1); // 28 of the left and 2 of the right are within 280
  expect(feasibleMs(leadSketch(), 0.5)).toBeNull();
});

test("a cluster's lead-time histogram leaves out offline agents", () => {
  const { registry } = mesh();
  registry.setState(1, 'offline');
  const sketch = clusterSketch(registry, 0);
  expect(sketch.count).toBe(3);
  expect(feasibleMs(sketch, 1)).toBe(25);
});

test('answers an infeasible target time with a feasible alternative', () => {
  const estimator = mesh();
  expect(planArrival(estimator, { ...request, target: 999 })).toEqual({ ok: false, reason: 'target-in-the-past', lateMs: 1 });
  expect(planArrival(estimator, { ...request, target: Number.NaN })).toMatchObject({ reason: 'target-in-the-past' });
  expect(planArrival(estimator, { ...request, target: 1e9 })).toMatchObject({ reason: 'target-too-far' });
  const soon = planArrival(estimator, { ...request, target: 1_001 });
  expect(soon).toMatchObject({ ok: false, reason: 'target-too-soon' });
  if (!soon.ok && soon.reason === 'target-too-soon') {
    expect(planned(estimator, { target: soon.earliest }).counts[LATE_JOIN]).toBe(0);
  }
});

test('when no agent can meet the target time, still notifies those that can commit within the allowed lateness', () => {
  const plan = planned(mesh(), { target: 1_001, windowMs: 2_000 });
  expect(plan.counts[LATE_JOIN]).toBe(plan.invited.length);
  expect(plan.order).toHaveLength(plan.invited.length);
});

test('distinguishes no invited agent, no capable agent and no healthy agent', () => {
  const estimator = mesh();
  const { registry } = estimator;
  expect(planArrival(estimator, { ...request, invited: new Uint32Array(0) })).toEqual({ ok: false, reason: 'nobody-invited' });
  expect(planArrival(estimator, { ...request, needs: [{ capability: 'vision' }] })).toMatchObject({
    ok: false,
    reason: 'nobody-capable',
    lacking: [{ term: 'vision >= 1', have: 0 }, { term: 'available' }],
  });
  for (let agent = 0; agent < registry.size; agent++) registry.setState(agent, 'offline');
  expect(planArrival(estimator, request)).toEqual({ ok: false, reason: 'nobody-healthy' });
  expect(() => planArrival(estimator, { ...request, invited: Uint32Array.of(99) })).toThrow('agent 99 of 8');
});

test("an operation's plan lists an agent once even if it is invited twice, and leaves out human members", () => {
  expect([...planned(mesh(), { invited: Uint32Array.of(3, 3, 1) }).invited]).toEqual([3, 1]);
  const people = new Registry(new Topology({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 4 }, [2, 0, 0, 0, 0, 2]));
  for (let agent = 0; agent < 4; agent++) people.recordHeartbeat(agent, 0, 0);
  expect([...planned(new Estimator(people)).invited]).toEqual([0, 1]);
});

test('notifies the standby of an agent that does not answer, and counts the commit of exactly one of the two', () => {
  const operation = new Operation('op-1', planned(mesh(), { policy: LATE_BINDING }));
  for (let slot = 1; slot < 8; slot++) expect(operation.prepared(slot, slot, 1)).toBe(true);
  expect(operation.prepared(0, 1, 1)).toBe(false); // it was not told yet
  expect(operation.hedgesDue(5_000)).toEqual([]);
  expect(operation.hedgesDue(11_000)).toEqual([0]);
  expect(operation.hedgesDue(11_000)).toEqual([]);
  expect(operation.prepared(0, 1, 1)).toBe(true);
  expect(operation.prepared(0, 0, 1)).toBe(true);
  const winner = hedgeWinner('op-1', 0, 0, 1);
  const loser = 1 - winner;
  expect(operation.hedgeLoser(0)).toBe(loser);
  expect(operation.committed(0, loser, 11_001, 1, 0)).toBe('already-committed');
  expect(operation.committed(0, winner, 11_001, 1, 0)).toBe('counted');
  expect(operation.committed(0, winner, 11_001, 1, 0)).toBe('already-committed');
  expect(operation.counts).toEqual({ extraSends: 1, conflicts: 0, committed: 1, outside: 0, stopped: 0 });
});

test('when an agent and its standby are both ready, each is chosen to commit about half of the time', () => {
  let first = 0;
  for (let slot = 0; slot < 1_000; slot++) if (hedgeWinner('op', slot, 0, 1) === 0) first += 1;
  expect(first).toBeGreaterThan(400);
  expect(first).toBeLessThan(600);
});

test("does not count a commit if its distance from the target time or the agent's clock error exceeds the tolerance", () => {
  const operation = new Operation('op-2', planned(mesh()));
  expect(operation.prepared(0, 0, 11)).toBe(false);
  expect(operation.tally()).toEqual({ invited: 8, ready: 0, conflict: 0, transit: 8 });
  expect(operation.committed(0, 0, 11_000, 11, 0)).toBe('clock-too-wide');
  expect(operation.committed(1, 1, 11_010.5, 1, 0)).toBe('outside-the-window');
  expect(operation.committed(2, 2, 10_990, 1, 0)).toBe('counted');
  expect(operation.committed(9, 9, 11_000, 1, 0)).toBe('not-invited');
});

test('an agent that refuses an operation before the target time is replaced by its standby at once', () => {
  const operation = new Operation('op-3', planned(mesh()));
  expect(operation.refused(0, 0)).toEqual([0]);
  expect(operation.refused(0, 0)).toEqual([]);
  expect(operation.tally()).toMatchObject({ conflict: 0, transit: 8 });
  expect(operation.prepared(0, 1, 1)).toBe(true);
  const alone = new Operation('op-4', planned(mesh(), { hedge: false }));
  expect(alone.refused(0, 0)).toEqual([]);
  expect(alone.tally()).toMatchObject({ conflict: 1, transit: 7 });
});

test('counts only commits for the new target time after a postponement, and none after an abort', () => {
  const operation = new Operation('op-5', planned(mesh()));
  const at = { now: 10_000, treeMs: 160, boundMs: 1, slidesMax: 1, readyAt: 12_000 };
  expect(operation.decide(at)).toMatchObject({ decision: 'SLIDE', to: 12_000 });
  expect(operation.committed(0, 0, 11_000, 1, 0)).toBe('old-epoch');
  expect(operation.committed(0, 0, 12_000, 1, 1)).toBe('counted');
  expect(operation.decide({ ...at, now: 11_000 })).toMatchObject({
    decision: 'ABORT',
    why: 'the target time was already moved 1 times',
  });
  expect(operation.committed(1, 1, 12_000, 1, 1)).toBe('old-epoch');
});

test('discards commits for the old target time when a postponement arrives late', () => {
  const operation = new Operation('op-6', planned(mesh()));
  expect(operation.committed(0, 0, 11_000, 1, 0)).toBe('counted');
  expect(operation.committed(1, 1, 11_500, 1, 0)).toBe('outside-the-window');
  operation.slide(12_000, 1);
  expect(operation.counts).toMatchObject({ committed: 0, outside: 2 });
  expect(operation.isMissing(0)).toBe(true);
  expect(operation.committed(0, 0, 11_000, 1, 0)).toBe('old-epoch');
  expect(operation.counts).toMatchObject({ committed: 0, outside: 2 });
  expect(operation.committed(1, 1, 12_000, 1, 1)).toBe('counted');
  expect(operation.counts).toMatchObject({ committed: 1 });
});
