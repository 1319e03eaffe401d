/** Loads the built-in goals. Only a run that has goals pays for the import. */
import type { GoalPack } from '../../../features/run/index.ts';

export async function loadPacks(): Promise<readonly GoalPack[]> {
  return [(await import('../../../features/run/goals/index.ts')).pack];
}
