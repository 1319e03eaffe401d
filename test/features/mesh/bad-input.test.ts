/** What people and agents get wrong, and what they hear. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { MeshWorld, runMesh } from '../../../src/compat/mesh/simulation/world.ts';
import { mesh } from '../../../src/core/contracts/index.ts';
import { ClockBound } from '../../../src/compat/mesh/core/index.ts';

const SMALL = { sectors: 10, clustersPerSector: 3, agentsPerCluster: 10 };

function runScript(
  script: (world: MeshWorld, said: (result: mesh.Result) => void) => void,
  lasts = 40_000,
): readonly mesh.Result[] {
  const results: mesh.Result[] = [];
  const { result } = runMesh({
    seed: 'bad input',
    shape: SMALL,
    calm: true,
    lasts,
    script: (world) => script(world, (each) => results.push(each)),
  });
  expect(result.violations).toEqual([]);
  return results;
}

it('a duplicate id of a running operation is refused without affecting that operation', () => {
  const results = runScript((world, said) => {
    world.after(12_000, () => world.begin({ operation: 'twice', strategy: 'gather' }, said));
    world.after(12_100, () => world.begin({ operation: 'twice', strategy: 'gather' }));
  });
  expect(results.map(({ status }) => status)).toEqual(['SUCCESS']);
});

it('a sector with no healthy agent is reported with a remedy', () => {
  const [result] = runScript((world, said) => {
    const { topology } = world;
    world.after(12_000, () =>
      world.kill(
        topology.clustersOf(2).flatMap((each) => topology.members(each)),
        600_000,
      ),
    );
    world.after(15_000, () => world.begin({ strategy: 'gather', where: { sectors: [2] }, priority: 2 }, said));
  });
  expect(result).toMatchObject({ status: 'PARTIAL', recommendation: expect.stringContaining('heal them') });
});

it('a target time that is too soon is refused with the required lead time', () => {
  const results = runScript((world, said) => {
    world.after(12_000, () => world.begin({ strategy: 'gather', target: world.now() + 30 }, said));
  });
  expect(results[0]).toMatchObject({
    status: 'PARTIAL',
    recommendation: expect.stringMatching(/the target time was too soon: the agents need \d+ ms/),
  });
});

it('a clock jump of 1.5 seconds is corrected at the next heartbeat', () => {
  const results = runScript((world, said) => {
    world.after(12_000, () => world.clock(world.layout.hosts[1]!).step(1_500));
    world.after(16_000, () => world.begin({ strategy: 'gather', window_ms: 20 }, said));
  });
  expect(results[0]).toMatchObject({ status: 'SUCCESS' });
});

it('a claimed clock error of 0 is raised to a minimum, and ignored if a measurement contradicts it', () => {
  const clock = new ClockBound();
  clock.addExchange({ sent: 0, received: 3, answered: 3, returned: 6 });
  expect(clock.withClaim(0, 6)).toEqual({ offsetMs: 0, boundMs: 0.05 });
  const liar = new ClockBound();
  liar.addExchange({ sent: 0, received: 503, answered: 503, returned: 6 });
  expect(liar.withClaim(0, 6)!.offsetMs).toBe(500);
});

it('an agent may observe others, but needs the `act` capability to make them act', () => {
  const answers: (mesh.Result | null)[] = [];
  runScript((world) => {
    const ask = (operation: string, verb: mesh.Begin['verb']): void => {
      world.say(
        mesh.BeginIntent,
        { operation, strategy: 'gather', where: { clusters: [0] }, verb, payload: null },
        world.layout.root,
        'agent:mesh/17',
      );
      world.after(8_000, () => answers.push(world.room().query({ ask: 'result', operation })));
    };
    world.after(12_000, () => ask('looks', 'observe'));
    world.after(12_001, () => ask('acts', 'act'));
  });
  expect(answers.map((each) => each?.status)).toEqual(['SUCCESS', 'REFUSED']);
  expect(answers[1]!.recommendation).toContain('lacks the capability `act`');
});

const trace = join(process.env['SKEIN_VECTORS'] ?? '', 'traces/azure-llm-conv.csv');

it.skipIf(!existsSync(trace))(
  'prompts of SKEIN_VECTORS/traces as the workload leave 97 % of the agents in latency class D ready in time',
  () => {
    const tokens = readFileSync(trace, 'utf8')
      .split('\n')
      .slice(1)
      .map((line) => Number(line.split(',')[1]))
      .filter((each) => each > 0);
    const results = runScript((world, said) => {
      // Every 600th: over the whole day, from 60 to some thousand tokens.
      for (let i = 0; i < 30; i++) {
        world.after(12_000 + i * 6_000, () =>
          world.begin({ strategy: 'gather', where: { classes: ['D'] }, tokens: tokens[i * 600]! }, said),
        );
      }
    }, 200_000);
    const sum = (of: 'committed' | 'invited'): number => results.reduce((total, { phases }) => total + phases[0]![of], 0);
    expect(results).toHaveLength(30);
    expect(sum('committed') / sum('invited')).toBeGreaterThan(0.97);
  },
);
