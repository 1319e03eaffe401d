/**
 * The master key, which wraps a fleet's data keys: 32 bytes in a variable or a file, or a key of
 * Vault's transit engine.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { InvalidOptionError, errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import { fullJitter } from '../../../core/structures/retry.ts';
import { isKeySource, keyMissing, localMasterKey } from './master-key.ts';

const VAULT_MS = 10_000;
const RETRY = { count: 4, baseMs: 1000, capMs: 4000 } as const;
/**
 * A standby that lags, a rate limit, and a server that is sealed, overloaded or without a leader.
 */
const TRANSIENT_STATUSES = new Set([412, 429, 500, 502, 503, 504]);

export interface MasterKey {
  /** Where the key is, such as `file:/etc/skein/key`. It contains no secret. */
  readonly source: string;
  wrap(key: Uint8Array): Promise<string>;
  /** Returns null if the data key was wrapped by a different master key. */
  unwrap(wrapped: string): Promise<Uint8Array | null>;
}

/**
 * Each use reads the key from its source again. The methods reject with the code `key-missing` if
 * that fails.
 */
export function masterKey(source: string): MasterKey {
  if (!isKeySource(source)) {
    throw new InvalidOptionError(
      'the key source must be env:NAME, file:PATH or vault:MOUNT/NAME, such as vault:transit/skein',
    );
  }
  const place = source.slice(source.indexOf(':') + 1);
  if (source.startsWith('vault:')) return vaultKey(source, place);
  const key = localMasterKey(source);
  return {
    source,
    wrap: async (plain) => key.wrap(plain),
    unwrap: async (wrapped) => key.unwrap(wrapped),
  };
}

function vaultKey(source: string, path: string): MasterKey {
  const at = path.lastIndexOf('/');
  const call = (operation: string, body: object): Promise<VaultAnswer> =>
    askVault(source, `${path.slice(0, at)}/${operation}${path.slice(at)}`, body);
  const refused = ({ status, errors }: VaultAnswer): SkeinError =>
    keyMissing(
      source,
      `Vault answered ${status} (${(errors ?? []).join('; ').replaceAll(/\s+/g, ' ').trim()})`,
    );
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
      if (typeof answer.data?.plaintext === 'string') {
        return Buffer.from(answer.data.plaintext, 'base64');
      }
      if (
        answer.errors?.some((error) => error.includes('message authentication failed')) === true
      ) {
        return null;
      }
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
  const {
    VAULT_ADDR: address = '',
    VAULT_TOKEN: given = '',
    VAULT_NAMESPACE: namespace = '',
  } = process.env;
  const url = URL.parse(`${address.replace(/\/+$/, '')}/v1/${path}`);
  const token = given.trim();
  if (
    url === null ||
    !/^https?:$/.test(url.protocol) ||
    url.username !== '' ||
    url.password !== ''
  ) {
    throw keyMissing(source, 'set VAULT_ADDR to the URL of Vault, without credentials');
  }
  // Validate it here, because `fetch` would quote the token in its error for an invalid header.
  if (!/^[!-~]*$/.test(token)) throw keyMissing(source, 'VAULT_TOKEN is not a valid token');
  // Without a token, a Vault proxy may add its own.
  const headers = {
    ...(token === '' ? {} : { 'x-vault-token': token }),
    ...(namespace === '' ? {} : { 'x-vault-namespace': namespace }),
  };
  const { VAULT_MAX_RETRIES: retries = '', VAULT_DISABLE_REDIRECTS: noRedirects = '' } =
    process.env;
  if (!/^\d*$/.test(retries)) throw keyMissing(source, 'VAULT_MAX_RETRIES is not a whole number');

  for (let failures = 0; ; failures++) {
    const isLast = failures >= Number(retries || RETRY.count);
    try {
      const answer = await post(
        source,
        url,
        { headers, body: JSON.stringify(body) },
        /^(0|f|false|)$/i.test(noRedirects),
      );
      if (isLast || !TRANSIENT_STATUSES.has(answer.status)) return answer;
    } catch (error) {
      if (isLast) throw error;
    }
    await sleep(fullJitter(failures, RETRY.baseMs, RETRY.capMs, (1 + Math.random()) / 2));
  }
}

/**
 * A standby may redirect to the active node. As in Vault's own client, the token follows one
 * redirect, and never leaves TLS.
 */
async function post(
  source: string,
  url: URL,
  init: RequestInit,
  mayRedirect: boolean,
): Promise<VaultAnswer> {
  const signal = AbortSignal.timeout(VAULT_MS);
  const response = await fetch(url, { ...init, method: 'POST', redirect: 'manual', signal }).catch(
    (error: unknown) => {
      throw keyMissing(
        source,
        `Vault at ${url.origin} cannot be reached (${errorMessage((error as Error).cause ?? error)})`,
      );
    },
  );
  const answer = {
    ...((await response.json().catch(() => null)) as object | null),
    status: response.status,
  };
  const target =
    answer.status === 307 ? URL.parse(response.headers.get('location') ?? '', url.href) : null;
  if (target === null) return answer;
  if (mayRedirect && ['https:', url.protocol].includes(target.protocol)) {
    return post(source, target, init, false);
  }
  return {
    ...answer,
    errors: [`the redirect to ${target.origin} is not followed: set VAULT_ADDR to the active node`],
  };
}
