/** `skein up`: runs a fleet file until a signal stops it. */
import type { Problem } from '../../../../platform/index.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { resolveHome } from '../../../shared/home.ts';
import { type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';
import { applyEnvFiles } from '../env-file.ts';
import { eventLog } from '../event-log.ts';
import { defaultFleetFile, loadFleet } from '../load.ts';
import { runFleets, serviceSettings } from '../service.ts';

export async function upCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const refused = (problem: Problem): ExitCode => fail(surface, json, problem);
  const envFiles = flags.all('env-file');
  // Apply environment files first, because they may set `SKEIN_STORE` and other settings.
  const applied = applyEnvFiles(envFiles, surface.cwd);
  if (!applied.ok) return refused(applied.problem);
  const settings = serviceSettings(flags, surface);
  if (!settings.ok) return refused(settings.problem);
  const file = flags.words[0] ?? defaultFleetFile(surface.cwd);
  const load = (): ReturnType<typeof loadFleet> => loadFleet(file, surface.cwd, envFiles);
  const loaded = await load();
  if (!loaded.ok) return refused(loaded.problem);
  if (flags.on('check')) {
    return (await import('./up-check.ts')).checkOpenMessages(loaded.value, flags, surface, json);
  }
  const home = resolveHome(flags, surface, { create: true });
  if (!home.ok) return refused(home.problem);
  return runFleets(
    [{ definition: loaded.value, home: home.value, load, log: eventLog(surface, json) }],
    settings.value,
    flags,
    surface,
  );
}
