/** The delivery strategies that each mesh command accepts. A "cascade" is a strategy that addresses all selected agents. */
import type { mesh } from '../../core/contracts/index.ts';
import type { Cascade } from './live/types.ts';

export const CASCADES: readonly Cascade[] = ['pipelined', 'parallel', 'wave', 'priority-first'];

/** The strategies by command. The first in each list is the default. */
export const STRATEGIES: Readonly<Record<string, readonly mesh.Begin['strategy'][]>> = {
  broadcast: CASCADES,
  ask: ['gather', ...CASCADES],
  delegate: ['direct', 'pipeline', ...CASCADES],
};
