/** The failure of a request to a forge or a tracker. */

/** `unavailable` and `rate-limit` pass by themselves. `token` needs a new token, and `refused` will fail again. */
export type ForgeErrorCode = 'unavailable' | 'rate-limit' | 'token' | 'refused';

/** What a `Tracker` or `Forge` rejects with. Every error is retried, except one with the code `refused`. Its message has no token. */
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
