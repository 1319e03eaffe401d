/** The web console: its page and its theme. */
export { findAsset, PAGE_POLICY } from './assets.ts';
export { cellMap, type SectorBox } from './page/cells.ts';
export { palette, TOKENS } from './theme.ts';
