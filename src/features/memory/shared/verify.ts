/** Verifies a memory in a shared store, such as a cluster's database, for `skein verify`. */
import type { SharedRow } from '../../../core/contracts/memory-rows.ts';
import { openCrypto } from '../../../runtime/embedded/crypto/index.ts';
import type { StoreCipher } from '../../../runtime/embedded/crypto/store-cipher.ts';
import { checkRows } from '../core/row-check.ts';
import { limitFindings, type MemoryVerdict } from '../storage/verify.ts';
import { clusterMemoryCipher, ENCRYPTED, openValue, passphraseCipher } from './cipher.ts';

export interface SharedContents {
  /** The version of the last write. */
  readonly version: number;
  readonly rows: readonly SharedRow[];
  /** The ids of the memories that were stored under an idempotency key. */
  readonly claimed: readonly string[];
}

/** Verifies the memory of a cluster. `contents` must come from one snapshot, and `keys` is null if this process has none. */
export async function verifySharedRows(
  { version, rows, claimed }: SharedContents,
  fleetId: string,
  keys: StoreCipher | null,
): Promise<MemoryVerdict> {
  const cipher = clusterMemoryCipher(fleetId, keys);
  const encrypted = rows.filter(({ bytes }) => bytes[0] === ENCRYPTED);
  // Under a fleet's keys, a value starts with the small number of its data key. Under a passphrase, it starts with a nonce.
  const isUnderFleetKeys = encrypted.some(({ bytes }) => bytes[1] === 0 && bytes[2] === 0);
  if (encrypted.length > 0 && passphraseCipher(fleetId) === null && (keys === null || !isUnderFleetKeys)) {
    const unchecked = `its rows were not checked without ${isUnderFleetKeys ? "the fleet's key" : 'SKEIN_MEMORY_KEY'}`;
    return { memories: 0, findings: [], unchecked };
  }
  const opened: SharedRow[] = [];
  const unreadable: string[] = [];
  for (const row of rows)
    await openValue(cipher, row.bytes, row.key, '').then(
      (bytes) => opened.push({ ...row, bytes }),
      () => unreadable.push(row.key),
    );
  const { memories, isCompacted, findings } = checkRows(opened, claimed, (await openCrypto()).crypto);
  const lacksNewest = !isCompacted && version > 0 && !rows.some((row) => row.version === version);
  return {
    memories,
    findings: limitFindings([
      ...unreadable.map((key) => `the row ${key} cannot be decrypted: it was changed, or has another key`),
      ...findings,
      ...(lacksNewest ? ['the row that was written last is missing'] : []),
    ]),
    unchecked: null,
  };
}
