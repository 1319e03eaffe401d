/**
 * Operations on the files of a memory store that is not open: reading its records, deleting it,
 * rekeying it and purging erased records.
 *
 * An encrypted store has one key for each *segment* of its records (see `encryptionSegment` in
 * `keys.ts`). Rotating a segment's key re-encrypts those records and destroys the old key.
 */
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { memory } from '../../core/contracts/index.ts';
import type { Json } from '../../core/kernel/index.ts';
import { scopeRecordFilter } from './core/scopes/scope-registry.ts';
import { SUMMARY_TABLE } from './core/scopes/scope-summary.ts';
import { StoreError, type StoredWrite } from '../../core/ports/store.ts';
import { openCrypto } from '../../runtime/embedded/crypto/index.ts';
import { witnessPath } from '../../runtime/embedded/places.ts';
import { readStore } from '../../runtime/embedded/store/reading.ts';
import { renewStore } from '../../runtime/embedded/store/renewal.ts';
import {
  deriveMasterKey,
  SegmentKeys,
  decryptSegmentRecords,
} from '../../runtime/embedded/store/sealed-store.ts';
import { readStoreStatus } from '../../runtime/embedded/store/reading.ts';
import { deleteIndexFile, scrubIndexFile } from './io/recall/index-file.ts';
import { findPosition } from './io/recall/store-position.ts';
import { purgeVectors, removeVectors, VECTOR_SEGMENT } from './io/vectors/vector-file.ts';
import { hasMemory, MEMORY_REALM } from './location.ts';
import { forgetLedger } from '../../platform/witness.ts';
import type { MemoryOptions } from './options.ts';
import { MemoryRefused } from './errors.ts';
import {
  memoryHostName,
  memoryAddress,
  hostIdFromAddress,
  operatingAgent,
  isOtherAgentsScope,
} from './names.ts';
import {
  AUTHOR,
  type MemoryIdentity,
  memoryIdentity,
  shred,
  encryptionKeys,
  encryptionSegment,
} from './keys.ts';
import { clusterKeyPath, readClusterKey } from './cluster-key.ts';
import { groupPath } from './consensus/group-file.ts';
import { hostNames } from './list-memories.ts';
import { decodeRecords } from './storage/encoding.ts';
import { HOST_ACTOR } from '../../core/contracts/host.ts';

export const BUSY_MS = 10_000; // another command normally holds the memory for less than a second
const BUSY_AGAIN_MS = 50;

/**
 * The file that records the last run from whose results memories were learned. It survives the
 * deletion of all memory stores, so that nothing is learned from old runs again.
 */
const RUNS_FORGOTTEN_FILE = 'runs-forgotten';

/**
 * Deletes a memory and its keys. Other replicas, and the other memories of the state directory,
 * keep their data.
 *
 * @throws MemoryRefused with the reason `unavailable` if the memory is open. Nothing is deleted
 *   then.
 */
export function forgetMemory(options: MemoryOptions): void {
  const { home, host, realm = MEMORY_REALM } = options;
  if (!isStored(options)) return;
  const pid = holderProcessId(options);
  if (pid !== null) {
    throw new MemoryRefused(
      'unavailable',
      `cannot delete the memory in ${home}: process ${pid} has it open; close it first`,
    );
  }
  const name = memoryHostName(options);
  rmSync(join(home, 'hosts', hostIdFromAddress(memoryAddress(options))), {
    recursive: true,
    force: true,
  });
  forgetLedger(witnessPath(home), `host/${realm}/${name}`);
  const directory = join(home, 'memory');
  for (const secret of [`${name}.keys`, join(host ?? '', 'author.seed')].map((file) =>
    join(directory, file),
  )) {
    if (existsSync(secret)) shred(secret);
  }
  deleteIndexFile(join(directory, `${name}.index`));
  removeVectors(join(directory, `${name}.vectors`));
  // Delete a fleet's `ctx.learn` requests that are not stored yet.
  rmSync(join(directory, `${name}.pending`), { recursive: true, force: true });
  for (const path of [groupPath(home, name), clusterKeyPath({ home, host: name })]) {
    rmSync(path, { force: true });
  }
  if (host === undefined) rmSync(join(directory, 'host'));
  // If this was the last memory store, delete the whole directory, or everything in it but
  // `RUNS_FORGOTTEN_FILE`.
  if (hasMemory(home) || hostNames(home).length > 0) return;
  const all = existsSync(join(directory, RUNS_FORGOTTEN_FILE))
    ? readdirSync(directory).filter((file) => file !== RUNS_FORGOTTEN_FILE)
    : [''];
  for (const file of all) rmSync(join(directory, file), { recursive: true, force: true });
}

/**
 * Returns the id of the process that has the memory open, or null. A damaged store counts as
 * closed, so that it can still be deleted.
 */
function holderProcessId(options: MemoryOptions): number | null {
  const path = join(options.home, 'hosts', hostIdFromAddress(memoryAddress(options)), 'store.db');
  try {
    const opened = existsSync(path) ? readStoreStatus(path)?.opened : null;
    return opened?.alive === true ? opened.pid : null;
  } catch (error) {
    if (error instanceof StoreError && error.code !== 'busy') return null;
    throw error;
  }
}

/**
 * Waits until no process has the memory open. Call it before reading the keys, for two reasons:
 * - Reading them with a passphrase can modify files: it encrypts a signing key that was not
 *   encrypted yet.
 * - The other process may rotate them when it closes the memory.
 */
function waitUntilClosed(options: MemoryOptions): Promise<void> {
  const check = async (): Promise<void> => {
    const pid = isStored(options) ? holderProcessId(options) : null;
    if (pid !== null) {
      throw new StoreError(
        'busy',
        `the memory in ${options.home} is in use by process ${pid}: close it first`,
      );
    }
  };
  return whenFree(check, Date.now() + BUSY_MS);
}

function isStored({ home, host }: MemoryOptions): boolean {
  return host === undefined ? hasMemory(home) : hostNames(home).includes(host);
}

/**
 * Re-encrypts a memory under new keys, and changes its passphrase unless `passphrase` is null.
 * Close it first.
 */
export async function rekeyMemory(
  options: MemoryOptions,
  passphrase: string | null,
): Promise<void> {
  if (passphrase !== null && readClusterKey(options) !== null) {
    throw new MemoryRefused(
      'invalid',
      `the memory in ${options.home} is encrypted under its cluster's master key, and has no passphrase: use skein cluster rotate-key`,
    );
  }
  await waitUntilClosed(options);
  const identity = await memoryIdentity(options);
  const keys = encryptionKeys(options);
  if (keys === null) {
    throw new MemoryRefused(
      'invalid',
      `the memory in ${options.home} is not encrypted: set SKEIN_MEMORY_KEY to a passphrase to encrypt it`,
    );
  }
  await whenFree(() => purgeAndRotate(options, identity, keys, true), Date.now() + BUSY_MS);
  if (passphrase !== null) keys.rewrap(deriveMasterKey(passphrase, `memory ${identity.name}`));
}

/**
 * Removes the local copy of another agent's private scope and returns the number of memories in it.
 * The owner keeps the original. Rejects for any other scope. Close the memory first.
 */
export async function dropScope(options: MemoryOptions, scope: string): Promise<number> {
  if (!isOtherAgentsScope(operatingAgent(options), scope)) {
    throw new MemoryRefused(
      'invalid',
      `${scope} is not another agent's private scope: erase its memories individually with skein memory forget ID`,
    );
  }
  await waitUntilClosed(options);
  const identity = await memoryIdentity(options);
  const { crypto } = await openCrypto();
  const records = committedRecords(options);
  const names = records.flatMap(({ table, key }) => (table === 'scope' ? [key] : []));
  const belongsToScope = scopeRecordFilter(scope, names, crypto);
  const shouldDrop = ({ value, ...rest }: StoredWrite): boolean =>
    belongsToScope({ ...rest, value: JSON.parse(value) as Json });
  await whenFree(
    () => purgeAndRotate(options, identity, encryptionKeys(options), true, shouldDrop),
    Date.now() + BUSY_MS,
  );
  return records.filter((each) => each.table === memory.ENGRAM_TABLE && shouldDrop(each)).length;
}

/**
 * Purges the records that `shouldDrop` selects, and rotates the affected keys, which makes old
 * copies of the store unreadable. By default it selects the markers that an erasure leaves, one for
 * each affected scope. With `all`, it rotates every key, even if there is nothing to purge.
 */
export async function purgeAndRotate(
  { home, realm = MEMORY_REALM }: MemoryOptions,
  { address, name }: MemoryIdentity,
  keys: SegmentKeys | null,
  all: boolean,
  shouldDrop: (record: StoredWrite) => boolean = isErasureMark,
): Promise<void> {
  const host = hostIdFromAddress(address);
  const sealing = keys === null ? null : { keys, segmentOf: encryptionSegment };
  // In an unencrypted store, purging the markers rewrites no other record, so the large tables need
  // not be read.
  const large = ['log', memory.ENGRAM_TABLE, 'scope', SUMMARY_TABLE].map(
    (table) => [memory.MEMORY_ACTOR, table] as const,
  );
  const isPlainErasure = keys === null && shouldDrop === isErasureMark;
  const skippedTables = isPlainErasure ? [...large, [HOST_ACTOR, 'seen'] as const] : [];
  await renewStore(
    { path: join(home, 'hosts', host, 'store.db'), realm, host },
    sealing,
    (records) => {
      const drop = records.filter((each) => each.actor === memory.MEMORY_ACTOR && shouldDrop(each));
      if (drop.length === 0 && !all) return null;
      // The index has the text too. It does not see what this purge drops, so it can be kept only
      // if that is just markers.
      const index = join(home, 'memory', `${name}.index`);
      if (isPlainErasure) scrubIndexFile(index, findPosition(records));
      else deleteIndexFile(index);
      const ids = drop.flatMap(({ table, key }) => (table === memory.ENGRAM_TABLE ? [key] : []));
      purgeVectors(join(home, 'memory', `${name}.vectors`), keys, ids);
      // The signing seed and the vectors' key are in the same key file, but must not be rotated
      // here.
      const used = new Set([
        ...(keys?.segments ?? []),
        ...records.map(({ actor, table, key }) => encryptionSegment(actor, table, key)!),
      ]);
      used.delete(AUTHOR);
      used.delete(VECTOR_SEGMENT);
      return {
        drop,
        segments: all ? used : new Set([...used].filter(affectedSegments(records, drop))),
      };
    },
    skippedTables,
  );
}

function isErasureMark({ table }: StoredWrite): boolean {
  return table === memory.ERASED_TABLE;
}

/**
 * Returns a predicate for the segments that may have held erased text:
 * - those of the erased scopes' operations and memories;
 * - every segment that belongs to no scope.
 *
 * The key of an `erased` record is a scope's 16-digit id, and the key of a `log` record starts with
 * `<scope id>/<log id>`.
 */
function affectedSegments(
  records: readonly StoredWrite[],
  erased: readonly StoredWrite[],
): (segment: string) => boolean {
  const scopes = new Set(erased.map(({ key }) => key));
  const logs = new Set<string>();
  for (const { table, key } of records) {
    if (table === 'log' && scopes.has(key.slice(0, 16))) logs.add(key.split('/')[1]!);
  }
  return (segment) => {
    const [table, prefix = ''] = segment.split(' ');
    return table === 'log'
      ? scopes.has(prefix)
      : table === memory.ENGRAM_TABLE
        ? logs.has(prefix)
        : true;
  };
}

/** Reads a memory's committed records without opening it. */
export function committedRecords(options: MemoryOptions): readonly StoredWrite[] {
  if (!isStored(options)) return [];
  const path = join(options.home, 'hosts', hostIdFromAddress(memoryAddress(options)), 'store.db');
  if (!existsSync(path)) return [];
  const keys = encryptionKeys(options);
  const { records } = readStore(path);
  const own = records.filter(({ actor }) => actor === memory.MEMORY_ACTOR);
  return decodeRecords(keys === null ? own : decryptSegmentRecords(own, keys, encryptionSegment));
}

/** Retries `open` while another process holds the store, until the time `until`. */
export async function whenFree<T>(open: () => Promise<T>, until: number): Promise<T> {
  for (;;) {
    try {
      return await open();
    } catch (error) {
      if ((error as { code?: string }).code !== 'busy' || Date.now() > until) throw error;
      await new Promise((resolve) => setTimeout(resolve, BUSY_AGAIN_MS));
    }
  }
}
