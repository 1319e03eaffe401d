/**
 * The security side of joining a cluster. It checks a node's certificate, its single-use join
 * token, and its master key, which unlocks the keys that encrypt the fleet's stored data. After the
 * node has joined, it polls for the node's revocation, for new encryption keys and for problems
 * with its certificate.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { errorMessage, SkeinError } from '../../../../core/kernel/index.ts';
import type { Database, Queryable } from '../../../../runtime/postgres/index.ts';
import { type Credentials, readCredentials, requireTrustDomain } from './certificate.ts';
import { enableEncryption, Keyring } from './keyring.ts';
import { checkNotRevoked, enroll } from './members.ts';
import { openSeal } from './message-key.ts';
import type { ClusterSeal } from './message-seal.ts';
import type { SecurityOptions } from './options.ts';
import { changeSecurity, type SecurityRow } from './tables.ts';

const WATCH_MS = 1000;
/** The error codes that stop the node when polling finds them. */
const FATAL: ReadonlySet<string> = new Set(['revoked', 'key-required']);

export interface AdmitOptions {
  readonly database: Database;
  readonly fleet: string;
  readonly name: string;
  readonly session: string;
  /** The node's private directory for this fleet. */
  readonly directory: string;
  readonly security: SecurityOptions;
  /** The fields that the fleet's contracts list as `encrypted`. */
  readonly fields: readonly string[];
  onWarning(detail: string): void;
  /**
   * Called if the node must stop, because it was revoked or lacks a key that the fleet now
   * requires.
   */
  onFailed(error: Error): void;
}

/**
 * What an admitted node gets. `seal` encrypts its messages to other nodes, `cipher` encrypts stored
 * data (null in an unencrypted fleet), and `spiffeId` is the identity in its certificate.
 */
export interface Admission {
  readonly seal: ClusterSeal;
  readonly cipher: Keyring | null;
  readonly spiffeId: string | null;
  /** What is wrong with the certificate or the keys at the moment. */
  problems(): readonly string[];
  close(): Promise<void>;
}

export async function admitNode(options: AdmitOptions): Promise<Admission> {
  const { database, fleet, name, session, security } = options;
  const credentials = readCredentials(security);
  const { spiffeId } = credentials;
  // Open the keyring first, so that a missing or wrong master key does not use up the single-use
  // join token.
  const fields = security.encrypt === 'fields' ? options.fields : null;
  const openKeyring = (): Promise<Keyring | null> =>
    Keyring.open(database, fleet, security.keySource, fields);
  const existingKeyring = await openKeyring();
  checkEncryption(options);
  const secret = memberSecret(options.directory);
  await changeSecurity(database, fleet, async (transaction, row) => {
    await enforceTrustDomain(transaction, row, credentials, options);
    // A `locked` fleet admits a new node only with a join token.
    await enroll(transaction, fleet, row.locked, {
      name,
      session,
      secret,
      spiffeId,
      token: security.joinToken,
    });
  });
  const hasEnabledEncryption =
    security.keySource !== undefined &&
    existingKeyring === null &&
    (await enableEncryption(database, fleet, security.keySource));
  if (hasEnabledEncryption && (await hasStoredData(database, fleet))) {
    options.onWarning(
      `the fleet ${fleet} is encrypted from now on; its nodes encrypt what it has stored so far, and skein doctor shows what is left`,
    );
  }
  const cipher = existingKeyring ?? (await openKeyring());
  const seal = await openSeal(database, fleet, cipher, [name, session]);

  let problems: string[] = [];
  let isClosed = false;
  let polling: Promise<void> | null = null;
  const poll = async (): Promise<void> => {
    const results = await Promise.allSettled([
      (async () => void readCredentials(security))(),
      (async () => {
        // The seal's query checks for a revocation too, but a revoked node must not read the data
        // keys first.
        if (cipher !== null) {
          await checkNotRevoked(database, fleet, name, session).then(() => cipher.refresh());
        }
        await seal.refresh();
      })(),
    ]);
    if (isClosed) return;
    const errors = results.flatMap((one) =>
      one.status === 'rejected' && one.reason instanceof SkeinError ? [one.reason] : [],
    );
    const fatal = errors.find(({ code }) => FATAL.has(code));
    if (fatal !== undefined) {
      await close();
      return options.onFailed(fatal);
    }
    const before = problems;
    // Retryable errors are outages, which the heartbeat reports.
    problems = errors.filter(({ retryable }) => !retryable).map(errorMessage);
    for (const problem of problems) if (!before.includes(problem)) options.onWarning(problem);
  };
  const timer = setInterval(
    () => void (polling ??= poll().finally(() => (polling = null))),
    WATCH_MS,
  ).unref();
  const close = async (): Promise<void> => {
    isClosed = true;
    clearInterval(timer);
  };
  return { seal, cipher, spiffeId, problems: () => problems, close };
}

/**
 * The options that a node records in its state directory for the CLI: without the join token, and
 * with absolute paths.
 */
export function recordedSecurity(security: SecurityOptions): SecurityOptions {
  const recorded = { ...security };
  delete recorded.joinToken;
  for (const name of ['tlsCa', 'tlsCert', 'tlsKey', 'natsCreds', 'natsNkey'] as const) {
    if (security[name] !== undefined) recorded[name] = resolve(security[name]);
  }
  if (security.keySource?.startsWith('file:') === true) {
    recorded.keySource = `file:${resolve(security.keySource.slice(5))}`;
  }
  return recorded;
}

function checkEncryption({ fleet, security: { keySource, encrypt }, fields }: AdmitOptions): void {
  if (keySource === undefined && (fields.length > 0 || encrypt !== undefined)) {
    const what =
      fields.length > 0 ? `has encrypted fields (${fields.join(', ')})` : 'is to be encrypted';
    throw new SkeinError(
      'key-missing',
      `the fleet ${fleet} ${what}, and no key was given: set SKEIN_KEY_SOURCE or SKEIN_ENCRYPTION_KEY`,
    );
  }
  if (encrypt === 'fields' && fields.length === 0) {
    throw new SkeinError(
      'settings-differ',
      `SKEIN_ENCRYPT is "fields", but no contract of the fleet ${fleet} lists \`encrypted\` fields`,
    );
  }
}

/**
 * Checks the node's certificate against the fleet's SPIFFE trust domain. The first node that is
 * configured with a domain stores it for the whole fleet. The stored domain can change only while
 * no node is up.
 */
async function enforceTrustDomain(
  transaction: Queryable,
  { trustDomain: stored, hasLiveNodes }: SecurityRow,
  credentials: Credentials,
  { fleet, security }: AdmitOptions,
): Promise<void> {
  const domain = stored !== null && hasLiveNodes ? stored : (security.trustDomain ?? stored);
  if (domain === null) return;
  requireTrustDomain(domain, credentials, security);
  await transaction.query('UPDATE skein.security_fleet SET trust_domain = $2 WHERE fleet = $1', [
    fleet,
    domain,
  ]);
}

/**
 * Reads or creates the secret that identifies this node as a member. A new secret is flushed to
 * disk before the node enrolls with it, so that a crash cannot lose the secret after the join token
 * is spent.
 */
function memberSecret(directory: string): string {
  const path = join(directory, 'member.secret');
  const known = existsSync(path) ? readFileSync(path, 'utf8') : '';
  if (known !== '') return known;
  const secret = randomBytes(32).toString('base64url');
  writeFileSync(path, secret, { mode: 0o600, flush: true });
  return secret;
}

async function hasStoredData(database: Database, fleet: string): Promise<boolean> {
  const tables = await database.query(
    "SELECT 1 FROM pg_tables WHERE schemaname = 'skein' AND tablename = 'host'",
  );
  const query =
    "SELECT 1 FROM skein.host WHERE realm = 'flow' AND split_part(name, '/', 1) = $1 AND ledger_length > 0 LIMIT 1";
  return tables.length > 0 && (await database.query(query, [fleet])).length > 0;
}
