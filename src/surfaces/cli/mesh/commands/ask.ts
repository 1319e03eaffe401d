/**
 * `skein ask`: asks a sample of the mesh's members a question without side effects, and groups
 * equal answers.
 */
import type { Parsed } from '../../../shared/flags.ts';
import { sendText } from '../member-texts.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';

export function askCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return sendText('ask', flags, surface);
}
