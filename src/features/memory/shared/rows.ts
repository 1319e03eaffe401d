/** What a server offers in order to be a memory's shared store. */
import type { RowsPage, RowsWrite } from '../../../core/contracts/memory-rows.ts';

export interface SharedRows {
  /** For messages; without credentials. */
  readonly name: string;
  /** The first `limit` rows with a version above `after`, in order, and the head at the same moment. */
  read(after: number, limit: number): Promise<RowsPage>;
  /** Atomic. False, with nothing written, if one of the conditions does not hold. */
  write(write: RowsWrite): Promise<boolean>;
  /** The value of a claim, or null. */
  claimed(key: string): Promise<string | null>;
}
