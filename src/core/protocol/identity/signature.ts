/**
 * Signatures of individual messages by their author's own key, which a third party can verify.
 * Frame authentication (`frame-authentication.ts`) protects only the hop between two hosts. A
 * message signature is the 16-byte key id followed by the 64-byte signature of the message's bytes.
 */
import { concat, type Millis } from '../../kernel/index.ts';
import type { KeyRing } from './key-ring.ts';
import { KEY_ID_BYTES, SIGNATURE_BYTES, type Signer } from './keys.ts';
import type { Refusal } from '../refusal.ts';

/** 80 bytes: key id and signature. */
export const MESSAGE_SIGNATURE_BYTES: number = KEY_ID_BYTES + SIGNATURE_BYTES;

/** Signs the exact bytes of a message with its author's key. */
export function signMessage(bytes: Uint8Array, key: Signer): Uint8Array {
  return concat(key.id, key.sign('message', bytes));
}

/**
 * Verifies that `author` signed these bytes with a key that is valid at `at`. Returns null if so.
 * Never throws.
 */
export function verifyMessage(
  bytes: Uint8Array,
  signature: Uint8Array,
  author: string,
  ring: KeyRing,
  at: Millis,
): Refusal | null {
  if (signature.length !== MESSAGE_SIGNATURE_BYTES) {
    return refuse(
      `a message of ${author} has a signature of ${signature.length} bytes, not ${MESSAGE_SIGNATURE_BYTES}`,
    );
  }
  const id = signature.subarray(0, KEY_ID_BYTES);
  const signer = ring.memberOf(id);
  if (signer !== null && signer !== author) {
    return refuse(`${signer} signed a message of ${author}`);
  }
  return ring.verify(id, 'message', bytes, signature.subarray(KEY_ID_BYTES), at);
}

function refuse(detail: string): Refusal {
  return { reason: 'bad-signature', detail };
}
