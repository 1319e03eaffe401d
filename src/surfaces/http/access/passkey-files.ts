/**
 * Stores the public keys of passkeys in the state directory, one file each. They are read at every
 * use, so deleting a file revokes its passkey at once.
 */
import { hash, randomUUID } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { StorageError } from '../../../core/kernel/index.ts';
import { createStateDirectory } from '../../../platform/index.ts';

export interface Passkey {
  readonly version: 1;
  readonly person: string;
  /** The host name that the passkey is bound to (WebAuthn's relying party id). */
  readonly site: string;
  /** The credential id. It is in base64url, like `publicKey`. */
  readonly id: string;
  readonly publicKey: string;
  /** The authenticator's signature counter at the last use. */
  readonly counter: number;
  readonly createdAt: number;
}

export function readPasskeys(home: string, person: string, site: string): Passkey[] {
  const directory = join(home, 'passkeys');
  const files = existsSync(directory) ? readdirSync(directory) : [];
  return files
    .filter((file) => file.replace(/\.\w{16}\.json$/, '/') === `${fileNameStem(person)}/`)
    .map((file) => readPasskey(join(directory, file)))
    .filter((passkey) => passkey.person === person && passkey.site === site);
}

/** Writes the passkey atomically to `passkeys/PERSON.HASH.json`, and returns the path. */
export function writePasskey(home: string, passkey: Passkey): string {
  createStateDirectory(home);
  mkdirSync(join(home, 'passkeys'), { recursive: true, mode: 0o700 });
  const path = join(
    home,
    'passkeys',
    `${fileNameStem(passkey.person)}.${hash('sha256', passkey.id).slice(0, 16)}.json`,
  );
  const draft = `${path}.${randomUUID()}`;
  writeFileSync(draft, `${JSON.stringify(passkey, null, 2)}\n`, { mode: 0o600, flush: true });
  renameSync(draft, path);
  return path;
}

function readPasskey(path: string): Passkey {
  try {
    const passkey = JSON.parse(readFileSync(path, 'utf8')) as Passkey;
    if (passkey.version === 1 && typeof passkey.publicKey === 'string') return passkey;
  } catch {
    // Reported below.
  }
  throw new StorageError(
    `${path} is damaged or was written by a later version; delete it and register the passkey again`,
  );
}

function fileNameStem(person: string): string {
  return person.replaceAll(/[^\w.@-]/g, '_');
}
