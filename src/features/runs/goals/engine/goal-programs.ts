/**
 * Finds the directories that the sandbox must expose to the programs of goals, the modules that
 * find work for a run.
 */
import { existsSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, isAbsolute, join } from 'node:path';
import { OWN_CODE_PATHS, withSandboxPaths } from '../../workspace/io/sandbox-paths.ts';
import type { Exec } from '../../../../runtime/embedded/exec.ts';
import { realPath } from '../../../../runtime/embedded/paths.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';
import { relocating } from '../../../../migrations/features/runs/goals/engine/program-paths.ts';

/**
 * Returns the `exec` for a run's long-running services. Their sandbox exposes all clones of the
 * run, including future ones.
 */
export function goalServiceExec(exec: Exec, repository: string, places: Places, run: string): Exec {
  return relocating((argv, options) => {
    const visible = [...OWN_CODE_PATHS, ...programDirectories(argv), places.workspaces(run)];
    return withSandboxPaths(exec, repository, visible, [places.home])(argv, options);
  });
}

/**
 * Returns the directories that the sandbox must expose for a goal's program to import its own
 * modules. For each file that `argv` names by absolute path, this is its package root, or else its
 * directory. A sandbox has an empty /tmp, so a goal stored there would otherwise be invisible.
 * System directories such as /tmp are never exposed whole.
 */
export function programDirectories(argv: readonly string[]): string[] {
  const systemDirectories = new Set(['/', '/tmp', '/run', tmpdir()]);
  return argv.filter(isFile).flatMap((file) =>
    [...new Set([file, realPath(file) ?? file])].map((path) => {
      for (
        let directory = dirname(path);
        !systemDirectories.has(directory);
        directory = dirname(directory)
      ) {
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
