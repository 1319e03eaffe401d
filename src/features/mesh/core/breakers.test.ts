import { expect, test } from 'vitest';
import { Breakers, isMeshOpen } from './breakers.ts';
import { Topology } from './topology.ts';

const SECOND = 1_000;

test("a cluster's breaker opens at 6 failures of 30, and retries after 30 s, then 60 s", () => {
  const breakers = new Breakers(new Topology());
  expect(breakers.record(4, 25, 5, 0)).toEqual([]);
  expect(breakers.record(4, 0, 1, SECOND)).toEqual([]); // 6 of 31 are less than a fifth
  expect(breakers.record(4, 0, 2, SECOND)).toEqual(['cluster/4']);
  expect(breakers.cluster(4, 30 * SECOND)).toBe('open');
  expect(breakers.admitted(4, 30 * SECOND)).toBe(0);
  expect(breakers.cluster(4, 31 * SECOND)).toBe('half-open');
  expect(breakers.admitted(4, 31 * SECOND)).toBe(3);
  expect(breakers.record(4, 0, 1, 32 * SECOND)).toEqual([]); // it was no news
  expect(breakers.cluster(4, 91 * SECOND)).toBe('open');
  expect(breakers.cluster(4, 92 * SECOND)).toBe('half-open');
  breakers.record(4, 3, 0, 93 * SECOND);
  expect(breakers.admitted(4, 93 * SECOND)).toBe(Infinity);
});

test("a cluster's circuit breaker does not count failures of more than a minute ago", () => {
  const breakers = new Breakers(new Topology());
  for (let minute = 0; minute < 20; minute++) expect(breakers.record(4, 25, 5, minute * 65 * SECOND)).toEqual([]);
});

test("a sector's breaker opens at 51 failures of 300 and blocks new work for all its clusters", () => {
  const topology = new Topology();
  const breakers = new Breakers(topology);
  const clusters = topology.clustersOf(7);
  for (const cluster of clusters.slice(1)) expect(breakers.record(cluster, 25, 5, 0)).toEqual([]);
  expect(breakers.record(clusters[0]!, 24, 6, 0)).toContain('sector/7');
  const isRoutable = breakers.routable(SECOND);
  expect(isRoutable(topology.members(clusters[9]!)[0]!)).toBe(false);
  expect(isRoutable(topology.members(topology.clustersOf(8)[0]!)[0]!)).toBe(true);
});

test("the mesh's breaker opens when over a tenth of its sectors are open, but never for just one", () => {
  expect(isMeshOpen(10, 100)).toBe(false);
  expect(isMeshOpen(11, 100)).toBe(true);
  expect(isMeshOpen(1, 3)).toBe(false);
  expect(isMeshOpen(2, 3)).toBe(true);
});
