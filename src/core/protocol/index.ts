/**
 * The formats and protocols that hosts use to communicate and to store their history: envelopes, contracts, frames, keys and
 * handshakes, halt orders, and ledger entries.
 */
export { completionText } from './completion.ts';
export { FLAG_KINDS, type FlagKind, REVIEW_KINDS, type ReviewKind } from './review-kinds.ts';
export { ROUTING_STRATEGIES, type RoutingStrategy } from './routing-strategies.ts';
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
  type Trinary,
  type Command,
} from './envelope.ts';
export {
  aContract,
  type Contract,
  type ContractKind,
  type ContractOptions,
  type ContractTerms,
  type DataOf,
  builtInContract,
  defineContract,
  isContract,
  restoreContract,
  type ResultOf,
} from './contract.ts';
export type { StandardSchema } from './standard-schema.ts';
export { BLOB_FIELD, referencedBlob, carryingBlobs } from './stored-payload.ts';
export type { Validator } from './validator.ts';
export {
  encodeLedgerHeader,
  type Hash,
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
  erasedIndexes,
  LEDGER_HASH_BYTES,
  type LedgerEntryFields,
  type LedgerIncarnationFields,
  readLedgerKind,
  LedgerWriter,
  LEDGER_LEAF_BYTES,
  ledgerLeafInputs,
  ledgerNodes,
  type LedgerProofData,
} from './ledger.ts';
export type { Crypto, KeyPair } from './crypto.ts';
export {
  DEPTH_MAX,
  FRAME_BYTES_MAX,
  FRAME_MESSAGES_FLUSH,
  FRAME_MESSAGES_MAX,
  KEYS_MAX,
  LIST_MAX,
  NAME_UNITS_MAX,
  STRING_BYTES_MAX,
  UINT48_MAX,
  utf8Length,
  fitsStringLimit,
} from './limits.ts';
export { type Result, type WireEntry, WireTable } from './wire-table.ts';
export { findEncodingProblem, type WireMessage } from './envelope-wire.ts';
export {
  encodeFrame,
  type Frame,
  FRAME_HEADER_BYTES,
  type FrameAuthentication,
  FrameBuilder,
  type FrameHeader,
  openFrame,
  type Seal,
  type Unseal,
} from './frame.ts';
export { parseForeignJson } from './untrusted-json.ts';
export { readCloudEvent, writeCloudEvent } from './cloud-event.ts';
export {
  CERTIFICATE_BYTES_MAX,
  CERTIFICATE_LIFE_MAX,
  type Delegation,
  issueCertificate,
  needsOwnSignature,
  openCertificate,
  type OpenedCertificate,
  checkDelegation,
} from './certificate.ts';
export { Handshake, HANDSHAKE_LIFE, type HandshakeSelf, type HandshakeStep, PROTOCOL_VERSIONS } from './handshake.ts';
export {
  type Authority,
  KEY_ANNOUNCED,
  KEY_LIFE_MAX,
  KEY_OVERLAP,
  KEY_ROTATION,
  KeyRing,
  type KeyState,
  SKEW,
  TTL_MAX,
  type KeyRow,
} from './key-ring.ts';
export {
  isPrincipal,
  KEY_ID_BYTES,
  KeyChain,
  computeKeyId,
  keyText,
  SIGNATURE_BYTES,
  type SigningContext,
  verifyInContext,
  SeedSigner,
  type Signer,
} from './keys.ts';
export { admitMember, revokeKey, succeedKey, type Admission, grantAdmission, requestAdmission } from './membership.ts';
export { REPLAY_WINDOW, ReplayWindow } from './replay-window.ts';
export { FrameAuthenticator, type FrameAuthenticatorOptions, type FrameSeal, sealInSession, sealSigned } from './frame-authentication.ts';
export { Session, SESSION_FRAMES_MAX, SESSION_LIFE, type SessionTerms } from './session.ts';
export { MESSAGE_SIGNATURE_BYTES, signMessage, verifyMessage } from './signature.ts';
export {
  assertJoinable,
  type ConsumerNotice,
  Exchange,
  type ExchangeOptions,
  hasMembers,
  PRESSURED_ABOVE,
  type Receive,
} from './exchange.ts';
export { parseSubject, type Subject, type SubjectKind, isToken, formatSubject, TOPIC_BUCKETS } from './subject.ts';
export { Routes } from './routes.ts';
export { HostKeys, type Rotation } from './host-keys.ts';
export { CLOCK_BOUND_MAX, LEASE_LIFE, LEASE_PERIOD, LeaseKeeper, type LeaseAnnouncement, type PermissionLease } from './lease-keeper.ts';
export {
  type ContractNegotiation,
  CONTRACT_NUMBER_MAX,
  type ContractIdentity,
  ContractRegistry,
  FLEET_CONTRACTS_FROM,
  type ContractMatch,
} from './contract-registry.ts';
export { projectMessage, type Projected } from './contract-projection.ts';
export {
  type CompatibilityAnswer,
  type Bump,
  compareVersions,
  type Version,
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
  type Countersignature,
  type Note,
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
export { type Continuation, fleetRoot, judgeCheckpoint, type CheckpointVerdict, type SeenCheckpoint } from './witness.ts';
export {
  isSetupRecord,
  ConnectionSetup,
  type ConnectionSetupOptions,
  type ConnectionSetupStep,
  type EstablishedConnection,
  RECORD_BYTES_MAX,
  refusalRecord,
  parseRefusalRecord,
} from './connection-setup.ts';
export { SenderAuthenticator, type SenderAuthenticatorOptions } from './sender-authentication.ts';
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
  RESUME_LIFE,
  RESUME_STAGES,
  type SignedHaltOrder,
  signHaltOrder,
  withAncestors,
  ANY_KEY,
  signerRoles,
} from './halt-order.ts';
export { type ResumeConfirmations, type HaltInForce, HaltLog } from './halt-log.ts';
export { type KeyFact, KeyHistory } from './key-history.ts';
export { metricHeader } from './metric-help.ts';
export { type TaskReading, READINGS } from './task-readings.ts';
export { abortsWork, HALT_MODES, haltedState, type HaltMode, type WorkPhase } from './halt-levels.ts';
export { described } from './described.ts';
export { userKey, userHash, looksShortened, SHORTENED_ID } from './user-key.ts';
export { schemaFieldNames } from './json-schema.ts';
