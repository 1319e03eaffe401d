/**
 * Shrinks a failing run of the reference fleet while the same checker still fails. It tries a
 * shorter fault phase, fewer classes of faults, fewer agents and fewer incidents. The search is
 * greedy and bounded, and the result is a run that actually failed.
 */
import type { SimulationResult } from '../simulation.ts';
import { drawFleet, FAULT_CLASSES, type FleetRequest } from './options.ts';

export interface Shrunk {
  readonly request: FleetRequest;
  readonly result: SimulationResult;
  /** The number of runs tried. */
  readonly runs: number;
}

const RUNS_MAX = 100; // takes a few seconds
const STORM_MIN = 200;

export function shrinkFleet(
  request: FleetRequest,
  failed: SimulationResult,
  run: (request: FleetRequest) => SimulationResult,
): Shrunk {
  const checker = failed.violations[0]?.checker;
  let best = { request, result: failed };
  let runs = 0;
  /** Runs the smaller request, and keeps it if it fails in the same way. */
  const trySmaller = (smaller: FleetRequest): boolean => {
    if (runs >= RUNS_MAX) return false;
    runs += 1;
    const result = run(smaller);
    if (result.violations.every((violation) => violation.checker !== checker)) return false;
    best = { request: smaller, result };
    return true;
  };
  const currentOptions = (): ReturnType<typeof drawFleet> => drawFleet(best.request);

  for (let storm = currentOptions().storm; storm > STORM_MIN;) {
    storm = Math.floor(storm / 2);
    if (!trySmaller({ ...best.request, storm })) break;
  }
  for (const faultClass of FAULT_CLASSES) {
    const { without } = currentOptions();
    if (!without.includes(faultClass)) {
      trySmaller({ ...best.request, without: [...without, faultClass] });
    }
  }
  for (let agents = currentOptions().agents; agents > 1;) {
    agents = Math.floor(agents / 2);
    if (!trySmaller({ ...best.request, agents })) break;
  }
  const happened = currentOptions().incidents.flatMap(({ at }, index) => (at >= 0 ? [index] : []));
  if (happened.length > 0 && !trySmaller({ ...best.request, only: [] })) {
    let only: readonly number[] = happened;
    for (const index of happened) {
      const fewer = only.filter((other) => other !== index);
      if (trySmaller({ ...best.request, only: fewer })) only = fewer;
    }
  }
  return { ...best, runs };
}

/** Returns the command line that reproduces a run. */
export function reproductionCommand({
  seed,
  hosts,
  agents,
  storm,
  without,
  only,
  codec,
}: FleetRequest): string {
  const parts = ['skein simulate', `--seed ${seed}`];
  if (hosts !== undefined) parts.push(`--hosts ${hosts}`);
  if (agents !== undefined) parts.push(`--agents ${agents}`);
  if (storm !== undefined) parts.push(`--storm ${storm}`);
  if (without !== undefined && without.length > 0) parts.push(`--without ${without.join(',')}`);
  if (only !== undefined) parts.push(`--only ${only.length === 0 ? 'none' : only.join(',')}`);
  if (codec === true) parts.push('--codec');
  return parts.join(' ');
}
