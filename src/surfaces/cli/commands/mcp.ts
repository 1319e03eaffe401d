/** `skein mcp`: serves Skein's commands as MCP tools until the client disconnects. */
import { serveMcp } from '../../mcp/index.ts';
import { flagsOfRun } from '../../shared/calls.ts';
import type { Parsed } from '../../shared/flags.ts';
import { type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const runFlags = flags.on('run') ? flagsOfRun(flags) : null;
  const server = await serveMcp({ cwd: surface.cwd, version: surface.versions.skein, runFlags });
  if (!server.ok) {
    // An MCP client shows only stderr, so the text is written in any case.
    if (wantsJson(surface, false)) fail({ ...surface, stderr: { ...surface.stderr, isTTY: false } }, true, server.problem);
    return fail(surface, false, server.problem);
  }
  await new Promise<void>((resolve) => {
    process.stdin.once('end', resolve).once('close', resolve);
    surface.onSignal(() => resolve());
  });
  await server.value.close();
  return 0;
}
