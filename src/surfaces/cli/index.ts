/**
 * The CLI's exports for other programs: `main` runs a command on a caller's `Surface` (streams,
 * clock and signals).
 */
export { main } from './main.ts';
export { processSurface } from './process.ts';
export type { ExitCode, Surface, Terminal } from '../shared/surface.ts';
