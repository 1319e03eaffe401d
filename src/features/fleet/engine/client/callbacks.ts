/**
 * The tokens of `ctx.callback`, a single-use webhook. A token is the id of its message followed by
 * a secret. The handler waits for a signal that is named after the secret's hash.
 */
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { CALLBACK_PREFIX } from '../core/handlers/waits.ts';

/**
 * The name of the step that stores the secret. Its result is hidden wherever steps are displayed.
 */
export const CALLBACK_STEP = 'callback token';

const TOKEN = /^([0-9a-f]{32})([0-9a-f]{64})$/;

/** The message id and the signal name of a token, or null if the token is malformed. */
export function parseCallbackToken(
  token: string,
): { readonly id: string; readonly signal: string } | null {
  const [, id, secret] = TOKEN.exec(token) ?? [];
  return id === undefined
    ? null
    : { id, signal: CALLBACK_PREFIX + sha256Hex(secret!).slice(0, 32) };
}
