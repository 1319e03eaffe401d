/**
 * The CLI's exports for other programs: `main`, which runs a command on a caller's `Surface` (streams, clock and signals), and
 * the schemas of the JSON output.
 */
export { main } from './main.ts';
export { processSurface } from './process.ts';
export { meshPage } from '../report/mesh-page.ts';
export { PlanDocument, ProblemDocument, RunEvent, RunSummary, SCHEMAS, schemaText } from '../shared/schema.ts';
export type { ExitCode, Surface, Terminal } from '../shared/surface.ts';
