/** `skein freeze`: lets running work finish, and starts nothing new until `skein thaw`. */
import type { Parsed } from '../../../shared/flags.ts';
import { issueHalt } from '../halting.ts';
import type { ExitCode, Surface, Reply } from '../../../shared/surface.ts';

export function freezeCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  return issueHalt('FROZEN', flags, surface);
}
