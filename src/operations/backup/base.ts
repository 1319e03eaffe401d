/** Opens the backup that an incremental backup continues. */
import { existsSync, realpathSync } from 'node:fs';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import {
  Archive,
  ArchiveError,
  type ArchiveStorage,
  Chain,
  CHAIN_SCHEMA,
  earlierLinks,
  FILE_STORAGE,
  type LinkName,
  splitName,
} from './io/index.ts';
import { type BackupManifest, isValidManifest } from './manifest.ts';

export const START_CHAIN = 'start a new chain: skein backup FILE --incremental';

export interface Base extends Pick<BackupManifest, 'ledgers' | 'refs'> {
  readonly chain: Chain;
  /** The links of `chain`, oldest first. */
  readonly names: readonly LinkName[];
}

/**
 * `since` is the backup to continue with `file`, or undefined to start a chain. The caller closes
 * the chain.
 */
export async function openBase(
  storage: ArchiveStorage,
  file: string,
  since: string | undefined,
): Promise<Outcome<Base>> {
  if (since === undefined) {
    return { ok: true, value: { chain: new Chain(), names: [], ledgers: [], refs: {} } };
  }
  // A link such as `latest` will point elsewhere later, so the chain records the name behind it.
  const real = (path: string): string =>
    storage === FILE_STORAGE && existsSync(path) ? realpathSync(path) : path;
  const [directory, name] = splitName(real(since));
  if (real(directory || '.') !== real(splitName(file)[0] || '.')) {
    return refuse({
      kind: 'usage',
      what: `${file} is not in the same directory as ${directory}${name}, where a restore looks for its chain`,

      next: 'keep the backups of a chain together',
    });
  }
  let archive: Archive | undefined;
  try {
    const source = await storage.open(since);
    if (source === null) {
      return refuse({
        kind: 'missing',
        what: `the earlier backup ${since} is missing`,
        next: START_CHAIN,
      });
    }
    archive = await Archive.open(source, `the earlier backup ${since} is damaged: `);
    const manifest = archive.says as unknown as BackupManifest;
    if (manifest.schema !== CHAIN_SCHEMA) {
      throw new ArchiveError(
        'this version continues only a backup that it wrote with --incremental or --since',
      );
    }
    if (!isValidManifest(manifest)) throw new ArchiveError('its manifest is invalid');
    const names = [...earlierLinks(archive), { name, sha256: archive.sha256 }];
    const chain = await Chain.open(storage, directory + name, archive);
    return { ok: true, value: { chain, names, ledgers: manifest.ledgers, refs: manifest.refs } };
  } catch (error) {
    await archive?.close();
    if (!(error instanceof ArchiveError)) throw error;
    return refuse({
      kind: 'missing',
      what: `${since} cannot be continued: ${error.message}`,
      next: START_CHAIN,
    });
  }
}
