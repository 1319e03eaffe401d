/**
 * The stored encoding of a memory's records. Records are encoded after the host commits them and
 * before they are encrypted, so the actor and its readers see only decoded records. Two kinds of
 * record are encoded:
 *
 * - Memory entries and scope summaries become `{"sum":<CRC-32 of the key and the rest>,...}`. They
 *   need the checksum because they are read without verifying the signed logs that they derive
 *   from. Entries also omit the fields that have default values.
 * - The host caches its reply for each idempotency key in `KEYS_TABLE`. The reply to a successful
 *   write is shortened to `[until, id, scope]`, where `until` is the record's expiry.
 *
 * Records of version 1 use neither encoding. The host's intent to run a search is stored without
 * its query.
 */
import { crc32 } from 'node:zlib';
import { parseJson } from '../../../core/kernel/parse-json.ts';
import { host, memory } from '../../../core/contracts/index.ts';
import { KEYS_TABLE } from '../../../core/host/dedupe.ts';
import type { Json } from '../../../core/kernel/index.ts';
import type { RecordWrite, StoredWrite } from '../../../core/ports/index.ts';
import { NewerStoreError } from '../../../core/ports/store.ts';
import { RECORD_VERSION, SUMMARY_TABLE } from '../core/scopes/scope-summary.ts';

type Fields = Record<string, Json | undefined>;

const CHECKSUM_PREFIX = /^\{"sum":(\d+),/;
/** Matches the idempotency record of a successful write, and captures its id, scope and expiry. */
const SUCCESSFUL_WRITE =
  /^\{"result":"\{\\"id\\":\\"([\w.]+)\\",\\"ok\\":true,\\"scope\\":\\"([^"\\]+)\\",\\"token\\":\\"\1\\"\}","until":(\d+)\}$/;

/**
 * The default fields of a memory entry, in canonical JSON order. `undefined` means that there is no
 * default. These values are part of the stored format, so never change one.
 */
function entryDefaults(id: string, at: Json | undefined): Fields {
  return {
    archived: false,
    at: undefined,
    author: undefined,
    authority: 1000,
    changed: at,
    confidence: 1000,
    contested: false,
    document: null,
    events: [],
    expires: null,
    failed: 0,
    id,
    links: [],
    object: null,
    origin: null,
    proposed: false,
    relation: null,
    scope: undefined,
    sources: [],
    status: 'observed',
    subject: null,
    succeeded: 0,
    tags: [],
    text: undefined,
    type: 'semantic',
    validFrom: null,
    validTo: null,
    values: [],
  };
}

export function encodeRecord(write: RecordWrite): RecordWrite {
  const { table, key, value } = write;
  if (value === null) return write;
  if (isIdempotencyRecord(write)) {
    const [, id, scope, until] = SUCCESSFUL_WRITE.exec(value) ?? [];
    return id === undefined ? write : { ...write, value: `[${until},"${id}","${scope}"]` };
  }
  if (write.actor === host.HOST_ACTOR && table === 'activity') {
    return { ...write, value: withoutQuery(value) };
  }
  if (!hasChecksum(write)) return write;
  // Drop the opening brace, so that `sum` can be inserted as the first field.
  const rest = (table === memory.ENGRAM_TABLE ? withoutDefaults(key, value) : value).slice(1);
  return { ...write, value: `{"sum":${crc32(key + rest)},${rest}` };
}

/**
 * A query may quote an erased user, and a deleted record lingers in the store's files. No caller
 * waits for a search after a restart, so its intent is stored as cancelled, and the host never runs
 * it from the store.
 */
function withoutQuery(intent: string): string {
  const fields = JSON.parse(intent) as Fields;
  return fields['name'] === memory.RECALL_ACTIVITY
    ? JSON.stringify({ ...fields, payload: null, cancelled: true })
    : intent;
}

/** Decodes stored records, and leaves out those that fail their checksum. */
export function decodeRecords(
  records: readonly StoredWrite[],
  onDamaged?: (record: StoredWrite) => void,
): StoredWrite[] {
  return records.flatMap((record) => {
    if (isIdempotencyRecord(record) && record.value.startsWith('[')) {
      const [until, id, scope] = JSON.parse(record.value) as [number, string, string];
      return {
        ...record,
        value: JSON.stringify({
          result: JSON.stringify({ id, ok: true, scope, token: id }),
          until,
        }),
      };
    }
    // The host rejects a newer version itself.
    if (!hasChecksum(record) || record.version > RECORD_VERSION) return record;
    const value = decodeValue(record);
    if (value !== null) return { ...record, value: JSON.stringify(value) };
    onDamaged?.(record);
    return [];
  });
}

/**
 * The value of a record of the `memory` actor, or null if it is damaged. Throws `NewerStoreError`
 * for a newer format.
 */
export function decodeValue(record: StoredWrite): Json | null {
  const { actor, table, key, version, value } = record;
  if (version > RECORD_VERSION) {
    throw new NewerStoreError(
      `record ${actor}/${table}/${key} has version ${version}, but this program reads up to version ${RECORD_VERSION}: open it with the newer version that wrote it`,
    );
  }
  if (!hasChecksum(record)) return parseJson(value, null) as Json;
  const [start, sum] = CHECKSUM_PREFIX.exec(value) ?? [];
  const rest = value.slice(start?.length);
  if (start === undefined || crc32(key + rest) !== Number(sum)) return null;
  const fields = JSON.parse(`{${rest}`) as Fields;
  return (
    table === memory.ENGRAM_TABLE ? Object.assign(entryDefaults(key, fields['at']), fields) : fields
  ) as Json;
}

function withoutDefaults(id: string, text: string): string {
  const fields = JSON.parse(text) as Fields;
  const defaults = entryDefaults(id, fields['at']);
  const kept: Fields = {};
  for (const [name, value] of Object.entries(fields)) {
    const defaultValue = defaults[name];
    const isDefault = Array.isArray(defaultValue)
      ? Array.isArray(value) && value.length === 0
      : value === defaultValue;
    if (!isDefault) kept[name] = value;
  }
  return JSON.stringify(kept);
}

function hasChecksum({ actor, table, version }: RecordWrite): boolean {
  return (
    actor === memory.MEMORY_ACTOR &&
    version > 1 &&
    (table === memory.ENGRAM_TABLE || table === SUMMARY_TABLE)
  );
}

function isIdempotencyRecord({ actor, table }: RecordWrite): boolean {
  return actor === host.HOST_ACTOR && table === KEYS_TABLE;
}
