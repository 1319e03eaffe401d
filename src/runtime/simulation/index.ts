/**
 * The simulated runtime: virtual time, seeded faults, and hosts that can crash between any two steps. A seed always reproduces
 * the same run.
 */
export {
  type SimActivityContext,
  type ActivityStep,
  SimActivities,
  type SimActivitiesOptions,
  type SimActivity,
} from './activities.ts';
export { withoutAmbient } from './ambient.ts';
export { SimBus, type SimBusOptions } from './bus.ts';
export { EPOCH, SimClock, type SimClockOptions, Oscillator } from './clock.ts';
export { simCrypto } from './crypto.ts';
export { drawFaults, type Faults, NO_FAULTS } from './faults.ts';
export { SimHost, type SimHostOptions, type SimPorts } from './host.ts';
export {
  type Scenario,
  simulate,
  Simulation,
  type SimulationOptions,
  type SimulationResult,
  type Violation,
} from './simulation.ts';
export { type CrashKind, SimDisk, SimStore, type SimStoreOptions } from './store.ts';
export { type Scheduled, Timeline } from './timeline.ts';
export { FROZEN, type LossReason, type NetworkFaults, type EncodedFrame, SimNetwork, type SimNetworkOptions, type Wire } from './network.ts';
export { SimHalt, type SimHaltOptions, SimHaltRegister } from './halt.ts';
export * as referenceFleet from './reference-fleet/index.ts';
export { AGENTS_MAX, drawFleet, FAULT_CLASSES, type FaultClass, type FleetRequest, HOSTS_MAX } from './reference-fleet/options.ts';
export { CHECKERS } from './reference-fleet/checkers.ts';
export { codecWire } from './codec-wire.ts';
