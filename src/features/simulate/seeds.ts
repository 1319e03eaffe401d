/**
 * The small fleet for a surface: seeds run one after another on virtual time, and the first that fails is made smaller. Nothing real
 * is touched: no process, no network, no clock; of files only the program's own are read, to name the build.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import type { Crypto } from '../../core/protocol/index.ts';
import { openCrypto } from '../../runtime/embedded/index.ts';
import { type SimulationResult, spine } from '../../runtime/simulation/index.ts';

export type FleetRequest = spine.FleetRequest;
export type FleetOptions = spine.FleetOptions;
export type FaultClass = spine.FaultClass;
export type FleetPlant = spine.FleetPlant;

export interface SimulatedSeed {
  readonly seed: string;
  readonly options: FleetOptions;
  readonly result: SimulationResult;
}

export interface SimulatedFailure {
  /** The command that shows it, as small as it could be made. */
  readonly command: string;
  readonly options: FleetOptions;
  readonly result: SimulationResult;
  /** Runs that making it smaller took. */
  readonly runs: number;
}

/** The modules whose code a hash depends on. */
const DECIDING = [
  'core/kernel',
  'core/structures',
  'core/protocol',
  'core/ports',
  'core/contracts',
  'core/host',
  'runtime/simulation',
];

/** 12 digits for the code that a run consists of: where they are the same, a seed is the same run. A version has many builds. */
export function simulatedCode(): string {
  const hash = createHash('sha256');
  for (const room of DECIDING) {
    const directory = new URL(`../../${room}/`, import.meta.url);
    for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }).toSorted())
      if (/(?<!\.test|\.d)\.[jt]s$/.test(name)) hash.update(`${room}/${name}\n`).update(readFileSync(new URL(name, directory)));
  }
  return hash.digest('hex').slice(0, 12);
}

/** The primitives of this machine, for the seeds that run the real codec; without them a stand-in signs. Needs no WebAssembly. */
export async function simulationCrypto(): Promise<Crypto> {
  return (await openCrypto(['hash-wasm'])).crypto;
}

export function simulateSeed(request: FleetRequest, trace = false, plant: FleetPlant = {}, crypto?: Crypto): SimulatedSeed {
  const options = spine.drawFleet(request);
  const result = spine.runFleet(options, plant, { trace, ...(crypto === undefined ? {} : { crypto }) });
  return { seed: request.seed, options, result };
}

export function shrinkSeed(
  request: FleetRequest,
  failed: SimulationResult,
  plant: () => FleetPlant = () => ({}),
): SimulatedFailure {
  const shrunk = spine.shrinkFleet(request, failed, (smaller) => simulateSeed(smaller, false, plant()).result);
  return {
    command: spine.commandOf(shrunk.request),
    options: spine.drawFleet(shrunk.request),
    result: shrunk.result,
    runs: shrunk.runs,
  };
}
