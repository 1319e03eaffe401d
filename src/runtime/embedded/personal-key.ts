/**
 * Opens a person's Ed25519 private key from a seed file of `skein operators key`, or from a PEM
 * file as written by openssl. If the key has a passphrase, that is requested on every use and never
 * cached. As in ssh, the passphrase is read from the terminal device. So the key cannot be used by
 * another program of the same user, or by someone at an unattended terminal.
 */
import { execFileSync } from 'node:child_process';
import { createPrivateKey, type KeyObject } from 'node:crypto';
import { closeSync, openSync, readFileSync, statSync, writeSync } from 'node:fs';
import { KeysError } from '../../core/ports/keys.ts';
import { nodeCrypto } from './crypto/node-crypto.ts';
import { isSeedFile, parseSeed } from './keys.ts';

/** Prompts for a passphrase. Returns null if there is no terminal. */
export type AskPassphrase = (file: string) => string | null;

const BEGIN = '-----BEGIN ';
const ENCRYPTED_PEM = /^-----BEGIN ENCRYPTED|^Proc-Type: 4,ENCRYPTED/m;
// The DER prefix of a raw private key (RFC 8410).
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex');

export function isPem(path: string): boolean {
  try {
    return readFileSync(path, 'latin1').startsWith(BEGIN);
  } catch {
    return false; // the next read of the file reports the error
  }
}

/**
 * Reads and decrypts the key. Throws `KeysError` if it is unreadable, invalid, or unencrypted and
 * accessible to other users.
 */
export function openPersonalKey(
  path: string,
  askPassphrase: AskPassphrase = askOnTerminal,
): KeyObject {
  const damagedKeyError = (what: string, cause?: unknown): KeysError =>
    new KeysError('damaged', `${path} ${what}`, cause);
  let content: Buffer;
  try {
    content = readFileSync(path);
  } catch (error) {
    throw new KeysError(
      'unavailable',
      `${path} cannot be read: ${(error as Error).message}`,
      error,
    );
  }
  const pem = content.toString('utf8');
  const isEncrypted = ENCRYPTED_PEM.test(pem);
  if (!isEncrypted && process.platform !== 'win32' && (statSync(path).mode & 0o077) !== 0) {
    throw new KeysError(
      'exposed',
      `${path} can be read by others: chmod 600 it, or give it a passphrase`,
    );
  }
  if (isSeedFile(content)) {
    const seed = parseSeed(content, nodeCrypto(noSessionCodes));
    if (seed === null) throw damagedKeyError('is corrupt: restore it from a backup');
    return createPrivateKey({
      key: Buffer.concat([PKCS8_PREFIX, seed]),
      format: 'der',
      type: 'pkcs8',
    });
  }
  const passphrase = isEncrypted ? askPassphrase(path) : '';
  if (passphrase === null) {
    throw new KeysError(
      'unavailable',
      `${path} has a passphrase, and there is no terminal to ask for it`,
    );
  }
  let key: KeyObject;
  try {
    key = createPrivateKey({ key: pem, ...(isEncrypted ? { passphrase } : {}) });
  } catch (error) {
    throw damagedKeyError(
      isEncrypted
        ? 'cannot be decrypted with this passphrase'
        : 'is not a private key: create one with skein operators key FILE',
      error,
    );
  }
  if (key.asymmetricKeyType !== 'ed25519') {
    throw damagedKeyError(
      'is not an Ed25519 key: create one with openssl genpkey -algorithm ed25519',
    );
  }
  return key;
}

function noSessionCodes(): never {
  throw new Error('a personal key has no session codes');
}

/**
 * A shell script that reads one line without echoing it. A shell is used because its trap restores
 * the echo after an interrupt.
 */
const READ_HIDDEN = `trap 'stty echo; exit 1' INT TERM; stty -echo; IFS= read -r line; stty echo; printf %s "$line"`;

function askOnTerminal(file: string): string | null {
  let terminal: number;
  try {
    terminal = openSync('/dev/tty', 'r+');
  } catch {
    return null;
  }
  try {
    writeSync(terminal, `passphrase for ${file}: `);
    return execFileSync('sh', ['-c', READ_HIDDEN], {
      stdio: [terminal, 'pipe', 'ignore'],
      encoding: 'utf8',
    });
  } catch {
    return null;
  } finally {
    writeSync(terminal, '\n');
    closeSync(terminal);
  }
}
