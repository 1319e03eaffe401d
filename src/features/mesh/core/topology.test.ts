import { expect, test } from 'vitest';
import { CLASS_COUNTS } from './classes.ts';
import { SHAPE, Topology } from './topology.ts';

const alwaysUp = (): boolean => true;

test('the default mesh has 100 sectors of 10 clusters of 30 agents, with the expected class sizes', () => {
  const mesh = new Topology();
  expect(mesh.agents).toBe(30_000);
  expect(mesh.clusters).toBe(1_000);
  const counts = [0, 0, 0, 0, 0, 0];
  for (const agentClass of mesh.classOf) counts[agentClass]! += 1;
  expect(counts).toEqual(CLASS_COUNTS);
  expect(mesh.members(0)).toHaveLength(SHAPE.agentsPerCluster);
});

test("a cluster's two parents are in different sectors, so that a lost sector's load spreads widely", () => {
  const mesh = new Topology();
  const helpers = new Set<number>();
  for (let cluster = 0; cluster < mesh.clusters; cluster++) {
    expect(mesh.secondSectorOf[cluster]).not.toBe(mesh.sectorOf[cluster]);
    if (mesh.sectorOf[cluster] === 7) helpers.add(mesh.secondSectorOf[cluster]!);
  }
  expect(helpers.size).toBe(10);
  expect(new Topology({ sectors: 1, clustersPerSector: 2, agentsPerCluster: 3 }).secondSectorOf[0]).toBe(-1);
});

test('adding 1,000 agents fills free slots or creates 34 clusters in the smallest sectors', () => {
  const mesh = new Topology();
  const grown = mesh.add(1_000, 1, 'new');
  expect(grown).toMatchObject({ firstAgent: 30_000, agents: 1_000 });
  expect(grown.newClusters).toHaveLength(34);
  expect(new Set(grown.newClusters.map((cluster) => mesh.sectorOf[cluster])).size).toBe(34);
  const last = grown.newClusters.at(-1)!;
  expect(mesh.members(last)).toHaveLength(10);
  const again = mesh.add(25, 0);
  expect(mesh.members(last)).toHaveLength(30);
  expect(again.newClusters).toHaveLength(1);
  expect(mesh.lead[again.newClusters[0]!]).toBe(mesh.members(again.newClusters[0]!)[0]);
});

test("a backup agent takes over when a cluster's lead or a sector's coordinator is down", () => {
  const mesh = new Topology({ sectors: 2, clustersPerSector: 2, agentsPerCluster: 4 });
  const [lead, backup] = [mesh.lead[0]!, mesh.backupLead[0]!];
  expect(mesh.promote(0, (agent) => agent !== lead)).toBe(true);
  expect(mesh.lead[0]).toBe(backup);
  expect(mesh.backupLead[0]).not.toBe(lead);
  expect(mesh.promote(0, () => false)).toBe(false);

  const [coordinator, second] = [mesh.coordinator[0]!, mesh.backupCoordinator[0]!];
  expect(mesh.clusterOf[coordinator]).not.toBe(mesh.clusterOf[second]);
  expect(mesh.takeOver(0, (agent) => agent !== coordinator)).toBe(true);
  expect(mesh.coordinator[0]).toBe(second);
  expect(mesh.takeOver(0, () => false)).toBe(false);
});

test("each agent's standby is the next live agent of the same type in its cluster, or none if all are down", () => {
  const mesh = new Topology({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 5 }, [5, 0, 0, 0, 0, 0]);
  expect(mesh.members(0).map((agent) => mesh.standbyOf(agent, alwaysUp))).toEqual([1, 2, 3, 4, 0]);
  expect(mesh.standbyOf(0, (agent) => agent !== 1)).toBe(2);
  expect(mesh.standbyOf(0, () => false)).toBe(-1);
});

test('rejects an impossible topology with the reason', () => {
  expect(() => new Topology({ sectors: 0, clustersPerSector: 1, agentsPerCluster: 1 })).toThrow(
    'mesh sectors must be at least 1, got 0',
  );
  expect(() => new Topology(SHAPE, [30_001, 0, 0, 0, 0, 0])).toThrow('30001 agents do not fit');
  expect(() => new Topology().add(2_000_000, 0)).toThrow('the maximum is 1048576');
});
