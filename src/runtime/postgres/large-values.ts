/**
 * Stores a message's large values once in PostgreSQL, however many of its records and journal rows
 * contain them. A value's id is a hash of its content and its message, so two messages, and thus
 * two users, never share one.
 *
 * A text with references is a list of pieces, each preceded by U+0001, which is not valid anywhere
 * in JSON. Literal text alternates with references. A reference is one digit, the number of JSON
 * strings around the value, and then the id in hexadecimal.
 *
 * A journal row with references is compressed, and its column `writes` lists their ids.
 */
import { hash } from 'node:crypto';
import type { RecordWrite } from '../../core/ports/index.ts';
import { asBuffer } from '../embedded/crypto/stream-key.ts';
import type { JournalRow } from '../embedded/store/history/journal-rows.ts';
import { findLargeValues, unescaped } from '../embedded/store/large-value-writer.ts';
import { escaped } from '../embedded/store/large-values.ts';
import { LARGE_VALUE_BYTES, packWrites, unpackWrites } from '../embedded/store/packing.ts';
import type { Queryable } from './database.ts';
import { compressRow, decompressRow } from './journal-compression.ts';
import { ID_BYTES, journalIdsSql, MARK } from './large-value-tables.ts';
import type { Prepared } from './session.ts';

/**
 * The tables whose records belong to one message, each with the place of the message's id in a key.
 */
const MESSAGE_IN_KEY: Readonly<Record<string, RegExp>> = {
  'flow/payload': /\/([0-9a-f]{32})$/,
  'flow/step': /\/([0-9a-f]{32})\/[^/]+$/,
  'flow/result': /^([0-9a-f]{32})\//,
  'host/activity': /^flow\/.+\/([0-9a-f]{32})$/,
};
const SELECT_VALUES: Prepared = {
  name: 'skein_large_values',
  text: `SELECT encode(id, 'hex') AS id, value FROM skein.large_value WHERE host = $1 AND id = ANY (${journalIdsSql('$2::bytea')})`,
};

export type JournalColumns = Pick<JournalRow, 'inputs' | 'writes'>;

export interface SharedCommit {
  readonly inputs: string;
  readonly writes: readonly RecordWrite[];
  /** The values that were replaced by references, by id. */
  readonly values: ReadonlyMap<string, Buffer>;
}

/**
 * Replaces the large values of a commit's writes by references, and also their copies in its
 * inputs.
 */
export function shareValues(inputs: string, whole: readonly RecordWrite[]): SharedCommit {
  const values = new Map<string, Buffer>();
  const idsByDigest = new Map<string, string>();
  const writes = whole.map((write) => {
    // A UTF-16 code unit takes at most three bytes.
    if (write.value === null || write.value.length * 3 < LARGE_VALUE_BYTES) return write;
    const message = MESSAGE_IN_KEY[`${write.actor}/${write.table}`]?.exec(write.key)?.[1];
    if (message === undefined) return write;
    const add = (digest: string, value: Buffer): string => {
      const id = hash('sha256', message + digest).slice(0, ID_BYTES * 2);
      values.set(id, value);
      idsByDigest.set(digest, id);
      return id;
    };
    return { ...write, value: withReferences(write.value, add) };
  });
  return {
    inputs:
      values.size === 0 ? inputs : withReferences(inputs, (digest) => idsByDigest.get(digest)),
    writes,
    values,
  };
}

/** Returns the column `writes` of a journal row that refers to these values. */
export function packIds(values: SharedCommit['values']): Buffer {
  return Buffer.from([...values.keys()].join(''), 'hex');
}

/**
 * Compresses a changed journal row. It has references only if all are among `storedIds`, whose
 * values are known to exist.
 */
export function recompressRow(whole: JournalColumns, storedIds: Uint8Array): JournalColumns {
  if (storedIds.length > 0) {
    const { inputs, writes, values } = shareValues(
      asBuffer(whole.inputs).toString(),
      unpackWrites(whole.writes),
    );
    if ([...values.keys()].every((id) => asBuffer(storedIds).includes(id, 0, 'hex'))) {
      return {
        inputs: compressRow({ inputs: Buffer.from(inputs), writes: packWrites(writes) }),
        writes: packIds(values),
      };
    }
  }
  return { inputs: compressRow(whole), writes: Buffer.alloc(0) };
}

/**
 * Decompresses a journal row and resolves its references. Returns null if it is damaged or not
 * compressed. `from` must be the snapshot that read the row, or a transaction that has locked it.
 */
export async function expandRow(
  from: Queryable,
  host: number,
  stored: JournalColumns,
): Promise<JournalColumns | null> {
  const row = decompressRow(stored.inputs);
  if (row === null || stored.writes.length === 0) return row;
  const found = await from.query<{ id: string; value: string }>(SELECT_VALUES, [
    host,
    stored.writes,
  ]);
  if (found.length * ID_BYTES !== stored.writes.length) return null;
  const values = new Map(found.map(({ id, value }) => [id, value]));
  try {
    const writes = unpackWrites(row.writes).map((write) => ({
      ...write,
      value: write.value && withValues(write.value, values),
    }));
    return {
      inputs: Buffer.from(withValues(asBuffer(row.inputs).toString(), values)),
      writes: packWrites(writes),
    };
  } catch {
    return null;
  }
}

/** A value stays in the text if `findId` has no id for it. */
function withReferences(
  json: string,
  findId: (digest: string, value: Buffer) => string | undefined,
): string {
  const bytes = Buffer.from(json);
  if (bytes.length < LARGE_VALUE_BYTES) return json;
  const pieces: string[] = [];
  let copied = 0;
  for (const [start, end, nesting] of findLargeValues(bytes, 0)) {
    const [value, depth] = unescaped(bytes.subarray(start, end), nesting);
    const id = findId(hash('sha256', value), value);
    if (id === undefined) continue;
    pieces.push(bytes.toString('utf8', copied, start), `${depth}${id}`);
    copied = end;
  }
  return pieces.length === 0 ? json : ['', ...pieces, bytes.toString('utf8', copied)].join(MARK);
}

function withValues(text: string, values: ReadonlyMap<string, string>): string {
  if (!text.startsWith(MARK)) return text;
  const resolve = (reference: string): string => {
    const value = values.get(reference.slice(1));
    const depth = Number(reference[0]);
    if (value === undefined || Number.isNaN(depth)) {
      throw new RangeError(`the reference ${reference} is damaged`);
    }
    return depth === 0 ? value : escaped(Buffer.from(value), depth).toString();
  };
  const pieces = text.slice(1).split(MARK);
  return pieces.map((piece, index) => (index % 2 === 0 ? piece : resolve(piece))).join('');
}
