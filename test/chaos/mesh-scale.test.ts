/**
 * What goes wrong in a mesh of 30,000 and of 1,020,000 agents on virtual time, one trouble after another: whole sectors are lost, standbys
 * have to work for two, acknowledgements get lost, T is moved while messages are late, agents lie about how long they need. Clocks drift and
 * delays have heavy tails all the time. What is reported is held against the books.
 */
import { expect, test } from 'vitest';
import { countOnTime, MeshWorld, runMesh } from '../../src/compat/mesh/simulation/world.ts';
import { mesh } from '../../src/core/contracts/index.ts';
import { type Shape, SHAPE } from '../../src/compat/mesh/core/index.ts';
import { wrapActor, alterMessages } from '../features/mesh/planted.ts';
import { SOAK } from '../seeds.ts';

const WINDOW_MS = 50;
/** What clocks may be off by and still be called in time: both bounds. */
const SLACK_MS = 25;
const WARM = 2;

interface FaultScenario {
  readonly name: string;
  readonly begins: (world: MeshWorld) => void;
  readonly ends?: (world: MeshWorld) => void;
  readonly asks?: Partial<mesh.Begin>;
  /** Of those invited, how many commit in time at least. */
  readonly least: number;
}

const SIZES: readonly (readonly [name: string, shape: Shape, hosts: number])[] = [
  ['30,000', SHAPE, 4],
  ['1,020,000', { sectors: 1_000, clustersPerSector: 34, agentsPerCluster: 30 }, 32],
];

test.for(SOAK ? SIZES : SIZES.slice(0, 1))(
  'in a mesh of %s agents, most get ready for an operation under each fault, and none is falsely counted as ready',
  { timeout: 900_000 },
  async ([, shape, hosts], { annotate }) => {
    await annotate('plays ten operations of a whole mesh; with a million agents some minutes');
    const [busyUntil, slow]: [Map<number, number>, { is: boolean; lies: boolean }] = [new Map(), { is: false, lies: false }];
    const troubles: readonly FaultScenario[] = [
      ...Array.from({ length: WARM }, () => ({ name: 'calm', begins: () => {}, least: 0 })),
      { name: 'calm', begins: () => {}, least: 0.995 },
      {
        name: 'every twentieth says that it needs no time',
        begins: () => (slow.lies = true),
        ends: () => (slow.lies = false),
        least: 0.99,
      },
      {
        name: 'a third is slow, and who stands by for them does one thing after the other',
        begins: () => (slow.is = true),
        ends: () => (slow.is = false),
        least: 0.9,
      },
      {
        name: 'one message of fifty is lost',
        begins: (world) => (world.faults = { drop: 0.02 }),
        ends: (world) => (world.faults = {}),
        least: 0.95,
      },
      {
        name: 'T is moved, and some hear it too late',
        begins: (world) => (world.faults = { messageDelayMax: 60 }),
        ends: (world) => (world.faults = {}),
        asks: { share: 300, minimum: 950 },
        least: 0, // who missed the new T counts nothing
      },
      {
        name: 'three of a hundred sectors are lost while they are told',
        begins: (world) => {
          for (let sector = 0; sector < shape.sectors; sector += 33) {
            for (const cluster of world.topology.clustersOf(sector)) world.kill(world.topology.members(cluster), 5_000);
          }
        },
        least: 0.95,
      },
    ];
    const seen: { readonly name: string; readonly share: number; readonly least: number; readonly invented: number }[] = [];
    const { result } = runMesh({
      seed: 'scale',
      shape,
      regions: 2,
      hosts,
      lasts: 12_000 + troubles.length * 20_000,
      clocks: Array.from({ length: 3 + hosts }, (__, i) => ({ offset: (i * 37) % 200, ppm: ((i * 13) % 100) - 50 })),
      plant: {
        work(agent, order, into) {
          if (!slow.is) return;
          if (agent % 3 === 0) into.serviceUs *= 10;
          const begins = order.sent + (into.forwardUs + into.waitUs) / 1_000;
          const waits = Math.max(0, (busyUntil.get(agent) ?? 0) - begins);
          into.waitUs += waits * 1_000;
          busyUntil.set(agent, begins + waits + into.serviceUs / 1_000);
        },
        agents: (room) =>
          wrapActor(
            room,
            alterMessages<mesh.Prepared>(mesh.PreparedEvent.type, (data) => {
              const honest = (column: readonly number[]): number[] =>
                column.map((each, i) => (slow.lies && data.agents[i]! % 20 === 0 ? 0 : each));
              return { wait_us: honest(data.wait_us), service_us: honest(data.service_us) };
            }),
          ),
      },
      script(world) {
        const next = (at: number): void => {
          const trouble = troubles[at];
          if (trouble === undefined) return world.finish();
          trouble.begins(world);
          world.begin({ strategy: 'pipelined', window_ms: WINDOW_MS, ...trouble.asks }, (said) => {
            trouble.ends?.(world);
            const phase = said.phases[0]!;
            const books = world.books.get(`${said.operation}#0`)!;
            seen.push({
              name: `${trouble.name}: ${said.status} ${said.recommendation}`,
              share: world.hits(said, WINDOW_MS).hits / phase.invited,
              least: trouble.least,
              invented: Math.max(0, phase.committed - countOnTime(books, phase.target, WINDOW_MS + SLACK_MS)),
            });
            world.books.clear();
            // Who was isolated for this trouble is not for the next one.
            world.say(mesh.OperateIntent, { action: 'heal', target: 'mesh', by: 'ada' }, world.layout.root);
            world.after(5_000, () => next(at + 1));
          });
        };
        world.after(12_000, () => next(0));
      },
    });
    expect(result.violations).toEqual([]);
    expect(seen).toHaveLength(troubles.length);
    for (const { name, share, least, invented } of seen) {
      expect(share, name).toBeGreaterThanOrEqual(least);
      expect(invented, name).toBe(0);
    }
  },
);
