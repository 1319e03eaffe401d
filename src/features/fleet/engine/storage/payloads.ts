/**
 * Moves the large parts of a message, result or state to a blob and back. The stored form of a
 * small value is the value itself. The stored form of a large value keeps its small fields inline,
 * so that ordering keys, policies and operators can read them, and refers to one blob with the
 * rest.
 */
import {
  canonicalJson,
  copyJson,
  InvalidDataError,
  type Json,
  errorMessage,
  PAYLOAD_BYTES_MAX,
  PayloadTooLargeError,
  setField,
  StorageError,
} from '../../../../core/kernel/index.ts';
import {
  BLOB_FIELD,
  referencedBlob,
  type Contract,
  type Validator,
} from '../../../../core/protocol/index.ts';
import { type Blobs, readBlobSync } from '../../../../runtime/embedded/blobs.ts';

export { referencedBlob } from '../../../../core/protocol/index.ts';
export { isSharedResult, parseStepKey, SharedValuesByItem, type StepEntry } from '../core/index.ts';

/**
 * Larger values go to a blob. Above this size, a blob's two disk flushes cost less than copying the
 * value into records, the journal and memory.
 */
const INLINE_CHARS_MAX = 64 * 1024;
/**
 * The inline limit for messages whose contract has `risk: 'gated'`, which the policy gate must
 * read. The gate blocks while it reads a blob, so they stay inline as long as they fit into a
 * record.
 */
const GATED_CHARS_MAX = 200_000;
/** The total size of the small fields that stay inline beside a blob. */
const KEPT_CHARS_MAX = 2048;
/**
 * Limits on the nesting and the number of keys of an inline value. They are below those of a whole
 * message, to leave room for the envelope.
 */
const INLINE_DEPTH_MAX = 56;
const INLINE_KEYS_MAX = 1000;
/**
 * Up to this `charsAtLeast`, a value is within the payload limit however it is escaped. The worst
 * case is a number, which counts as 2 characters and takes up to 26 with its comma.
 */
const UNMEASURED_CHARS_MAX = PAYLOAD_BYTES_MAX / 13;

type Fields = Readonly<Record<string, Json>>;
type ContractKeys = Pick<Contract, 'orderingKey' | 'idempotencyField' | 'user' | 'risk'>;

/**
 * A value to store, with a phrase that names it in error messages. The fields that its contract
 * uses as keys stay inline.
 */
interface Payload {
  readonly value: Json;
  readonly what: string;
  readonly contract?: ContractKeys | undefined;
}

/**
 * Copies a caller's value and checks its exact size. With a validator it also applies the schema,
 * including its defaults.
 *
 * @throws InvalidDataError or PayloadTooLargeError.
 */
export function acceptPayload(
  value: unknown,
  description: string,
  validator?: Pick<Validator, 'parse' | 'wrapsOutput'> | null,
): Json {
  const copy =
    validator == null
      ? copyJson(value, description)
      : (validator.parse(value, description) as Json);
  const isSmall = charsAtLeast(copy, UNMEASURED_CHARS_MAX, 0) <= UNMEASURED_CHARS_MAX;
  if (
    !isSmall &&
    validator?.wrapsOutput !== true &&
    Buffer.byteLength(JSON.stringify(copy)) > PAYLOAD_BYTES_MAX
  ) {
    throw new PayloadTooLargeError(description, PAYLOAD_BYTES_MAX);
  }
  return copy;
}

/**
 * Reads a stored value under the schema that the code has now. What the schema accepts unchanged
 * has been transformed already, and keeps the fields that the schema does not know.
 *
 * @throws InvalidDataError
 */
export function parseStored(
  validator: Pick<Validator, 'check' | 'parse'>,
  value: unknown,
  description: string,
): unknown {
  return validator.check(value) ? value : validator.parse(value, description);
}

/** @throws InvalidDataError if the contract rejects the stored result of a call. */
export function parseStoredResult(
  { type, result }: Pick<Contract, 'type' | 'result'>,
  value: Json,
): unknown {
  try {
    return result === null ? value : parseStored(result, value, `the stored result of ${type}`);
  } catch (cause) {
    const advice = `make the schema accept or convert it and retry the dead letter, or retry with --from ${JSON.stringify(type)} to call again`;
    throw new InvalidDataError(`${errorMessage(cause)}; ${advice}`, { cause });
  }
}

/** Whether `storePayload` would return the value itself. Lets a hot path skip the promise. */
export function staysInline(value: Json, contract?: ContractKeys): boolean {
  return (
    !hasBlobField(value) &&
    fits(value, contract?.risk === 'gated' ? GATED_CHARS_MAX : INLINE_CHARS_MAX)
  );
}

/** Like `staysInline`, for the output of `JSON.stringify`, which quoting at most doubles. */
export function textStaysInline(json: string): boolean {
  return json.length * 2 + 2 <= INLINE_CHARS_MAX || staysInline(json);
}

/**
 * The stored form of an accepted value. Resolves once its blob, if it needs one, is durable.
 *
 * @throws StorageError if the blob cannot be written.
 */
export async function storePayload(
  blobs: Blobs,
  value: Json,
  description: string,
  contract?: ContractKeys,
): Promise<Json> {
  return staysInline(value, contract)
    ? value
    : moveToBlob(blobs, { value, what: description, contract });
}

/**
 * Loads the value of a stored form, as a copy that the caller may change.
 *
 * @throws StorageError with the code `blob-missing` or `blob-damaged`.
 */
export async function loadPayload(
  blobs: Pick<Blobs, 'get'>,
  stored: Json,
  description: string,
): Promise<Json> {
  const blob = referencedBlob(stored);
  if (blob === null) return copyJson(stored, description);
  try {
    return restore(stored, await blobs.get(blob));
  } catch (error) {
    throw unreadableError(description, error);
  }
}

/**
 * Like `loadPayload`, for the policy gate, which cannot wait. A small value is returned as it is.
 */
export function readPayloadSync(
  blobDirectory: string,
  stored: Json,
  description = 'the message',
): Json {
  const blob = referencedBlob(stored);
  try {
    return blob === null ? stored : restore(stored, readBlobSync(blobDirectory, blob));
  } catch (error) {
    throw unreadableError(description, error);
  }
}

function restore(stored: Json, blob: Buffer): Json {
  const moved = JSON.parse(blob.toString('utf8')) as Json;
  const { [BLOB_FIELD]: _, ...kept } = stored as Fields;
  return isFields(moved) ? merge(moved, copyJson(kept, 'a stored payload') as Fields) : moved;
}

function unreadableError(description: string, error: unknown): StorageError {
  const code = error instanceof StorageError ? (error.code as 'storage') : 'storage';
  return new StorageError(`cannot read ${description}: ${errorMessage(error)}`, {
    code,
    cause: error,
  });
}

async function moveToBlob(
  blobs: Blobs,
  { value, what: description, contract }: Payload,
): Promise<Json> {
  const fields = [contract?.orderingKey, contract?.idempotencyField].filter(
    (key) => typeof key === 'string',
  );
  if (contract?.user !== undefined) fields.push(contract.user);
  const { kept, moved } = isFields(value)
    ? split(value, fields, { left: KEPT_CHARS_MAX })
    : { kept: {}, moved: value };
  if (!fits(kept, INLINE_CHARS_MAX)) {
    throw new InvalidDataError(
      `the user, ordering or idempotency key of ${description} exceeds the limit of ${INLINE_CHARS_MAX} characters`,
    );
  }
  const { sha256, bytes } = await blobs.put(canonicalJson(moved));
  return { ...kept, [BLOB_FIELD]: { sha256, bytes } };
}

/**
 * Splits an object into the fields that stay inline (`kept`) and those that go to the blob
 * (`moved`). The fields in `keys` always stay. The others stay, smallest first, while `space` has
 * characters left. A nested object that is too large is split in the same way.
 */
function split(
  object: Fields,
  keys: readonly string[],
  space: { left: number },
  depth = 0,
): { kept: Fields; moved: Fields } {
  const kept: Record<string, Json> = {};
  const moved: Record<string, Json> = {};
  const sized = Object.entries(object).map(([key, value]) => {
    const chars =
      key !== BLOB_FIELD && fits(value, KEPT_CHARS_MAX, depth + 1)
        ? JSON.stringify([key, value]).length
        : Infinity;
    return { key, value, chars };
  });
  // Fields of equal size are sorted by name, so that equal values are split alike and share their
  // blob.
  for (const { key, value, chars } of sized.toSorted(
    (a, b) => a.chars - b.chars || (a.key < b.key ? -1 : 1),
  )) {
    const nameChars = JSON.stringify(key).length + 4;
    if (keys.includes(key)) {
      setField(kept, key, value);
    } else if (chars <= space.left) {
      space.left -= chars;
      setField(kept, key, value);
    } else if (isFields(value) && key !== BLOB_FIELD && depth < 4 && nameChars <= space.left) {
      space.left -= nameChars;
      const parts = split(value, [], space, depth + 1);
      setField(kept, key, parts.kept);
      setField(moved, key, parts.moved);
    } else {
      setField(moved, key, value);
    }
  }
  return { kept, moved };
}

/**
 * Merges the blob's fields with the inline fields. Inline fields win, because a policy may have
 * changed one after the value was stored.
 */
function merge(moved: Fields, kept: Fields): Fields {
  const whole = { ...moved };
  for (const [key, value] of Object.entries(kept)) {
    const other = Object.hasOwn(moved, key) ? moved[key]! : null;
    setField(whole, key, isFields(value) && isFields(other) ? merge(other, value) : value);
  }
  return whole;
}

/** Whether a message can carry the value in at most `charsMax` characters. */
function fits(value: Json, charsMax: number, depth = 0): boolean {
  const least = charsAtLeast(value, charsMax, depth);
  // Skip the exact check if even the worst case fits. In JSON, one character grows to at most 6 (an
  // escape), and a number takes at most 25.
  return least <= charsMax && (least * 25 <= charsMax || JSON.stringify(value).length <= charsMax);
}

/**
 * A lower bound for the length of the value as JSON. Stops counting above `limit`. Infinite for a
 * value that is too deep or too wide for a message.
 */
function charsAtLeast(value: Json, limit: number, depth: number): number {
  if (typeof value === 'string') return value.length + 2;
  if (typeof value !== 'object' || value === null) return 2;
  if (depth >= INLINE_DEPTH_MAX) return Infinity;
  let sum = 2;
  if (isFields(value)) {
    const keys = Object.keys(value);
    if (keys.length > INLINE_KEYS_MAX) return Infinity;
    for (const key of keys) {
      if ((sum += key.length + 1 + charsAtLeast(value[key]!, limit - sum, depth + 1)) > limit) {
        break;
      }
    }
  } else {
    for (const item of value) {
      if ((sum += charsAtLeast(item, limit - sum, depth + 1)) > limit) break;
    }
  }
  return sum;
}

function isFields(value: Json): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/**
 * A caller's field of this name is moved to the blob, so that it is never mistaken for a reference.
 */
function hasBlobField(value: Json): boolean {
  return isFields(value) && Object.hasOwn(value, BLOB_FIELD);
}
