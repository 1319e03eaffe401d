/** The web console: its server and its theme. */
export { serveConsole } from './server.ts';
export { cellMap, type SectorBox } from './page/cells.ts';
export { palette, TOKENS } from './theme.ts';
