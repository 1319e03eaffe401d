/**
 * Locates the programs of goals (the modules that find work for a run) on this machine: their current paths, and the directories
 * that their sandbox must expose.
 */
import { existsSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, extname, isAbsolute, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { OWN_CODE_PATHS, withSandboxPaths } from '../../../../shared/workspace/sandbox-paths.ts';
import type { Exec } from '../../../../runtime/embedded/exec.ts';
import { realPath } from '../../../../runtime/embedded/paths.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';

/**
 * Matches the paths of the built-in programs in runs that version 0.1.0 stored: `dist/apps/delegation/<x>.js` or
 * `apps/delegation/<x>.ts`.
 */
const LEGACY_PROGRAM_PATH = /^(\/.*?)\/(?:dist\/)?apps\/delegation\/((?:codemod|health|lint|mutants|types)\/[\w-]+)\.[jt]s$/;
const HERE = fileURLToPath(import.meta.url);
const SOURCE_FLAGS = ['--conditions=skein-source', '--disable-warning=ExperimentalWarning'];

/** Wraps `exec` to start built-in goal programs from their current location, even if a stored run names an old one. */
export function relocating(exec: Exec): Exec {
  return (argv, options) => exec(relocated(argv), options);
}

/** Returns the `exec` for a run's long-running services. Their sandbox exposes all clones of the run, including future ones. */
export function goalServiceExec(exec: Exec, repository: string, places: Places, run: string): Exec {
  return relocating((argv, options) => {
    const visible = [...OWN_CODE_PATHS, ...programDirectories(argv), places.workspaces(run)];
    return withSandboxPaths(exec, repository, visible, [places.home])(argv, options);
  });
}

/** Rewrites a command that names a built-in program by its old path. Other commands are returned unchanged. */
export function relocated(argv: readonly string[]): readonly string[] {
  const at = argv.findIndex((word, index) => index > 0 && !word.startsWith('--'));
  const [path, root, program] = LEGACY_PROGRAM_PATH.exec(argv[at] ?? '') ?? [];
  if (path === undefined) return argv;
  // If the path is in another installation of Skein and still exists, keep it. If it is in this installation
  // (`OWN_CODE_PATHS[0]`), an existing file is only left over from an earlier build, so replace the path.
  if (root !== OWN_CODE_PATHS[0] && existsSync(path)) return argv;
  const currentPath = join(dirname(HERE), '..', `${program}${extname(HERE)}`);
  if (!existsSync(currentPath)) return argv;
  return [process.execPath, ...(currentPath.endsWith('.ts') ? SOURCE_FLAGS : []), currentPath, ...argv.slice(at + 1)];
}

/**
 * Returns the directories that the sandbox must expose for a goal's program to import its own modules. For each file that `argv`
 * names by absolute path, this is its package root, or else its directory. A sandbox has an empty /tmp, so a goal stored there
 * would otherwise be invisible. System directories such as /tmp are never exposed whole.
 */
export function programDirectories(argv: readonly string[]): string[] {
  const systemDirectories = new Set(['/', '/tmp', '/run', tmpdir()]);
  return argv.filter(isFile).flatMap((file) =>
    [...new Set([file, realPath(file) ?? file])].map((path) => {
      for (let directory = dirname(path); !systemDirectories.has(directory); directory = dirname(directory)) {
        if (existsSync(join(directory, 'package.json'))) return directory;
      }
      return systemDirectories.has(dirname(path)) ? path : dirname(path);
    }),
  );
}

function isFile(word: string): boolean {
  try {
    return isAbsolute(word) && statSync(word).isFile();
  } catch {
    return false; // an argument that only looks like a path
  }
}
