/** `skein/testing`: simulate, replay and fuzz fleets and agents. */

// # Testing
export { simulateFleet } from '../features/fleet/testing/simulate-fleet.ts';
export type {
  SimulateOptions,
  FaultOptions,
  SimulatedFleet,
  SimulatedRun,
} from '../features/fleet/testing/types.ts';
export {
  replayFlow,
  type ReplayFlowOptions,
  /** The result of `replayFlow`. */
  type FlowReplayed,
  /** A message for which the replayed agent behaved differently. */
  type FlowDifference,
} from '../features/fleet/engine/testing/replay.ts';
export {
  fuzzAgent,
  /** The result of `fuzzAgent`. */
  type Fuzzed,
  /** A sequence of messages on which an agent failed or was not deterministic. */
  type FuzzFinding,
} from '../features/fleet/engine/testing/fuzz.ts';

export * from './contracts-and-errors.ts';
