/**
 * The state directory of an operating command, from `--home`, `SKEIN_HOME` or the working
 * directory.
 */
import { type Location, namesRun, openDirectory } from '../../operations/location.ts';
import type { Runs } from '../../operations/repo/index.ts';
import { locateHome } from '../../platform/home-location.ts';
import type { Outcome } from '../../platform/index.ts';
import type { Parsed } from './flags.ts';
import type { Surface } from './surface.ts';

/** The absolute path of the state directory. With `create`, it need not exist yet. */
export function resolveHome(
  flags: Parsed,
  surface: Surface,
  { create = false } = {},
): Outcome<string> {
  return locateHome({ cwd: surface.cwd, env: surface.env, home: flags.text('home'), create });
}

/**
 * Opens the handle to the halts, ledgers and runs of the state directory, which may be outside any
 * git repository.
 */
export function openState(
  flags: Parsed,
  surface: Surface,
  { create = false, isForRun = false } = {},
): Promise<Outcome<Runs>> {
  return openDirectory(
    { ...locationFromFlags(flags, surface), create },
    isForRun || namesRun(flags.text('run') ?? flags.words[0]),
  );
}

/** The `Location` that the flags and the environment describe, without cluster settings. */
export function locationFromFlags(flags: Parsed, { cwd, env, openRuns }: Surface): Location {
  return {
    cwd,
    env,
    home: flags.text('home'),
    hasRuns: flags.text('home') === null,
    openRepository: openRuns,
  };
}

export function isHomeNamed(flags: Parsed, surface: Surface): boolean {
  return flags.text('home') !== null || (surface.env['SKEIN_HOME'] ?? '') !== '';
}
