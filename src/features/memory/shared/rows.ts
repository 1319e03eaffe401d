/**
 * The interface that a server implements to be a memory's shared store. The store has versioned
 * rows of opaque bytes, a head (its id and latest version), and claims, which map idempotency keys
 * to memory ids.
 */
import type { RowsPage, RowsWrite } from '../../../core/contracts/memory-rows.ts';

export interface SharedRows {
  /** The store's name for error messages, without credentials. */
  readonly name: string;
  /**
   * Returns the first `limit` rows with a version above `after`, in version order, and the head
   * from the same snapshot.
   */
  read(after: number, limit: number): Promise<RowsPage>;
  /**
   * Writes atomically. Returns false, and writes nothing, if one of the write's conditions fails.
   */
  write(write: RowsWrite): Promise<boolean>;
  /** Returns the memory id stored under an idempotency key, or null. */
  claimed(key: string): Promise<string | null>;
}
