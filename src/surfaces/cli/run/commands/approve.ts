/** `skein approve`: accepts a held change, checks it again on the current tip and lands it. */
import { decide } from '../decide.ts';
import type { Parsed } from '../../../shared/flags.ts';
import type { ExitCode, Surface, Reply } from '../../../shared/surface.ts';

export function approveCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  return decide('approve', flags, surface);
}
