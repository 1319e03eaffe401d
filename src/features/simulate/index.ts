/** Seeded simulations behind `skein simulate`. */
export {
  type FaultClass,
  type FleetRequest,
  shrinkSeed,
  type SimulatedFailure,
  type SimulatedSeed,
  simulateSeed,
  simulationCrypto,
} from './seeds.ts';
export { SIMULATION } from './parameters.ts';
export { simulatedCode } from './code-hash.ts';
