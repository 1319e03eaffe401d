/**
 * The single-machine runtime: the ports implemented with the real clock, real processes and SQLite.
 */
// Importing this also registers the schema library's loader.
export { schemaLibrary } from './schema-library.ts';
export {
  type ActivityFunction,
  type ActivityIo,
  ActivityError,
  rejectOnInterruption,
  InterruptedError,
} from './activity.ts';
export {
  type ActivitiesOptions,
  type ActivityTable,
  embeddedActivities,
  errorToOutcome,
} from './activities.ts';
export { syncPath, syncPathSync, writeAtomic, writeAtomicSync } from './atomic-file.ts';
export { type Lock, lockFile } from './file-lock.ts';
export {
  type Draft,
  draftBeside,
  ownTemporaryDirectory,
  removeAbandonedDirectories,
  removeAbandonedFiles,
} from './temporary-files.ts';
export { BLOB_CACHE, type Blobs, fileBlobs, blobPath, readBlobSync } from './blobs.ts';
export { inProcessBus } from './bus/in-process-bus.ts';
export { callAt, embeddedClock } from './clock.ts';
export {
  callControl,
  callHost,
  clearDeadHost,
  type ControlAnswer,
  type ControlRequest,
  type ControlServer,
  type HostReply,
  serveControl,
  serveHost,
} from './control/index.ts';
export { openAtRest, openCrypto, sealAtRest } from './crypto/index.ts';
export {
  type Account,
  direct,
  type Exec,
  type ExecOptions,
  type ExecResult,
  HeadTailBuffer,
  type Sandbox,
} from './exec.ts';
export { LineFramer } from './line-framer.ts';
export {
  cacheHome,
  cloneHome,
  type Places,
  repositoryPlaces,
  socketHome,
  witnessPath,
  mayCreate,
  pictureCacheDirectory,
} from './places.ts';
export {
  readProcessIdentity,
  isAlive,
  ownIdentity,
  type ProcessIdentity,
  temporaryName,
} from './process-identity.ts';
export {
  type LedgerVerdict,
  readLedger,
  readStore,
  queryStore,
  committedAt,
  readStoreStatus,
  isSealed,
  deriveMasterKey,
  renewStore,
  SealedStore,
  SegmentKeys,
  type SegmentResolver,
  SqliteStore,
  type SqliteStoreOptions,
  type StoreReading,
  decryptSegmentRecords,
  verifyLedger,
  type EntryProof,
  issueProof,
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
  cedarEngine,
  type CedarPolicy,
  type CedarProblem,
  type CedarRequest,
} from './policy/cedar.ts';
export {
  PolicyFiles,
  readPolicySources,
  readPublicKey,
  readReviewerKey,
  verifyReview,
  NewerPolicyFormatError,
} from './policy/files.ts';
export {
  connectSupervisor,
  privateSocketPath,
  type SupervisorClient,
} from './supervisor/client.ts';
export { cleanUp as cleanSupervisorRecord } from './supervisor/record.ts';
export { localPorts, localPortsOfVariables } from './supervisor/network/local-addresses.ts';
export { detectSandbox, hasOwnLoopback, outboundLimit, sandboxed } from './supervisor/sandbox.ts';
export { namespaceRemedy, readRestrictions, sandboxRemedy } from './supervisor/remedy.ts';
export { retryChangedSetup } from './supervisor/setup-retry.ts';
export { type CommandStream, commandStream, type TwoWayStream } from './command-stream.ts';
export { formatPrometheus, type MetricSample, Metrics } from './metrics.ts';
export { createStateDirectory, makePrivate } from './state-directory.ts';
export {
  type Readiness,
  serveHealth,
  type HealthServer,
  handleHealthRequest,
  listen,
} from './health-server.ts';
export {
  createGuardedServer,
  type GuardOptions,
  isLoopback,
  refuseInJson,
  refuseUpgrade,
} from './http-guard.ts';
export { PureThread } from './pure.ts';
export { SqliteRegister } from './register.ts';
export { SqliteQuery } from './query.ts';
export { MachineBus, type MachineBusOptions } from './bus/machine-bus.ts';
export { Members, type SharedRegister } from './members.ts';
export { PeerBus } from './bus/peer-bus.ts';
export type { SocketBusOptions } from './bus/socket-bus.ts';
export { SocketHub } from './bus/socket-hub.ts';
export { SocketSpoke } from './bus/socket-spoke.ts';
export type { SocketIdentity } from './bus/socket-link.ts';
export { openKeys, openSeed } from './keys.ts';
export {
  type HaltAppendResult,
  mayBeAffectedByHalt,
  followLeases,
  type HaltResult,
  type HaltAck,
  haltPort,
  HaltRecordError,
  HaltRegister,
  type HaltWatch,
  holdLeases,
  openOperator,
  type Operator,
  type HaltParticipant,
  watchHalts,
} from './halt/index.ts';
export { clearPendingHalt, isHaltPending, markHaltPending, PENDING_HALT } from './halt/pending.ts';
export {
  entryAt,
  move,
  namesIn,
  readSettings,
  realPath,
  removeAll,
  within,
  isFinderFile,
} from './paths.ts';
export { KNOWN_TOKEN, type Secret, secretsIn } from './secrets/classify.ts';
export { masked, maskedExec, maskedValue } from './secrets/masked-io.ts';
export { MASK, Masker } from './secrets/masker.ts';
export { transaction } from './transaction.ts';
export { compileCache } from './compile-cache.ts';
export { threadFlags } from './thread-flags.ts';
export {
  CheckpointCheck,
  type DueCheckpoint,
  UNCOMPARABLE_TEXT,
} from './store/ledger/checkpoint-check.ts';
export { prepareStamps, readStamps, STAMP_TRIGGERS } from './store/history/history-stamps.ts';
export { HISTORY_TABLES } from './store/history/history-tables.ts';
export {
  keepCheckpoint,
  readSavedSizes,
  withKeptCheckpoint,
} from './store/ledger/saved-checkpoints.ts';
export {
  collapseSubtrees,
  type KeptSizes,
  type Subtree,
  subtreeSize,
} from './store/ledger/subtree-roots.ts';
export { LedgerPruning } from './store/pruning/prune-ledger.ts';
export { retryAfterMs } from './retry-after.ts';
export {
  pruneInRounds,
  RETENTION_RULES,
  retentionRule,
  pruneIntervalMs,
  type Retention,
  awaitPruning,
  readLedgerLength,
  LIVE_BLOB_AGE_MS_MIN,
  hostPruner,
  keepExpiring,
} from './store/pruning/retention.ts';
export { countLettersByAudience, readOldestLetters, tallyLetters } from './store/letter-order.ts';
export { haltCrypto } from './halt/register.ts';
export {
  fromHistory,
  SqliteHistory,
  onPruneThread,
  rowsToCommits,
} from './store/history/history.ts';
export { type SweptBlobs, blobNamesIn } from './store/pruning/prune-blobs.ts';
export {
  canShrink,
  pruneClosed,
  rebuildStore,
  type ClosedStore,
  withClosedStore,
} from './store/pruning/prune-closed.ts';
export { readLedgerName } from './store/ledger/ledger-name.ts';
export { readEntryRange } from './store/ledger/entries.ts';
export { NewerFormatError, checkFileFormat } from './format-version.ts';
export { pollHaltRecord } from './halt/poll.ts';
export { type StorePlace, StoreReader } from './store/store-reader.ts';
export { ensurePrivateDirectory, REQUEST_BYTES_MAX } from './control/server.ts';
export { machineName } from './machine-name.ts';
export { appendFollowed } from './halt/lease-stream.ts';
export { temporaryOperator } from './halt/operator.ts';
export { holdClusterLease } from './halt/cluster-lease.ts';
export { isMoved, markMoved, unmarkMoved } from './store/history/history-moved.ts';
export {
  type StoreCipher,
  decryptRecords,
  encryptCommit,
  encryptJournal,
} from './crypto/store-cipher.ts';
export { type HostRow, readStoreLayout, compareRecords } from './store/database.ts';
export { listTables, withSnapshot, EmptyStoreError } from './store/reading.ts';
export { deadLetterEntries } from './store/ledger/ledger-page.ts';
export { asBuffer, StreamKey } from './crypto/stream-key.ts';
export { readKeys, readPublicKeyFile, signerBeside } from './store/ledger/host-key.ts';
export type { WitnessReading } from './store/ledger/witness.ts';
export {
  type JournalTexts,
  type LedgerEnd,
  Packet,
  unpack,
  ledgerWriter,
  unpackWrites,
  type LARGE_VALUE_BYTES,
} from './store/packing.ts';
export { addEntryKeys, addInputKeys, hashIndexKey } from './store/history/history-index.ts';
export { WINDOW_BYTES_MAX } from './store/history/history-keeper.ts';
export { type JournalRow, parseInputs, journalRows } from './store/history/journal-rows.ts';
export { type StoredEntry, storedEntries } from './store/ledger/segment.ts';
export {
  inputsIn,
  matchingEntries,
  type MentionsOptions,
  commitWrites,
  sourceJournalRow,
} from './store/history/history-mentions.ts';
export { prunedBefore } from './store/history/history-blocks.ts';
export {
  findEntryDefect,
  EntryCheck,
  verifySnapshot,
  withJournal,
} from './store/ledger/ledger-check.ts';
export { findResumePoint, type ResumePoint, type TreeHead } from './store/ledger/ledger-resume.ts';
export { CHECKPOINT_EVERY, ledgerOrigin } from './store/ledger/ledger-origin.ts';
export { PrunedEntryError } from './store/ledger/proof.ts';
export {
  keptRows,
  Ranges,
  journalRowTime,
  addOpenKeys,
  OPEN_TABLES,
  parsePruneRecord,
  addKeptCommits,
} from './store/pruning/prune-record.ts';
export { PendingInputs, DIGESTED_REALM, isOutgoing } from './store/history/journal.ts';
export type { CacheLayer } from './exec.ts';
export { tryLock } from './directory-lock.ts';
export { dueTokens, containsLogin, parseEntries } from './login-file.ts';
export { removeAbandoned } from './paths.ts';
export { recordCopies, saveTokens } from './supervisor/login-copies.ts';
export {
  findTool,
  hasLayers,
  usesMountPlan,
  layersOnDisk,
  viewStore,
} from './supervisor/sandbox.ts';
export { collectErrors, readLoginEntries } from './supervisor/state-view.ts';
export {
  type DataKey,
  loadDataKey,
  encryptDirectory,
  hasPlainText,
  markAllEncrypted,
  decodeReads,
  isEncrypted,
  KEY_FILE,
} from './store/encryption.ts';
export { type MasterKey, masterKey } from './crypto/key-source.ts';
export { isKeySource, keyMissing, localMasterKey } from './crypto/master-key.ts';
export {
  recordBlobRefs,
  type JournalVerdict,
  JournalCheck,
} from './store/history/journal-check.ts';
export {
  digestOfLeaves,
  hashPart,
  type JournalPartContent,
  digestId,
  journalParts,
  type ErasedParts,
  partContents,
  withoutParts,
} from './store/history/journal-parts.ts';
export { type ErasableStore, sqliteErasable } from './store/erasable.ts';
export { packWrites, unpackWritesTo } from './store/packing.ts';
export { searchFile, searchInMemory } from './store/search/search-file.ts';
export type {
  IndexChange,
  IndexHead,
  IndexQuery,
  IndexRow,
  SearchTables,
} from './store/search/search-tables.ts';
export { OPEN_POSITION, POSITIONS_PER_MS } from './store/search/search-tables.ts';
// Import the code from its file, so that a start without a proxy does not load it.
export type {
  createProxyAgent,
  fetchWithoutTimeouts,
  followProxyVariables,
} from './proxy/clients.ts';
export type { findLargeValues, unescaped } from './store/large-value-writer.ts';
export type { escaped } from './store/large-values.ts';
export { findHaltCopy, hasHaltRecord } from './halt/copy.ts';
export {
  createGitStateDirectory,
  gitDirectories,
  gitStateDirectory,
  otherWorkingTrees,
} from './git-state.ts';
export { pages, readAllPages, recordPages } from './pages.ts';
export {
  afterAwake,
  awakeNow,
  awakeTimeout,
  SleepDetector,
  suspendAwakeClock,
} from './awake-clock.ts';
export { keepAwake, reportSleeps, type SleepReporter } from './machine-sleep.ts';
export { createShortTemp, shortTemp, shortTempParent } from './short-temp.ts';
export {
  addEntryUsers,
  addErasureKeys,
  ANY_TYPE,
  COMPLETE_MARKS,
  rowsWithKeys,
  SIGNAL_KEY,
  unlinkedKey,
} from './store/history/erasure-keys.ts';
