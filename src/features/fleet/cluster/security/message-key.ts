/**
 * Reads, and if necessary creates, the key that encrypts a cluster's NATS messages. The key is kept
 * in PostgreSQL, with a `generation` that increases each time it is replaced. A fleet with
 * encryption at rest encrypts this key too, with one of the data keys in its `Keyring`, so that
 * reading the database does not reveal it.
 */
import { randomBytes } from 'node:crypto';
import { SkeinError } from '../../../../core/kernel/index.ts';
import type { Database } from '../../../../runtime/postgres/index.ts';
import type { Keyring } from './keyring.ts';
import { revokedError } from './members.ts';
import { ClusterSeal, type MessageKey } from './message-seal.ts';

const KEY_BYTES = 32;

interface KeyRow {
  readonly generation: number;
  readonly stored: string | null;
  readonly isEncrypted: boolean;
  readonly isRevoked: boolean;
  readonly now: number;
}

type NodeId = readonly [name: string, session: string];

/**
 * With `node`, each read of the key also checks that node, and rejects with the code `revoked` if
 * it was revoked.
 */
export async function openSeal(
  database: Database,
  fleet: string,
  keyring: Keyring | null,
  node?: NodeId,
): Promise<ClusterSeal> {
  const read = (): Promise<MessageKey> => readMessageKey(database, fleet, keyring, node);
  return new ClusterSeal(await read(), read);
}

export async function readMessageKey(
  database: Database,
  fleet: string,
  keyring: Keyring | null,
  node?: NodeId,
): Promise<MessageKey> {
  for (;;) {
    const before = Date.now();
    const [row] = await database.query<KeyRow>(
      `SELECT generation, message_key AS stored, (extract(epoch FROM clock_timestamp()) * 1000)::float8 AS now,
         EXISTS (SELECT 1 FROM skein.security_key WHERE fleet = $1) AS "isEncrypted",
         ${node === undefined ? 'false' : 'skein.security_is_revoked($1, $2, $3)'} AS "isRevoked"
       FROM skein.security_fleet WHERE fleet = $1`,
      [fleet, ...(node ?? [])],
    );
    if (row === undefined) {
      throw new SkeinError('not-running', `no node has joined the fleet ${fleet}`, {
        retryable: true,
      });
    }
    if (node !== undefined && row.isRevoked) throw revokedError(fleet, node[0]);
    const { generation, stored, now } = row;
    if (row.isEncrypted && keyring === null) {
      throw new SkeinError(
        'key-required',
        `the fleet ${fleet} is now encrypted: start this process again with its master key`,
      );
    }
    if (stored !== null) {
      const skewMs = Math.max(0, before - now) + Math.min(0, Date.now() - now);
      const bytes = Buffer.from(stored, 'base64');
      return { generation, skewMs, key: (await keyring?.decryptBytes(bytes)) ?? bytes };
    }
    // There is no message key yet, or it was deleted to force a replacement. Store a new one and
    // read again. The update does nothing if another process has stored a key first, or if a newer
    // data key has appeared.
    await keyring?.refresh();
    const key = randomBytes(KEY_BYTES);
    await database.query(
      `UPDATE skein.security_fleet SET generation = generation + 1, message_key = $2 WHERE fleet = $1 AND message_key IS NULL
       AND $3 = (SELECT coalesce(max(number), 0) FROM skein.security_key WHERE fleet = $1)`,
      [fleet, (keyring?.encryptBytes(key) ?? key).toString('base64'), keyring?.newest ?? 0],
    );
    if (keyring !== null && !row.isEncrypted) {
      throw new SkeinError(
        'key-missing',
        `the data keys of the fleet ${fleet} are gone from PostgreSQL: restore them from a backup`,
      );
    }
  }
}
