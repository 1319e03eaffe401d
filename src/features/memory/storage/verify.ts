/**
 * Verifies the records in a memory's store for `skein verify`. It writes nothing, and works while
 * the memory is open.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { memory } from '../../../core/contracts/index.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import { NewerStoreError, type StoredRecord, type StoredWrite } from '../../../core/ports/index.ts';
import { openCrypto } from '../../../runtime/embedded/crypto/index.ts';
import { openSeed } from '../../../runtime/embedded/keys.ts';
import { readStore } from '../../../runtime/embedded/store/reading.ts';
import {
  decryptSegmentRecords,
  isSealed,
  type SegmentKeys,
} from '../../../runtime/embedded/store/sealed-store.ts';
import { unlockClusterKey } from '../cluster-key.ts';
import { KeyBoxes } from '../core/index.ts';
import { checkRecords } from '../core/log/record-check.ts';
import { AUTHOR, encryptionKeys, encryptionSegment } from '../keys.ts';
import type { StoredMemory } from '../list-memories.ts';
import { decodeValue } from './encoding.ts';

const FINDINGS_MAX = 100;

export interface MemoryVerdict {
  /** How many memories were found intact. */
  readonly memories: number;
  /** What was changed. After the first 100 findings, one more counts the rest. */
  readonly findings: readonly string[];
  /** What could not be checked and why, or null. */
  readonly unchecked: string | null;
  /**
   * Set if rows could not be checked and no known key explains that, so that the verification does
   * not pass.
   */
  readonly incomplete?: true;
  /** Set if records could not be checked, because this process lacks their key. */
  readonly keyMissing?: true;
}

/** A verdict, and the ids of the memories that the verified logs have erased. */
export interface MemoryInspection {
  readonly verdict: MemoryVerdict;
  readonly erased: readonly string[];
  /** Whether all logs were read and are intact, so that `erased` lacks nothing. */
  readonly isComplete: boolean;
}

/** Throws `StoreError` if the store cannot be read at all. */
export async function verifyStoredMemory(
  home: string,
  stored: StoredMemory,
): Promise<MemoryVerdict> {
  return (await inspectStoredMemory(home, stored)).verdict;
}

export async function inspectStoredMemory(
  home: string,
  { host, realm, store }: StoredMemory,
): Promise<MemoryInspection> {
  const options = { home, realm, ...(host === null ? {} : { host }) };
  const stored = readStore(store).records.filter(({ actor }) => actor === memory.MEMORY_ACTOR);
  let keys: SegmentKeys | null = null;
  try {
    // Read the keys after the records, so that none is missing.
    if (stored.some(({ value }) => isSealed(value))) {
      keys = await unlockClusterKey(options).then(() => encryptionKeys(options));
    }
  } catch (error) {
    return {
      verdict: {
        memories: 0,
        findings: [],
        unchecked: `its records were not checked: ${errorMessage(error)}`,
        keyMissing: true,
      },
      erased: [],
      isComplete: false,
    };
  }
  const records: StoredRecord[] = [];
  const findings: string[] = [];
  const unreadable = new Set<string>();
  for (const record of stored) {
    const { table, key, version } = record;
    const value = readValue(record, keys);
    if (value !== null) {
      records.push({ table, key, version, value });
    }
    // An interrupted purge leaves the markers of erasures under destroyed keys.
    else if (table !== memory.ERASED_TABLE) {
      const what =
        table === memory.ENGRAM_TABLE ? `the memory ${key}` : `the record ${table}/${key}`;
      findings.push(
        `${what} was changed: it ${isSealed(record.value) ? 'cannot be decrypted' : 'does not match its checksum'}`,
      );
      unreadable.add(key);
    }
  }
  const { crypto } = await openCrypto();
  const seedPath = join(home, 'memory', host ?? '', 'author.seed');
  const hasSeed = keys === null ? existsSync(seedPath) : [...keys.segments].includes(AUTHOR);
  const readSeed = (): Uint8Array => openSeed(seedPath, `the memory in ${home}`, crypto);
  const boxes = hasSeed
    ? new KeyBoxes(crypto, crypto.keyPair(keys?.getOrAdd(AUTHOR, readSeed) ?? readSeed()))
    : null;
  let checked: ReturnType<typeof checkRecords>;
  try {
    checked = checkRecords(records, unreadable, crypto, boxes);
  } catch (error) {
    // Records without a checksum, such as a scope's settings, can have been given any shape.
    checked = {
      memories: 0,
      pending: 0,
      erased: [],
      findings: [`a record is malformed: ${errorMessage(error)}`],
    };
  }
  const { memories, pending, erased } = checked;
  const verdict = {
    memories,
    findings: limitFindings([...findings, ...checked.findings]),
    unchecked:
      pending === 0
        ? null
        : `${pending} memories were not checked, because they are being updated from the log`,
  };
  return { verdict, erased, isComplete: verdict.findings.length === 0 };
}

export function limitFindings(findings: readonly string[]): readonly string[] {
  const more = findings.length - FINDINGS_MAX;
  return more > 0 ? [...findings.slice(0, FINDINGS_MAX), `and ${more} more findings`] : findings;
}

function readValue(stored: StoredWrite, keys: SegmentKeys | null): StoredRecord['value'] {
  try {
    const [record] =
      keys === null ? [stored] : decryptSegmentRecords([stored], keys, encryptionSegment);
    const value = record === undefined || isSealed(record.value) ? null : decodeValue(record);
    return stored.table !== memory.ENGRAM_TABLE ||
      typeof (value as { scope?: unknown } | null)?.scope === 'string'
      ? value
      : null;
  } catch (error) {
    if (error instanceof NewerStoreError) throw error;
    return null;
  }
}
