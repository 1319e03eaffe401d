/**
 * The simulated runtime: virtual time, seeded faults, and hosts that can crash between any two
 * steps. A seed always reproduces the same run.
 */
export {
  type SimActivityContext,
  type ActivityStep,
  SimActivities,
  type SimActivity,
} from './activities.ts';
export { withoutAmbient } from './ambient.ts';
export { SimBus } from './bus.ts';
export { EPOCH, SimClock, Oscillator } from './clock.ts';
export { simCrypto } from './crypto.ts';
export { type Faults, NO_FAULTS } from './faults.ts';
export { SimHost, type SimHostOptions, type SimPorts } from './host.ts';
export {
  type Scenario,
  simulate,
  Simulation,
  type SimulationOptions,
  type SimulationResult,
} from './simulation.ts';
export { SimDisk, SimStore } from './store.ts';
export { Timeline } from './timeline.ts';
export { SimNetwork } from './network.ts';
export { SimHalt, SimHaltRegister } from './halt.ts';
export * as referenceFleet from './reference-fleet/index.ts';
export {
  AGENTS_MAX,
  drawFleet,
  FAULT_CLASSES,
  type FaultClass,
  type FleetRequest,
  HOSTS_MAX,
} from './reference-fleet/options.ts';
export { CHECKERS } from './reference-fleet/checkers.ts';
