/**
 * Controls which nodes may join a clustered fleet. A member is identified by a secret in the node's
 * state directory. Any node may join until the fleet is locked; after that, a new node needs a
 * single-use join token. Tokens expire by the database's clock.
 */
import { hash, randomBytes } from 'node:crypto';
import { SkeinError } from '../../../../core/kernel/index.ts';
import type { Database, Queryable } from '../../../../runtime/postgres/index.ts';
import { changeSecurity, dropMessageKey, migrateSecurity } from './tables.ts';

const NEW_TOKEN = 'create one with skein cluster token, and pass it in SKEIN_JOIN_TOKEN';
/**
 * SQL condition: the member `m` has no row in the roster, the table of current nodes. A `session`
 * is the id of one process lifetime of a node.
 */
const NOT_IN_ROSTER =
  'NOT EXISTS (SELECT 1 FROM skein.cluster_node n WHERE n.fleet = $1 AND n.session = m.session)';

export interface Applicant {
  readonly name: string;
  readonly session: string;
  readonly secret: string;
  readonly spiffeId: string | null;
  readonly token: string | undefined;
}

export interface Member {
  readonly name: string;
  readonly state: 'up' | 'down' | 'revoked';
  readonly spiffeId: string | null;
  readonly joinedAt: Date;
}

/**
 * Registers a node as a member. Call it inside the transaction of `changeSecurity`, which
 * serializes admissions. Throws with the code `revoked` or `not-admitted`.
 */
export async function enroll(
  transaction: Queryable,
  fleet: string,
  isLocked: boolean,
  applicant: Applicant,
): Promise<void> {
  const { name, session, spiffeId } = applicant;
  const secret = hash('sha256', applicant.secret);
  const known = await transaction.query<{ name: string; isRevoked: boolean; isInRoster: boolean }>(
    `SELECT name, revoked_at IS NOT NULL AS "isRevoked", NOT ${NOT_IN_ROSTER} AS "isInRoster"
     FROM skein.security_member m WHERE fleet = $1 AND secret = $2`,
    [fleet, secret],
  );
  const revoked = known.find(({ isRevoked }) => isRevoked);
  if (revoked !== undefined) throw revokedError(fleet, revoked.name);
  // A node is already a member in either of two cases:
  // - Its secret is known under its name.
  // - Its secret is known under another name, and no node with that secret is in the roster.
  //   Without the second condition, a copy of a state directory could become a second member.
  const isMember =
    known.some((one) => one.name === name) ||
    (known.length > 0 && !known.some((one) => one.isInRoster));
  if (isLocked && !isMember) await spendToken(transaction, fleet, applicant);
  // Remove this node's former names and, in an unlocked fleet, absent members that joined more than
  // a day ago.
  const stale = isLocked ? 'secret = $2' : "(secret = $2 OR joined_at < now() - interval '1 day')";
  await transaction.query(
    `DELETE FROM skein.security_member m WHERE fleet = $1 AND ${stale} AND name <> $3 AND revoked_at IS NULL AND ${NOT_IN_ROSTER}`,
    [fleet, secret, name],
  );
  await transaction.query(
    `INSERT INTO skein.security_member VALUES ($1, $2, $3, $4, $5)
     ON CONFLICT (fleet, name, secret) DO UPDATE SET session = $4, spiffe_id = $5`,
    [fleet, name, secret, session, spiffeId],
  );
}

/**
 * Creates a join token, and locks the fleet. `hasLocked` is true if the fleet was unlocked until
 * now.
 */
export function createToken(
  database: Database,
  fleet: string,
  ttlMs: number,
): Promise<{ readonly token: string; readonly expiresAt: Date; readonly hasLocked: boolean }> {
  const token = `skein-join-${randomBytes(32).toString('base64url')}`;
  return changeSecurity(database, fleet, async (transaction, { locked }) => {
    if (!locked) await lock(transaction, fleet);
    await transaction.query(
      "DELETE FROM skein.security_token WHERE fleet = $1 AND expires_at < now() - interval '30 days'",
      [fleet],
    );
    const [row] = await transaction.query<{ expires_at: Date }>(
      "INSERT INTO skein.security_token VALUES ($1, $2, clock_timestamp() + $3 * interval '1 millisecond') RETURNING expires_at",
      [fleet, hash('sha256', token), ttlMs],
    );
    return { token, expiresAt: row!.expires_at, hasLocked: !locked };
  });
}

/**
 * Revokes a member. This also locks the fleet, expires the unused join tokens, which the revoked
 * node may have seen, and replaces the key that encrypts messages between nodes.
 */
export function revokeNode(database: Database, fleet: string, name: string): Promise<void> {
  return changeSecurity(database, fleet, async (transaction, { locked }) => {
    const revoked = await transaction.query(
      'UPDATE skein.security_member SET revoked_at = coalesce(revoked_at, now()) WHERE fleet = $1 AND name = $2 RETURNING 1',
      [fleet, name],
    );
    if (revoked.length === 0) {
      throw new SkeinError(
        'unknown-node',
        `the fleet ${fleet} has no member ${name}: skein cluster members lists them`,
      );
    }
    if (!locked) await lock(transaction, fleet);
    await transaction.query(
      'UPDATE skein.security_token SET expires_at = least(expires_at, now()) WHERE fleet = $1',
      [fleet],
    );
    await dropMessageKey(transaction, fleet);
  });
}

export function unlockFleet(database: Database, fleet: string): Promise<void> {
  return changeSecurity(database, fleet, async (transaction) => {
    await transaction.query('UPDATE skein.security_fleet SET locked = false WHERE fleet = $1', [
      fleet,
    ]);
  });
}

export async function listMembers(
  database: Database,
  fleet: string,
): Promise<{ readonly locked: boolean; readonly members: readonly Member[] }> {
  await migrateSecurity(database);
  const locked = await database.query(
    'SELECT 1 FROM skein.security_fleet WHERE fleet = $1 AND locked',
    [fleet],
  );
  const members = await database.query<Member>(
    `SELECT m.name, CASE WHEN revoked_at IS NOT NULL THEN 'revoked' WHEN n.expires_at > now() THEN 'up' ELSE 'down' END AS state,
       spiffe_id AS "spiffeId", joined_at AS "joinedAt"
     FROM skein.security_member m LEFT JOIN skein.cluster_node n USING (fleet, session)
     WHERE fleet = $1 ORDER BY m.name COLLATE "C", joined_at`,
    [fleet],
  );
  return { locked: locked.length > 0, members };
}

export async function checkNotRevoked(
  database: Queryable,
  fleet: string,
  name: string,
  session: string,
): Promise<void> {
  const rows = await database.query('SELECT 1 WHERE skein.security_is_revoked($1, $2, $3)', [
    fleet,
    name,
    session,
  ]);
  if (rows.length > 0) throw revokedError(fleet, name);
}

/** Locks the fleet. Only the nodes that are currently in the roster stay members. */
async function lock(transaction: Queryable, fleet: string): Promise<void> {
  await transaction.query('UPDATE skein.security_fleet SET locked = true WHERE fleet = $1', [
    fleet,
  ]);
  await transaction.query(
    `DELETE FROM skein.security_member m WHERE fleet = $1 AND revoked_at IS NULL AND ${NOT_IN_ROSTER}`,
    [fleet],
  );
}

async function spendToken(
  transaction: Queryable,
  fleet: string,
  { name, token }: Applicant,
): Promise<void> {
  const refusal = (why: string): SkeinError =>
    new SkeinError('not-admitted', `${why}: ${NEW_TOKEN}`);
  if (token === undefined) {
    throw refusal(`the fleet ${fleet} is locked, so the new node ${name} needs a join token`);
  }
  const key = [fleet, hash('sha256', token.trim())];
  const [row] = await transaction.query<{
    used_by: string | null;
    expires_at: Date;
    isExpired: boolean;
  }>(
    'SELECT used_by, expires_at, expires_at <= clock_timestamp() AS "isExpired" FROM skein.security_token WHERE fleet = $1 AND secret = $2',
    key,
  );
  if (row === undefined) throw refusal(`the join token is not one of the fleet ${fleet}`);
  if (row.used_by !== null) {
    throw refusal(`the join token was already used by the node ${row.used_by}`);
  }
  if (row.isExpired) throw refusal(`the join token expired on ${row.expires_at.toISOString()}`);
  await transaction.query(
    'UPDATE skein.security_token SET used_by = $3 WHERE fleet = $1 AND secret = $2',
    [...key, name],
  );
}

export function revokedError(fleet: string, name: string): SkeinError {
  return new SkeinError(
    'revoked',
    `the node ${name} was revoked from the fleet ${fleet}: a replacement needs an empty home and a join token`,
  );
}
