/** `skein freeze`: no new work; work in hand finishes and lands, the state is kept, and nothing starts before the thaw. */
import type { Parsed } from '../../../shared/flags.ts';
import { order } from '../halting.ts';
import { freezeMesh } from '../../mesh/client.ts';
import type { ExitCode, Surface, Reply } from '../../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  return (await freezeMesh('freeze', flags, surface)) ?? order('FROZEN', flags, surface);
}
