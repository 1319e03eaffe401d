/**
 * Reads a ledger for display: the number of entries of each kind, and the latest entries of
 * interest. It does not verify them.
 */
import { fromUtf8, hex } from '../../../../core/kernel/index.ts';
import type { LedgerKind } from '../../../../core/protocol/index.ts';
import { LEDGER_KINDS } from '../../../../core/protocol/ledger.ts';
import type { LedgerEntry } from '../../../../core/ports/index.ts';
import { letterKey } from '../history/history-index.ts';
import { entriesNear } from '../history/history-mentions.ts';
import { withSnapshot } from '../reading.ts';
import { copyEntry, storedEntries } from './segment.ts';

export interface LedgerLine {
  readonly index: number;
  readonly kind: LedgerKind;
  readonly at: number;
  /** The entry's Merkle leaf hash, as 64 hexadecimal digits. */
  readonly leaf: string;
  /** Null if the body was erased or is not a JSON object. */
  readonly body: Readonly<Record<string, unknown>> | null;
}

export interface LedgerPage {
  readonly kinds: Readonly<Partial<Record<LedgerKind, number>>>;
  /** The last `linesMax` entries, oldest first, excluding activity intents and outcomes. */
  readonly lines: readonly LedgerLine[];
}

/** Maps the kind number in byte 1 of an entry's header to its name. */
const NAMES = new Map<number, LedgerKind>(
  Object.entries(LEDGER_KINDS).map(([name, number]) => [number, name as LedgerKind]),
);
/** Throws `StoreError` when the file cannot be read at all. */
export function readLedger(path: string, linesMax: number): LedgerPage {
  return withSnapshot(path, (database) => {
    const kinds: Partial<Record<LedgerKind, number>> = {};
    let last: LedgerEntry[] = [];
    for (const entry of storedEntries(database)) {
      const name = NAMES.get(entry.header[1] ?? 0);
      if (name === undefined) continue; // a damaged entry, which `verifyLedger` reports
      kinds[name] = (kinds[name] ?? 0) + 1;
      if (name === 'activity.intent' || name === 'activity.outcome') continue;
      last.push(copyEntry(entry));
      if (last.length === linesMax * 2) last = last.slice(-linesMax);
    }
    return { kinds, lines: last.slice(-linesMax).flatMap(toLedgerLine) };
  });
}

/**
 * Returns a function that finds the body of the ledger entry that records a dead letter's hash, or
 * null. It throws `StoreError`.
 *
 * A lookup decodes whole blocks of the ledger, so the entries of the other letters in them are kept
 * for the next calls, which makes a bulk retry fast. Such an entry may not be its letter's latest.
 * It is returned once, and a second call returns the latest.
 */
export function deadLetterEntries(path: string): (letter: string) => LedgerLine['body'] {
  let nearby = new Map<unknown, LedgerLine['body']>();
  return (letter) => {
    if (!nearby.has(letter)) {
      const lines = withSnapshot(path, (database) =>
        entriesNear(database, letterKey(letter), '"sha256":').flatMap(toLedgerLine),
      );
      nearby = new Map(
        lines.flatMap(({ body }) =>
          body?.['sha256'] === undefined ? [] : [[body['letter'], body] as const],
        ),
      );
    }
    const body = nearby.get(letter) ?? null;
    nearby.delete(letter);
    return body;
  };
}

function toLedgerLine({ index, header, leaf, body }: LedgerEntry): LedgerLine[] {
  const kind = NAMES.get(header[1] ?? 0);
  if (kind === undefined || header.length < 24) return []; // a damaged entry
  const at = Number(
    new DataView(header.buffer, header.byteOffset, header.byteLength).getBigUint64(16),
  );
  return [{ index, kind, at, leaf: hex(leaf), body: parseBody(body) }];
}

function parseBody(body: Uint8Array | null): LedgerLine['body'] {
  if (body === null) return null;
  try {
    const value: unknown = JSON.parse(fromUtf8(body));
    return typeof value === 'object' && value !== null && !Array.isArray(value)
      ? (value as Record<string, unknown>)
      : null;
  } catch {
    return null;
  }
}
