/** `skein delegate`: gives a task to the best-suited member of the mesh. */
import type { Parsed } from '../../../shared/flags.ts';
import { sendText } from '../member-texts.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';

export function delegateCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return sendText('delegate', flags, surface);
}
