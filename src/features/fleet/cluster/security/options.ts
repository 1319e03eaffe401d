/**
 * The security settings of a process in a cluster. Embedded fleets load this file too, so it
 * imports no cluster code.
 */
import { checkOptions, is, type OptionRules } from '../../../../core/kernel/index.ts';

/**
 * How a node or client secures its connections and the fleet's data. Files are read again when they
 * change.
 */
export interface SecurityOptions {
  /**
   * The path of a PEM file with the certificate authorities that the servers' certificates must
   * chain to. Setting it turns on TLS 1.3 to PostgreSQL and NATS. Default: the system's certificate
   * authorities.
   */
  readonly tlsCa?: string;
  /**
   * The path of this process's PEM certificate, followed by any intermediates, for mutual TLS. It
   * requires `tlsKey`.
   */
  readonly tlsCert?: string;
  /** The path of the certificate's unencrypted private key. */
  readonly tlsKey?: string;
  /**
   * The SPIFFE trust domain, such as `example.org`, that the certificate of every node must belong
   * to.
   */
  readonly trustDomain?: string;
  /** The path of a NATS `.creds` file. */
  readonly natsCreds?: string;
  /** The path of a file with a NATS NKey seed. */
  readonly natsNkey?: string;
  /** A token from `skein cluster token`. A node needs it once, to join a locked fleet. */
  readonly joinToken?: string;
  /**
   * Where the master key is: `env:NAME`, `file:PATH` or `vault:MOUNT/NAME`. It turns on encryption
   * at rest.
   */
  readonly keySource?: string;
  /**
   * `fields` encrypts only blobs and the fields that contracts list as `encrypted`, so that the SQL
   * views work. Default: `all`.
   */
  readonly encrypt?: 'all' | 'fields';
}

const RULES: OptionRules<SecurityOptions> = {
  tlsCa: is.path,
  tlsCert: is.path,
  tlsKey: is.path,
  trustDomain: is.matching(
    /^[a-z0-9._-]{1,255}$/,
    'a trust domain such as example.org, without spiffe://',
  ),
  natsCreds: is.path,
  natsNkey: is.path,
  joinToken: is.string,
  // Checked elsewhere: an error here would quote the value, which may be a pasted key.
  keySource: is.string,
  encrypt: is.oneOf('all', 'fields'),
};

/** The environment variable of each option. The CLI reads them. */
export const SECURITY_VARIABLES: Readonly<Record<keyof SecurityOptions, string>> = {
  tlsCa: 'SKEIN_TLS_CA',
  tlsCert: 'SKEIN_TLS_CERT',
  tlsKey: 'SKEIN_TLS_KEY',
  trustDomain: 'SKEIN_TRUST_DOMAIN',
  natsCreds: 'SKEIN_NATS_CREDS',
  natsNkey: 'SKEIN_NATS_NKEY',
  joinToken: 'SKEIN_JOIN_TOKEN',
  keySource: 'SKEIN_KEY_SOURCE',
  encrypt: 'SKEIN_ENCRYPT',
};

/** @throws InvalidOptionError */
export function checkSecurityOptions(options: SecurityOptions): void {
  checkOptions<SecurityOptions>('security', options, RULES);
}
