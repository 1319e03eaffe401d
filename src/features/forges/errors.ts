/** The failure of a request to a forge or a tracker. Its message never contains the token. */

/** `unavailable` and `rate-limit` pass by themselves. `token` needs a new token, and `refused` will fail again. */
export type ForgeErrorCode = 'unavailable' | 'rate-limit' | 'token' | 'refused';

export class ForgeError extends Error {
  override readonly name = 'ForgeError';
  readonly code: ForgeErrorCode;
  /** How long the service asks to wait, in milliseconds. */
  readonly retryAfterMs: number | undefined;

  constructor(code: ForgeErrorCode, message: string, retryAfterMs?: number) {
    super(message);
    this.code = code;
    this.retryAfterMs = retryAfterMs;
  }
}
