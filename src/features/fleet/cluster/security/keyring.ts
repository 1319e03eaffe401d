/**
 * The data keys that encrypt a clustered fleet at rest (envelope encryption). PostgreSQL stores
 * them wrapped (encrypted) by the master key, whose location is called its `source`. The newest
 * data key encrypts, and all of them decrypt.
 *
 * An encrypted ("sealed") value is the number of its data key as a u32, followed by the output of
 * `StreamKey.seal`, an authenticated cipher.
 */
import { randomBytes } from 'node:crypto';
import { SkeinError } from '../../../../core/kernel/index.ts';
import { type MasterKey, masterKey } from '../../../../runtime/embedded/crypto/key-source.ts';
import type { StoreCipher } from '../../../../runtime/embedded/crypto/store-cipher.ts';
import { asBuffer, StreamKey } from '../../../../runtime/embedded/crypto/stream-key.ts';
import type { Database, Queryable } from '../../../../runtime/postgres/index.ts';
import { fieldSealer, openSealed, sealWhole } from './sealed-json.ts';
import { changeSecurity, dropMessageKey, migrateSecurity } from './tables.ts';

const NUMBER_BYTES = 4;
/**
 * The time of the first data key's row is the time since which the fleet has had its present master
 * key.
 */
const NOTE_NEW_MASTER_KEY =
  'UPDATE skein.security_key SET created_at = clock_timestamp() WHERE fleet = $1 AND number = 1';

interface KeyRow {
  readonly number: number;
  readonly source: string;
  readonly wrapped: string;
}

export class Keyring implements StoreCipher {
  readonly fields: readonly string[] | undefined;
  readonly #database: Database;
  readonly #fleet: string;
  readonly #master: MasterKey;
  readonly #keys = new Map<number, StreamKey>();
  readonly #encrypt: (json: string) => string;
  #newest = 0;

  private constructor(
    database: Database,
    fleet: string,
    master: MasterKey,
    fields: readonly string[] | null,
  ) {
    this.#database = database;
    this.#fleet = fleet;
    this.#master = master;
    this.fields = fields ?? undefined;
    const seal = (text: string): string => this.encryptBytes(Buffer.from(text)).toString('base64');
    this.#encrypt = fields === null ? (json) => sealWhole(json, seal) : fieldSealer(fields, seal);
  }

  /**
   * Loads the fleet's keys. Returns null if the fleet is not encrypted. If `fields` is given, the
   * keyring's `encrypt` method encrypts only the JSON properties with those names.
   *
   * @throws SkeinError with the code `key-missing` or `key-wrong`.
   */
  static async open(
    database: Database,
    fleet: string,
    source: string | undefined,
    fields: readonly string[] | null = null,
  ): Promise<Keyring | null> {
    await migrateSecurity(database);
    const [first] = await readKeys(database, fleet);
    if (first === undefined) return null;
    if (source === undefined) throw keyMissingError(fleet, first.source);
    const keyring = new Keyring(database, fleet, masterKey(source), fields);
    await keyring.refresh();
    return keyring;
  }

  get newest(): number {
    return this.#newest;
  }

  async refresh(): Promise<void> {
    for (const row of await readKeys(this.#database, this.#fleet, this.#newest)) {
      const key = await unwrap(this.#master, this.#fleet, row);
      if (row.number <= this.#newest) continue; // a concurrent call has already added it
      this.#keys.set(row.number, new StreamKey(key));
      this.#newest = row.number;
    }
  }

  encrypt(json: string): string {
    return this.#encrypt(json);
  }

  decrypt(json: string): string {
    return openSealed(json, (base64) => this.#open(Buffer.from(base64, 'base64')).toString());
  }

  encryptBytes(plain: Uint8Array): Buffer {
    const number = Buffer.alloc(NUMBER_BYTES);
    number.writeUInt32BE(this.#newest);
    return Buffer.concat([number, this.#keys.get(this.#newest)!.seal(plain, number)]);
  }

  async decryptBytes(sealed: Uint8Array): Promise<Buffer> {
    const bytes = asBuffer(sealed);
    if (dataKeyNumber(bytes) > this.#newest) await this.refresh();
    return this.#open(bytes);
  }

  #open(sealed: Buffer): Buffer {
    const number = dataKeyNumber(sealed);
    const opened = this.#keys
      .get(number)
      ?.open(sealed.subarray(NUMBER_BYTES), sealed.subarray(0, NUMBER_BYTES));
    if (opened != null) return opened.plain;
    const why = this.#keys.has(number) ? 'it was changed' : `its data key ${number} is unknown`;
    throw new SkeinError(
      'undecryptable',
      `stored data of the fleet ${this.#fleet} cannot be decrypted: ${why}`,
    );
  }
}

/** Creates the fleet's first data key. Returns false if it already has one. */
export async function enableEncryption(
  database: Database,
  fleet: string,
  source: string,
): Promise<boolean> {
  await migrateSecurity(database);
  if ((await readKeys(database, fleet)).length > 0) return false;
  const wrapped = await masterKey(source).wrap(randomBytes(32));
  return changeSecurity(database, fleet, async (transaction, { hasLiveNodes }) => {
    if ((await readKeys(transaction, fleet)).length > 0) return false;
    if (hasLiveNodes) {
      throw new SkeinError(
        'settings-differ',
        `the fleet ${fleet} runs without encryption: stop all its nodes to turn it on`,
      );
    }
    await insertKey(transaction, fleet, { number: 1, source, wrapped });
    // Delete the key that encrypts messages between nodes, so that a new one is created. Earlier
    // backups contain the old key unencrypted.
    await dropMessageKey(transaction, fleet);
    return true;
  });
}

/**
 * Rotates keys, and returns the number of the newest data key.
 * - With `to`, it replaces the master key: every data key is rewrapped under the master key at that
 *   source.
 * - Without `to`, it adds a new data key, and rewraps the others under the current version of the
 *   same master key.
 *
 * @throws SkeinError with the code `busy` if a running node could not unwrap the new data key.
 */
export async function rotateKeys(
  database: Database,
  fleet: string,
  source: string | undefined,
  to?: string,
): Promise<number> {
  await migrateSecurity(database);
  const rows = await readKeys(database, fleet);
  if (rows.length === 0) {
    throw new SkeinError(
      'not-encrypted',
      `the fleet ${fleet} is not encrypted: start its nodes with SKEIN_KEY_SOURCE`,
    );
  }
  if (source === undefined) throw keyMissingError(fleet, rows[0]!.source);
  const oldMaster = masterKey(source);
  const newMaster = masterKey(to ?? source);
  const keys = await Promise.all(
    rows.map(async (row) => ({ number: row.number, key: await unwrap(oldMaster, fleet, row) })),
  );
  if (to === undefined) keys.push({ number: rows.at(-1)!.number + 1, key: randomBytes(32) });
  const rewrapped = await Promise.all(
    keys.map(async ({ number, key }) => {
      const row = { number, source: newMaster.source, wrapped: await newMaster.wrap(key) };
      // Check before storing: a master key in Vault may permit wrapping but not unwrapping.
      await unwrap(newMaster, fleet, row);
      return row;
    }),
  );
  await changeSecurity(database, fleet, async (transaction) => {
    if (JSON.stringify(await readKeys(transaction, fleet)) !== JSON.stringify(rows)) {
      throw new SkeinError(
        'busy',
        `another process has rotated the keys of the fleet ${fleet} meanwhile: try again`,
      );
    }
    if (to === undefined) await requireRestartedNodes(transaction, fleet);
    for (const row of rewrapped) await insertKey(transaction, fleet, row);
    if (to === undefined) await dropMessageKey(transaction, fleet);
    else await transaction.query(NOTE_NEW_MASTER_KEY, [fleet]);
  });
  return keys.at(-1)!.number;
}

/** A node keeps the master key that it started with. */
async function requireRestartedNodes(transaction: Queryable, fleet: string): Promise<void> {
  const nodes = await transaction.query<{ name: string }>(
    `SELECT name FROM skein.cluster_node n JOIN skein.security_key k USING (fleet)
     WHERE fleet = $1 AND k.number = 1 AND n.started_at < k.created_at AND n.expires_at > clock_timestamp() ORDER BY name`,
    [fleet],
  );
  if (nodes.length === 0) return;
  const names = nodes.map(({ name }) => name).join(', ');
  throw new SkeinError(
    'busy',
    `these nodes still have the earlier master key, and could not read a new data key: ${names}. Restart them with the new one first`,
  );
}

function keyMissingError(fleet: string, source: string): SkeinError {
  const fix = 'set SKEIN_KEY_SOURCE or SKEIN_ENCRYPTION_KEY';
  return new SkeinError(
    'key-missing',
    `the fleet ${fleet} is encrypted under the master key ${source}, and no key was given: ${fix}`,
  );
}

async function unwrap(
  master: MasterKey,
  fleet: string,
  { source, wrapped }: KeyRow,
): Promise<Uint8Array> {
  const key = await master.unwrap(wrapped);
  if (key !== null) return key;
  const why = `the master key ${master.source} is wrong: the fleet ${fleet} is encrypted under another, last given as ${source}`;
  throw new SkeinError('key-wrong', why);
}

/**
 * The fleet's first data key as it is stored, or null if the fleet is not encrypted. Rotations
 * change only how it is wrapped.
 */
export async function firstDataKey(
  database: Queryable,
  fleet: string,
): Promise<Pick<KeyRow, 'source' | 'wrapped'> | null> {
  return (await readKeys(database, fleet))[0] ?? null;
}

function readKeys(from: Queryable, fleet: string, after = 0): Promise<KeyRow[]> {
  const query =
    'SELECT number, source, wrapped FROM skein.security_key WHERE fleet = $1 AND number > $2 ORDER BY number';
  return from.query<KeyRow>(query, [fleet, after]);
}

async function insertKey(
  transaction: Queryable,
  fleet: string,
  { number, source, wrapped }: KeyRow,
): Promise<void> {
  await transaction.query(
    'INSERT INTO skein.security_key VALUES ($1, $2, $3, $4) ON CONFLICT (fleet, number) DO UPDATE SET source = $3, wrapped = $4',
    [fleet, number, source, wrapped],
  );
}

function dataKeyNumber(sealed: Buffer): number {
  return sealed.length < NUMBER_BYTES ? 0 : sealed.readUInt32BE(0);
}
