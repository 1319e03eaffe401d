/**
 * The formats and protocols that hosts use to communicate and to store their history: envelopes, contracts, frames, keys and
 * handshakes, halt orders, and ledger entries.
 */
export { completionLabel, completionText, labelText, requirementsLeftText } from './completion.ts';
export { CANDIDATES_MAX, EVIDENCE_DEPTHS, REQUIRED_LABELS } from './evidence-options.ts';
export {
  FLAG_KINDS,
  type FlagKind,
  REVIEW_KINDS,
  type ReviewKind,
  AGENT_FORMATS,
  type AgentFormat,
  PRESET_FORMATS,
  PRESET_NAMES,
  type PresetName,
  ROUTING_STRATEGIES,
  type RoutingStrategy,
} from './run-options.ts';
export { isRetryable, type Refusal, type RefusalReason, REFUSALS } from './refusal.ts';
export {
  type Coordination,
  deliveryAddress,
  IDENTITY_KEY_CHARS_MAX,
  messageIdentityKey,
  type Envelope,
  makeEnvelope,
  type Place,
  type Routing,
  type EnvelopeFields,
} from './envelope.ts';
export {
  aContract,
  type Contract,
  type ContractKind,
  type ContractOptions,
  type ContractTerms,
  contractsWithUser,
  type DataOf,
  builtInContract,
  defineContract,
  isContract,
  restoreContract,
  type ResultOf,
} from './contract.ts';
export type { StandardSchema } from './standard-schema.ts';
export { BLOB_FIELD, referencedBlob, carryingBlobs } from './stored-payload.ts';
export { isViolation, jsonSchemaValidator, type Validator } from './validator.ts';
export {
  encodeLedgerHeader,
  LEDGER_BODY_BYTES_MAX,
  LEDGER_CHAIN_START,
  LEDGER_HEADER_BYTES,
  LEDGER_KINDS,
  ledgerChain,
  type LedgerHeader,
  type LedgerKind,
  ledgerLeaf,
  ledgerLeafFromHash,
  decodeLedgerHeader,
  collapsedLevel,
  erasedIndexes,
  LEDGER_HASH_BYTES,
  readLedgerKind,
  LedgerWriter,
  LEDGER_LEAF_BYTES,
  ledgerLeafInputs,
  ledgerNodes,
  type LedgerProofData,
} from './ledger.ts';
export type { Crypto, KeyPair } from './crypto.ts';
export {
  FRAME_BYTES_MAX,
  FRAME_MESSAGES_FLUSH,
  NAME_UNITS_MAX,
  STRING_BYTES_MAX,
  utf8Length,
  fitsStringLimit,
} from './limits.ts';
export { WireTable } from './wire-table.ts';
export { findEncodingProblem } from './envelope-wire.ts';
export { encodeFrame, FRAME_HEADER_BYTES, FrameBuilder, type FrameHeader, openFrame, type Seal, type Unseal } from './frame.ts';
export { readCloudEvent, writeCloudEvent } from './cloud-event.ts';
export { CERTIFICATE_LIFE_MAX, issueCertificate } from './certificate.ts';
export { Handshake, HANDSHAKE_LIFE, type HandshakeSelf } from './handshake.ts';
export { KEY_ANNOUNCED, KEY_LIFE_MAX, KEY_OVERLAP, KEY_ROTATION, KeyRing, SKEW, TTL_MAX, type KeyRow } from './key-ring.ts';
export { KeyChain, type SigningContext, verifyInContext, SeedSigner, type Signer } from './keys.ts';
export { admitMember, revokeKey, succeedKey } from './membership.ts';
export { FrameAuthenticator, type FrameSeal, sealInSession, sealSigned } from './frame-authentication.ts';
export { PeerSession } from './session.ts';
export {
  assertJoinable,
  type ConsumerNotice,
  Exchange,
  type ExchangeOptions,
  hasMembers,
  PRESSURED_ABOVE,
  type Receive,
} from './exchange.ts';
export { parseSubject, isToken, formatSubject } from './subject.ts';
export { Routes } from './routes.ts';
export { HostKeys, type Rotation } from './host-keys.ts';
export {
  CLOCK_BOUND_MAX,
  LEASE_LIFE,
  LEASE_PERIOD,
  LeaseKeeper,
  type LeaseAnnouncement,
  type PermissionLease,
} from './lease-keeper.ts';
export { ContractRegistry } from './contract-registry.ts';
export { projectMessage } from './contract-projection.ts';
export {
  type CompatibilityAnswer,
  type Bump,
  compareVersions,
  type Evolution,
  type Compatibility,
  sampleDocuments,
} from './evolution.ts';
export { type AsyncApi, buildAsyncApi } from './asyncapi.ts';
export {
  type Checkpoint,
  checkpointText,
  countersign,
  isSignedBy,
  type NoteKey,
  noteKey,
  type NoteSigner,
  type OpenedNote,
  openNote,
  parseNote,
  parseNoteKey,
  signNote,
  splitNotes,
} from './checkpoint.ts';
export { validatorLibrary, provideValidatorLibrary, Type } from './schema.ts';
export { type Continuation, fleetRoot, judgeCheckpoint } from './witness.ts';
export {
  isSetupRecord,
  ConnectionSetup,
  type ConnectionSetupOptions,
  type EstablishedConnection,
  RECORD_BYTES_MAX,
  refusalRecord,
  parseRefusalRecord,
} from './connection-setup.ts';
export { SenderAuthenticator } from './sender-authentication.ts';
export {
  authorityProblem,
  HALT_SCOPES,
  type HaltAuthority,
  haltEpoch,
  haltId,
  type HaltLevel,
  type HaltOrder,
  HALTS_ONLY,
  type HaltSignature,
  isHaltScope,
  isStoredHaltScope,
  RESUME_STAGES,
  type SignedHaltOrder,
  signHaltOrder,
  withAncestors,
  ANY_KEY,
  signerRoles,
} from './halt-order.ts';
export { type HaltInForce, HaltLog } from './halt-log.ts';
export { type KeyFact, KeyHistory } from './key-history.ts';
export { metricHeader } from './metric-help.ts';
export { type TaskReading, READINGS } from './task-readings.ts';
export { abortsWork, HALT_MODES, haltedState, type HaltMode, type WorkPhase } from './halt-levels.ts';
export { described } from './described.ts';
export { userKey, userHash, looksShortened, scopeKey, SHORTENED_ID, isLinkScope, USER_SCOPE_PREFIX } from './user-key.ts';
export { schemaFieldNames } from './json-schema.ts';
export { isQuestion, messageTail } from './questions.ts';
