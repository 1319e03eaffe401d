/** Turns what `pg` throws into a `StoreError` that names the cause. `busy` and `full` mean that a retry may succeed. */
import { messageOf } from '../../kernel/index.ts';
import { StoreError } from '../../ports/index.ts';

type Known = readonly [pattern: RegExp, code: StoreError['code'], what: string];

/** Matched against the SQLSTATE or Node's error code. The first match counts. */
const KNOWN: readonly Known[] = [
  [/^28/, 'failed', 'refused the login: check the user, the password and pg_hba.conf'],
  [/^3D000$/, 'failed', 'has no such database: create it with createdb'],
  [/^42501$/, 'failed', 'denied a permission: the user needs CREATE on the database, or must own the schema skein'],
  [/^53100$/, 'full', 'has no disk space left'],
  [/^53/, 'busy', 'is out of connections or memory'],
  [/^25006$/, 'busy', 'is read-only: it may be a standby'],
  [/^(08|57|40|55P03$|25P03$)/, 'busy', 'interrupted the request'],
  [/^XX00[12]$/, 'corrupt', 'reports damaged data'],
  [/CERT|^UNABLE_TO_|^ERR_(TLS|SSL)_/, 'failed', 'could not be reached over TLS: check the certificates'],
  [/^ENOENT$/, 'failed', 'needs a file that does not exist'],
  [/^E[A-Z_]+$/, 'busy', 'cannot be reached: check that it runs, and its address'],
];
/** `pg` has no codes for these. */
const CONNECTION_LOST = /connection terminated|timeout|not queryable|connection error/i;

export function databaseError(server: string, cause: unknown): StoreError {
  if (cause instanceof StoreError) return cause;
  const state = String((cause as { code?: string | number } | null)?.code ?? '');
  const message = messageOf(cause) || state;
  const [, code, what] =
    KNOWN.find(([pattern]) => pattern.test(state)) ??
    (state === '' && CONNECTION_LOST.test(message)
      ? [null, 'busy' as const, 'did not answer']
      : [null, 'failed' as const, 'failed']);
  return new StoreError(code, `PostgreSQL at ${server} ${what} (${message})`, { cause });
}
