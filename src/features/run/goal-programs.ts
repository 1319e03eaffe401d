/** Where the programs of goals are on this machine: their present paths, and the directories that their sandbox must show. */
import { existsSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, extname, isAbsolute, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { OWN_CODE, seeing } from './adapters/sandbox-paths.ts';
import type { Exec } from '../../runtime/embedded/exec.ts';
import { realPath } from '../../runtime/embedded/paths.ts';
import type { Places } from '../../runtime/embedded/places.ts';

/** Runs that version 0.1.0 stored name the built-in programs at `dist/apps/delegation/<x>.js` or `apps/delegation/<x>.ts`. */
const RELEASED = /^(\/.*?)\/(?:dist\/)?apps\/delegation\/((?:codemod|health|lint|mutants|types)\/[\w-]+)\.[jt]s$/;
const HERE = fileURLToPath(import.meta.url);
const SOURCE_FLAGS = ['--conditions=skein-source', '--disable-warning=ExperimentalWarning'];

/** Starts built-in goal programs from their present location, whatever location a stored run names. */
export function relocating(exec: Exec): Exec {
  return (argv, options) => exec(relocated(argv), options);
}

/** Starts the services of a run. They see every clone of it, including those that do not exist yet. */
export function execOfGoalServices(exec: Exec, repository: string, places: Places, run: string): Exec {
  return relocating((argv, options) => {
    const visible = [...OWN_CODE, ...programDirectories(argv), places.workspaces(run)];
    return seeing(exec, repository, visible, [places.home])(argv, options);
  });
}

export function relocated(argv: readonly string[]): readonly string[] {
  const at = argv.findIndex((word, index) => index > 0 && !word.startsWith('--'));
  const [path, root, program] = RELEASED.exec(argv[at] ?? '') ?? [];
  if (path === undefined) return argv;
  // Another installation that still exists is complete. In this one, the file would be left over from an earlier build.
  if (root !== OWN_CODE[0] && existsSync(path)) return argv;
  const present = join(dirname(HERE), 'goals', `${program}${extname(HERE)}`);
  if (!existsSync(present)) return argv;
  return [process.execPath, ...(present.endsWith('.ts') ? SOURCE_FLAGS : []), present, ...argv.slice(at + 1)];
}

/**
 * The package, or else the directory, of each file that `argv` names by absolute path. A sandbox has an empty /tmp, so a goal that is
 * kept there needs these to import its own modules.
 */
export function programDirectories(argv: readonly string[]): string[] {
  const shared = new Set(['/', '/tmp', '/run', tmpdir()]);
  return argv.filter(isFile).flatMap((file) =>
    [...new Set([file, realPath(file) ?? file])].map((path) => {
      for (let directory = dirname(path); !shared.has(directory); directory = dirname(directory))
        if (existsSync(join(directory, 'package.json'))) return directory;
      return shared.has(dirname(path)) ? path : dirname(path);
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
