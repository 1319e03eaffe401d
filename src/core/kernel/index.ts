/**
 * The kernel: primitives without domain knowledge, such as time types, seeded randomness, ids,
 * bytes, hashes, JSON, errors, option checks and bounded queues.
 */
export type { Millis, MonotonicMillis } from './time.ts';
export { assert, InvariantError, unreachable } from './assert.ts';
export {
  compareBytes,
  concat,
  equalBytes,
  fromHex,
  fromUtf8,
  hex,
  hexInto,
  isWellFormed,
  utf8,
  utf8Into,
  base64,
  fromBase64,
} from './bytes.ts';
export {
  hashStateOwner,
  boundedKey,
  SCOPED_KEY_PREFIX,
  sha256,
  sha256Hex,
  splitScopedKey,
} from './hash.ts';
export { assertCanonical, canonicalJson, equalJson, sortedJson, type Json } from './canonical.ts';
export {
  copyJson,
  getField,
  isPlainObject,
  isRecord,
  JSON_DEPTH_MAX,
  PAYLOAD_BYTES_MAX,
  jsonPointer,
  setField,
} from './copy.ts';
export {
  CancelledError,
  ClosedError,
  type ErrorInfo,
  type FieldError,
  InvalidDataError,
  InvalidOptionError,
  MessageFailedError,
  errorMessage,
  NonDeterminismError,
  NonRetryableError,
  OverloadedError,
  PayloadTooLargeError,
  SkeinError,
  StorageError,
  TimeoutError,
} from './errors.ts';
export {
  checkArgument,
  checkOptions,
  describeValue,
  is,
  nearest,
  type OptionRule,
  type OptionRules,
  TIMER_MS_MAX,
} from './options.ts';
export { type Random, seededRandom } from './random.ts';
export { type Id, type IdSource, idSource, isId } from './id.ts';
export { Lanes, type Priority } from './lanes.ts';
export { HighChurnMap } from './high-churn-map.ts';
export { formatDuration, formatTimeLimit, NO_TIME_LIMIT_MS, parseDuration } from './duration.ts';
export { editDistance, hint } from './edit-distance.ts';
export { shellWord, singleQuoted } from './shell-quote.ts';
// Import these from their files. Every process and thread loads this index, and few need them.
export type { findInexactNumber, parseExactJson } from './exact-json.ts';
export type { naturalExp, naturalLog } from './math.ts';
export type {
  chunkDecoder,
  decodeText,
  EncodingError,
  markedEncoding,
  NOT_UTF8,
  SAVE_AS_UTF8,
} from './decode-text.ts';
export type { estimateFlag, estimateSuffix, formatSpending } from './cost-estimate.ts';
export type { ShellQuote, ShellToken, shellTokens } from './shell-tokens.ts';
export type { shortenNote } from './shorten-note.ts';
export type { parseJson, parseJsonObject } from './parse-json.ts';
export type { groupBy, sum } from './collections.ts';
export type { plural } from './plural.ts';
export type { truncate, truncateAfter, truncateWithLength } from './truncate.ts';
export type { AnswerTo, dispatchQuery, QuestionOf } from './queries.ts';
export type { escapeRegExp } from './escape-regexp.ts';
export { classifyOutage, httpStatus, type Outage } from './outages.ts';
