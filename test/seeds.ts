/** How much of a seeded or repeated test runs. */

/** Set by `npm run test:chaos` without `short`. */
export const SOAK = process.env['SKEIN_SOAK'] === '1';

/** `quick` in `npm test` and CI, `soak` in the full `npm run test:chaos`. */
export const scaled = <T>(quick: T, soak: T): T => (SOAK ? soak : quick);

const IS_THOROUGH = SOAK || process.env['SKEIN_TEST_TIER'] === 'full';

/** `small` in `npm test`, `large` in a soak and in `.ci/run full`, which runs every test file that calls this. */
export const tiered = <T>(small: T, large: T): T => (IS_THOROUGH ? large : small);

/** The seed of a randomised test: fixed except in a soak. SKEIN_CHAOS_SEED repeats a run. */
export const SEED = process.env['SKEIN_CHAOS_SEED'] ?? scaled('1', String(Date.now()));
