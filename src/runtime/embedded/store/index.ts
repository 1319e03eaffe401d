/**
 * The single-machine store: SQLite written on its own thread, which other processes can read and
 * verify.
 */
export { type LedgerVerdict, verifyLedger, type VerifyOptions } from './ledger/ledger-check.ts';
export { readEntries, readWithEntries } from './ledger/entries.ts';
export { readJournal } from './history/journal.ts';
export { type EntryProof, issueProof, proveEntry } from './ledger/proof.ts';
export { sha256 } from '../crypto/sha256.ts';
export {
  committedAt,
  readStoreStatus,
  queryStore,
  readFrom,
  readStore,
  type StoreReading,
} from './reading.ts';
export { storeError } from './database.ts';
export { SqliteStore, type SqliteStoreOptions } from './sqlite-store.ts';
export { readLedger } from './ledger/ledger-page.ts';
export { keysBeside, verifySignature } from './ledger/host-key.ts';
export { readWitness, WITNESS_NAME, WitnessFile } from './ledger/witness.ts';
export { renewStore } from './renewal.ts';
export {
  isSealed,
  deriveMasterKey,
  SealedStore,
  SegmentKeys,
  type SegmentResolver,
  decryptSegmentRecords,
} from './sealed-store.ts';
