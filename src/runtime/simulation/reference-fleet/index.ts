/**
 * The reference fleet: a small simulated workload on real hosts, with its faults and its invariant
 * checkers.
 */
export { Board } from './board.ts';
export {
  type Cell,
  Cells,
  CellSet,
  type CellWrite,
  type Progress,
  SetCell,
  Step,
} from './contracts.ts';
export { Counters, type CountersView } from './counters.ts';
export { type FenceCheck, type FleetBugInjection, FleetWorld, runFleet } from './fleet.ts';
export {
  AGENTS_MAX,
  drawFleet,
  FAULT_CLASSES,
  type FaultClass,
  type FleetOptions,
  type FleetRequest,
  HOSTS_MAX,
  type Incident,
} from './options.ts';
export { type Checker, CHECKERS } from './checkers.ts';
export { reproductionCommand, shrinkFleet, type Shrunk } from './shrink.ts';
