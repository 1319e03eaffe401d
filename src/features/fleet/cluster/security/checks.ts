/**
 * Checks a cluster process's TLS certificate and its master key for encryption at rest, for
 * `skein doctor`. Failures are returned, never thrown.
 */
import { errorMessage } from '../../../../core/kernel/index.ts';
import { masterKey } from '../../../../runtime/embedded/crypto/key-source.ts';
import type { Database } from '../../../../runtime/postgres/index.ts';
import { readCredentials, usesTls } from './certificate.ts';
import { Keyring } from './keyring.ts';
import type { SecurityOptions } from './options.ts';

export interface SecurityCheck {
  readonly name: 'certificate' | 'key';
  readonly ok: boolean;
  readonly detail: string;
  /** The fleet that the key decrypts. */
  readonly encryptedFleet?: string;
}

/** Returns no check if TLS is not configured. */
export function checkCertificate(security: SecurityOptions = {}): SecurityCheck[] {
  if (!usesTls(security) && security.trustDomain === undefined) return [];
  try {
    const { spiffeId, expiresAt, untrusted } = readCredentials(security);
    const found =
      expiresAt === null
        ? `the servers must have certificates from ${security.tlsCa}`
        : `the certificate ${security.tlsCert}${spiffeId === null ? '' : ` (${spiffeId})`} is valid until ${new Date(expiresAt).toISOString()}`;
    return [
      {
        name: 'certificate',
        ok: true,
        detail: untrusted === null ? found : `${found}; only the servers can check its issuer`,
      },
    ];
  } catch (error) {
    return [{ name: 'certificate', ok: false, detail: errorMessage(error) }];
  }
}

/**
 * Returns no check if the fleet is not encrypted and no key is given. Pass null for `fleet` if it
 * does not exist yet.
 */
export async function checkKey(
  database: Database,
  fleet: string | null,
  { keySource }: SecurityOptions = {},
): Promise<SecurityCheck[]> {
  try {
    const tables = await database.query(
      "SELECT 1 FROM pg_tables WHERE schemaname = 'skein' AND tablename = 'security_key'",
    );
    if (
      fleet !== null &&
      tables.length > 0 &&
      (await Keyring.open(database, fleet, keySource)) !== null
    ) {
      return [
        {
          name: 'key',
          ok: true,
          detail: `the master key ${keySource} decrypts the fleet ${fleet}`,
          encryptedFleet: fleet,
        },
      ];
    }
    if (keySource === undefined) return [];
    const master = masterKey(keySource);
    await master.unwrap(await master.wrap(new Uint8Array(32)));
    return [
      {
        name: 'key',
        ok: true,
        detail: `the master key ${keySource} is usable, and nothing is encrypted under it yet`,
      },
    ];
  } catch (error) {
    return [{ name: 'key', ok: false, detail: errorMessage(error) }];
  }
}
