/**
 * The passphrase of a cluster node's replica. It is derived from the fleet's first data key, which
 * no rotation changes. The file `memory/<host>.cluster-key` holds a copy of that key, wrapped by
 * the master key as in the database, so that a command needs only the master key to open the
 * replica.
 */
import { createHmac } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { errorMessage } from '../../core/kernel/index.ts';
import { syncPathSync, writeAtomicSync } from '../../runtime/embedded/atomic-file.ts';
import { localMasterKey } from '../../runtime/embedded/crypto/master-key.ts';
import { MemoryRefused } from './errors.ts';

interface Place {
  readonly home: string;
  readonly host?: string | undefined;
}

export interface ClusterKeyFile {
  /** Identifies the data key, and reveals nothing about it. */
  readonly id: string;
  /** Where the master key may be, such as `file:/etc/skein/key`. */
  readonly sources: readonly string[];
  readonly wrapped: string;
  /** True while the replica may have data from before the key. */
  readonly hasPlainText: boolean;
}

/** The passphrases that this process has unlocked, by the id of their data key. */
const passphrases = new Map<string, string>();

export function clusterKeyPath({ home, host }: Place): string {
  return join(home, 'memory', `${host}.cluster-key`);
}

/** Returns null if the memory is not encrypted under a cluster's master key. */
export function readClusterKey(place: Place): ClusterKeyFile | null {
  const path = clusterKeyPath(place);
  if (place.host === undefined || !existsSync(path)) return null;
  try {
    const file = JSON.parse(readFileSync(path, 'utf8')) as ClusterKeyFile;
    if (typeof file.wrapped === 'string' && Array.isArray(file.sources)) return file;
  } catch (error) {
    if (!(error instanceof SyntaxError || error instanceof TypeError)) throw error;
  }
  throw new MemoryRefused(
    'invalid',
    `the key file ${path} cannot be read: restore it from a backup`,
  );
}

export function writeClusterKey(place: Place, file: ClusterKeyFile): void {
  const path = clusterKeyPath(place);
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  writeAtomicSync(path, JSON.stringify(file), {
    flush: true,
    mode: 0o600,
    temporary: `${path}.new`,
  });
  syncPathSync(dirname(path));
}

/**
 * Makes the passphrase that derives from `dataKey` available in this process, and returns the key's
 * id.
 */
export function addClusterKey(dataKey: Uint8Array): string {
  const derive = (purpose: string): string =>
    createHmac('sha256', dataKey).update(purpose).digest('hex');
  passphrases.set(derive('id'), derive('memory replica'));
  return derive('id');
}

/**
 * Unwraps the replica's key, if it has one, with the first master key that fits. Call it before
 * `clusterPassphrase`, which cannot wait for a master key in Vault.
 */
export async function unlockClusterKey(
  place: Place,
  ...moreSources: readonly string[]
): Promise<void> {
  const file = readClusterKey(place);
  if (file === null || passphrases.has(file.id)) return;
  const { masterKey } = await import('../../runtime/embedded/crypto/key-source.ts');
  const problems: string[] = [];
  for (const source of new Set([...moreSources, ...sourcesOf(file)])) {
    try {
      const key = await masterKey(source).unwrap(file.wrapped);
      if (key !== null && addClusterKey(key) === file.id) return;
      problems.push(`the master key ${source} is wrong`);
    } catch (error) {
      problems.push(errorMessage(error));
    }
  }
  throw locked(place, ` (${problems[0]})`);
}

/** Returns null if the memory is not encrypted under a cluster's master key. */
export function clusterPassphrase(place: Place): string | null {
  const file = readClusterKey(place);
  if (file === null) return null;
  let cause = '';
  for (const source of passphrases.has(file.id)
    ? []
    : sourcesOf(file).filter((one) => /^(env|file):/.test(one))) {
    try {
      const key = localMasterKey(source).unwrap(file.wrapped);
      if (key !== null) addClusterKey(key);
    } catch (error) {
      cause ||= ` (${errorMessage(error)})`;
    }
  }
  const passphrase = passphrases.get(file.id);
  if (passphrase === undefined) throw locked(place, cause);
  return passphrase;
}

function sourcesOf({ sources }: ClusterKeyFile): string[] {
  return [...sources, process.env['SKEIN_KEY_SOURCE'] || 'env:SKEIN_ENCRYPTION_KEY'];
}

function locked({ home, host }: Place, cause: string): MemoryRefused {
  const what = `the memory ${host} in ${home} is encrypted under its cluster's master key${cause}`;
  return new MemoryRefused('denied', `${what}: set SKEIN_KEY_SOURCE or SKEIN_ENCRYPTION_KEY`);
}
