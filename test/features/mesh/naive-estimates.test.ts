/** Where the naive latency formulas go wrong, and what the estimator gives instead: one test for each, on small numbers. */
import { expect, test } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import {
  CLASS_COUNTS,
  ClockBound,
  criticalTau,
  decideBeforeT,
  Estimator,
  HUMAN,
  LATE_JOIN,
  leadSketch,
  defaultClassCounts,
  Operation,
  planArrival,
  Registry,
  BASELINE_SERVICE_MS,
  Topology,
  trinaryQuorum,
} from '../../../src/compat/mesh/core/index.ts';
import { CircuitBreaker } from '../../../src/core/structures/index.ts';
import { PlannerRounds as Fleet, TAU } from '../../../src/compat/mesh/simulation/planner.ts';
import { LatencyModel, LATENCY_MODEL } from '../../../src/compat/mesh/simulation/latency-model.ts';

/** The naive formulas. */
const seed = {
  service: (agentClass: number, weight: number, depth: number) =>
    BASELINE_SERVICE_MS[agentClass]! * (1 + 0.5 * weight) * (1 + 0.1 * depth),
  confidence: (deviationMs: number, reliability: number) => Math.min(1, Math.max(0, reliability * 0.5 - deviationMs * 0.3 + 0.2)),
  meanRate: (ready: number, sent: number) => ready / sent,
};

function mesh(counts: readonly number[], perCluster: number): Estimator {
  const registry = new Registry(new Topology({ sectors: 2, clustersPerSector: 5, agentsPerCluster: perCluster }, counts));
  for (let agent = 0; agent < registry.size; agent++) registry.recordHeartbeat(agent, 0, 0);
  return new Estimator(registry);
}
const seen = { agent: 0, depthBucket: 0, units: 0, waitMs: 0, reverseMs: 10 };
const forEachClass = (value: number): number[] => [value, value, value, value, value, value];

test('estimates forward and reverse delays separately', () => {
  const measuredOneWay = 90;
  expect(measuredOneWay / 2).toBe(45);
  const estimator = mesh([10, 0, 0, 0, 0, 0], 1);
  for (let i = 0; i < 60; i++) estimator.observe({ ...seen, forwardMs: 90, reverseMs: 12, serviceMs: 10, totalMs: 100 });
  expect(estimator.registry.forwardMs[0]).toBeCloseTo(90, 0);
  expect(estimator.registry.reverseMs[0]).toBeCloseTo(12, 0);
});

test('includes the error of an asymmetric round trip in the clock bound', () => {
  const clock = new ClockBound();
  clock.addExchange({ sent: 0, received: 10, answered: 10, returned: 100 });
  const { offsetMs, boundMs } = clock.at(100)!;
  expect(Math.abs(offsetMs - 0)).toBe(40);
  expect(boundMs).toBeGreaterThanOrEqual(40);
});

test("rates an agent's jitter relative to its latency, so that 30 ms of jitter in 300 ms counts as stable", () => {
  expect(seed.confidence(2.34, 1)).toBeCloseTo(0, 2);
  expect(seed.confidence(0, 1)).toBe(0.7); // of a perfect agent
  const estimator = mesh([0, 0, 10, 0, 0, 0], 1);
  // A tenth of its delay, 30 ms, is nothing unusual.
  for (let i = 0; i < 60; i++) {
    const serviceMs = 200 + (i % 2 === 0 ? 30 : -30);
    estimator.observe({ ...seen, forwardMs: 100, serviceMs, totalMs: 100 + serviceMs });
  }
  expect(estimator.registry.read(0, 0).instability).toBeLessThan(0.3);
});

test('a lead time at 90 % confidence suffices 90 % of the time', () => {
  const random = seededRandom('confidence');
  const estimator = mesh([0, 10, 0, 0, 0, 0], 1);
  const serviceMs = (): number => 40 + 30 * random.unit() + (random.chance(0.1) ? 200 : 0);
  let ready = 0;
  for (let i = 0; i < 30_000; i++) {
    const [took, lead] = [serviceMs(), estimator.leadMs(i % 10, 0, 0, 0.9)];
    if (i >= 20_000 && 20 + took <= lead) ready += 1;
    estimator.observe({ ...seen, agent: i % 10, forwardMs: 20, serviceMs: took, totalMs: 20 + took });
  }
  expect(seed.confidence(0, 1)).toBe(0.7); // of who is never late, and of who is late each time by the same
  expect(Math.abs(ready / 10_000 - 0.9)).toBeLessThan(0.02);
});

test('learns queue wait time and adds it to the latency estimate', () => {
  expect(seed.service(1, 0, 10) / seed.service(1, 0, 0)).toBe(2);
  const estimator = mesh([0, 10, 0, 0, 0, 0], 1);
  estimator.registry.recordHeartbeat(0, 0, 10);
  const depthBucket = estimator.depthBucket(0, 0);
  for (let i = 0; i < 400; i++) {
    estimator.observe({ ...seen, depthBucket, forwardMs: 20, waitMs: 500, serviceMs: 50, totalMs: 570 });
  }
  expect(estimator.centralMs(0, depthBucket, 0) / estimator.centralMs(0, 0, 0)).toBeGreaterThan(4);
  expect(Math.abs(estimator.centralMs(0, depthBucket, 0) - 570)).toBeLessThan(60);
});

test('learns how payload size affects response time separately for each latency class of agents', () => {
  expect(seed.service(0, 4, 0) / seed.service(0, 0, 0)).toBe(seed.service(3, 4, 0) / seed.service(3, 0, 0));
  const fleet = new Fleet({ sectors: 4, clustersPerSector: 10, agentsPerCluster: 30 }, 'curves');
  fleet.rounds(25, { hedge: false });
  expect(fleet.estimator.payloadFactor(0, 4)).toBeLessThan(fleet.estimator.payloadFactor(2, 4));
});

test('does not invite human agents to an operation with a millisecond window', () => {
  expect(seed.service(HUMAN, 0, 0)).toBeGreaterThan(500); // always SKIP in a window of 500 ms
  expect(CLASS_COUNTS[HUMAN]! / 30_000).toBeCloseTo(0.067, 3);
  const answer = planArrival(mesh([5, 0, 0, 0, 0, 5], 1), {
    now: 0,
    target: 5_000,
    windowMs: 10,
    units: forEachClass(0),
    tau: forEachClass(0.9),
  });
  expect(answer.ok && answer.plan.invited.length).toBe(5);
});

test("agents that are too slow for the target time are still invited, and count in the quorum's denominator", () => {
  expect(seed.meanRate(75, 100 - 22)).toBeGreaterThan(0.95); // 22 were never asked
  expect(trinaryQuorum({ invited: 100, ready: 75, conflict: 0, transit: 3 }).decision).toBe('RETRY');
  const answer = planArrival(mesh([5, 0, 5, 0, 0, 0], 1), {
    now: 0,
    target: 200,
    windowMs: 10,
    units: forEachClass(0),
    tau: forEachClass(0.9),
  });
  expect(answer.ok && [answer.plan.invited.length, answer.plan.counts[LATE_JOIN]]).toEqual([10, 5]);
});

test('chooses the target time from lead times, independently of the commit window', () => {
  const request = { now: 0, windowMs: 10, units: forEachClass(2), tau: forEachClass(0.95), hedge: false };
  const answer = planArrival(mesh(defaultClassCounts(300), 30), { ...request, target: { share: 0.95 } });
  expect(answer.ok && answer.plan.target).toBeGreaterThan(500);
  expect(answer.ok && answer.plan.windowMs).toBe(10);
});

test('forwarding an operation down the tree at once takes less than half the time of waiting for replies at each level', () => {
  const random = seededRandom('tree');
  const level = (): number[] =>
    Array.from({ length: 200 }, () => 30 + 15 * random.unit() + (random.chance(0.03) ? 100 : 0)).toSorted((x, y) => x - y);
  const levels = [level(), level(), level()];
  const median = (values: readonly number[]): number => values[100]!;
  const wave = levels.reduce((sum, each) => sum + each[195]! + median(each), 0); // 98 % have answered
  const pipelined = levels.reduce((sum, each) => sum + median(each), 0);
  expect(wave).toBeGreaterThan(2 * pipelined);
  const tally = { invited: 100, ready: 97, conflict: 0, transit: 3 };
  const at = { now: 0, target: 400, treeMs: 150, boundMs: 10, slides: 0, slidesMax: 2, readyAt: 500 };
  expect(decideBeforeT(tally, at).decision).toBe('GO');
});

test('accepts an early prepare, but does not count a commit outside the window', () => {
  const answer = planArrival(mesh([5, 0, 0, 0, 0, 0], 1), {
    now: 0,
    target: 5_000,
    windowMs: 10,
    units: forEachClass(0),
    tau: forEachClass(0.9),
  });
  if (!answer.ok) throw new Error(answer.reason);
  const operation = new Operation('gate', answer.plan);
  expect(operation.prepared(0, 0, 1)).toBe(true); // at any time before T
  expect(operation.committed(0, 0, 5_000.3, 1, 0)).toBe('counted');
  expect(operation.committed(1, 1, 5_012, 1, 0)).toBe('outside-the-window');
});

test('an agent is ready only if its clock error bound fits the allowed window around the target time', () => {
  const answer = planArrival(mesh([5, 0, 0, 0, 0, 0], 1), {
    now: 0,
    target: 5_000,
    windowMs: 10,
    units: forEachClass(0),
    tau: forEachClass(0.9),
  });
  if (!answer.ok) throw new Error(answer.reason);
  expect(new Operation('bound', answer.plan).prepared(0, 0, 40)).toBe(false);
});

test('the circuit breaker stays closed at a steady 1 % failure rate', () => {
  let [failures, tripped] = [0, 0];
  const breaker = new CircuitBreaker({
    windowMs: 600_000,
    buckets: 10,
    failuresMax: null,
    failurePermilleMax: 200,
    volumeMin: 30,
    consecutiveMax: null,
    openMs: 30_000,
    openMsMax: 60_000,
    probes: 3,
    probeMs: 5_000,
  });
  for (let operation = 1; operation <= 60; operation++) {
    for (let agent = 0; agent < 30; agent++) {
      const admission = breaker.admit(operation * 10_000);
      const failed = (operation * 30 + agent) % 100 === 0;
      if (failed && ++failures === 6) tripped = operation;
      if (admission.ok) breaker.report(admission.permit, !failed, operation * 10_000);
    }
  }
  expect(tripped).toBeGreaterThan(15);
  expect(tripped).toBeLessThan(25);
  expect(breaker.state(600_000)).toBe('closed');
});

test("merging the clusters' lead time histograms gives the true 95th percentile, unlike averaging their percentiles", () => {
  const clusters = [
    Array.from({ length: 20 }, () => 10),
    Array.from({ length: 20 }, () => 10),
    Array.from({ length: 20 }, (_, i) => (i < 10 ? 10 : 900)),
  ];
  const p95 = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[Math.ceil(values.length * 0.95) - 1]!;
  expect(p95(clusters.flat())).toBe(900);
  expect(clusters.map(p95).reduce((sum, each) => sum + each, 0) / 3).toBeLessThan(310);
  const all = leadSketch();
  for (const cluster of clusters) {
    const sketch = leadSketch();
    for (const lead of cluster) sketch.add(lead);
    all.merge(sketch);
  }
  expect(all.quantile(950_000)! / 900).toBeCloseTo(1, 1);
});

test('a second independent parent in the dispatch tree makes an agent far less likely to be unreachable', () => {
  const truth = new LatencyModel(new Topology({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 }), 'parents');
  const lost = LATENCY_MODEL.coordinatorDown + LATENCY_MODEL.leadDown;
  let [one, two] = [0, 0];
  for (let i = 0; i < 200_000; i++) {
    const first = truth.chance(lost);
    if (first) one += 1;
    if (first && truth.chance(lost)) two += 1;
  }
  expect(one / 200_000).toBeGreaterThan(0.009);
  expect(two / 200_000).toBeLessThan(0.0005);
});

test('lead times chosen from the relative costs of being late and early achieve the intended on-time rate', () => {
  const fleet = new Fleet({ sectors: 10, clustersPerSector: 10, agentsPerCluster: 30 }, 'small');
  fleet.rounds(30);
  const { invited, hits, extra, seedHits, ungatedHits, prepared, live } = fleet.rounds(10);
  expect(criticalTau(32, 1)).toBe(TAU);
  expect(Math.abs(prepared / live - TAU)).toBeLessThan(0.015);
  expect(hits / invited).toBeGreaterThan(0.997);
  expect(extra / invited).toBeLessThan(0.05);
  expect(seedHits / invited).toBeLessThan(0.4);
  expect(ungatedHits / invited).toBeLessThan(0.6);
});

test('losing 6 of 100 sectors fails a 95 % quorum', () => {
  const deviation = Math.sqrt(30_000 * 0.95 * 0.05) / 30_000;
  expect(deviation).toBeLessThan(0.0014);
  // Six of a hundred sectors gone: not enough, however good the rest is.
  expect(trinaryQuorum({ invited: 30_000, ready: 28_200, conflict: 0, transit: 1_800 }).decision).toBe('RETRY');
});
