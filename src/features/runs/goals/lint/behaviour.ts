/**
 * ESLint rules whose automatic fix may change a program's behaviour, according to their own
 * documentation: module load order, the value of an expression, or the time of evaluation. ESLint
 * does not flag such fixes. oxlint, biome and ruff apply them only with a separate option, which
 * Skein never passes.
 */
export const CHANGES_BEHAVIOUR: readonly string[] = [
  // These reorder imports or other code that may have side effects.
  'sort-imports',
  'import/order',
  'import/first',
  'import-x/order',
  'import-x/first',
  'simple-import-sort/imports',
  'perfectionist/sort-imports',
  'perfectionist/sort-objects',
  'perfectionist/sort-classes',
  // These give a different value for some inputs.
  '@typescript-eslint/prefer-optional-chain',
  '@typescript-eslint/prefer-nullish-coalescing',
  '@typescript-eslint/no-unnecessary-boolean-literal-compare',
  '@typescript-eslint/return-await',
  '@typescript-eslint/await-thenable',
  'unicorn/no-array-for-each',
  'unicorn/no-null',
  'unicorn/prefer-spread',
  'unicorn/prefer-string-replace-all',
  'unicorn/prefer-number-properties',
  'unicorn/prefer-at',
  // This changes when a hook runs.
  'react-hooks/exhaustive-deps',
];
