/**
 * The error for a failed request to a forge (a service that hosts pull requests) or a ticket
 * tracker.
 */

/**
 * `unavailable` and `rate-limit` are temporary. `token` needs a new token, and a `refused` request
 * will fail again.
 */
export type ForgeErrorCode = 'unavailable' | 'rate-limit' | 'token' | 'refused';

/**
 * What a `Tracker` or `Forge` rejects with. Skein retries every error except one with the code
 * `refused`. The message never contains the token.
 */
export class ForgeError extends Error {
  override readonly name = 'ForgeError';
  /** `unavailable`, `rate-limit`, `token` or `refused`. */
  readonly code: ForgeErrorCode;
  /** How long the service asks to wait, in milliseconds. */
  readonly retryAfterMs: number | undefined;

  constructor(code: ForgeErrorCode, message: string, retryAfterMs?: number) {
    super(message);
    this.code = code;
    this.retryAfterMs = retryAfterMs;
  }
}
