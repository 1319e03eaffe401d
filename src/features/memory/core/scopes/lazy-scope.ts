/**
 * A memory scope whose operation logs are in the store and not in RAM. Only its `summary`, which
 * has totals such as the quota used, is in RAM.
 *
 * A new memory that does not depend on other memories can be added without loading the logs. It is
 * written through a "tail": a temporary, otherwise empty replica of the scope. A tail writes one
 * new log, and is dropped when that log is full.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import {
  eachRecord,
  type KeyedValue,
  type RecordSource,
  getRecord,
} from '../../../../core/ports/record-source.ts';
import { byKey } from './cold-source.ts';
import { type ScopeSummary, SUMMARY_TABLE, summaryWithLogs } from './scope-summary.ts';
import type { PutLog } from '../log/log-storage.ts';
import type { EntryScope, EntryChanges } from '../entries/entry-scope.ts';

export class LazyScope {
  summary: ScopeSummary;
  /**
   * The stored recovery mark (see `backlog.ts`). It says which operations had not been turned into
   * readable entries when the host stopped.
   */
  readonly mark: Json | undefined;
  readonly #stored: RecordSource;
  #tail: { readonly scope: EntryScope; readonly before: ScopeSummary } | null = null;
  /**
   * The ids (tags) of the logs that tails have written, or have found to exist in the store
   * already.
   */
  readonly #tags: Set<string> = new Set();
  /**
   * Log records that were written but may not be committed yet, so that `logs` can include them.
   * `operations` is the summary's operation count at the time of writing. A record is known to be
   * committed once the stored summary has reached that count.
   */
  readonly #written: Map<string, { readonly value: string | null; readonly operations: number }> =
    new Map();

  constructor(summary: ScopeSummary, stored: RecordSource, mark?: Json) {
    this.summary = summary;
    this.#stored = stored;
    this.mark = mark;
  }

  /**
   * Returns the tail, creating it if needed. `make` returns an empty replica of the scope. It is
   * given the number of logs that earlier tails used, so that it can choose a new log name.
   */
  tail(make: (logs: number) => EntryScope): EntryScope {
    if (this.#tail !== null) return this.#tail.scope;
    const scope = make(this.#tags.size);
    scope.mayStartLog = ({ tag }) => {
      if (this.#tags.has(tag)) return false;
      this.#tags.add(tag);
      return (
        this.#stored.scan('log', { prefix: `${scope.logs.prefix}${tag}/`, limit: 1 }).length === 0
      );
    };
    this.#tail = { scope, before: this.summary };
    return scope;
  }

  /**
   * Signs and stores the operations that were appended to the tail since the last call, and returns
   * the entries that they changed. The caller must store `summary` in the same transaction.
   * `ownKey` is this host's public key.
   */
  flush(ownKey: string, put: PutLog): EntryChanges & { readonly scope: EntryScope } {
    const { scope, before } = this.#tail!;
    scope.sign();
    this.summary = summaryWithLogs(this.summary, scope.scope.changed, ownKey, before);
    const { operations } = this.summary;
    const refreshed = scope.refresh();
    scope.logs.save((key, value) => {
      this.#written.set(key, { value, operations });
      put(key, value);
    });
    if (scope.isLogFull) this.dropTail();
    return { ...refreshed, scope };
  }

  /** Drops the tail, so that the next memory starts a new log. Call `flush` first. */
  dropTail(): void {
    this.#tail = null;
    this.#forgetCommitted();
  }

  /**
   * Returns the sorted log records whose keys start with `prefix`, including uncommitted writes.
   */
  logs(prefix: string): readonly KeyedValue[] {
    const records = [...eachRecord(this.#stored, 'log', prefix)].filter(
      ({ key }) => !this.#written.has(key),
    );
    for (const [key, { value }] of this.#written) if (value !== null) records.push({ key, value });
    return records.toSorted(byKey);
  }

  #forgetCommitted(): void {
    const committed = getRecord(this.#stored, SUMMARY_TABLE, this.summary.scope);
    for (const [key, { operations }] of this.#written) {
      if (operations <= (committed?.operations ?? 0)) this.#written.delete(key);
    }
  }
}
