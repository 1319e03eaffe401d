/**
 * Parses a PostgreSQL URL. As in libpq, it may list several servers, and the one that accepts
 * writes is used. Errors never quote any part of the URL, because a password with an unescaped
 * character can spill into the other parts.
 */
import { InvalidOptionError } from '../../core/kernel/index.ts';
import { tlsAttempts } from './ssl-mode.ts';

export const DEFAULT_SCHEMA = 'skein';

const URL_PARTS = /^(postgres(?:ql)?:\/\/(?:[^/?]*@)?)([^/?]*)([^?]*)\??(.*)$/s;
/**
 * Parameters whose value may contain `@`. Any other `@` after the host suggests a password with an
 * unescaped `/` or `?`.
 */
const MAY_HOLD_AT =
  /^(user|password|host|options|(fallback_)?application_name|ssl(cert|key|rootcert|password))=/;
const SCHEMA = /^(?!pg_)[A-Za-z_][\w-]{0,62}$/;
const POOL_SIZE_MIN = 2; // some transactions read through a second connection
const POOL_SIZE_MAX = 1000;
const IDLE_TRANSACTION = 'idle_in_transaction_session_timeout';

export interface StoreAddress {
  readonly servers: readonly ServerAddress[];
  readonly schema: string;
  /** Null if the URL does not set it. */
  readonly poolSize: number | null;
  readonly idleTransactionMs: number | null;
  /**
   * Whether a restart of the server is never taken for a restored snapshot. Null if it is not set.
   */
  readonly trustsRestarts: boolean | null;
}

export interface ServerAddress {
  /**
   * Connection URLs for `pg`, with credentials. If `sslmode` allows both TLS and plaintext, there
   * is one for each, the preferred one first.
   */
  readonly urls: readonly string[];
  /**
   * The host, port and database, and the schema unless it is the default. For use in error
   * messages.
   */
  readonly name: string;
}

/**
 * `hasOwnTls` means that the caller supplies TLS settings, which replace `sslmode`. Throws
 * `InvalidOptionError`.
 */
export function parseAddress(text: string, hasOwnTls = false): StoreAddress {
  const [, start, hosts = '', path = '', query = ''] = URL_PARTS.exec(text.trim()) ?? [];
  const pairs = query.split('&').filter((pair) => pair !== '');
  // Detect signs that part of a password has ended up elsewhere in the URL, from where it could
  // leak into messages.
  const mayLeakPassword =
    text.includes('#') ||
    /@|password=/i.test(hosts + path) ||
    pairs.some(
      (pair) =>
        (pair.includes('@') && !MAY_HOLD_AT.test(pair)) ||
        /^(?!password=).*[?;\s]password=/is.test(pair),
    );
  if (start === undefined || mayLeakPassword) throw malformedUrl();
  const parameters = new URLSearchParams(query);
  const schema = parameters.get('skein_schema') ?? DEFAULT_SCHEMA;
  if (!SCHEMA.test(schema)) {
    throw new InvalidOptionError(
      `skein_schema in the store's URL must have 1 to 63 letters, digits, "_" and "-", and start with neither a digit, "-" nor "pg_"`,
    );
  }
  const servers = hosts.split(',').map((server): ServerAddress => {
    const parsed = URL.parse(`postgres://${server || 'localhost'}${path}`);
    if (parsed === null) throw malformedUrl();
    const host = parameters.get('host') ?? parsed.hostname;
    const urls = tlsAttempts(parameters, { hasOwnTls, isSocket: /^(\/|%2f)/i.test(host) }).map(
      (changes) => {
        // `changes` are the URL parameters to set for one way to connect, where null removes a
        // parameter. The idle timeout is always removed, because a connection pooler rejects it at
        // startup. Each transaction sets it instead.
        const keptPairs = pairs.filter(
          (pair) => ![IDLE_TRANSACTION, ...Object.keys(changes)].includes(pair.split('=')[0]!),
        );
        const added = Object.entries(changes).flatMap(([name, value]) =>
          value === null ? [] : `${name}=${encodeURI(value)}`,
        );
        return `${start}${server}${path || '/'}?${[...keptPairs, ...added].join('&')}`;
      },
    );
    const name = `${host}:${parsed.port || 5432}${parsed.pathname}`;
    return { urls, name: schema === DEFAULT_SCHEMA ? name : `${name} (schema ${schema})` };
  });
  const idleTransactionMs = Number.parseInt(parameters.get(IDLE_TRANSACTION) ?? '', 10);
  return {
    servers,
    schema,
    poolSize: parsePoolSize(parameters.get('skein_pool_size')),
    idleTransactionMs: idleTransactionMs >= 0 ? idleTransactionMs : null,
    trustsRestarts: parseTrust(parameters.get('skein_trust_restarts')),
  };
}

export function malformedUrl(): InvalidOptionError {
  return new InvalidOptionError(
    'the store is not a valid PostgreSQL URL: expected postgres://user:password@host:5432/database, with special characters percent-encoded (@ as %40, / as %2F, ? as %3F, # as %23, % as %25)',
  );
}

function parseTrust(inUrl: string | null): boolean | null {
  const text = inUrl ?? (process.env.SKEIN_TRUST_RESTARTS || null);
  if (text === null) return null;
  if (text === 'true' || text === 'false') return text === 'true';
  const setting =
    inUrl === null ? 'SKEIN_TRUST_RESTARTS' : "skein_trust_restarts in the store's URL";
  throw new InvalidOptionError(`${setting} must be true or false`);
}

function parsePoolSize(text: string | null): number | null {
  if (text === null) return null;
  if (/^\d+$/.test(text) && Number(text) >= POOL_SIZE_MIN && Number(text) <= POOL_SIZE_MAX) {
    return Number(text);
  }
  throw new InvalidOptionError(
    `skein_pool_size in the store's URL must be a whole number from ${POOL_SIZE_MIN} to ${POOL_SIZE_MAX}`,
  );
}
