/**
 * `skein halt`: stops the target immediately, and keeps it stopped until `skein resume halt/N`
 * lifts the halt.
 */
import type { Parsed } from '../../../shared/flags.ts';
import { listHalts, issueHalt } from '../halting.ts';
import type { Surface, Reply } from '../../../shared/surface.ts';

export async function haltCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  return flags.on('list')
    ? listHalts(flags, surface)
    : issueHalt(flags.on('kill') ? 'KILLED' : 'HALTED', flags, surface);
}
