/** Builds a shell command that shows the user exactly the type errors that a types goal counted. */
import { escapeRegExp } from '../../../../core/kernel/escape-regexp.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import type { Mode } from './compiler.ts';

export interface CountedErrors {
  readonly mode: Mode;
  /** The package's directory. It and the files are relative to the repository root. */
  readonly directory: string;
  readonly files: readonly string[];
  /** Those of `files` that have errors. */
  readonly failing: readonly string[];
  /** The compiler's description, as returned by `compilerFor`. */
  readonly compiler: string;
  /** `tsconfig.json` or `jsconfig.json`, if the package has one. */
  readonly config: string | undefined;
}

const BUNDLED_TSC = 'npx -p typescript@5.9.3 tsc';
const STRICT =
  '--noEmit --allowJs --checkJs --strict --skipLibCheck --esModuleInterop --resolveJsonModule --target es2023 --module nodenext';

export function showCommand({
  mode,
  directory,
  files,
  failing,
  compiler,
  config,
}: CountedErrors): string {
  const inside = (path: string): string =>
    directory === '' ? path : path.slice(directory.length + 1);
  const cdPrefix = directory === '' ? '' : `cd ${shellWord(directory)} && `;
  if (mode !== 'own') {
    return `${cdPrefix}${BUNDLED_TSC} ${STRICT} ${files.map((path) => shellWord(inside(path))).join(' ')}`;
  }
  const tsc = compiler.endsWith('of the repository') ? 'npx tsc' : BUNDLED_TSC;
  // Filter the output by path, because the configuration usually includes tests, whose errors are
  // not counted.
  const paths = failing.map((path) => escapeRegExp(inside(path)));
  const project = config === 'jsconfig.json' ? ' -p jsconfig.json' : '';
  return `${cdPrefix}${tsc}${project} --noEmit | grep -E ${shellWord(`^(${paths.join('|')})\\(`)}`;
}
