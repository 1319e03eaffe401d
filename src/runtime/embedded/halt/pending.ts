/**
 * A marker for a halt that could not be written to the halt record (the shared file of halt
 * orders), typically because the disk is full. The marker is an empty file beside the record, so it
 * needs no data block. While it exists, the record counts as unreadable: everything stops and
 * nothing starts. The first command that can write again turns it into a signed order.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs';

/** A placeholder for the id that the halt gets once it is recorded. */
export const PENDING_HALT = 'halt/pending';

const markerPath = (record: string): string => `${record}-pending`;

export const isHaltPending = (record: string): boolean => existsSync(markerPath(record));
export const clearPendingHalt = (record: string): void =>
  rmSync(markerPath(record), { force: true });

/** Creates the marker. Returns false if even that fails. */
export function markHaltPending(record: string): boolean {
  try {
    writeFileSync(markerPath(record), '', { flush: true });
    return true;
  } catch {
    return isHaltPending(record);
  }
}
