/** The state directory of an operating command, from `--home`, `SKEIN_HOME` or the working directory. */
import type { Fleet } from '../../operations/repo/index.ts';
import { locateHome } from '../../platform/home-location.ts';
import type { Outcome } from '../../platform/index.ts';
import type { Parsed } from './flags.ts';
import type { Surface } from './surface.ts';

/** The absolute path of the state directory. With `create`, it need not exist yet. */
export function homeOf(flags: Parsed, surface: Surface, { create = false } = {}): Outcome<string> {
  return locateHome({ cwd: surface.cwd, env: surface.env, home: flags.text('home'), create });
}

/** The halts, ledgers and runs of the state directory, which may be outside any git repository. */
export async function openState(
  flags: Parsed,
  surface: Surface,
  { create = false, isForRun = false } = {},
): Promise<Outcome<Fleet>> {
  const namesRun = isForRun || /^(?:run\/|skein\/)?[1-9]\d{0,8}$/.test(flags.text('run') ?? flags.words[0] ?? '');
  if (flags.text('home') === null && namesRun) {
    const repository = await surface.openFleet(surface.cwd); // a run is in its repository, whatever `.skein` is nearer
    if (repository.ok) return repository;
  }
  const home = homeOf(flags, surface, { create });
  if (home.ok) return surface.openFleet(surface.cwd, { home: home.value });
  if (isHomeNamed(flags, surface)) return home;
  const repository = await surface.openFleet(surface.cwd); // GIT_DIR can name a repository without a .git above us
  return repository.ok ? repository : home;
}

export function isHomeNamed(flags: Parsed, surface: Surface): boolean {
  return flags.text('home') !== null || (surface.env['SKEIN_HOME'] ?? '') !== '';
}
