/**
 * Converts `pg` errors to a `StoreError` that names the cause. The codes `busy` and `full` mean
 * that a retry may succeed.
 */
import { errorMessage } from '../../core/kernel/index.ts';
import { classifyOutage } from '../../core/kernel/outages.ts';
import { StoreError } from '../../core/ports/index.ts';

type Known = readonly [pattern: RegExp, code: StoreError['code'], what: string];

const CONNECTION_LIMIT = /^(53300 |08P01 no more connections)/;
/**
 * SQLSTATE classes for data that a healthy server rejects: bad values, constraints, triggers, check
 * options and size limits.
 */
const REFUSAL = /^(22|23|27|44|54|P0)\w{3} /;
const TLS_FAILURE = /^(\w*CERT|UNABLE_TO_|ERR_(TLS|SSL)_)/;
const DENIED = 'denied a permission: the user needs';

/**
 * Patterns for the SQLSTATE or Node error code, followed by a space and the message. The first
 * match wins. PgBouncer reports everything as 08P01, and `pg` has no codes for its own errors.
 * `classifyOutage` decides what none of them matches. More is `busy` here than there, because
 * Skein's own statements can always be repeated.
 */
const KNOWN: readonly Known[] = [
  [
    /^(28|08P01 .*(authentication failed|no such user|SSL required))/,
    'failed',
    'refused the login: check the user, the password and pg_hba.conf',
  ],
  [/^(3D000 |08P01 no such database)/, 'failed', 'has no such database: create it with createdb'],
  [
    /^08P01 unsupported startup parameter/,
    'failed',
    'is behind a pooler that refuses a parameter: remove it from the URL',
  ],
  [
    /^08P01 transaction blocks not allowed/,
    'failed',
    'is behind a pooler in statement mode: use session or transaction mode',
  ],
  [/^42501 .* for database "/, 'failed', `${DENIED} CONNECT on the database`],
  [
    /^42501 .* for database /,
    'failed',
    `${DENIED} CREATE on the database, or ?skein_schema=NAME with a schema that it owns`,
  ],
  [
    /^42501 .* for schema /,
    'failed',
    `${DENIED} USAGE on the schema and CREATE for new tables, or ?skein_schema=NAME with a schema that it owns`,
  ],
  [
    /^42501 .* for table /,
    'failed',
    `${DENIED} SELECT, INSERT, UPDATE and DELETE on Skein's tables`,
  ],
  [
    /^42501 /,
    'failed',
    "denied a permission: make the user the owner of Skein's schema and its tables",
  ],
  [/^53100 /, 'full', 'has no disk space left'],
  [
    CONNECTION_LIMIT,
    'busy',
    'is out of connections: raise its limit, or lower skein_pool_size in the URL',
  ],
  [/^53/, 'busy', 'is out of connections or memory'],
  [/^25006 /, 'busy', 'is read-only: it may be a standby'],
  [/^(08P01 |57|40|55P03 |25P03 )/, 'busy', 'interrupted the request'],
  [/^(SK001 |42883 .*require_erasures)/, 'busy', 'may have been restored'],
  [/^XX00[12] /, 'corrupt', 'reports damaged data'],
  [REFUSAL, 'failed', 'refused the data'],
  [TLS_FAILURE, 'failed', 'could not be reached over TLS: check the certificates'],
  [/^ENOENT /, 'failed', 'needs a file that does not exist'],
  [/^E[A-Z_]+ /, 'busy', 'cannot be reached: check that it runs, and its address'],
  [
    /^ .*does not support SSL/,
    'failed',
    'has no TLS, which sslmode or SKEIN_TLS_* requires: set ssl = on in the server',
  ],
];

interface Causes {
  readonly cause?: unknown;
  readonly isRefusal?: boolean;
  readonly isCertificateFailure?: boolean;
}

/** A failure of a store in PostgreSQL. */
export class PostgresError extends StoreError {
  override readonly isFromServer: boolean = true;
  /** The TLS handshake or the login has failed over a certificate. */
  readonly isCertificateFailure: boolean;

  constructor(code: StoreError['code'], message: string, causes: Causes = {}) {
    super(code, message, causes);
    this.isCertificateFailure = causes.isCertificateFailure ?? false;
  }
}

/**
 * The database cannot be used at present. Other errors with the code `busy` mean that something is
 * locked.
 */
export class OutageError extends PostgresError {
  constructor(message: string, cause?: unknown, isCertificateFailure = false) {
    super('busy', message, { cause, isCertificateFailure });
  }
}

export function isCertificateError(error: unknown): error is PostgresError {
  return error instanceof PostgresError && error.isCertificateFailure;
}

export function isOutage(error: unknown): boolean {
  return error instanceof OutageError || (error instanceof Error && isOutage(error.cause));
}

export function databaseError(server: string, cause: unknown): StoreError {
  if (cause instanceof StoreError) return cause;
  const text = codeAndMessage(cause);
  const otherwise =
    classifyOutage(cause) === null
      ? ([null, 'failed', 'failed'] as const)
      : ([null, 'busy', 'did not answer'] as const);
  const [, code, what] = KNOWN.find(([pattern]) => pattern.test(text)) ?? otherwise;
  const message = `PostgreSQL at ${server} ${what} (${errorMessage(cause) || text.trim()})`;
  // A server that rejects the client's certificate says so only in its message.
  const isCertificateFailure = TLS_FAILURE.test(text) || text.includes('certificate');
  if (code === 'busy') return new OutageError(message, cause, isCertificateFailure);
  const isRefusal = REFUSAL.test(text);
  return new PostgresError(code, message, { cause, isRefusal, isCertificateFailure });
}

/** Whether the server, the role, the database or a pooler has reached its connection limit. */
export function isConnectionLimit(cause: unknown): boolean {
  return CONNECTION_LIMIT.test(codeAndMessage(cause));
}

function codeAndMessage(cause: unknown): string {
  return `${(cause as { code?: string | number } | null)?.code ?? ''} ${errorMessage(cause)}`;
}
