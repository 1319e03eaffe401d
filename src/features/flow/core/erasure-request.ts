/** What the eraser of a partition asks of the flow's actor. */
import type { AuditEntry } from '../../../core/ports/index.ts';

export interface ErasureRequest {
  readonly do: 'erase';
  /** The user's hash. */
  readonly user: string;
  /** An open item is cancelled. */
  readonly records?: readonly (readonly [table: string, key: string])[];
  /** The owners of states. Each is deleted unless a message is using it, or others have written it and its key is not the user's id. */
  readonly states?: readonly string[];
  /** A key to add to `USER_TABLE`. */
  readonly mark?: string;
  readonly entry?: AuditEntry;
}
