/** `skein broadcast`: tells every agent of the mesh, so that all know it at the same instant, and counts who does. */
import type { Parsed } from '../../../shared/flags.ts';
import { askAgents } from '../client.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';

export function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return askAgents({ verb: 'broadcast' }, flags, surface);
}
