/** `skein ask`: asks a sample of the mesh's agents a question without side effects, and groups equal answers. */
import type { Parsed } from '../../../shared/flags.ts';
import { askAgents } from '../client.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';

export function askCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return askAgents({ verb: 'ask' }, flags, surface);
}
