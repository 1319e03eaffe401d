/** Reads the decisions in a host's ledger page by page, whether or not the host is running. */
import type { LedgerEntry } from '../core/ports/index.ts';
import { decodeLedgerHeader } from '../core/protocol/ledger.ts';
import { readEntryRange } from '../runtime/embedded/store/ledger/entries.ts';

export interface RecordedDecision {
  /** Its index in the ledger. */
  readonly entry: number;
  readonly at: number;
  readonly body: Readonly<Record<string, unknown>>;
}

/**
 * Returns the decisions among `count` entries starting at index `from`, and the length of the
 * ledger. Throws `StoreError`.
 */
export function readDecisions(
  store: string,
  from: number,
  count: number,
): { readonly length: number; readonly decisions: readonly RecordedDecision[] } {
  const { length, entries } = readEntryRange(store, from, count);
  return { length, decisions: decisionsAmong(entries) };
}

export function decisionsAmong(
  entries: readonly Pick<LedgerEntry, 'index' | 'header' | 'body'>[],
): RecordedDecision[] {
  return entries.flatMap(({ index, header, body }) => {
    const decoded = decodeLedgerHeader(header);
    if (decoded?.kind !== 'decision' || body === null) return [];
    const parsed: unknown = JSON.parse(Buffer.from(body).toString());
    return typeof parsed === 'object' && parsed !== null
      ? [{ entry: index, at: decoded.time, body: parsed as RecordedDecision['body'] }]
      : [];
  });
}
