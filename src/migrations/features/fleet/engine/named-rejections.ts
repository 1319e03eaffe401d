/**
 * Up to release 0.7.0, the stored error of a call quoted the person who had rejected or halted it,
 * with their comment. A handler may pass an error on to its user or a model.
 */
import {
  type EndedEntry,
  isEndUser,
  withoutStaffText,
} from '../../../../features/fleet/engine/core/index.ts';

/** Returns `entry` itself, unless its error quotes staff. An end user's own comment stays. */
export function withoutQuotedStaff(entry: EndedEntry): EndedEntry {
  if (entry.error === undefined) return entry;
  const rejecter = /rejected by (\S+)/.exec(entry.error.message)?.[1];
  if (rejecter !== undefined && isEndUser(rejecter)) return entry;

  const error = withoutStaffText(entry.error);
  return error === entry.error ? entry : { ...entry, error };
}
