/** The delivery strategies that each mesh command accepts. */
import type { mesh } from '../../core/contracts/index.ts';
import type { Cascade } from './live/types.ts';

export const CASCADES: readonly Cascade[] = ['pipelined', 'parallel', 'wave', 'priority-first'];

/** The first is the command's default. */
export const STRATEGIES: Readonly<Record<string, readonly mesh.Begin['strategy'][]>> = {
  broadcast: CASCADES,
  ask: ['gather', ...CASCADES],
  delegate: ['direct', 'pipeline', ...CASCADES],
};
