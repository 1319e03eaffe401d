/** Reads the model from the command line of an agent program. */

export function modelFlag(argv: readonly string[]): string | null {
  const at = argv.findLastIndex(
    (word) => word === '-m' || word === '--model' || word.startsWith('--model='),
  );
  return at < 0 ? null : (/^--model=(.+)/.exec(argv[at]!)?.[1] ?? argv[at + 1] ?? null);
}
