/**
 * `skein broadcast`: delivers a message to every agent of the mesh for a common target time, and counts those that received it.
 */
import type { Parsed } from '../../../shared/flags.ts';
import { askAgents } from '../client.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';

export function broadcastCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return askAgents({ verb: 'broadcast' }, flags, surface);
}
