/**
 * What the callbacks of `openHost` receive and return. These are the ports' types of the same
 * names, except that an actor's name is in the field `room`.
 */
import type * as ports from '../core/ports/index.ts';
import type { WithRoom } from '../core/ports/stored-names.ts';
import type { Refusal } from '../core/protocol/index.ts';
import type * as embedded from '../runtime/embedded/index.ts';

export type RecordWrite = WithRoom<ports.RecordWrite>;
type StoredWrite = WithRoom<ports.StoredWrite>;
type ActivityRequest = WithRoom<ports.ActivityRequest>;
type Opened = Omit<ports.Opened, 'records'> & { readonly records: readonly StoredWrite[] };

export type Permit = (request: ActivityRequest) => Refusal | null;

export interface ActivitiesOptions extends Omit<embedded.ActivitiesOptions, 'isUrgent'> {
  /** Whether a request goes ahead of those that wait for a slot. */
  readonly isUrgent?: (request: ActivityRequest) => boolean;
}

export interface Store extends Pick<ports.Store, 'survives' | 'close'> {
  open(
    done: (error: ports.StoreError | null, opened: Opened | null) => void,
    cold?: readonly ports.TableName[],
  ): void;
  readRecords(
    queries: readonly WithRoom<ports.StoreQuery>[],
    done: (error: ports.StoreError | null, answers: readonly (readonly StoredWrite[])[]) => void,
  ): void;
  commit(
    commit: Omit<ports.Commit, 'writes'> & { readonly writes: readonly RecordWrite[] },
    done: (error: ports.StoreError | null, sequence: number) => void,
  ): void;
}

export type SqliteStore = Store & Omit<embedded.SqliteStore, keyof Store>;
