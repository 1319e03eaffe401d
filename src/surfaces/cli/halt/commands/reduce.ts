/**
 * `skein reduce`: drains the target. Only operations that reduce the work in flight are allowed, so
 * a run finishes its current work and starts no new agent.
 */
import type { Parsed } from '../../../shared/flags.ts';
import { issueHalt } from '../halting.ts';
import type { Surface, Reply } from '../../../shared/surface.ts';

export async function reduceCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  return issueHalt('REDUCING', flags, surface);
}
