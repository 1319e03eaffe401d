/** Verifies a memory in a shared store, such as a cluster's database, for `skein verify`. */
import type { SharedRow } from '../../../core/contracts/memory-rows.ts';
import { openCrypto } from '../../../runtime/embedded/crypto/index.ts';
import type { StoreCipher } from '../../../runtime/embedded/crypto/store-cipher.ts';
import { checkRows, isPlainRow } from '../core/sync/row-check.ts';
import { limitFindings, type MemoryInspection } from '../storage/verify.ts';
import { clusterMemoryCipher, ENCRYPTED, openValue, passphraseCipher } from './cipher.ts';

export interface SharedContents {
  /** The version of the last write. */
  readonly version: number;
  readonly rows: readonly SharedRow[];
  /** The ids of the memories that were stored under an idempotency key. */
  readonly claimed: readonly string[];
  /** Whether the nodes use `SKEIN_MEMORY_KEY`. Null if no node has recorded it. */
  readonly hasPassphrase: boolean | null;
}

/**
 * Verifies every row of a cluster's memory that this process can read. `contents` must come from
 * one snapshot. `keys` is null if the fleet has none, and `no-key` if this process lacks them.
 */
export async function inspectSharedRows(
  { version, rows, claimed, hasPassphrase }: SharedContents,
  fleetId: string,
  keys: StoreCipher | 'no-key' | null,
): Promise<MemoryInspection> {
  const cipher = clusterMemoryCipher(fleetId, keys === 'no-key' ? null : keys);
  const lacksPassphrase = passphraseCipher(fleetId) === null;
  const opened: SharedRow[] = [];
  const needFleetKey: SharedRow[] = [];
  const needPassphrase: SharedRow[] = [];
  const changed: string[] = [];
  for (const row of rows) {
    const { key, bytes } = row;
    const plain = await openValue(cipher, bytes, key, '').catch(() => null);
    // Under a fleet's keys, a value starts with the small number of its data key. Under a
    // passphrase, it starts with a nonce.
    const isUnderFleetKeys =
      keys !== null && hasPassphrase !== true && bytes[1] === 0 && bytes[2] === 0;
    if (plain !== null) {
      opened.push({ ...row, bytes: plain });
    } else if (bytes[0] !== ENCRYPTED || isPlainRow({ key, bytes: bytes.subarray(1) })) {
      changed.push(`the row ${key} was changed: its first byte does not match its content`);
    } else if (lacksPassphrase && !isUnderFleetKeys) {
      needPassphrase.push(row);
    } else if (lacksPassphrase && keys === 'no-key') {
      needFleetKey.push(row);
    } else {
      changed.push(`the row ${key} cannot be decrypted: it was changed, or has another key`);
    }
  }
  const locked = needFleetKey.length + needPassphrase.length;
  const checked = checkRows(opened, locked === 0 ? claimed : null, (await openCrypto()).crypto);
  const lacksNewest =
    locked === 0 &&
    !checked.isCompacted &&
    version > 0 &&
    !rows.some((row) => row.version === version);
  // A node without the passphrase cannot write after a row that needs it, so such rows can only be
  // the newest.
  const newestOpened = opened.reduce((newest, row) => Math.max(newest, row.version), 0);
  const isExplained = needPassphrase.every((row) => hasPassphrase ?? row.version > newestOpened);
  const why = isExplained
    ? `without ${needPassphrase.length === 0 ? "the fleet's key" : 'SKEIN_MEMORY_KEY'}`
    : `because the row ${needPassphrase[0]!.key} is marked as encrypted: it was changed, unless the nodes use SKEIN_MEMORY_KEY`;
  return {
    verdict: {
      memories: checked.memories,
      findings: limitFindings([
        ...changed,
        ...checked.findings,
        ...(lacksNewest ? ['the row that was written last is missing'] : []),
      ]),
      unchecked:
        locked === 0
          ? null
          : `${locked + checked.skipped} of its ${rows.length} rows were not checked ${why}`,
      ...(isExplained ? {} : { incomplete: true }),
      ...(locked > 0 && isExplained ? { keyMissing: true } : {}),
    },
    erased: checked.erased,
    isComplete: locked + changed.length + checked.findings.length === 0 && !lacksNewest,
  };
}
