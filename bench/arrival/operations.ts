/** The same share through the rooms themselves: orchestrator, coordinators and hosts of agents on a simulated network, T chosen by them. */
import { type MeshWorldOptions, runMesh } from '../../src/features/mesh/simulation/world.ts';
import type { mesh } from '../../src/contracts/index.ts';
import { SHAPE } from '../../src/features/mesh/core/index.ts';
import { quantile } from '../../tools/bench/figures.ts';
import type { Row } from '../../tools/bench/row.ts';

const WINDOW_MS = 10;
const START_MS = 12_000;
const PAUSE_MS = 3_000;
const LASTS_MS = 9_000; // of an operation, at most

/** `warm` operations first, in which the mesh learns whom it has. */
export function operationRows(shape: typeof SHAPE, name: string, warm: number, count: number, hosts: number): readonly Row[] {
  const shares: number[] = [];
  const sum = { invited: 0, hits: 0, extra: 0, doubles: 0, tookMs: [] as number[] };
  const script: MeshWorldOptions['script'] = (world) => {
    const next = (left: number): void => {
      const { weight, tokens } = world.truth;
      world.begin({ strategy: 'pipelined', share: 999, window_ms: WINDOW_MS, weight, tokens }, (result: mesh.Result) => {
        const phase = result.phases[0]!;
        const { hits, doubles } = world.hits(result, WINDOW_MS);
        if (hits > phase.invited)
          throw new Error(`${hits} slots were done, and the result says that ${phase.invited} were invited`);
        world.books.clear();
        if (left <= count) {
          shares.push((100 * hits) / phase.invited);
          sum.invited += phase.invited;
          sum.hits += hits;
          sum.extra += phase.extra;
          sum.doubles += doubles;
          sum.tookMs.push(result.took_ms);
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
  const hits = (100 * sum.hits) / sum.invited;
  const extra = (100 * sum.extra) / sum.invited;
  const took = quantile(sum.tookMs, 0.5);
  return [
    {
      claim: `through the rooms, ${name} agents, 1 % of them dead: slots committed within ${WINDOW_MS} ms of a T that they chose (${took} ms from asking to the result; ${sum.doubles} slots done by both)`,
      target: '>= 99.9 %',
      ours: hits,
      unit: '%',
      p50: quantile(shares, 0.5),
      p99: quantile(shares, 0.01),
      met: hits >= 99.9,
    },
    {
      claim: 'the same: sends beyond one for each invited',
      target: '<= 5 %',
      ours: extra,
      unit: '%',
      p50: extra,
      p99: extra,
      met: extra <= 5,
    },
  ];
}
