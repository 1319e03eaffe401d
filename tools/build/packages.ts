/**
 * The packages that `dist/` contains. Each consists of many small files that common commands load;
 * see decision 134.
 */
export const BUNDLED_PACKAGES: readonly string[] = [
  '@actions/expressions',
  'commonmark',
  'hono',
  'smol-toml',
  'superjson',
  'typebox',
  'unbash',
  'yaml',
];
