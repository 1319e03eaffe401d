/**
 * Reads the ledgers of store layouts before the Merkle log, which are hash chains: chain(n) = SHA-256(0x02 || chain(n-1) || leaf(n)).
 */
import { concat } from '../../../core/kernel/bytes.ts';

const CHAIN_PREFIX = new Uint8Array([0x02]); // 0x01 is taken by the Merkle log's inner nodes

export const LEDGER_CHAIN_START: Uint8Array = new Uint8Array(32);

export function ledgerChain(previous: Uint8Array, leaf: Uint8Array, hash: (bytes: Uint8Array) => Uint8Array): Uint8Array {
  return hash(concat(CHAIN_PREFIX, previous, leaf));
}
