/** Arrival through the whole protocol: the root, coordinators and agent hosts on a simulated network choose the target time. */
import { type MeshWorldOptions, runMesh } from '../../src/compat/mesh/simulation/world.ts';
import type { mesh } from '../../src/core/contracts/index.ts';
import { SHAPE } from '../../src/compat/mesh/core/index.ts';
import type { Measurement } from '../../tools/bench/measurement.ts';

const WINDOW_MS = 10;
const START_MS = 12_000;
const PAUSE_MS = 3_000;
const LASTS_MS = 9_000; // of an operation, at most

/** `warm` operations first, in which the mesh learns whom it has. */
export function operationRows(
  shape: typeof SHAPE,
  name: string,
  warm: number,
  count: number,
  hosts: number,
): readonly Measurement[] {
  const shares: number[] = [];
  const extra: number[] = [];
  const script: MeshWorldOptions['script'] = (world) => {
    const next = (left: number): void => {
      const { weight, tokens } = world.truth;
      world.begin({ strategy: 'pipelined', share: 999, window_ms: WINDOW_MS, weight, tokens }, (result: mesh.Result) => {
        const phase = result.phases[0]!;
        const { hits } = world.hits(result, WINDOW_MS);
        if (hits > phase.invited) {
          throw new Error(`${hits} slots were done, and the result says that ${phase.invited} were invited`);
        }
        world.books.clear();
        if (left <= count) {
          shares.push((100 * hits) / phase.invited);
          extra.push((100 * phase.extra) / phase.invited);
        }
        if (left === 1) world.finish();
        else world.after(PAUSE_MS, () => next(left - 1));
      });
    };
    world.after(START_MS, () => next(warm + count));
  };
  const lasts = START_MS + (warm + count) * (LASTS_MS + PAUSE_MS);
  const { result } = runMesh({ seed: 'bench', shape, regions: 2, hosts, restorable: false, lasts, script });
  const problem = result.violations[0];
  if (problem !== undefined) throw new Error(`${problem.checker}: ${problem.detail}`);
  return [
    {
      name: `Within ${WINDOW_MS} ms, ${name} agents, whole protocol`,
      unit: '%',
      better: 'higher',
      samples: shares,
      target: { value: 99.9 },
    },
    { name: 'Extra messages to standbys for that', unit: '%', samples: extra, target: { value: 5 } },
  ];
}
