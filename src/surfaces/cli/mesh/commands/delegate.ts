/** `skein delegate`: gives a task to the best-suited agent of the mesh. */
import type { Parsed } from '../../../shared/flags.ts';
import { askAgents } from '../client.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';

export function delegateCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return askAgents({ verb: 'delegate' }, flags, surface);
}
