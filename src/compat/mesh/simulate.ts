/** Loads the mesh simulation on demand, so that a live mesh does not pay for it at start-up. */
import type { MeshSimulation, MeshSimulationOptions } from './simulation/run.ts';

export type { SimulatedOperation } from './simulation/run.ts';

export async function simulateMesh(options: MeshSimulationOptions): Promise<MeshSimulation> {
  return (await import('./simulation/run.ts')).runSimulation(options);
}
