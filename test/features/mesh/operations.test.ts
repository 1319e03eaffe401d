/** Whole operations of a small mesh on virtual time: real rooms on simulated hosts, agents that behave as the model says. */
import { expect, test } from 'vitest';
import { RootCost } from '../../../src/compat/mesh/root-cost.ts';
import { countOnTime, type MeshFaultHooks, type MeshWorldOptions, runMesh } from '../../../src/compat/mesh/simulation/world.ts';
import { mesh } from '../../../src/core/contracts/index.ts';
import { wrapActor, alterMessages } from './planted.ts';

const SMALL = { sectors: 10, clustersPerSector: 3, agentsPerCluster: 10 };

/** Runs them one after another, the first after the mesh has been up for 12 s. */
function results(
  begins: readonly Parameters<Parameters<MeshWorldOptions['script']>[0]['begin']>[0][],
  more: Partial<MeshWorldOptions> = {},
): readonly mesh.Result[] {
  const said: mesh.Result[] = [];
  const { result } = runMesh({
    seed: 'operations',
    shape: SMALL,
    lasts: 12e3 + begins.length * 2e4,
    script: (world) => {
      const next = (at: number): void => {
        if (at < begins.length) {
          world.begin(begins[at]!, (each) => {
            said.push(each);
            next(at + 1);
          });
        }
      };
      world.after(12e3, () => next(0));
    },
    ...more,
  });
  expect(result.violations).toEqual([]);
  expect(said).toHaveLength(begins.length);
  return said;
}

test('an operation with an automatic target time succeeds and reports on all invited agents', () => {
  const [first, second] = results([
    { strategy: 'pipelined' },
    { strategy: 'gather', where: { sectors: [3, 4] }, verb: 'observe' },
  ]);
  expect(first!.status).toBe('SUCCESS');
  expect(first!.phases[0]!.committed).toBeGreaterThan(0.95 * first!.phases[0]!.invited);
  expect(second!.phases[0]!.invited).toBeLessThanOrEqual(60);
  expect(second!.answers).toEqual([{ answer: 'c0ffee', count: second!.phases[0]!.ready, example: expect.any(Number) }]);
});

test('an impossible operation is refused immediately with a remedy', () => {
  const answers = results([
    { strategy: 'gather', target: 1 },
    { strategy: 'gather', target: 1_800_000_000_000 + 86_400_000 },
    { strategy: 'gather', where: { sectors: [] } },
    { strategy: 'gather', where: { agents: [299_999] } },
    { strategy: 'pipeline' },
    { strategy: 'gather', window_ms: 0 },
  ]);
  expect(answers.map(({ status }) => status)).toEqual(Array.from({ length: 6 }, () => 'REFUSED'));
  expect(answers.map(({ recommendation }) => recommendation)).toEqual([
    expect.stringContaining('omit it to use the earliest'),
    expect.stringContaining('minutes away; the maximum is 10'),
    expect.stringContaining('no agent matches'),
    expect.stringContaining('no agent matches'),
    expect.stringContaining('needs `stages`'),
    expect.stringContaining('window must be at least 1 ms'),
  ]);
});

test("an operator's change shows in the orchestrator's status within a second", () => {
  const took: number[] = [];
  runMesh({
    seed: 'reads',
    shape: SMALL,
    calm: true,
    lasts: 40e3,
    script: (world) => {
      for (let i = 0; i < 20; i++) {
        world.after(12e3 + i * 1_130, () => {
          const { quarantined } = world.status();
          const since = world.now();
          world.say(mesh.OperateIntent, { action: 'route-around', target: `agent/${i}`, by: 'ada' }, world.layout.root);
          const look = (): void => {
            if (world.status().quarantined === quarantined) return world.after(5, look);
            took.push(world.now() - since);
          };
          world.after(5, look);
        });
      }
    },
  });
  expect(took).toHaveLength(20);
  expect(Math.max(...took)).toBeLessThanOrEqual(1_000);
});

test('timeouts double while a tenth of the agents are offline', () => {
  const waits: number[] = [];
  runMesh({
    seed: 'patience',
    shape: SMALL,
    calm: true,
    lasts: 40e3,
    script: (world) => {
      const ask = (): void => {
        const began = world.now();
        world.begin({ strategy: 'pipelined', timeout_ms: 400 }, ({ phases }) => waits.push(phases[0]!.target - began));
      };
      world.after(12e3, ask);
      world.after(20e3, () =>
        world.kill(
          world.topology.clustersOf(2).flatMap((each) => world.topology.members(each)),
          60e3,
        ),
      );
      world.after(23e3, ask);
    },
  });
  expect(waits[0]).toBeLessThan(450);
  expect(waits[1]! / waits[0]!).toBeGreaterThan(1.8);
});

test("a remote agent's heartbeat is accepted only for that agent", () => {
  const heard: unknown[] = [];
  const impedance = {
    agent_class: 'A',
    sector_id: 'sector/0',
    cluster_id: 'cluster/0',
    current_latency_ms: 12,
    current_processing_ms: 90,
    current_queue_depth: 7,
    impedance_score: 170,
    reliability_score: 999,
    drift_coefficient: 0,
    operational_state: 'active',
    current_context_hash: '0'.repeat(64),
    capabilities: [] as string[],
  } as const;
  runMesh({
    seed: 'alone',
    shape: SMALL,
    regions: 1,
    calm: true,
    lasts: 15e3,
    script: (world) => {
      const region = world.layout.regions[0]!;
      world.after(12e3, () => {
        for (const source of ['agent:mesh/3', 'agent:mesh/4']) {
          const said = { message_id: 'm', agent_id: 'agent:mesh/3', actual_arrival_time: 1, processing_time_ms: 1 };
          world.say(mesh.AcknowledgeEvent, { ...said, trinary_state: source === said.agent_id ? -1 : 1 }, region, source);
        }
        for (const agent of [3, 4]) {
          world.say(
            mesh.HeartbeatState,
            { agent_id: `agent:mesh/${agent}`, timestamp: world.now(), impedance },
            region,
            'agent:mesh/3',
          );
        }
      });
      world.after(12_050, () => {
        for (const agent of [3, 4]) heard.push(world.room(region).query({ ask: 'agent', agent, now: world.now() }));
      });
    },
  });
  expect(heard).toMatchObject([
    { queueDepth: 7, reliability: 0 },
    { queueDepth: 4, reliability: null },
  ]);
});

test('an operation that times out waiting in a degraded mesh recommends a priority and size that would run', () => {
  const advice: string[] = [];
  runMesh({
    seed: 'advice',
    shape: { sectors: 10, clustersPerSector: 5, agentsPerCluster: 30 },
    calm: true,
    lasts: 30e3,
    script: (world) => {
      world.after(12e3, () => {
        for (const sector of [1, 2, 3]) {
          world.kill(
            world.topology.clustersOf(sector).flatMap((each) => world.topology.members(each)),
            60e3,
          );
        }
      });
      world.after(18e3, () => {
        const heard = ({ recommendation }: mesh.Result): void => void advice.push(recommendation);
        for (const where of [{}, { sectors: [5] }]) world.begin({ strategy: 'gather', where, waits_ms: 1_000 }, heard);
      });
    },
  });
  expect(advice).toEqual([
    expect.stringContaining('address at most 1000 agents with a higher priority (--to sector/3 --priority 2)'),
    expect.stringContaining('run `skein heal`, or raise the priority (--priority 2)'),
  ]);
});

test('an operation that a tenth of the agents reject is aborted with no commits', () => {
  const conflict = { type: 'DATA_CONTRADICTION', extent: 1, expected: 'a', received: 'b', context: 0 } as const;
  const work: MeshFaultHooks['work'] = (agent, _, into) => void (into.conflict = agent % 10 === 0 ? conflict : null);
  const [told] = results([{ strategy: 'pipelined', verb: 'sync' }], { calm: true, plant: { work } });
  const { phases, recommendation } = told!;
  expect(phases).toMatchObject([{ status: 'ABORTED', committed: 0 }]);
  expect(recommendation).toMatch(/^\d+ of \d+ agents rejected it; see `skein mesh conflicts`$/);
});

test('a slow task runs once and returns its answer', () => {
  const told: number[] = [];
  const work: MeshFaultHooks['work'] = (agent, { verb }, into) => {
    if (verb !== 'act') return;
    told.push(agent);
    [into.serviceUs, into.answer] = [20_000_000, 'charged'];
  };
  const [done, ...more] = results(
    Array.from({ length: 3 }, () => ({ strategy: 'direct', verb: 'act', needs: [{ capability: 'reasoning' }] }) as const),
    { calm: true, plant: { work }, lasts: 100e3 },
  );
  expect(done).toMatchObject({ status: 'SUCCESS', answers: [{ answer: 'charged', count: 1 }] });
  expect(done!.took_ms).toBeLessThan(21_000);
  expect(more.map(({ status }) => status)).toEqual(['SUCCESS', 'SUCCESS']); // whoever did it is slow now, and no reason to refuse
  expect(told).toHaveLength(3);
});

test('concurrent tasks go to different agents', () => {
  const told = new Set<number>();
  runMesh({
    seed: 'together',
    shape: SMALL,
    regions: 1,
    calm: true,
    lasts: 14e3,
    script: (world) => {
      const task = (): unknown => world.begin({ strategy: 'direct', verb: 'act', needs: [{ capability: 'reasoning' }] });
      world.after(12e3, () => void Array.from({ length: 9 }, task));
    },
    plant: { work: (agent, { verb }) => void (verb === 'act' && told.add(agent)) },
  });
  expect(told.size).toBe(9);
});

test('a task ends promptly when its agent dies', () => {
  let said: mesh.Result | null = null;
  runMesh({
    seed: 'dies',
    shape: SMALL,
    calm: true,
    lasts: 60e3,
    script: (world) => {
      world.after(12e3, () => world.begin({ strategy: 'direct', verb: 'act', where: { agents: [5] } }, (each) => (said = each)));
      world.after(15e3, () => world.kill([5], 60e3));
    },
    plant: { work: (_, { verb }, into) => void (into.serviceUs += verb === 'act' ? 20_000_000 : 0) },
  });
  expect(said).toMatchObject({ status: 'PARTIAL', recommendation: expect.stringContaining('check for partial work') });
  expect(said!.took_ms).toBeLessThan(6_000);
});

test('agents that are busy for seconds do not open a circuit breaker', () => {
  const work: MeshFaultHooks['work'] = (_, { operation }, into) =>
    void (into.serviceUs += operation === 'slow#0' ? 10_000_000 : 0);
  const begins = [{ operation: 'slow' }, {}, {}].map((each) => ({ strategy: 'pipelined' as const, ...each }));
  const [slow, , next] = results(begins, { calm: true, plant: { work } });
  expect(slow!.phases[0]!.committed).toBe(0);
  expect(next).toMatchObject({ status: 'SUCCESS', phases: [{ committed: next!.phases[0]!.invited }] });
});

test('agents that die before the target time are reported as offline', () => {
  let said: mesh.Result | null = null;
  runMesh({
    seed: 'gone',
    shape: SMALL,
    calm: true,
    lasts: 30e3,
    script: (world) => {
      const target = world.now() + 15e3;
      world.after(12e3, () => world.begin({ strategy: 'pipelined', verb: 'sync', target }, (each) => (said = each)));
      const sector = world.topology.clustersOf(2).flatMap((each) => world.topology.members(each));
      world.after(14_900, () => world.kill(sector, 60e3));
    },
  });
  expect(said).toMatchObject({
    status: 'PARTIAL',
    recommendation: '30 went offline or stopped responding: heal them, then retry',
  });
});

test('an operation that needs an unavailable capability is refused immediately', () => {
  const needs = [{ capability: 'flying' }];
  const answers = results([
    { strategy: 'direct', needs },
    { strategy: 'gather', needs },
    { strategy: 'pipeline', stages: [[{ capability: 'reasoning' }], needs] },
  ]);
  for (const { status, recommendation, took_ms: took } of answers) {
    expect(status).toBe('REFUSED');
    expect(recommendation.split(';')[0]).toBe('no agent has the capability flying');
    expect(took).toBe(0);
  }
});

test('a timed operation that addresses human agents is refused', () => {
  const person = 299; // class F comes last
  const answers = results([
    { strategy: 'direct', where: { classes: ['F'] } },
    { strategy: 'pipelined', verb: 'record', where: { agents: [1, person] } },
  ]);
  for (const { status, recommendation } of answers) {
    expect(status).toBe('REFUSED');
    expect(recommendation).toEqual(expect.stringContaining('are people and cannot join timed operations'));
  }
});

test("an operation's late_cost option determines which latency percentile is used as the lead time", () => {
  const taus: number[] = [];
  results([{ strategy: 'pipelined' }, { strategy: 'pipelined', late_cost: 9 }], {
    regions: 1,
    plant: {
      room: (room) =>
        wrapActor(
          room,
          alterMessages<mesh.Instruct>(mesh.InstructIntent.type, ({ tau }) => {
            taus.push(tau);
            return {};
          }),
        ),
    },
  });
  expect(taus).toEqual([970, 900]);
});

test('an operation costs the root 256 bytes plus the payload, even if its target time is postponed', () => {
  const cost = new RootCost();
  const names = Array.from({ length: 12 }, (_, i) => `sync-0123456789${i.toString(16).padStart(2, '0')}`);
  const slides = new Map<string, number>();
  results(
    names.map((operation) => ({ strategy: 'pipelined', operation })),
    {
      regions: 1,
      plant: {
        // In the last one everybody takes longer than ever before.
        work: (_, { operation }, into) => {
          if (operation === `${names.at(-1)}#0`) into.serviceUs += 800_000;
        },
        room: (room) =>
          wrapActor(room, (out) => ({
            ...out,
            send: (draft) => {
              const { type } = draft.contract;
              if (type === mesh.InstructIntent.type) cost.recordSend(draft, true);
              if (type === mesh.TurnIntent.type) {
                cost.recordSend(draft, false);
                const [operation] = (draft.data as mesh.Turn).operation.split('#', 1);
                slides.set(operation!, (slides.get(operation!) ?? 0) + 1);
              }
              out.send(draft);
            },
          })),
      },
    },
  );
  expect([...slides]).toEqual([[names.at(-1), 1]]);
  const said = names.map((operation) => cost.take(operation).said);
  expect(Math.max(...said)).toBeLessThanOrEqual(256);
});

test('the target time is postponed even if the root wakes late', () => {
  const names = Array.from({ length: 12 }, (_, i) => `sync-${i}`);
  const said = results(
    names.map((operation) => ({ strategy: 'pipelined', operation })),
    {
      regions: 1,
      calm: true,
      faults: { wakeDelayMax: 15 },
      // In the later ones everybody takes longer and longer.
      plant: {
        work: (_, { operation }, into) => {
          const slow = names.findIndex((name) => operation === `${name}#0`) - 5;
          if (slow > 0) into.serviceUs += slow * 800_000;
        },
      },
    },
  );
  expect(said.map(({ status }) => status)).not.toContain('ABORTED');
});

test('a lost commit report is requested again and counted', () => {
  let said: mesh.Result[] = [];
  const { world } = runMesh({
    seed: 'lossy',
    shape: SMALL,
    lasts: 90e3,
    calm: true,
    faults: { drop: 0.05 },
    script: (it) => {
      const next = (left: number): void => {
        // A T that is given is not moved, so that nobody misses it.
        const target = it.now() + 4_000;
        if (left > 0) it.begin({ strategy: 'pipelined', window_ms: 200, target }, (each) => [said.push(each), next(left - 1)]);
      };
      it.after(12e3, () => next(12));
    },
  });
  said = said.filter(({ status }) => status !== 'REFUSED'); // T was over when it was heard
  expect(said.length).toBeGreaterThan(8);
  const [counted, really] = [0, 1].map((which) =>
    said.reduce((sum, { operation, phases }) => {
      const books = world.books.get(`${operation}#0`);
      const { committed, target } = phases[0]!;
      return sum + (which === 0 ? committed : books === undefined ? 0 : countOnTime(books, target, 200));
    }, 0),
  ) as [number, number];
  expect(counted).toBeGreaterThanOrEqual(0.995 * really);
});
