/**
 * The actor's answer to an input or signal that has an idempotency key: the message id or the outcome, then a checksum of its type
 * and data. The host keeps the answer with the key, so the sender of a duplicate can tell whether the first had the same data.
 */
import { canonicalJson, type Json } from '../../../core/kernel/index.ts';

export function receiptOf(answer: string, type: string, data: Json): string {
  // FNV-1a. It finds mistakes, and is computed for every input.
  const text = type + canonicalJson(data);
  let hash = 0x81_1c_9d_c5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01_00_01_93);
  return `${answer} ${(hash >>> 0).toString(36)}`;
}

export function answerIn(receipt: string): string {
  return receipt.split(' ', 1)[0]!;
}

/** False for a receipt without a checksum. */
export function isReceiptForOther(receipt: string, type: string, data: Json): boolean {
  return receipt.includes(' ') && receipt !== receiptOf(answerIn(receipt), type, data);
}
