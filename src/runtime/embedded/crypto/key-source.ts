/** The master key, which wraps a fleet's data keys: 32 bytes in a variable or a file, or a key of Vault's transit engine. */
import { InvalidOptionError, errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import { isKeySource, keyMissing, localMasterKey } from './master-key.ts';

const VAULT_MS = 10_000;

export interface MasterKey {
  /** Where the key is, such as `file:/etc/skein/key`. It contains no secret. */
  readonly source: string;
  wrap(key: Uint8Array): Promise<string>;
  /** Returns null if the data key was wrapped by a different master key. */
  unwrap(wrapped: string): Promise<Uint8Array | null>;
}

/** Each use reads the key from its source again. The methods reject with the code `key-missing` if that fails. */
export function masterKey(source: string): MasterKey {
  if (!isKeySource(source))
    throw new InvalidOptionError('the key source must be env:NAME, file:PATH or vault:MOUNT/NAME, such as vault:transit/skein');
  const place = source.slice(source.indexOf(':') + 1);
  if (source.startsWith('vault:')) return vaultKey(source, place);
  const key = localMasterKey(source);
  return { source, wrap: async (plain) => key.wrap(plain), unwrap: async (wrapped) => key.unwrap(wrapped) };
}

function vaultKey(source: string, path: string): MasterKey {
  const at = path.lastIndexOf('/');
  const call = (operation: string, body: object): Promise<VaultAnswer> =>
    askVault(source, `${path.slice(0, at)}/${operation}${path.slice(at)}`, body);
  const refused = ({ status, errors }: VaultAnswer): SkeinError =>
    keyMissing(source, `Vault answered ${status} (${(errors ?? []).join('; ').replaceAll(/\s+/g, ' ').trim()})`);
  return {
    source,
    async wrap(key) {
      const answer = await call('encrypt', { plaintext: Buffer.from(key).toString('base64') });
      if (typeof answer.data?.ciphertext !== 'string') throw refused(answer);
      return answer.data.ciphertext;
    },
    async unwrap(ciphertext) {
      if (!ciphertext.startsWith('vault:')) return null;
      const answer = await call('decrypt', { ciphertext });
      if (typeof answer.data?.plaintext === 'string') return Buffer.from(answer.data.plaintext, 'base64');
      if (answer.errors?.some((error) => error.includes('message authentication failed')) === true) return null;
      throw refused(answer);
    },
  };
}

interface VaultAnswer {
  readonly status: number;
  readonly data?: { readonly ciphertext?: unknown; readonly plaintext?: unknown };
  readonly errors?: readonly string[];
}

async function askVault(source: string, path: string, body: object): Promise<VaultAnswer> {
  const { VAULT_ADDR: address = '', VAULT_TOKEN: given = '', VAULT_NAMESPACE: namespace = '' } = process.env;
  const url = URL.parse(`${address.replace(/\/+$/, '')}/v1/${path}`);
  const token = given.trim();
  if (url === null || !/^https?:$/.test(url.protocol) || url.username !== '' || url.password !== '')
    throw keyMissing(source, 'set VAULT_ADDR to the URL of Vault, without credentials');
  // Validate it here, because `fetch` would quote the token in its error for an invalid header.
  if (!/^[!-~]*$/.test(token)) throw keyMissing(source, 'VAULT_TOKEN is not a valid token');
  try {
    const response = await fetch(url, {
      method: 'POST',
      // Without a token, a Vault proxy may add its own.
      headers: {
        ...(token === '' ? {} : { 'x-vault-token': token }),
        ...(namespace === '' ? {} : { 'x-vault-namespace': namespace }),
      },
      body: JSON.stringify(body),
      redirect: 'error', // never forward the token to another address
      signal: AbortSignal.timeout(VAULT_MS),
    });
    return { ...((await response.json().catch(() => null)) as object | null), status: response.status };
  } catch (error) {
    throw keyMissing(source, `Vault at ${url.origin} cannot be reached (${errorMessage((error as Error).cause ?? error)})`);
  }
}
