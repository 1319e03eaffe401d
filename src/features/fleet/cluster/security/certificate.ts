/**
 * Reads and checks the TLS certificate, key and certificate authorities (PEM files) of a cluster's
 * process. It also extracts the process's SPIFFE id, the workload identity in the certificate.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { errorMessage, SkeinError } from '../../../../core/kernel/index.ts';
import type { SecurityOptions } from './options.ts';

const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

export interface Credentials {
  /** For `tls.connect`. */
  readonly pem: { readonly ca?: string; readonly cert?: string; readonly key?: string };
  readonly spiffeId: string | null;
  /** When the certificate expires, in milliseconds since the epoch. Null without a certificate. */
  readonly expiresAt: number | null;
  /**
   * Why the certificate does not chain to one of the configured authorities, or null if it does.
   * The servers may trust other authorities, so this alone is not an error.
   */
  readonly untrusted: string | null;
}

export function usesTls({ tlsCa, tlsCert, tlsKey }: SecurityOptions): boolean {
  return (tlsCa ?? tlsCert ?? tlsKey) !== undefined;
}

/** @throws SkeinError with the code `certificate`, which names the file and the fault. */
export function readCredentials(options: SecurityOptions, now: number = Date.now()): Credentials {
  const { tlsCa, tlsCert, tlsKey, trustDomain } = options;
  if ((tlsCert === undefined) !== (tlsKey === undefined)) {
    throw certificateError(
      'mutual TLS needs both a certificate and its key: set SKEIN_TLS_CERT and SKEIN_TLS_KEY',
    );
  }
  if (trustDomain !== undefined && (tlsCert === undefined || tlsCa === undefined)) {
    throw certificateError(
      `the trust domain ${trustDomain} requires a certificate: set SKEIN_TLS_CA, SKEIN_TLS_CERT and SKEIN_TLS_KEY`,
    );
  }
  const authorities = tlsCa === undefined ? null : readCertificates(tlsCa);
  if (authorities?.all.every((one) => one.validToDate.getTime() < now) === true) {
    throw certificateError(
      `the certificate authority in ${tlsCa} expired on ${authorities.all[0]!.validToDate.toISOString()}`,
    );
  }
  const ca = authorities === null ? {} : { ca: authorities.text };
  if (tlsCert === undefined || tlsKey === undefined) {
    return { pem: ca, spiffeId: null, expiresAt: null, untrusted: null };
  }

  const chain = readCertificates(tlsCert);
  const leaf = chain.all[0]!;
  for (const { validFromDate: from, validToDate: to } of chain.all) {
    if (to.getTime() < now) {
      throw certificateError(`the certificate ${tlsCert} expired on ${to.toISOString()}: renew it`);
    }
    if (from.getTime() > now) {
      throw certificateError(
        `the certificate ${tlsCert} is not valid before ${from.toISOString()}: check this machine's clock`,
      );
    }
  }
  const key = withReadError(`the private key ${tlsKey}`, () => readFileSync(tlsKey, 'utf8'));
  if (
    !leaf.checkPrivateKey(withReadError(`the private key ${tlsKey}`, () => createPrivateKey(key)))
  ) {
    throw certificateError(`the private key ${tlsKey} does not match the certificate ${tlsCert}`);
  }
  const issuer = (leaf.issuer ?? '').replaceAll('\n', ', ');
  const credentials = {
    pem: { ...ca, cert: chain.text, key },
    spiffeId: parseSpiffeId(leaf),
    expiresAt: leaf.validToDate.getTime(),
    untrusted:
      authorities === null || chainsTo(chain.all, authorities.all)
        ? null
        : `the certificate ${tlsCert} is not trusted: its issuer (${issuer}) is not an authority in ${tlsCa}`,
  };
  if (trustDomain !== undefined) requireTrustDomain(trustDomain, credentials, options);
  return credentials;
}

export function requireTrustDomain(
  domain: string,
  credentials: Credentials,
  { tlsCa, tlsCert }: SecurityOptions,
): void {
  const { spiffeId, untrusted } = credentials;
  const required = `the trust domain ${domain} is required`;
  if (tlsCa === undefined || tlsCert === undefined) {
    throw certificateError(`${required}: set SKEIN_TLS_CA, SKEIN_TLS_CERT and SKEIN_TLS_KEY`);
  }
  if (untrusted !== null) throw certificateError(untrusted);
  if (spiffeId === null) {
    throw certificateError(
      `${required}, but the certificate ${tlsCert} has no SPIFFE id as its only URI SAN`,
    );
  }
  if (!spiffeId.startsWith(`spiffe://${domain}/`)) {
    throw certificateError(`${required}, but the certificate ${tlsCert} is for ${spiffeId}`);
  }
}

/**
 * Returns the certificate's SPIFFE id, or null. A SPIFFE certificate (X.509-SVID) has exactly one
 * URI among its subject alternative names. Node escapes the commas inside a name, so splitting at
 * them is safe.
 */
function parseSpiffeId({ subjectAltName = '' }: X509Certificate): string | null {
  const uris = subjectAltName.split(', ').filter((name) => name.startsWith('URI:'));
  return (
    (uris.length === 1
      ? /^URI:(spiffe:\/\/[a-z0-9._-]+(?:\/[\w.-]+)+)$/.exec(uris[0]!)?.[1]
      : null) ?? null
  );
}

function chainsTo(
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): boolean {
  const [first, ...rest] = chain;
  const hasIssued = (issuer: X509Certificate): boolean =>
    issuer.ca && first!.checkIssued(issuer) && first!.verify(issuer.publicKey);
  return (
    authorities.some(hasIssued) ||
    (rest.length > 0 && hasIssued(rest[0]!) && chainsTo(rest, authorities))
  );
}

function readCertificates(path: string): {
  readonly text: string;
  readonly all: readonly X509Certificate[];
} {
  return withReadError(`the certificate ${path}`, () => {
    const text = readFileSync(path, 'utf8');
    const all = (text.match(PEM) ?? []).map((pem) => new X509Certificate(pem));
    if (all.length === 0) throw new Error('it holds no PEM certificate');
    return { text, all };
  });
}

function withReadError<T>(what: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw certificateError(`cannot read ${what}: ${errorMessage(error)}`);
  }
}

function certificateError(message: string): SkeinError {
  return new SkeinError('certificate', message);
}
