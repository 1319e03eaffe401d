/** Self-contained HTML reports for runs and meshes. */
export type { fleetMeshPage } from './fleet-mesh-page.ts';
export { keepReport } from './write.ts';
