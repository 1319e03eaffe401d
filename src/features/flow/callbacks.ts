/** The tokens of single-use callbacks. A token is the id of its message and a secret, and the handler waits for the secret's hash. */
import { sha256Hex } from '../../core/kernel/index.ts';
import { CALLBACK_PREFIX } from './core/waits.ts';

/** The step that stores the secret. Its result is not shown to viewers. */
export const CALLBACK_STEP = 'callback token';

const TOKEN = /^([0-9a-f]{32})([0-9a-f]{64})$/;

/** Null if it has not the form of a token. */
export function parseCallbackToken(token: string): { readonly id: string; readonly signal: string } | null {
  const [, id, secret] = TOKEN.exec(token) ?? [];
  return id === undefined ? null : { id, signal: CALLBACK_PREFIX + sha256Hex(secret!).slice(0, 32) };
}
