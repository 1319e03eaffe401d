/** The command with which a person sees exactly the type errors that were counted. */
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import type { Mode } from './compiler.ts';

export interface Counted {
  readonly mode: Mode;
  /** Of the package, relative to the repository, as are the files. */
  readonly directory: string;
  readonly files: readonly string[];
  /** Those of `files` that have errors. */
  readonly failing: readonly string[];
  /** As `compilerFor` names it. */
  readonly compiler: string;
  /** `tsconfig.json` or `jsconfig.json`, if the package has one. */
  readonly config: string | undefined;
}

const BUNDLED_TSC = 'npx -p typescript@5.9.3 tsc';
const STRICT =
  '--noEmit --allowJs --checkJs --strict --skipLibCheck --esModuleInterop --resolveJsonModule --target es2023 --module nodenext';

export function showCommand({ mode, directory, files, failing, compiler, config }: Counted): string {
  const inside = (path: string): string => (directory === '' ? path : path.slice(directory.length + 1));
  const here = directory === '' ? '' : `cd ${shellWord(directory)} && `;
  if (mode !== 'own') return `${here}${BUNDLED_TSC} ${STRICT} ${files.map((path) => shellWord(inside(path))).join(' ')}`;
  const tsc = compiler.endsWith('of the repository') ? 'npx tsc' : BUNDLED_TSC;
  // The configuration usually includes tests too, whose errors are not counted.
  const paths = failing.map((path) => inside(path).replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'));
  const project = config === 'jsconfig.json' ? ' -p jsconfig.json' : '';
  return `${here}${tsc}${project} --noEmit | grep -E ${shellWord(`^(${paths.join('|')})\\(`)}`;
}
