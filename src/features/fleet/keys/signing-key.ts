/**
 * Generates, stores, rotates and uses the Ed25519 key of a member or an external agent. It needs
 * only web-standard APIs.
 */
import { InvalidDataError, SkeinError } from '../../../core/kernel/errors.ts';
import { exclusively, type KeyStorage, openKeyStorage, type StoredText } from './key-storage.ts';
import {
  type PresentedKey,
  ROTATIONS_MAX,
  type SignedStatement,
  type Statement,
  STATEMENT_PREFIX,
} from './statement.ts';

const ROTATE_AFTER_MS = 30 * 86_400_000;

type PrivateKey = Parameters<typeof crypto.subtle.sign>[1];

/**
 * The stored form. A rotation replaces it in one write, so a crash leaves either the old key or the
 * new one with its proof.
 */
interface KeyRecord {
  readonly publicKey: string;
  /** PKCS #8, in base 64. */
  readonly privateKey: string;
  readonly createdAt: number;
  readonly rotations: readonly SignedStatement[];
}

/** One key pair. Rotating it gives a new object. */
export class SigningKey {
  /** The 32 bytes of the public key, in base 64. */
  readonly publicKey: string;
  readonly #record: KeyRecord;
  readonly #privateKey: PrivateKey;
  readonly #stored: StoredText | null;

  private constructor(record: KeyRecord, privateKey: PrivateKey, stored: StoredText | null) {
    this.publicKey = record.publicKey;
    this.#record = record;
    this.#privateKey = privateKey;
    this.#stored = stored;
  }

  /**
   * Loads the key from `storage`, and first generates one if there is none. Without `storage`, the
   * key is temporary.
   *
   * @throws InvalidDataError if the stored key is damaged.
   */
  static async open(storage?: KeyStorage): Promise<SigningKey> {
    if (!('subtle' in crypto)) {
      throw new SkeinError(
        'unsupported',
        'a member needs WebCrypto for its key: serve the page over HTTPS',
      );
    }
    if (storage === undefined) return SigningKey.#parse(JSON.stringify(await generate()), null);
    const stored = openKeyStorage(storage);
    await exclusively(
      async () => (await stored.read()) ?? stored.create(JSON.stringify(await generate())),
    );
    return SigningKey.#parse(await stored.read(), stored);
  }

  static async #parse(text: string | null, stored: StoredText | null): Promise<SigningKey> {
    try {
      const record = JSON.parse(text ?? '') as KeyRecord;
      const bytes = Uint8Array.from(atob(record.privateKey), (char) => char.charCodeAt(0));
      if (
        typeof record.publicKey !== 'string' ||
        !Number.isFinite(record.createdAt) ||
        !Array.isArray(record.rotations)
      ) {
        throw new TypeError('a field is missing');
      }
      return new SigningKey(
        record,
        await crypto.subtle.importKey('pkcs8', bytes, 'Ed25519', false, ['sign']),
        stored,
      );
    } catch {
      // The cause is left out, because a JSON error quotes the text.
      throw new InvalidDataError(
        `the key in ${stored?.name} is damaged: restore it, or delete it and run skein mesh revoke NAME`,
      );
    }
  }

  /** The public keys that were rotated to this one, and its own. The fleet may know any of them. */
  get publicKeys(): string[] {
    return [...this.#record.rotations.map(({ key }) => key), this.publicKey];
  }

  /** Whether the key is older than 30 days, and so should be rotated. */
  get isDue(): boolean {
    return Date.now() - this.#record.createdAt >= ROTATE_AFTER_MS;
  }

  /**
   * Returns the key that is stored now. Another process that shares the storage may have rotated
   * it.
   */
  async reload(): Promise<SigningKey> {
    const text = (await this.#stored?.read()) ?? null;
    return text === null ? this : SigningKey.#parse(text, this.#stored);
  }

  /**
   * Generates the next key, signs its public key with this one, and stores both. The fleet learns
   * of it at its first use.
   */
  rotate(): Promise<SigningKey> {
    // A key must not get two successors, because the fleet would accept only one of them.
    const change = async (): Promise<SigningKey> => {
      const stored = await this.reload();
      return stored.publicKey === this.publicKey ? this.#rotate() : stored;
    };
    return exclusively(() => this.#stored?.withLock?.(change) ?? change());
  }

  async #rotate(): Promise<SigningKey> {
    const next = await generate();
    const rotation = await this.sign({ type: 'rotation', next: next.publicKey });
    const text = JSON.stringify({
      ...next,
      rotations: [...this.#record.rotations, rotation].slice(-ROTATIONS_MAX),
    });
    await this.#stored?.replace(text);
    return SigningKey.#parse(text, this.#stored);
  }

  async sign(statement: Statement): Promise<SignedStatement> {
    const text = JSON.stringify(statement);
    const signature = await crypto.subtle.sign(
      'Ed25519',
      this.#privateKey,
      new TextEncoder().encode(STATEMENT_PREFIX + text),
    );
    return { key: this.publicKey, text, signature: toBase64(signature) };
  }

  /** Signs a statement, and adds what the fleet needs in order to register or rotate the key. */
  async present(statement: Statement): Promise<PresentedKey> {
    return {
      ...(await this.sign(statement)),
      rotations: this.#record.rotations,
      temporary: this.#stored === null,
    };
  }
}

/** The SHA-256 of the salt followed by the text, in hexadecimal. */
export async function saltedHash(salt: string, text: string): Promise<string> {
  const bytes = new Uint8Array(
    await crypto.subtle.digest('SHA-256', new TextEncoder().encode(salt + text)),
  );
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

async function generate(): Promise<KeyRecord> {
  const pair = (await crypto.subtle.generateKey('Ed25519', true, ['sign'])) as Record<
    'publicKey' | 'privateKey',
    PrivateKey
  >;
  return {
    publicKey: toBase64(await crypto.subtle.exportKey('raw', pair.publicKey)),
    privateKey: toBase64(await crypto.subtle.exportKey('pkcs8', pair.privateKey)),
    createdAt: Date.now(),
    rotations: [],
  };
}

function toBase64(bytes: ArrayBuffer): string {
  return btoa(String.fromCharCode(...new Uint8Array(bytes)));
}
