/** The single-machine runtime: the ports implemented with the real clock, real processes and SQLite. */
export { schemaLibrary } from './checking.ts'; // importing this also registers the schema library's loader
export { type ActivityFunction, type ActivityIo, ActivityError, blameless, InterruptedError } from './activity.ts';
export { type ActivitiesOptions, type ActivityTable, embeddedActivities, failureOf } from './activities.ts';
export { syncPath, syncPathSync, writeAtomic, writeAtomicSync } from './atomic-file.ts';
export { type Lock, lockFile } from './file-lock.ts';
export { type Draft, draftBeside, removeAbandonedFiles } from './temporary-files.ts';
export { BLOB_CACHE, type Blobs, fileBlobs, blobPath, readBlobSync } from './blobs.ts';
export { type BusOptions, inProcessBus } from './bus/in-process-bus.ts';
export { callAt, type ClockOptions, embeddedClock } from './clock.ts';
export {
  callControl,
  callHost,
  clearDeadHost,
  type ControlAnswer,
  type ControlHandler,
  type ControlRequest,
  type ControlServer,
  type HostEntry,
  type HostReply,
  readHostFile,
  serveControl,
  serveHost,
} from './control/index.ts';
export { openAtRest, type OpenedCrypto, openCrypto, sealAtRest } from './crypto/index.ts';
export { type Account, direct, type Exec, type ExecOptions, type ExecResult, type Sandbox } from './exec.ts';
export { LineFramer } from './line-framer.ts';
export { cacheHome, cloneHome, type Places, placesOf, socketHome, witnessOf } from './places.ts';
export { identityOf, isAlive, ownIdentity, type ProcessIdentity, temporaryName } from './process-identity.ts';
export {
  type LedgerFinding,
  type LedgerLine,
  type LedgerPage,
  type LedgerVerdict,
  readBurial,
  readLedger,
  readStore,
  queryStore,
  committedAt,
  lookAtStore,
  type StoreLook,
  isSealed,
  masterOf,
  type Renewal,
  renewStore,
  SealedStore,
  SegmentKeys,
  type SegmentOf,
  SqliteStore,
  type SqliteStoreOptions,
  type StoreReading,
  unsealed,
  verifyLedger,
  type EntryProof,
  proveEntry,
  readEntries,
  readWithEntries,
  readJournal,
  keysBeside,
  readWitness,
  sha256,
  type VerifyOptions,
  verifySignature,
  WITNESS_NAME,
  WitnessFile,
  readFrom,
  storeError,
} from './store/index.ts';
export {
  type CedarAnswer,
  type CedarEngine,
  cedarEngine,
  type CedarPolicy,
  type CedarProblem,
  type CedarRequest,
  type ParsedPolicies,
} from './policy/cedar.ts';
export {
  PolicyFiles,
  type PolicySources,
  readPolicySources,
  readPublicKey,
  readReviewerKey,
  type ReadSources,
  type ReviewerKey,
  verifyReview,
  NewerPolicyFormatError,
} from './policy/files.ts';
export { connectWarden, type WardenClient, type WardenOptions } from './warden/client.ts';
export { cleanUp as cleanWardenRecord } from './warden/record.ts';
export type { Cleaned, ProcessStatus, WardenStatus } from './warden/wire.ts';
export { detectSandbox, type SandboxFound } from './warden/sandbox.ts';
export { namespaceRemedy, readRestrictions } from './warden/remedy.ts';
export { type CommandStream, commandStream, type TwoWay } from './command-stream.ts';
export { exposition, type Measured, Metrics } from './metrics.ts';
export { makeHome, makePrivate } from './home.ts';
export { type Readiness, serveHealth, type HealthServer, answerHealth, listen } from './health-server.ts';
export { createGuardedServer, type GuardOptions, isLoopback, refuseInJson } from './http-guard.ts';
export { PureThread } from './pure.ts';
export { SqliteRegister, type SqliteRegisterOptions } from './register.ts';
export { SqliteQuery } from './query.ts';
export { MachineBus, type MachineBusOptions } from './bus/machine-bus.ts';
export { Members, type MembersOptions, type SharedRegister } from './members.ts';
export { type Lines, PeerBus, type PeerBusOptions } from './bus/peer-bus.ts';
export type { Line } from './bus/socket-frames.ts';
export type { SocketBusOptions } from './bus/socket-bus.ts';
export { SocketHub } from './bus/socket-hub.ts';
export { SocketSpoke, type SocketSpokeOptions } from './bus/socket-spoke.ts';
export type { SocketIdentity } from './bus/socket-link.ts';
export { type KeysOptions, openKeys, openSeed } from './keys.ts';
export {
  type Answers,
  type Appended,
  concerns,
  followLeases,
  type FollowOptions,
  type Halted,
  type HaltAck,
  type HaltNotice,
  haltPort,
  type HaltPortOptions,
  HaltRecordError,
  HaltRegister,
  type HaltRegisterOptions,
  type HaltWatch,
  type HaltWatchActs,
  type HaltWatchSettings,
  holdLeases,
  openOperator,
  type Operator,
  type Present,
  watchHalts,
} from './halt/index.ts';
export { clearPendingHalt, isHaltPending, markHaltPending, PENDING_HALT } from './halt/pending.ts';
export { entryAt, namesIn, realPath, removeAll, within } from './paths.ts';
export { KNOWN_TOKEN, secretsIn } from './secrets/classify.ts';
export { masked, maskedValue } from './secrets/masked-io.ts';
export { MASK, Masker } from './secrets/masker.ts';
export { transaction } from './transaction.ts';
export { compileCache } from './compile-cache.ts';
export { threadFlags } from './thread-flags.ts';
export { CheckpointCheck, type DueCheckpoint } from './store/checkpoint-check.ts';
export { LedgerPruning } from './store/prune-ledger.ts';
export { retryAfterMs } from './retry-after.ts';
export {
  aRetention,
  type Retention,
  awaitPruning,
  ledgerLengthOf,
  LIVE_BLOB_AGE_MS_MIN,
  hostPruner,
  keepExpiring,
} from './store/retention.ts';
export { primitives } from './halt/register.ts';
export { fromHistory, SqliteHistory, onPruneThread, commitsOf } from './store/history.ts';
export { type SweptBlobs, blobNamesIn } from './store/prune-blobs.ts';
export { canShrink, pruneClosed, rebuildStore, type ClosedStore, withClosedStore } from './store/prune-closed.ts';
export { readLedgerName } from './store/ledger-name.ts';
export { readEntryRange } from './store/entries.ts';
export { NewerFormatError, checkFileFormat } from './format-version.ts';
export { pollHaltRecord } from './halt/poll.ts';
export { type StorePlace, StoreReader } from './store/store-reader.ts';
export { privateDirectory, REQUEST_BYTES_MAX } from './control/server.ts';
export { machineName } from './machine-name.ts';
export { appendFollowed } from './halt/lease-stream.ts';
export { temporaryOperator } from './halt/operator.ts';
export { holdClusterLease } from './halt/cluster-lease.ts';
export { isMoved, markMoved, unmarkMoved } from './store/history-moved.ts';
export { type StoreCipher, decryptRecords, encryptCommit, encryptJournal } from './crypto/store-cipher.ts';
export { type HostRow, layoutOf, compareRecords } from './store/database.ts';
export { withSnapshot, EmptyStoreError } from './store/reading.ts';
export { bufferOf, StreamKey } from './crypto/stream-key.ts';
export { readKeys, keyFile, signerBeside } from './store/host-key.ts';
export type { WitnessReading } from './store/witness.ts';
export { type JournalTexts, type LedgerEnd, Packet, unpack, ledgerWriter, unpackWrites } from './store/packing.ts';
export { addEntryKeys, addInputKeys, hashOf } from './store/history-index.ts';
export { WINDOW_BYTES_MAX } from './store/history-keeper.ts';
export { type JournalRow, parseInputs, journalRows } from './store/journal-rows.ts';
export { type StoredEntry, storedEntries } from './store/segment.ts';
export { inputsIn, matchingEntries, type MentionsOptions, writesOf, journalRowOf } from './store/history-mentions.ts';
export { prunedBefore } from './store/history-blocks.ts';
export { wrongBytes, EntryCheck, withJournal } from './store/ledger-check.ts';
export { CHECKPOINT_EVERY, ledgerOrigin } from './store/partition.ts';
export { PrunedEntryError } from './store/proof.ts';
export { keptRows, Ranges, timeOf, addOpenKeys, OPEN_TABLES, parsePruneRecord, addKeptCommits } from './store/prune-record.ts';
export { PendingInputs, DIGESTED_REALM, isOutgoing } from './store/journal.ts';
export type { CacheLayer } from './exec.ts';
export { dueTokens, holdsLogin, parseEntries } from './login-file.ts';
export { removeAbandoned } from './paths.ts';
export { recordCopies, saveTokens } from './warden/login-copies.ts';
export { hasLayers, layersOnDisk, viewStore } from './warden/sandbox.ts';
export { attempt, entriesOf } from './warden/state-view.ts';
export {
  type DataKey,
  dataKeyOf,
  encryptDirectory,
  hasPlainText,
  markAllEncrypted,
  isEncrypted,
  KEY_FILE,
} from './store/encryption.ts';
export { keyMissing, localMasterKey } from './crypto/master-key.ts';
export { blobsOfRecord, type JournalVerdict, JournalCheck } from './store/journal-check.ts';
export {
  digestOfLeaves,
  leafOf,
  type Content,
  digestId,
  partsOf,
  type ErasedParts,
  contentsOf,
  withoutParts,
} from './store/journal-parts.ts';
export { type ErasableStore, sqliteErasable } from './store/erasable.ts';
export { unpackWritesTo } from './store/packing.ts';
export { searchFile, searchInMemory } from './store/search-file.ts';
export type { IndexChange, IndexHead, IndexQuery, IndexRow, SearchTables } from './store/search-tables.ts';
export { OPEN_POSITION, POSITIONS_PER_MS } from './store/search-tables.ts';
