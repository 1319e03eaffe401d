/** The single-machine store: SQLite written on its own thread, which other processes can read and verify. */
export { type LedgerFinding, type LedgerVerdict, verifyLedger, type VerifyOptions } from './ledger-check.ts';
export { readEntries, readWithEntries } from './entries.ts';
export { readJournal } from './journal.ts';
export { type EntryProof, proveEntry } from './proof.ts';
export { sha256 } from '../crypto/sha256.ts';
export { committedAt, readStoreStatus, queryStore, readFrom, readStore, type StoreStatus, type StoreReading } from './reading.ts';
export { storeError } from './database.ts';
export { SqliteStore, type SqliteStoreOptions } from './sqlite-store.ts';
export { type LedgerLine, type LedgerPage, readDeadLetterEntry, readLedger } from './ledger-page.ts';
export { keysBeside, verifySignature } from './host-key.ts';
export { readWitness, WITNESS_NAME, type Witnessed, WitnessFile, type WitnessOffer, type WitnessReading } from './witness.ts';
export { type Renewal, renewStore } from './renewal.ts';
export { isSealed, deriveMasterKey, SealedStore, SegmentKeys, type SegmentResolver, decryptSegmentRecords } from './sealed-store.ts';
