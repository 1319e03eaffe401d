/** `skein reject`: returns a held change to its agent, with a reason. */
import { decide } from '../decide.ts';
import type { Parsed } from '../../../shared/flags.ts';
import type { ExitCode, Surface, Reply } from '../../../shared/surface.ts';

export function rejectCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  return decide('reject', flags, surface);
}
