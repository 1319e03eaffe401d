/**
 * A scope whose logs are in the store and not in RAM. Independent memories are appended to it through a tail: an otherwise empty
 * replica that writes one new log, and is dropped when that log is full.
 */
import type { Json } from '../../../core/kernel/index.ts';
import { eachRecord, type KeyedValue, type RecordSource } from '../../../core/ports/index.ts';
import { byKey } from './cold-source.ts';
import { type ScopeSummary, SUMMARY_TABLE, withLogs } from './cold-summary.ts';
import type { PutLog } from './durable.ts';
import type { EngramScope, Refreshed } from './engram-scope.ts';

export class LazyScope {
  summary: ScopeSummary;
  /** What readers had not been shown when the host stopped. */
  readonly mark: Json | undefined;
  readonly #stored: RecordSource;
  #tail: { readonly scope: EngramScope; readonly before: ScopeSummary } | null = null;
  /** The logs that tails have written or found taken. */
  readonly #tags: Set<string> = new Set();
  /** Log records that the store may not show yet, each with the `operations` of the summary that is committed with it. */
  readonly #written: Map<string, { readonly value: string | null; readonly operations: number }> = new Map();

  constructor(summary: ScopeSummary, stored: RecordSource, mark?: Json) {
    this.summary = summary;
    this.#stored = stored;
    this.mark = mark;
  }

  /** `make` returns an empty replica of the scope, and is given the number of logs that earlier tails wrote. */
  tail(make: (logs: number) => EngramScope): EngramScope {
    if (this.#tail !== null) return this.#tail.scope;
    const scope = make(this.#tags.size);
    scope.claims = ({ tag }) => {
      if (this.#tags.has(tag)) return false;
      this.#tags.add(tag);
      return this.#stored.scan('log', { prefix: `${scope.logs.prefix}${tag}/`, limit: 1 }).length === 0;
    };
    this.#tail = { scope, before: this.summary };
    return scope;
  }

  /** Signs, derives and stores what was appended since the last call. The caller stores `summary` in the same transaction. */
  flush(own: string, put: PutLog): Refreshed & { readonly scope: EngramScope } {
    const { scope, before } = this.#tail!;
    scope.sign();
    this.summary = withLogs(this.summary, scope.scope.changed, own, before);
    const { operations } = this.summary;
    const refreshed = scope.refresh();
    scope.logs.save((key, value) => {
      this.#written.set(key, { value, operations });
      put(key, value);
    });
    if (scope.isLogFull) this.dropTail();
    return { ...refreshed, scope };
  }

  /** Call it after `flush`. The next memory starts a new log. */
  dropTail(): void {
    this.#tail = null;
    this.#forgetCommitted();
  }

  /** The log records whose keys start with `prefix`, sorted, as they will be once everything written is committed. */
  logs(prefix: string): readonly KeyedValue[] {
    const records = [...eachRecord(this.#stored, 'log', prefix)].filter(({ key }) => !this.#written.has(key));
    for (const [key, { value }] of this.#written) if (value !== null) records.push({ key, value });
    return records.toSorted(byKey);
  }

  #forgetCommitted(): void {
    const committed = this.#stored.get(SUMMARY_TABLE, this.summary.scope) as unknown as ScopeSummary | null;
    for (const [key, { operations }] of this.#written) if (operations <= (committed?.operations ?? 0)) this.#written.delete(key);
  }
}
