/**
 * The columns that may hold plain text from before a fleet was given a key, and how to encrypt
 * each. The result has the form that a node with the key would have written, except in the ledger
 * (see `ENCRYPTED_LATER`).
 */
import { LEDGER_KINDS } from '../../../../core/protocol/ledger.ts';
import type { StoreCipher } from '../../../../runtime/embedded/crypto/store-cipher.ts';
import { packWrites, unpackWrites } from '../../../../runtime/embedded/store/packing.ts';
import { ENCRYPTED_LATER } from '../../../../runtime/postgres/history-rows.ts';
import { type Cipher, sealValue } from '../../../memory/shared/cipher.ts';
import { compressRow, decompressRow } from '../../../../runtime/postgres/journal-compression.ts';

export interface Ciphers {
  readonly store: StoreCipher;
  readonly memory: Cipher;
}

export interface PlainColumn {
  readonly table: string;
  readonly column: string;
  /** An SQL condition for the rows of the fleet `$1`. */
  readonly ofFleet: string;
  /** Columns that identify one of those rows, in the order of an index. */
  readonly key: readonly string[];
  /**
   * An SQL condition that holds for every plain value. It also holds for values in which there is
   * nothing to encrypt.
   */
  readonly mayBePlain: string;
  /** Whether the column has the type `text`. Default: `bytea`. */
  readonly isText?: true;
  /**
   * Returns the value unchanged if there is nothing to encrypt. `key` is the row's first key
   * column.
   */
  encrypt(value: Buffer, ciphers: Ciphers, key: unknown): Uint8Array | Promise<Uint8Array>;
}

const OF_HOSTS =
  "host = ANY (ARRAY(SELECT id FROM skein.host WHERE realm = 'flow' AND split_part(name, '/', 1) = $1))";
const OF_FLEET = 'fleet = $1';
const lacksSeal = (column: string): string => `position('"sealed.2.' IN ${column}) = 0`;
const JOURNAL = {
  table: 'journal',
  ofFleet: OF_HOSTS,
  key: ['host', 'incarnation', 'sequence', 'class'],
};

export const PLAIN_COLUMNS: readonly PlainColumn[] = [
  memoryColumn('memory_row', 'bytes'),
  memoryColumn('memory_pending', 'request'),
  {
    table: 'record',
    column: 'value',
    ofFleet: OF_HOSTS,
    key: ['host', 'room', '"table"', 'key'],
    mayBePlain: `NOT starts_with(value, '"sealed.2.')`,
    isText: true,
    encrypt: (value, { store }) => Buffer.from(encryptOnce(store, value.toString())),
  },
  {
    ...JOURNAL,
    column: 'inputs',
    // A short row of sequence 0 only links two incarnations, and is never encrypted.
    mayBePlain: `substring(inputs FOR 10) <> '"sealed.2.' AND (sequence > 0 OR length(inputs) > 64)`,
    encrypt: (value, { store }) => encryptInputs(store, value),
  },
  {
    ...JOURNAL,
    column: 'writes',
    mayBePlain: `writes <> '' AND (${lacksSeal('writes')} OR position('{"' IN writes) > 0)`,
    encrypt: (packed, { store }) => encryptWrites(store, packed),
  },
  {
    table: 'blob',
    column: 'content',
    ofFleet: 'owner = $1',
    key: ['sha256'],
    mayBePlain: "encode(sha256(content), 'hex') = sha256",
    encrypt: (value, { store }) => store.encryptBytes(value),
  },
  ...['body', 'error'].map((column) =>
    textColumn('fleet_backlog', column, OF_FLEET, ['position'], 'sealed:'),
  ),
  ...['id', 'begin', 'decision', 'result'].map((column) =>
    textColumn('mesh_operation', column, OF_FLEET, ['key']),
  ),
  textColumn('mesh_sector', 'record', OF_FLEET, ['node']),
  textColumn('mesh_value', 'record', OF_FLEET, ['key']),
  textColumn('search_head', 'state', OF_HOSTS, ['host']),
  textColumn('search_message', 'value', OF_HOSTS, ['host', 'position']),
  {
    table: 'ledger_entry',
    column: 'body',
    ofFleet: OF_HOSTS,
    key: ['host', 'index'],
    // Verification reads memberships, erasures and the digests of the journal without a key.
    mayBePlain: `CASE WHEN body IS NULL OR length(header) < 2 THEN false ELSE
      get_byte(header, 1) NOT IN (${LEDGER_KINDS.membership}, ${LEDGER_KINDS.erasure})
      AND NOT (get_byte(header, 1) = ${LEDGER_KINDS.checkpoint} AND substring(body FOR 11) = '{"journal":')
      AND substring(body FOR 1) NOT IN ('"', '${ENCRYPTED_LATER}') END`,
    encrypt(body, { store }) {
      const encrypted = encryptOnce(store, body.toString());
      return encrypted === body.toString() ? body : Buffer.from(ENCRYPTED_LATER + encrypted);
    },
  },
];

/** A column whose first byte says whether the rest is encrypted. */
function memoryColumn(table: string, column: string): PlainColumn {
  return {
    table,
    column,
    ofFleet: OF_FLEET,
    key: ['key'],
    mayBePlain: `substring(${column} FOR 1) = decode('00', 'hex')`,
    encrypt: (value, { memory }, key) => sealValue(memory, value.subarray(1), String(key)),
  };
}

/**
 * A column of JSON, or of ciphertext in base 64 after `prefix`. Without a prefix, the JSON is
 * always an object.
 */
function textColumn(
  table: string,
  column: string,
  ofFleet: string,
  key: readonly string[],
  prefix = '',
): PlainColumn {
  return {
    table,
    column,
    ofFleet,
    key,
    mayBePlain:
      prefix === '' ? `starts_with(${column}, '{')` : `NOT starts_with(${column}, '${prefix}')`,
    isText: true,
    encrypt: (value, { store }) =>
      Buffer.from(prefix + store.encryptBytes(value).toString('base64')),
  };
}

/** The column `inputs` of a compressed row has its writes too. */
function encryptInputs(cipher: StoreCipher, stored: Buffer): Uint8Array {
  const row = decompressRow(stored);
  const inputs = Buffer.from(encryptOnce(cipher, Buffer.from(row?.inputs ?? stored).toString()));
  return row === null ? inputs : compressRow({ inputs, writes: encryptWrites(cipher, row.writes) });
}

function encryptWrites(cipher: StoreCipher, packed: Uint8Array): Uint8Array {
  return packWrites(
    unpackWrites(packed).map((write) => ({
      ...write,
      value: write.value && encryptOnce(cipher, write.value),
    })),
  );
}

function encryptOnce(cipher: StoreCipher, json: string): string {
  try {
    if (cipher.decrypt(json) !== json) return json;
  } catch {
    // It is a user's text that only resembles ciphertext.
  }
  return cipher.encrypt(json);
}
