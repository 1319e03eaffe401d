/**
 * Runs one seed of the simulated fleet (the `spine` scenario) in virtual time for `skein simulate`,
 * and shrinks a failing seed to a smaller reproduction. It uses no processes, network or real
 * clock.
 */
import type { Crypto } from '../../core/protocol/index.ts';
import { openCrypto } from '../../runtime/embedded/index.ts';
import { type SimulationResult, referenceFleet } from '../../runtime/simulation/index.ts';

export type FleetRequest = referenceFleet.FleetRequest;
export type FleetOptions = referenceFleet.FleetOptions;
export type FaultClass = referenceFleet.FaultClass;
/** Bugs that a test plants on purpose, to show that the checkers find them. */
export type FleetPlant = referenceFleet.FleetBugInjection;

export interface SimulatedSeed {
  readonly seed: string;
  readonly options: FleetOptions;
  readonly result: SimulationResult;
}

export interface SimulatedFailure {
  /** The command that reproduces the failure with the smallest configuration found. */
  readonly command: string;
  readonly options: FleetOptions;
  readonly result: SimulationResult;
  /** The number of simulations that shrinking took. */
  readonly runs: number;
}

/**
 * Real cryptography, for the seeds that encode and verify real messages. A simulation without it
 * uses fake signatures. It needs no WebAssembly.
 */
export async function simulationCrypto(): Promise<Crypto> {
  return (await openCrypto(['hash-wasm'])).crypto;
}

/**
 * Derives a fleet and its faults from the request's seed, and runs it. `plant` lists bugs to inject
 * on purpose.
 */
export function simulateSeed(
  request: FleetRequest,
  trace = false,
  plant: FleetPlant = {},
  crypto?: Crypto,
): SimulatedSeed {
  const options = referenceFleet.drawFleet(request);
  const result = referenceFleet.runFleet(options, plant, {
    trace,
    ...(crypto === undefined ? {} : { crypto }),
  });
  return { seed: request.seed, options, result };
}

/**
 * Searches for a smaller request that still fails as `failed` did. `plant` creates the injected
 * bugs for each run. Pass the `crypto` of the failed run, since the failure may depend on it.
 */
export function shrinkSeed(
  request: FleetRequest,
  failed: SimulationResult,
  plant: () => FleetPlant = () => ({}),
  crypto?: Crypto,
): SimulatedFailure {
  const shrunk = referenceFleet.shrinkFleet(
    request,
    failed,
    (smaller) => simulateSeed(smaller, false, plant(), crypto).result,
  );
  return {
    command: referenceFleet.reproductionCommand(shrunk.request),
    options: referenceFleet.drawFleet(shrunk.request),
    result: shrunk.result,
    runs: shrunk.runs,
  };
}
