/**
 * The port for signing keys: signing, verification and key rotation. A *member* is a host or an
 * agent, and the *membership log* is the shared, signed list of the members' public keys.
 */
import type { Millis } from '../kernel/index.ts';
import type { Refusal, Rotation, Signer, SigningContext } from '../protocol/index.ts';

/**
 * The keys of one host and its agents. It hands out signers, never secret keys. The methods are
 * synchronous because the keys are in this process; keys in another process would need a different
 * port.
 */
export interface Keys {
  /** `host:<realm>/<id>` */
  readonly host: string;
  /**
   * Returns a signer with the key that the host, or one of its agents, uses at `now`. Throws
   * `InvariantError` for any other name.
   */
  signer(member: string, now: Millis): Signer;
  /** Whether the member's key is old enough that its successor should be announced. */
  rotationDue(member: string, now: Millis): boolean;
  /**
   * Creates the membership log record that announces a successor key, without changing any state.
   * The new key starts signing after the record has been in the log for a fixed period
   * (`KEY_ANNOUNCED` in `core/protocol`).
   */
  rotate(member: string, now: Millis): Rotation;
  /**
   * Verifies a signature as of `at`, against the part of the membership log that has been read.
   * Returns null if it is valid.
   */
  verify(
    id: Uint8Array,
    context: SigningContext,
    bytes: Uint8Array,
    signature: Uint8Array,
    at: Millis,
  ): Refusal | null;
  /** Overwrites the secret keys in memory. Signing throws afterwards. */
  close(): void;
}

/**
 * The secret seed from which the keys are derived cannot be used. `exposed`: other users can read
 * it. `damaged`: it is corrupt. `unavailable`: it cannot be read or written.
 */
export class KeysError extends Error {
  override readonly name: string = 'KeysError';
  readonly code: 'exposed' | 'damaged' | 'unavailable';
  /** None of these conditions is transient. */
  readonly retryable: boolean = false;

  constructor(code: KeysError['code'], message: string, cause?: unknown) {
    super(message, { cause });
    this.code = code;
  }
}
