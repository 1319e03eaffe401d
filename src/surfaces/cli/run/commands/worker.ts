/**
 * `skein worker`: the remote end of `skein run --on`. Its stdin and stdout carry the protocol, so
 * errors are printed as text on stderr.
 */
import type { Parsed } from '../../../shared/flags.ts';
import { type ExitCode, fail, type Surface } from '../../../shared/surface.ts';

export async function workerCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const runs = await surface.openRuns(surface.cwd);
  if (!runs.ok) return fail(surface, false, runs.problem);
  const { workFor } = await import('../../../../features/runs/index.ts');
  const streams = { readable: process.stdin, writable: process.stdout };
  await workFor(runs.value.repository, streams, {
    version: surface.versions.skein,
    passEnv: flags.all('pass-env'),
  });
  return 0;
}
