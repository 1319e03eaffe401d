/** How much of a seeded or repeated test runs. */

/** Set by `npm run test:chaos` without `short`. */
export const SOAK = process.env['SKEIN_SOAK'] === '1';

/** `quick` in `npm test` and CI, `soak` in the full `npm run test:chaos`. */
export const scaled = <T>(quick: T, soak: T): T => (SOAK ? soak : quick);

/**
 * Whether every version, SDK and agent is tested. `.ci/run interop` runs every test file that uses
 * this or `matrix`.
 */
export const INTEROP = SOAK || process.env['SKEIN_TEST_TIER'] === 'interop';

/** All of the cases in `.ci/run interop`, and otherwise the first `count`. */
export const matrix = <T>(cases: readonly T[], count = 1): readonly T[] =>
  INTEROP ? cases : cases.slice(0, count);

const IS_THOROUGH = INTEROP || process.env['SKEIN_TEST_TIER'] === 'full';

/**
 * `small` in `npm test`, `large` in a soak and in `.ci/run full`, which runs every test file that
 * calls this.
 */
export const tiered = <T>(small: T, large: T): T => (IS_THOROUGH ? large : small);

/** The seed of a randomised test: fixed except in a soak. SKEIN_CHAOS_SEED repeats a run. */
export const SEED = process.env['SKEIN_CHAOS_SEED'] ?? scaled('1', String(Date.now()));
