/** `skein heal`: restarts the offline agents of a standalone mesh, or ends the quarantine of a fleet's members. */
import { normalizeMeshTarget } from '../../../../operations/mesh-targets.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { askMesh, memberCommandsIfFleet } from '../client.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';

export async function healCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const target = normalizeMeshTarget(flags.words[0]) ?? 'mesh';
  const isNumbered = /^(?:mesh$|(?:sector|cluster|agent|class|host)\/)/.test(target);
  const members = await memberCommandsIfFleet(flags, surface, !isNumbered);
  if (members === null) return askMesh({ verb: 'heal', target }, flags, surface);
  return members.changeMembers('heal', target === 'mesh' ? undefined : flags.words[0], flags, surface);
}
