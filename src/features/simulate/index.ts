/** Seeded simulations behind `skein simulate`. */
export {
  type FaultClass,
  type FleetOptions,
  type FleetRequest,
  shrinkSeed,
  type SimulatedFailure,
  type SimulatedSeed,
  simulatedCode,
  simulateSeed,
  SIMULATION,
  simulationCrypto,
} from './seeds.ts';
