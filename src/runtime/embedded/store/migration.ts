/**
 * Migrates a store from schema version 1 to 2. In version 1 the ledger is a hash chain with one row per entry. In version 2 it is
 * a Merkle log, stored in segments (rows of consecutive entries). The chain is verified along the way, because a tampered ledger
 * would otherwise get a valid signature. Headers, bodies and leaves are unchanged.
 */
import type { DatabaseSync } from 'node:sqlite';
import { equalBytes } from '../../../core/kernel/bytes.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { LEDGER_CHAIN_START, ledgerChain, ledgerLeafFromHash } from '../../../core/protocol/ledger.ts';
import { MerkleRange } from '../../../core/structures/merkle.ts';
import { ADDED_IN_2 } from './database.ts';
import { SegmentWriter, storedEntries } from './ledger/segment.ts';
import { sha256 } from '../crypto/sha256.ts';

interface LedgerTail {
  readonly realm: string;
  readonly host: string;
  readonly ledger_length: number;
  readonly ledger_chain: Uint8Array;
}

/**
 * Call inside the transaction that opens the store. `log.reached` is called after every `log.every` entries, to sign a
 * checkpoint. Throws `StoreError` if the ledger fails verification.
 */
export function migrateLedger(
  database: DatabaseSync,
  path: string,
  log: { readonly every: number; readonly reached: (range: MerkleRange) => void },
): void {
  database.exec(ADDED_IN_2);
  const end = database.prepare('SELECT realm, host, ledger_length, ledger_chain FROM host').get() as unknown as
    | LedgerTail
    | undefined;
  const owner = end ?? { realm: '', host: '' }; // a store without a host row was never opened, so it has no entries either
  const range = new MerkleRange(sha256);
  const segment = new SegmentWriter(database, owner, { ...log, range });
  let chain = LEDGER_CHAIN_START;
  for (const { realm, host, index, header, bodyHash, body, leaf, chain: storedChain } of storedEntries(database, 1)) {
    chain = ledgerChain(chain, leaf, sha256);
    const isNext = realm === owner.realm && host === owner.host && index === segment.length;
    const isIntact = equalBytes(chain, storedChain!) && equalBytes(ledgerLeafFromHash(header, bodyHash, sha256), leaf);
    if (!isNext || !isIntact) throw tamperedLedgerError(path, segment.length);
    segment.append(header, body ?? { erased: bodyHash });
  }
  segment.flush();
  if (end !== undefined && (end.ledger_length !== range.size || !equalBytes(end.ledger_chain, chain))) {
    throw tamperedLedgerError(path, range.size);
  }
  database.exec(`
    DROP TABLE ledger;
    ALTER TABLE host RENAME COLUMN ledger_chain TO ledger_root;
  `);
  database.prepare('UPDATE host SET ledger_root = ?').run(range.root());
}

function tamperedLedgerError(path: string, index: number): StoreError {
  return new StoreError(
    'corrupt',
    `the ledger in ${path} was changed at entry ${index}: keep the file as evidence and verify it; start a new run`,
  );
}
