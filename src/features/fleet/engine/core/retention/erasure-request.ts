/**
 * A request to the flow actor to erase an end user's data. The eraser, which runs outside the
 * actor, finds the records and sends it.
 */
import type { AuditEntry } from '../../../../../core/ports/index.ts';

export interface ErasureRequest {
  readonly do: 'erase';
  /** The hash of the user's id. */
  readonly user: string;
  /** The records to delete. A record of a message that is still open cancels that message. */
  readonly records?: readonly (readonly [table: string, key: string])[];
  /**
   * The states to delete, each as `<agent>/<ordering key>`. A state is kept if a message is using
   * it, or if other users have written it and its ordering key is not this user's id.
   */
  readonly states?: readonly string[];
  /** The versions of the entities among `states`, whose deletion is announced. */
  readonly entityVersions?: Readonly<Record<string, number>>;
  /**
   * A key to add to the user index, to record the erasure's progress so that it can be repeated
   * after a crash.
   */
  readonly mark?: string;
  readonly entry?: AuditEntry;
}
