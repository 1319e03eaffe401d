/** Helpers that several groups of commands share. */
import { refused } from '../format.ts';
import type { LiveMesh } from '../live-mesh.ts';
import type { Told } from '../live/types.ts';
import type { Line, DeskAnswer } from './types.ts';

export function answerOf({ result, picture }: Told, says: readonly Line[]): DeskAnswer {
  const { status, recommendation } = result;
  const ok = status === 'SUCCESS' || status === 'COMPLETE';
  const more: Line[] = ok ? [] : [{ text: `${status}${recommendation === '' ? '' : `: ${recommendation}`}`, tone: 'alarm' }];
  // The operation succeeded although some agents were missing.
  if (ok && recommendation !== '') more.push({ text: `noted: ${recommendation}`, tone: 'conflict' });
  return { ok, says: status === 'REFUSED' ? more : [...says, ...more], data: { result, picture } };
}

export function unknownTarget(target: string): DeskAnswer {
  return refused(`there is no ${target} in this mesh: mesh, sector/N, cluster/N, agent/N or class/A to F`, 'skein status mesh');
}

export function countLost(live: LiveMesh, agents: Uint32Array): number {
  let lost = 0;
  for (const agent of agents) if (live.picture.isLost(agent)) lost += 1;
  return lost;
}
