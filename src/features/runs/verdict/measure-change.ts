/**
 * Gathers the evidence about a change that has passed the checks: the result of its reproduction,
 * and the strength of its tests.
 */
import type { work } from '../contracts/index.ts';
import type { Sides } from './compare-pictures.ts';
import { rerunReproduction } from './reproduction/rerun-reproduction.ts';
import { tryReproduction } from './reproduction/run-reproduction.ts';
import { measureTestStrength } from './strength/measure-strength.ts';
import type { TrialRuns } from './trial-runs.ts';
import { NEEDS_FULL } from './core/evidence-text.ts';

/**
 * The reproduction must fail on the commit `base`. `onReproduced` is called once only the strength
 * of the tests is left to measure, with the reproduction's verdicts if it ran.
 */
export async function measureChange(
  runs: TrialRuns,
  request: work.EvidenceRequest,
  base: string,
  onReproduced: (soFar: work.Measurements, verdicts?: Sides) => void,
): Promise<work.Measurements> {
  // A follow-up has a reproduction of its own once the earlier one has been revised.
  const kept = request.reproduction === undefined ? request.earlier?.reproduction : undefined;
  if (request.reproduction === undefined && kept === undefined) {
    onReproduced({ notMeasured: [] });
    return measureTestStrength(runs, request, null);
  }

  const { payload, compared } = runs.accepted;
  const baseline = compared.flatMap(({ before }) =>
    before === null ? [] : { ...before, spec: { ...before.spec, name: before.check } },
  );
  const probe = await runs.probe();
  const site = {
    checks: runs.checks,
    target: payload,
    baseline,
    unstable: runs.unstable,
    io: runs.io,
    probe,
  };
  const baseTree = await (await runs.trees()).readTreeId(base);

  const { result, ...tried } =
    kept === undefined
      ? await tryReproduction(site, request.reproduction!, baseTree)
      : await rerunReproduction(site, kept, baseTree);
  onReproduced(
    { notMeasured: [], reproduction: result },
    tried.before && { before: tried.before, after: tried.verdicts },
  );
  if (result.status !== 'fails') {
    return {
      ...(await measureTestStrength(runs, request, result.status === 'passes' ? tried : null)),
      reproduction: result,
    };
  }

  // The change is sent back or held in any case, so spend no more than usual on it.
  const depth = request.depth === 'full' ? 'quick' : request.depth;
  const strength = await measureTestStrength(runs, { ...request, depth }, null);
  const notMeasured = strength.notMeasured.map(({ what, why }) => ({
    what,
    why: request.depth === 'full' && why === NEEDS_FULL ? 'the reproduction fails' : why,
  }));
  return { ...strength, notMeasured, reproduction: result };
}
