/** `skein heal`: ends the quarantine of a fleet's members. */
import type { Parsed } from '../../../shared/flags.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';
import { changeMembers } from '../members.ts';

export function healCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const [target] = flags.words;
  return changeMembers(
    'heal',
    target === 'mesh' || target === 'all' ? undefined : target,
    flags,
    surface,
  );
}
