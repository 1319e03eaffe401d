/**
 * Makes the `sslmode` of a database URL behave as it does in libpq, PostgreSQL's own client
 * library. By default, the `pg` package treats most modes as `verify-full` and never falls back
 * between TLS and plain connections.
 */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { InvalidOptionError, errorMessage } from '../../core/kernel/index.ts';

/** The URL parameters to replace. Null removes one. */
type Changes = Readonly<Record<string, string | null>>;

const PLAIN: Changes = { sslmode: 'disable' };

/**
 * Returns the ways to connect, each as changes to the URL, in the order in which to try them. `{}`
 * leaves the URL as it is. `hasOwnTls` means that the caller supplies TLS settings from
 * `SKEIN_TLS_*`, and `isSocket` that the server is on a Unix socket.
 */
export function tlsAttempts(
  parameters: URLSearchParams,
  { hasOwnTls, isSocket }: { readonly hasOwnTls: boolean; readonly isSocket: boolean },
): readonly Changes[] {
  const urlMode = parameters.get('sslmode');
  const root = parameters.get('sslrootcert');
  const otherTlsParameter = [...parameters.keys()].find(
    (name) => name.startsWith('ssl') && (name !== 'sslmode' || urlMode === 'disable'),
  );
  if (hasOwnTls) {
    // `pg` would let any TLS parameter in the URL replace all of the caller's settings.
    if (otherTlsParameter === undefined) return [{ sslmode: null }];
    throw new InvalidOptionError(
      `the store's URL has the parameter ${otherTlsParameter}, which conflicts with SKEIN_TLS_*: remove it`,
    );
  }
  if (root === 'system') return [{ sslmode: 'verify-full', sslrootcert: null }];
  // A URL with `uselibpqcompat`, or with TLS parameters but no `sslmode`, was written for `pg`, so
  // it keeps the meaning that `pg` documents.
  if (parameters.has('uselibpqcompat') || (urlMode === null && otherTlsParameter !== undefined)) {
    return [{}];
  }
  const mode = urlMode ?? (process.env['PGSSLMODE'] || 'prefer');
  if (isSocket) return [PLAIN];
  // With a root certificate, this verifies the chain but not the host name. Without one, it only
  // encrypts.
  const encrypted: Changes = { uselibpqcompat: 'true', sslmode: 'require' };
  if (mode === 'allow') return [PLAIN, encrypted];
  if (mode === 'prefer') return [encrypted, PLAIN];
  if (mode !== 'require' && mode !== 'verify-ca') return [{}];
  const authority = root ?? defaultRootCertificate();
  // Anyone can get a certificate from the system's authorities, so the host name must be verified
  // too.
  if (authority === 'system' || (authority === null && mode === 'verify-ca')) {
    return [{ sslmode: 'verify-full' }];
  }
  return [root === null ? { ...encrypted, sslrootcert: authority } : encrypted];
}

/**
 * Whether a server that refused a connection with TLS might accept one without, or the reverse. The
 * SQLSTATE 28000 is a refused authorization, and 08P01 a protocol violation.
 */
export function mayAcceptOtherTransport(error: unknown): boolean {
  const { code = '' } = error as { readonly code?: string };
  return (
    lacksTls(error) ||
    /^(28000$|ERR_SSL_)/.test(code) ||
    (code === '08P01' && /SSL required/.test(errorMessage(error)))
  );
}

export function lacksTls(error: unknown): boolean {
  return /does not support SSL/.test(errorMessage(error));
}

function defaultRootCertificate(): string | null {
  const path = join(homedir(), '.postgresql', 'root.crt');
  return process.env['PGSSLROOTCERT'] || (existsSync(path) ? path : null);
}
