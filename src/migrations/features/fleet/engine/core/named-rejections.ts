/**
 * Up to release 0.7.0, the stored error of a call quoted the person who had rejected or halted it,
 * with their comment. A handler may pass an error on to its user or a model.
 */
import type { StepEntry } from '../../../../../features/fleet/engine/core/handlers/steps.ts';
import { withoutStaffText } from '../../../../../features/fleet/engine/core/staff-text.ts';

type EndedEntry = Extract<StepEntry, { is: 'ended' }>;

/** Returns `entry` itself, unless its error has such a quote. */
export function withoutQuotedStaff(entry: EndedEntry): EndedEntry {
  if (entry.error === undefined) return entry;
  const error = withoutStaffText(entry.error);
  return error === entry.error ? entry : { ...entry, error };
}
