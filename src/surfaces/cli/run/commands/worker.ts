/**
 * `skein worker`: the remote end of `skein run --on`. Its stdin and stdout carry the protocol, so errors are printed as text on
 * stderr.
 */
import type { Parsed } from '../../../shared/flags.ts';
import { type ExitCode, fail, type Surface } from '../../../shared/surface.ts';

export async function workerCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const here = await surface.openFleet(surface.cwd);
  if (!here.ok) return fail(surface, false, here.problem);
  const { workFor } = await import('../../../../features/run/index.ts');
  const ends = { readable: process.stdin, writable: process.stdout };
  await workFor(here.value.repository, ends, { version: surface.versions.skein, passEnv: flags.all('pass-env') });
  return 0;
}
