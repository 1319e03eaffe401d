/**
 * `skein broadcast`: delivers a message to the members of the mesh, and counts those that received
 * it.
 */
import type { Parsed } from '../../../shared/flags.ts';
import { sendText } from '../member-texts.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';

export function broadcastCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return sendText('broadcast', flags, surface);
}
