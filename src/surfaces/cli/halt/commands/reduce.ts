/** `skein reduce`: only what makes smaller what is in flight; of a run, work in hand finishes and no new agent starts. */
import type { Parsed } from '../../../shared/flags.ts';
import { order } from '../halting.ts';
import type { Surface, Reply } from '../../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<Reply> {
  return order('REDUCING', flags, surface);
}
