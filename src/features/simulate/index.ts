/** Seeded simulations behind `skein simulate`. */
export {
  type FaultClass,
  type FleetRequest,
  shrinkSeed,
  type SimulatedFailure,
  type SimulatedSeed,
  simulatedCode,
  simulateSeed,
  simulationCrypto,
} from './seeds.ts';
export { SIMULATION } from './parameters.ts';
