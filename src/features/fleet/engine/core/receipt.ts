/**
 * Builds the flow actor's reply to an input or signal that has an idempotency key: the message id
 * or the outcome, followed by a checksum of the type and data. The host stores the reply with the
 * key, so the sender of a duplicate can tell whether the first request had the same data.
 */
import { canonicalJson, type Json } from '../../../../core/kernel/index.ts';

export function makeReceipt(answer: string, type: string, data: Json): string {
  // FNV-1a. It only has to detect mistakes, and must be cheap because it is computed for every such
  // input.
  const text = type + canonicalJson(data);
  let hash = 0x81_1c_9d_c5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01_00_01_93);
  return `${answer} ${(hash >>> 0).toString(36)}`;
}

export function receiptAnswer(receipt: string): string {
  return receipt.split(' ', 1)[0]!;
}

/**
 * Whether the receipt was issued for a request with a different type or different data. False for a
 * receipt without a checksum.
 */
export function isReceiptForOther(receipt: string, type: string, data: Json): boolean {
  return receipt.includes(' ') && receipt !== makeReceipt(receiptAnswer(receipt), type, data);
}
