/** Builds the replies that several groups of mesh commands share. A reply's `says` are its output lines. */
import { outcomeLines, refused } from '../format.ts';
import type { LiveMesh } from '../live-mesh.ts';
import type { Told } from '../live/types.ts';
import type { Line, MeshCommandReply } from './types.ts';

/** Builds the reply to an operation from its result and timing details (`picture`). The caller's lines come first. */
export function operationReply({ result, picture }: Told, says: readonly Line[]): MeshCommandReply {
  const { status, recommendation } = result;
  const ok = status === 'SUCCESS' || status === 'COMPLETE';
  const more: Line[] = ok ? [] : [{ text: `${status}${recommendation === '' ? '' : `: ${recommendation}`}`, tone: 'alarm' }];
  // A successful operation has a recommendation if some agents were missing.
  if (ok && recommendation !== '') more.push({ text: `note: ${recommendation}`, tone: 'conflict' });
  return { ok, says: status === 'REFUSED' ? more : [...says, ...outcomeLines(result), ...more], data: { result, picture } };
}

export function unknownTarget(target: string): MeshCommandReply {
  return refused(
    `${target} does not exist in this mesh; targets are mesh, sector/N, cluster/N, agent/N and class/A to class/F`,
    'skein status mesh',
  );
}

export function countLost(live: LiveMesh, agents: Uint32Array): number {
  let lost = 0;
  for (const agent of agents) if (live.picture.isLost(agent)) lost += 1;
  return lost;
}
