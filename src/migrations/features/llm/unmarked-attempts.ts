/** Reads the attempts at approved tools of releases up to 0.5.0, which did not mark them in the step log. */
import type { Step } from '../../../features/fleet/engine/definition/context.ts';

/** Whether an attempt at an approved tool has failed without a marker, so that it may have taken effect. */
export function hasUnmarkedAttempt({ attempt }: Step, markedAttempts: number): boolean {
  return attempt > markedAttempts + 1;
}
