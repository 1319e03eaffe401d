/**
 * The formats and protocols that hosts use to communicate and to store their history: envelopes,
 * contracts, frames, keys and handshakes, halt orders, and ledger entries.
 */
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
} from './transport/envelope.ts';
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
} from './schemas/contract.ts';
export type { StandardSchema } from './schemas/standard-schema.ts';
export { BLOB_FIELD, referencedBlob, carryingBlobs } from './stored-payload.ts';
export {
  createValidator,
  isViolation,
  jsonSchemaValidator,
  type Validator,
} from './schemas/validator.ts';
export {
  encodeLedgerHeader,
  LEDGER_BODY_BYTES_MAX,
  LEDGER_HEADER_BYTES,
  LEDGER_KINDS,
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
export type { Crypto, KeyPair } from './identity/crypto.ts';
export {
  FRAME_BYTES_MAX,
  FRAME_MESSAGES_FLUSH,
  NAME_UNITS_MAX,
  STRING_BYTES_MAX,
  utf8Length,
  fitsStringLimit,
} from './limits.ts';
export { WireTable } from './transport/wire-table.ts';
export { findEncodingProblem } from './transport/envelope-wire.ts';
export {
  encodeFrame,
  FRAME_HEADER_BYTES,
  FrameBuilder,
  type FrameHeader,
  openFrame,
  type Seal,
  type Unseal,
} from './transport/frame.ts';
export { readCloudEvent, writeCloudEvent } from './transport/cloud-event.ts';
export { CERTIFICATE_LIFE_MAX, issueCertificate } from './identity/certificate.ts';
export { Handshake, HANDSHAKE_LIFE, type HandshakeSelf } from './transport/handshake.ts';
export {
  KEY_ANNOUNCED,
  KEY_LIFE_MAX,
  KEY_OVERLAP,
  KEY_ROTATION,
  KeyRing,
  SKEW,
  TTL_MAX,
  type KeyRow,
} from './identity/key-ring.ts';
export {
  KeyChain,
  type SigningContext,
  verifyInContext,
  SeedSigner,
  type Signer,
} from './identity/keys.ts';
export { admitMember, revokeKey, succeedKey } from './identity/membership.ts';
export {
  FrameAuthenticator,
  type FrameSeal,
  sealInSession,
  sealSigned,
} from './transport/frame-authentication.ts';
export { PeerSession } from './transport/session.ts';
export {
  assertJoinable,
  type ConsumerNotice,
  Exchange,
  type ExchangeOptions,
  hasMembers,
  PRESSURED_ABOVE,
  type Receive,
} from './transport/exchange.ts';
export { parseSubject, isToken, formatSubject } from './transport/subject.ts';
export { Routes } from './transport/routes.ts';
export { HostKeys, type Rotation } from './identity/host-keys.ts';
export {
  CLOCK_BOUND_MAX,
  LEASE_LIFE,
  LEASE_PERIOD,
  LeaseKeeper,
  type LeaseAnnouncement,
  type PermissionLease,
} from './halts/lease-keeper.ts';
export { ContractRegistry } from './schemas/contract-registry.ts';
export { toFieldErrors } from './schemas/field-errors.ts';
export { projectMessage } from './schemas/contract-projection.ts';
export {
  type CompatibilityAnswer,
  type Bump,
  compareVersions,
  type Evolution,
  type Compatibility,
  sampleDocuments,
} from './evolution.ts';
export { type AsyncApi, buildAsyncApi } from './schemas/asyncapi.ts';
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
export { validatorLibrary, provideValidatorLibrary, Type } from './schemas/schema.ts';
export { type Continuation, fleetRoot, judgeCheckpoint } from './witness.ts';
export {
  isSetupRecord,
  ConnectionSetup,
  type ConnectionSetupOptions,
  type EstablishedConnection,
  RECORD_BYTES_MAX,
  refusalRecord,
  parseRefusalRecord,
} from './transport/connection-setup.ts';
export { SenderAuthenticator } from './identity/sender-authentication.ts';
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
} from './halts/halt-order.ts';
export { type HaltInForce, HaltLog } from './halts/halt-log.ts';
export { type KeyFact, KeyHistory } from './identity/key-history.ts';
export { metricHeader } from './metric-help.ts';
export {
  abortsWork,
  HALT_MODES,
  haltedState,
  type HaltMode,
  type WorkPhase,
} from './halts/halt-levels.ts';
export { described } from './schemas/described.ts';
export {
  userKey,
  userHash,
  looksShortened,
  scopeKey,
  SHORTENED_ID,
  isLinkScope,
  USER_SCOPE_PREFIX,
} from './user-key.ts';
export { schemaFieldNames } from './schemas/json-schema.ts';
