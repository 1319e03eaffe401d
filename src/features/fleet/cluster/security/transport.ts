/**
 * Applies the security options to the connections to PostgreSQL and NATS. Every new connection
 * reads the certificate files again.
 */
import { SkeinError } from '../../../../core/kernel/index.ts';
import type { NatsPlace } from '../../../../core/ports/index.ts';
import {
  Database,
  type DatabaseOptions,
  isCertificateError,
} from '../../../../runtime/postgres/index.ts';
import { readCredentials, usesTls } from './certificate.ts';
import { checkSecurityOptions, type SecurityOptions } from './options.ts';

/** Captures the reason in an OpenSSL error, which is its only readable part. */
const OPENSSL_ERROR = /\(\w+:error:\w+:SSL routines:[^:]*:([^:]+):.*\)/s;

export async function openSecureDatabase(
  options: DatabaseOptions,
  security: SecurityOptions,
): Promise<Database> {
  checkSecurityOptions(security);
  let credentials = readCredentials(security);
  if (!usesTls(security)) return Database.open(options);
  const tls: DatabaseOptions['tls'] = () => {
    try {
      credentials = readCredentials(security);
    } catch {
      // A certificate renewal replaces two files, one after the other. Keep using the last valid
      // pair meanwhile; the node reports a lasting fault separately.
    }
    return { ...credentials.pem, minVersion: 'TLSv1.3', rejectUnauthorized: true };
  };
  return Database.open({ ...options, tls }).catch((error: unknown) => {
    if (!isCertificateError(error)) throw error;
    const message = error.message.replace(OPENSSL_ERROR, '($1)');
    throw new SkeinError(
      'certificate',
      credentials.untrusted === null ? message : `${message}; ${credentials.untrusted}`,
      {
        cause: error,
      },
    );
  });
}

/**
 * Adds the TLS files and credentials to a NATS address. The address's own settings take precedence.
 */
export function withNatsSecurity(
  nats: string | NatsPlace,
  security: SecurityOptions = {},
): NatsPlace {
  const {
    tlsCa: ca,
    tlsCert: certificate,
    tlsKey: key,
    natsCreds: creds,
    natsNkey: nkey,
  } = security;
  const place = typeof nats === 'string' ? { servers: nats } : nats;
  const tls = {
    ...omitUndefined({ ca, certificate, key }),
    ...place.tls,
    minVersion: 'TLSv1.3',
  } as const;
  return { ...omitUndefined({ creds, nkey }), ...place, ...(usesTls(security) ? { tls } : {}) };
}

function omitUndefined(
  values: Readonly<Record<string, string | undefined>>,
): Record<string, string> {
  return Object.fromEntries(
    Object.entries(values).filter((pair): pair is [string, string] => pair[1] !== undefined),
  );
}
