/** The web console: its page and its theme. */
export { findAsset, PAGE_POLICY } from './assets.ts';
export { TOKENS } from './theme.ts';
