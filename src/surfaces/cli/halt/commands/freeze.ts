/** `skein freeze`: lets running work finish, and starts nothing new until `skein thaw`. */
import type { Parsed } from '../../../shared/flags.ts';
import { issueHalt } from '../halting.ts';
import { freezeMesh } from '../../mesh/client.ts';
import type { ExitCode, Surface, Reply } from '../../../shared/surface.ts';

export async function freezeCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  return (await freezeMesh('freeze', flags, surface)) ?? issueHalt('FROZEN', flags, surface);
}
