/** `skein ask`: a question without side effects to a sample of the mesh, its answers grouped. */
import type { Parsed } from '../../../shared/flags.ts';
import { askAgents } from '../client.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';

export function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return askAgents({ verb: 'ask' }, flags, surface);
}
