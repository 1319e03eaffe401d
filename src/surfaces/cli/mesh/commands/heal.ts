/** `skein heal`: starts anew who is gone, tells them again what was said, and closes breakers. */
import type { Parsed } from '../../../shared/flags.ts';
import { askMesh, targetWord } from '../client.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return askMesh({ verb: 'heal', target: targetWord(flags.words[0]) ?? 'mesh' }, flags, surface);
}
