/**
 * `skein mcp`: serves Skein's commands, and a fleet's contracts, as MCP tools until the client
 * disconnects.
 */
import { attemptSocket } from '../../../features/runs/agents/context/attempt-memory.ts';
import type { Problem } from '../../../platform/index.ts';
import { serveMcp } from '../../mcp/index.ts';
import { runFlagArguments } from '../../shared/calls.ts';
import type { Parsed } from '../../shared/flags.ts';
import { isHomeNamed, locationFromFlags } from '../../shared/home.ts';
import { type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { clusterSettings } from '../deployment.ts';
import { exposedFleet } from '../exposed-fleet.ts';

export async function mcpCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const runFlags = flags.on('run') ? runFlagArguments(flags) : null;
  // A project's own MCP configuration may start this command inside the clone of a run's attempt.
  // If so, find that attempt's socket.
  const socket = isHomeNamed(flags, surface) ? null : attemptSocket(surface.env, surface.cwd);
  const exposed = await exposedFleet('mcp', flags, surface);
  if (!exposed.ok) return refuse(surface, exposed.problem);
  const { client: fleet, env } = exposed.value ?? {};
  const server = await serveMcp({
    surface,
    location: {
      ...locationFromFlags(flags, surface),
      hasRuns: true,
      cluster: clusterSettings(flags, surface),
    },
    runFlags,
    attempt: socket,
    fleet,
    env: { ...process.env, ...env },
  });
  if (!server.ok) return refuse(surface, server.problem);
  await new Promise<void>((resolve) => {
    process.stdin.once('end', resolve).once('close', resolve);
    surface.onSignal(() => resolve());
  });
  await server.value.close();
  await exposed.value?.close();
  return 0;
}

/**
 * Reports a problem. An MCP client shows only stderr, so the readable text is written there even
 * when the output is JSON.
 */
function refuse(surface: Surface, problem: Problem): ExitCode {
  if (wantsJson(surface, false)) {
    fail({ ...surface, stderr: { ...surface.stderr, isTTY: false } }, true, problem);
  }
  return fail(surface, false, problem);
}
