/**
 * Ports: the interfaces through which the deterministic core reaches storage, time, the network and
 * other hosts. Results are delivered by callback. `runtime/` has the implementations, and
 * `test/conformance` has the suites that they must pass.
 */
export type {
  Activity,
  AuditEntry,
  Context,
  Diagnosis,
  Draft,
  Effects,
  ActivityOutcome,
  Actor,
  ActorInput,
  StoredRecord,
  FailedAttempt,
} from './actor.ts';
export {
  type ColdEffects,
  type ColdActor,
  type ColdActorInput,
  type RecordQuery,
  type RecordsInput,
  queryProblem,
  compareKeys,
  isInRange,
  READ_RECORDS_MAX,
  isKey,
} from './cold-records.ts';
export type { Clock } from './clock.ts';
export {
  type Commit,
  type Ledger,
  type LedgerDraft,
  type LedgerEntry,
  type Opened,
  type RecordsRead,
  type RecordWrite,
  type Store,
  type StoredWrite,
  type StoreQuery,
  type TableName,
  NewerStoreError,
  StoreError,
  type Survives,
} from './store.ts';
export type { Activities, ActivityRequest, Permit } from './activities.ts';
export type { Bus, Membership, NatsPlace } from './bus.ts';
export type { BlobRef } from './blobs.ts';
export type { Telemetry } from './telemetry.ts';
export type { Receive } from '../protocol/index.ts';
export {
  assertFits,
  type Register,
  type RegisterChange,
  type Registered,
  RegisterError,
  type Swapped,
} from './coordination-store.ts';
export type { Directory, Placed, Placement } from './directory.ts';
export {
  type Query,
  type QueryAnswer,
  QueryError,
  type QueryFilter,
  type QueryRequest,
} from './query.ts';
export { type Keys, KeysError } from './keys.ts';
export type {
  Journal,
  JournalClass,
  JournaledCommit,
  JournaledIncarnation,
  JournalInput,
} from './journal.ts';
export type { LocalInput, LocalRequest } from './local-input.ts';
export { type Action, approvalText, type Decision, type Gate, readApproval } from './gate.ts';
export type { Halt, HaltRecord, HaltState, Observed, PermissionLease } from './halt.ts';
export {
  type CommitsPage,
  type History,
  handlerRequests,
  type MentionsPage,
  type PlacedInput,
  type PrunePlan,
  type HistoryDone,
  type PruneRecord,
} from './history.ts';
export { eachRecord, getRecord, type KeyedValue, type RecordSource } from './record-source.ts';
export {
  NO_TRACE,
  packTrace,
  parseTrace,
  sampledIds,
  type TraceContext,
  traceIds,
  pickTraceContext,
  unpackTrace,
} from './trace-context.ts';
export { ForgeError } from './forge-error.ts';
export type { LetterPosition, LetterTally } from './cold-records.ts';
export type {
  DeclaredTable,
  MessageTable,
  RecordOf,
  TableEffects,
  TableOf,
  UnownedTable,
  UserTable,
} from './tables.ts';
export type { isRecordOf, parseRecordValue, recordValue, TableValue } from './tables.ts';
export type { Allowance, Over } from './resource-limits.ts';
export { withActor, withRoom, type WithRoom } from './stored-names.ts';
