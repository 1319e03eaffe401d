/** `skein mcp`: serves Skein's commands as MCP tools until the client disconnects. */
import { serveMcp } from '../../mcp/index.ts';
import { flagsOfRun } from '../../shared/calls.ts';
import type { Parsed } from '../../shared/flags.ts';
import { type ExitCode, fail, type Surface } from '../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const runFlags = flags.on('run') ? flagsOfRun(flags) : null;
  const server = await serveMcp({ cwd: surface.cwd, version: surface.versions.skein, runFlags });
  if (!server.ok) return fail(surface, false, server.problem);
  await new Promise<void>((resolve) => {
    process.stdin.once('end', resolve).once('close', resolve);
    surface.onSignal(() => resolve());
  });
  await server.value.close();
  return 0;
}
