/** How other machines reach the server: its public URL and its certificate. */
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { EncodingError } from '../../../core/kernel/decode-text.ts';
import { readText } from '../../shared/text-file.ts';
import { InvalidOptionError, errorMessage } from '../../../core/kernel/index.ts';
import { type GuardOptions, isLoopback } from '../../../platform/index.ts';

export interface TransportOptions {
  readonly publicUrl?: string | null;
  /** The paths of PEM files. */
  readonly httpsCert?: string | null;
  readonly httpsKey?: string | null;
}

/**
 * The validated settings. `publicUrl` is an origin, and `behindProxy` is true if a proxy in front
 * of the server terminates TLS.
 */
export interface Transport extends Required<
  Pick<GuardOptions, 'publicUrl' | 'tls' | 'behindProxy'>
> {
  /** The path of the public URL, such as `/skein`, or an empty string. */
  readonly basePath: string;
}

/**
 * The server's own paths. Under one of them, a request that still has the base path would look like
 * one that has lost it.
 */
const OWN_PATH =
  /^\/(?:api|auth|page|live|act|metrics|healthz|readyz|console\.css|openapi\.json)(?:\/|$)/;

/** Removes the base path from the URL of a request, unless the proxy has done so. */
export function withoutBasePath(url: string, { basePath }: Transport): string {
  const rest = url.slice(basePath.length);
  return basePath !== '' && url.startsWith(basePath) && /^(?:[/?]|$)/.test(rest)
    ? rest.replace(/^\/?/, '/')
    : url;
}

/** Validates the options and loads the certificate. Throws `InvalidOptionError`. */
export function readTransport(options: TransportOptions, warn: (line: string) => void): Transport {
  const { publicUrl = null, httpsCert = null, httpsKey = null } = options;
  const url = publicUrl === null ? null : secureUrl(publicUrl, '--public-url');
  const basePath = url?.pathname.replace(/\/$/, '') ?? '';
  if (
    url !== null &&
    (url.href !== url.origin + url.pathname || !/^(?:\/[\w.~-]+)*$/.test(basePath))
  ) {
    throw new InvalidOptionError(
      `--public-url takes no login or query, and only a plain path, such as ${url.origin}/skein`,
    );
  }
  if (OWN_PATH.test(basePath)) {
    throw new InvalidOptionError(
      `--public-url cannot have the path ${basePath}, which the server uses itself; try /skein`,
    );
  }
  const isHttps = url?.protocol === 'https:';
  if (httpsCert === null && httpsKey === null) {
    return { publicUrl: url?.origin ?? null, basePath, tls: null, behindProxy: isHttps };
  }
  if (httpsCert === null || httpsKey === null) {
    throw new InvalidOptionError('--https-cert and --https-key go together');
  }
  if (!isHttps) {
    throw new InvalidOptionError(
      '--https-cert needs --public-url with the https URL that the certificate is for',
    );
  }
  const tls = {
    cert: readSetting(httpsCert, '--https-cert'),
    key: readSetting(httpsKey, '--https-key'),
  };
  let certificate: X509Certificate;
  try {
    certificate = new X509Certificate(tls.cert);
    process.getBuiltinModule('node:tls').createSecureContext(tls);
  } catch (error) {
    throw new InvalidOptionError(
      `${httpsCert} and ${httpsKey} are not a PEM certificate and its key: ${errorMessage(error)}`,
    );
  }
  // A wrong name or an expired certificate is only a warning. A proxy in front of the server may
  // accept the certificate anyway, and a fleet must still be able to start.
  const name = url.hostname.replaceAll(/[[\]]/g, '');
  if ((isIP(name) === 0 ? certificate.checkHost(name) : certificate.checkIP(name)) === undefined) {
    warn(`the certificate ${httpsCert} is not valid for ${name}`);
  }
  if (Date.parse(certificate.validTo) < Date.now()) {
    warn(`the certificate ${httpsCert} expired on ${certificate.validTo}`);
  }
  return { publicUrl: url.origin, basePath, tls, behindProxy: false };
}

/**
 * Parses an https URL, or an http URL of this machine. Throws `InvalidOptionError` for any other.
 */
export function secureUrl(text: string, setting: string): URL {
  const url = URL.parse(text);
  if (
    url !== null &&
    (url.protocol === 'https:' || (url.protocol === 'http:' && isLoopback(url.hostname)))
  ) {
    return url;
  }
  throw new InvalidOptionError(
    `${setting} must be an https URL, or an http URL of localhost, not "${text}"`,
  );
}

export function readSetting(path: string, setting: string): string {
  try {
    return readText(path);
  } catch (error) {
    if (error instanceof EncodingError) {
      throw new InvalidOptionError(`${setting}: ${error.message}`);
    }
    throw new InvalidOptionError(
      `${setting}: cannot read ${path} (${(error as NodeJS.ErrnoException).code})`,
    );
  }
}
