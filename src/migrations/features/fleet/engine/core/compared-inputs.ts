/**
 * Up to release 0.7.0, parallel branches could start steps of one name after I/O outside steps. The
 * step log then has the hashes of the values that those steps captured, or a mark that they ran in
 * parallel. A message with such hashes continues as it began.
 */
import type { StepEntry } from '../../../../../features/fleet/engine/core/handlers/steps.ts';

type Announcement = Extract<StepEntry, { is: 'announced' }>;

export function hasComparedInputs(entry: Announcement): boolean {
  return 'inputs' in entry;
}

export function ranBesideNamesake(entry: Announcement): boolean {
  return 'isParallel' in entry;
}
