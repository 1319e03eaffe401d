/** Gives `sslmode` the meaning that it has in libpq. Left to itself, `pg` treats most modes as `verify-full` and never falls back. */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { InvalidOptionError, messageOf } from '../../core/kernel/index.ts';

/** The URL parameters to replace. Null removes one. */
type Changes = Readonly<Record<string, string | null>>;

const PLAIN: Changes = { sslmode: 'disable' };

/** The ways to connect, in the order in which they are tried. */
export function tlsAttempts(
  parameters: URLSearchParams,
  { hasOwnTls, isSocket }: { readonly hasOwnTls: boolean; readonly isSocket: boolean },
): readonly Changes[] {
  const [given, root] = [parameters.get('sslmode'), parameters.get('sslrootcert')];
  const other = [...parameters.keys()].find((name) => name.startsWith('ssl') && (name !== 'sslmode' || given === 'disable'));
  if (hasOwnTls) {
    // `pg` lets any TLS parameter of the URL replace all of the caller's settings.
    if (other === undefined) return [{ sslmode: null }];
    throw new InvalidOptionError(`the store's URL has the parameter ${other}, which conflicts with SKEIN_TLS_*: remove it`);
  }
  if (root === 'system') return [{ sslmode: 'verify-full', sslrootcert: null }];
  // These URLs are written for `pg`, and mean what it documents.
  if (parameters.has('uselibpqcompat') || (given === null && other !== undefined)) return [{}];
  const mode = given ?? (process.env['PGSSLMODE'] || 'prefer');
  if (isSocket) return [PLAIN];
  // With a root certificate this checks the chain but not the name; without one it only encrypts.
  const encrypted: Changes = { uselibpqcompat: 'true', sslmode: 'require' };
  if (mode === 'allow') return [PLAIN, encrypted];
  if (mode === 'prefer') return [encrypted, PLAIN];
  if (mode !== 'require' && mode !== 'verify-ca') return [{}];
  const authority = root ?? defaultRootCertificate();
  // Anyone can get a certificate from the system's authorities, so with them the name must be checked too.
  if (authority === 'system' || (authority === null && mode === 'verify-ca')) return [{ sslmode: 'verify-full' }];
  return [root === null ? { ...encrypted, sslrootcert: authority } : encrypted];
}

/** Whether a server that refused a connection with TLS might accept one without, or the reverse. */
export function mayAcceptOtherTransport(error: unknown): boolean {
  const { code = '' } = error as { readonly code?: string };
  return lacksTls(error) || /^(28000$|ERR_SSL_)/.test(code) || (code === '08P01' && /SSL required/.test(messageOf(error)));
}

export function lacksTls(error: unknown): boolean {
  return /does not support SSL/.test(messageOf(error));
}

function defaultRootCertificate(): string | null {
  const path = join(homedir(), '.postgresql', 'root.crt');
  return process.env['PGSSLROOTCERT'] || (existsSync(path) ? path : null);
}
