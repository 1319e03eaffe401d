/** What the manifest of a backup says, beside the list of its parts. */
import type { FleetLedgers } from '../ledger/types.ts';
import type { LinkName } from './io/index.ts';

/** The names, within the archive, of the git bundle and of the encrypted private keys. */
export const BUNDLE = 'skein.bundle';
export const KEYS = 'keys.sealed';

/** The manifest's description of the backup as a whole. */
export interface BackupManifest {
  /** Version 2 is a link of a chain of incremental backups. */
  readonly schema: 'skein.backup.v1' | 'skein.backup.v2';
  /** The version of Skein that wrote the backup. */
  readonly skein: string;
  readonly at: string;
  /** The path of the repository that was backed up. */
  readonly repository: string;
  /**
   * The result of verifying each copied ledger. `sound` means that it passed, and `finding` is its
   * first problem. In a chain, the next backup's verification continues from `entries` and the
   * Merkle `root`, and counts the entries before them as `skipped`.
   */
  readonly ledgers: readonly (Pick<
    FleetLedgers['ledgers'][number],
    'name' | 'sound' | 'entries' | 'finding' | 'skipped'
  > & {
    readonly root?: string;
  })[];
  /** Skein's git refs, at the commits that match these ledgers. */
  readonly refs: Readonly<Record<string, string>>;
  /** The salt for the passphrase that encrypts the keys, or null if the backup has no keys. */
  readonly keys: string | null;
  /** The files that were left out, and why. */
  readonly left: readonly { readonly path: string; readonly why: string }[];
  /** In a chain: the earlier backups that a restore needs, oldest first. */
  readonly chain?: readonly LinkName[];
  /** In a chain: about how large the restored state is. */
  readonly stateBytes?: number;
}

export function isValidManifest({
  at,
  repository,
  ledgers,
  refs,
  keys,
  left,
}: BackupManifest): boolean {
  const isText = (value: unknown): boolean => typeof value === 'string';
  return (
    [at, repository].every(isText) &&
    (keys === null || isText(keys)) &&
    typeof refs === 'object' &&
    refs !== null &&
    Object.values(refs).every(isText) &&
    Array.isArray(ledgers) &&
    ledgers.every((one) => isText(one?.name) && Number.isSafeInteger(one.entries)) &&
    Array.isArray(left) &&
    left.every((one) => isText(one?.path) && isText(one.why))
  );
}
