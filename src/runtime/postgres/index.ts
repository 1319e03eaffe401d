/**
 * The storage ports implemented on PostgreSQL. The optional package `pg` is loaded by
 * `Database.open`.
 */
export { Database, type DatabaseOptions, type Queryable } from './database.ts';
export { checkEncoding, missingPrivileges, trialCommit } from './trial-commit.ts';
export { isCertificateError, isOutage, OutageError } from './errors.ts';
export { SERVER_SQL } from './session.ts';
export { migrate } from './migrate.ts';
export {
  CHECK_FLEET,
  HAS_RESTARTED,
  IDENTITY_SQL,
  isRestoreError,
  RESTORE_SQLSTATE,
  textSql,
  userKeysSql,
  WAS_RESTORED,
} from './restore-sql.ts';
export { postgresBackend } from './backend.ts';
export { retryDuringOutage } from './outage.ts';
export { readLedger, readRecords } from './records.ts';
export { countLettersByAudience, readOldestLetters, tallyLetters } from './letter-order.ts';
export { PostgresStore } from './store.ts';
export { migrateStore } from './store-tables.ts';
export { postgresBlobs } from './blobs.ts';
export {
  type FleetStores,
  type LocatedHead,
  locatedHeads,
  type UnreachedRegion,
  unreachedLedgers,
} from './fleet-stores.ts';
export { indexHistory } from './history-index.ts';
export { compressRow, decompressRow } from './journal-compression.ts';
export {
  inSnapshot,
  type LedgerHead,
  fleetHeads,
  type CipherSource,
  ledgerName,
  readLedgerHead,
  decrypted,
  ENCRYPTED_LATER,
  streamRows,
  FLEET_REALM,
  OF_FLEET,
} from './history-rows.ts';
export { HISTORY_VERSION_MAX, migrateHistory } from './history-tables.ts';
export { applyPrunings, planPrune } from './prune.ts';
export { postgresErasable } from './erasable.ts';
export { keepCheckpoint } from './prune-collapse.ts';
export { sweepBlobs } from './prune-blobs.ts';
export { withUnownedStore } from './unowned-store.ts';
export { pruneThroughOwner, pruneWithoutOwner } from './prune-request.ts';
export {
  changeWitness,
  compareWitness,
  countLostEntries,
  nodeWitnessPath,
  witnessLedgers,
} from './witness.ts';
export { type ImportedStore, importStore, storeFingerprint } from './import.ts';
export { inlineLargeValues } from './large-value-inlining.ts';
export { byteaArray } from './array-parameter.ts';
export { postgresSearch } from './search-tables.ts';
export { PostgresHistory } from './history.ts';
export { hostLedgerOrigin, issueProof, proveEntry, recordedKeys } from './ledger-proofs.ts';
export { type KeptNote, verifyBlobs, verifyLedger } from './ledger-verify.ts';
