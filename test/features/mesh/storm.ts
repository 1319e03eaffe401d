/**
 * A small mesh in a storm that its seed draws: messages lost, doubled, overtaken and late, hosts that die, links that are cut, clocks that are off.
 * Operations go on all the time, and agents tell of conflicts; at the end the books are held against what was said.
 */
import { countOnTime, runMesh, type MeshFaultHooks } from '../../../src/compat/mesh/simulation/world.ts';
import { mesh } from '../../../src/core/contracts/index.ts';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import type { ConflictPage } from '../../../src/compat/mesh/core/index.ts';

const STORM_MS = 40_000;
const QUIET_MS = 30_000;
const WINDOW_MS = 40;
/** What clocks may be off by and still be called in time: both bounds. */
const SLACK_MS = 25;

export function storm(
  seed: string,
  plant: MeshFaultHooks = {},
): { readonly findings: readonly string[]; readonly committed: number } {
  const random = seededRandom(`storm/${seed}`);
  const share = (): number => [0, 0, 0.001, 0.01, 0.05][random.below(5)]!;
  const faults = {
    drop: share(),
    duplicate: share(),
    reorder: share(),
    crash: random.chance(0.5) ? 0 : 0.000_02,
    crashesMax: 8,
    messageDelayMax: [2, 5, 20][random.below(3)]!,
    restartDelayMax: 3_000,
  };
  const clocks = Array.from({ length: 7 }, () => ({ offset: random.below(1_000) - 500, ppm: random.below(100) - 50 }));
  const results = new Map<string, mesh.Result | null>();
  const reported = new Set<string>();
  const findings: string[] = [];
  let committed = 0;
  const { result, world } = runMesh({
    seed,
    faults,
    clocks,
    plant,
    keepsSeats: true,
    shape: { sectors: 6, clustersPerSector: 2, agentsPerCluster: 10 },
    regions: 2,
    hosts: 3,
    lasts: STORM_MS + QUIET_MS,
    script: (it) => {
      const strategies = ['pipelined', 'wave', 'gather', 'priority-first', 'direct'] as const;
      for (let at = 8_000; at < STORM_MS; at += 4_000) {
        it.after(at, () => {
          const operation = `storm-${at}`;
          results.set(operation, null);
          const strategy = strategies[random.below(strategies.length)]!;
          // A T that suits half of them has to be moved.
          const early = random.chance(0.4) ? { share: 500, minimum: 950 } : {};
          it.begin({ operation, strategy, window_ms: WINDOW_MS, ...early }, (each) => results.set(operation, each));
        });
      }
      for (let at = 10_000; at < STORM_MS; at += 7_000) {
        it.after(at, () => {
          const agent = random.below(it.topology.agents);
          const received = `report ${at}`;
          reported.add(received);
          const region = it.layout.regions[it.topology.sectorOf[it.topology.clusterOf[agent]!]! % 2]!;
          const conflict = { agent, type: 'CONTEXT_DIVERGENCE', extent: 1, expected: 'a', received, context: 0 } as const;
          it.say(mesh.ConflictEvent, { operation: 'storm', conflicts: [conflict] }, region);
        });
      }
      if (random.chance(0.5)) {
        const [a, b] = [it.layout.root, it.layout.regions[random.below(2)]!];
        it.after(20_000, () => it.cut(a, b));
        it.after(20_000 + 1_000 + random.below(15_000), () => it.mend(a, b));
      }
      // Half of the agents get slow at once: what was promised for them is too early, and T has to be moved.
      if (random.chance(0.5)) it.after(15_000, () => it.truth.change(0.5, 2, 5));
      if (random.chance(0.6)) {
        const host = [...it.hosts.values()][random.below(it.hosts.size)]!;
        it.after(15_000 + random.below(STORM_MS - 15_000), () => host.crash());
      }
      it.after(STORM_MS, () => it.simulation.calm());
    },
  });
  findings.push(...result.violations.map(({ checker, detail }) => `${checker}: ${detail}`));
  for (const [operation, said] of results) {
    if (said === null) findings.push(`answered: ${operation} has no result`);
    for (const [n, phase] of said?.phases.entries() ?? []) {
      const books = world.books.get(`${operation}#${n}`);
      const really = books === undefined ? 0 : countOnTime(books, phase.target, WINDOW_MS + SLACK_MS);
      committed += phase.committed;
      if (phase.committed > really) {
        findings.push(`honest: ${operation}#${n} counts ${phase.committed} commits in time, there were ${really}`);
      }
      if (phase.committed > phase.invited) findings.push(`honest: ${operation}#${n} counts more commits than it invited`);
    }
  }
  for (const [operation, { repeated }] of world.books) {
    if (repeated > 0 && result.crashes === 0) {
      findings.push(`once: ${repeated} agents committed twice for one slot in ${operation}`);
    }
  }
  const logged = world.layout.regions.flatMap((region) =>
    (world.room(region).query({ ask: 'conflicts', limit: 200 }) as ConflictPage).conflicts.map(({ received }) => received),
  );
  for (const each of reported) {
    if (logged.filter((received) => received === each).length !== 1) {
      findings.push(`log: "${each}" is there ${logged.filter((received) => received === each).length} times`);
    }
  }
  return { findings, committed };
}
