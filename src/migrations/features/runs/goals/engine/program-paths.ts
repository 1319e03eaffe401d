/**
 * Finds the built-in goal programs that earlier releases have named in their runs: below
 * `apps/delegation/` in 0.1.0, and below `features/run/goals/` until 0.7.0.
 */
import { existsSync } from 'node:fs';
import { dirname, extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Exec } from '../../../../../runtime/embedded/exec.ts';
import { OWN_CODE_PATHS } from '../../../../../features/runs/workspace/io/sandbox-paths.ts';

const LEGACY_PROGRAM_PATH =
  /^(\/.*?)\/(?:dist\/|src\/)?(?:apps\/delegation|features\/run\/goals)\/((?:codemod|health|lint|mutants|types)\/[\w-]+)\.[jt]s$/;
const HERE = fileURLToPath(import.meta.url);
const SOURCE_FLAGS = ['--conditions=skein-source', '--disable-warning=ExperimentalWarning'];

/**
 * Wraps `exec` to start built-in goal programs from their current location, even if a stored run
 * names an old one.
 */
export function relocating(exec: Exec): Exec {
  return (argv, options) => exec(relocated(argv), options);
}

/**
 * Rewrites a command that names a built-in program by its old path. Other commands are returned
 * unchanged.
 */
export function relocated(argv: readonly string[]): readonly string[] {
  const at = argv.findIndex((word, index) => index > 0 && !word.startsWith('--'));
  const [path, root, program] = LEGACY_PROGRAM_PATH.exec(argv[at] ?? '') ?? [];
  if (path === undefined) return argv;
  // If the path is in another installation of Skein and still exists, keep it. If it is in this
  // installation (`OWN_CODE_PATHS[0]`), an existing file is only left over from an earlier build,
  // so replace the path.
  if (root !== OWN_CODE_PATHS[0] && existsSync(path)) return argv;
  const currentPath = join(
    dirname(HERE),
    '../../../../../features/runs/goals',
    `${program}${extname(HERE)}`,
  );
  if (!existsSync(currentPath)) return argv;
  return [
    process.execPath,
    ...(currentPath.endsWith('.ts') ? SOURCE_FLAGS : []),
    currentPath,
    ...argv.slice(at + 1),
  ];
}
