/**
 * Loads the built-in goals, which find tasks such as lint findings. They are imported on demand, so
 * that only a run with goals pays for them.
 */
import type { GoalPack } from '../../../features/runs/index.ts';

export async function loadPacks(): Promise<readonly GoalPack[]> {
  return [(await import('../../../features/runs/goals/index.ts')).pack];
}
