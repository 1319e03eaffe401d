/**
 * A halt that the record had no room for. It is an empty file beside the record, which needs no data block and so can be made on a
 * full disk. While it exists the record counts as unreadable: everything stops and nothing starts. The first command that can write
 * again turns it into a signed order.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs';

/** Stands for the id that the halt gets when it is recorded. */
export const PENDING_HALT = 'halt/pending';

const fileOf = (record: string): string => `${record}-pending`;

export const isHaltPending = (record: string): boolean => existsSync(fileOf(record));
export const clearPendingHalt = (record: string): void => rmSync(fileOf(record), { force: true });

/** False when not even that can be written. */
export function markHaltPending(record: string): boolean {
  try {
    writeFileSync(fileOf(record), '', { flush: true });
    return true;
  } catch {
    return isHaltPending(record);
  }
}
