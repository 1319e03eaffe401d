/**
 * Reads the attempts at tools that have no marker in the step log: all up to 0.5.0, and those
 * without an approval up to 0.7.0.
 */
import type { Step } from '../../../../features/fleet/engine/definition/context.ts';

/** Whether an attempt at a tool has failed without a marker, so that it may have taken effect. */
export function hasUnmarkedAttempt({ attempt }: Step, markedAttempts: number): boolean {
  return attempt > markedAttempts + 1;
}
