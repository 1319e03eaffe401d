/**
 * The actor's answer to an input that has an idempotency key: the message id, then a checksum of its type and data. The host keeps
 * the answer with the key, so the sender of a duplicate can tell whether the first message had the same data.
 */
import { canonicalJson, type Id, type Json } from '../../../kernel/index.ts';

const ID_CHARS = 32;

export function receiptOf(id: Id, type: string, data: Json): string {
  // FNV-1a. It finds mistakes, and is computed for every input.
  const text = type + canonicalJson(data);
  let hash = 0x81_1c_9d_c5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01_00_01_93);
  return `${id} ${(hash >>> 0).toString(36)}`;
}

export function idInReceipt(receipt: string): Id {
  return receipt.slice(0, ID_CHARS) as Id;
}

/** False for a receipt without a checksum. */
export function isReceiptForOther(receipt: string, type: string, data: Json): boolean {
  return receipt.length > ID_CHARS && receipt !== receiptOf(idInReceipt(receipt), type, data);
}
