/**
 * Classifies the files of a state directory (`.skein/`) for backup and restore. Both use this one
 * list, so a restore accepts only the paths that a backup would include. A feature that adds a file
 * to the state directory must add a pattern here.
 */
import { type Dirent, readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { isFinderFile } from '../../../runtime/embedded/paths.ts';

/**
 * How a backup treats a file.
 * - `store`: a ledger with its records.
 * - `database`: a database that running processes share and write.
 * - `file`: copied as it is.
 * - `blob`: a file that is named by its hash.
 * - `secret`: a private key, which is only ever backed up encrypted.
 * - `soft`: left out, and recreated when it is needed.
 */
export type PartKind = 'store' | 'database' | 'file' | 'blob' | 'secret' | 'soft';

/** The logs of the actions that local members of a fleet's mesh have committed. */
export const MEMBER_COMMITS: RegExp = /^members-[^/]+\.commits(?:\.old)?$/;

/** The first pattern that matches a path gives its kind. */
const PARTS: readonly (readonly [PartKind, RegExp])[] = [
  ['store', /^(?:runs\/[1-9]\d{0,8}|hosts\/[0-9a-f]{12}|mesh\/\d{1,9})\/store\.db$/],
  ['database', /^(?:halt|register|money|witness\/seen|hosts\/[0-9a-f]{12}\/backlog)\.db$/],
  ['blob', /^(?:runs\/[1-9]\d{0,8}|hosts\/[0-9a-f]{12}|mesh)\/blobs\/[0-9a-f]{2}\/[0-9a-f]{62}$/],
  ['secret', /^(?:operator|realm)\.seed$|^memory\/(?:[^/]+\/)?(?:author\.seed|shared\.secret)$/],
  ['secret', /^(?:(?:runs|hosts|mesh)\/[0-9a-f]{1,12}|witness)\/(?:host\.key|identity\.seed)$/],
  [
    'file',
    /^(?:(?:runs|hosts|mesh)\/[0-9a-f]{1,12}|witness)\/(?:host\.pub|report\.html|notified|store\.keys?|(?:erasures|member-keys)\.jsonl|(?:agents|offers)\.json)$/,
  ],
  ['file', /^runs\/[1-9]\d{0,8}\/caller\.json$|^removed-runs\/[1-9]\d{0,8}$/],
  ['file', /^runs\/[1-9]\d{0,8}\/transcripts\/[a-z0-9_-]+\.\d+(?:\.reviewer)?\.jsonl$/],
  [
    'file',
    /^memory\/(?:host|runs-forgotten|[^/]+\.(?:keys|cluster-key|group)|[^/]+\.pending\/[0-9a-f]{64})$/,
  ],
  [
    'file',
    /^memory\/proposals\/\d{1,9}\/[0-9a-f-]{50}\.json$|^runs\/\d{1,9}\/(?:memories|memory-supplied)$/,
  ],
  [
    'file',
    /^(?:(?:reputation|skills|decisions|spending)\/runs\/\d{1,15}-[1-9]\d{0,8}|reputation\/resets\/[0-9a-f]{16})\.json$/,
  ],
  ['file', /^skills\/(?:proposed|accepted|rejected)\/[a-z0-9-]{1,64}\/SKILL\.md$/],
  ['file', /^shard-payloads\/\d{1,15}-[0-9a-f]{8}-[0-9a-f]{64}\.json$/],
  ['file', /^(?:watch\/merged-[0-9a-f]{12}|drafts\/\d{1,9}\.[a-z]+)$/],
  ['soft', /^policy\/decisions\.(?:lock|jsonl\.new)$/],
  ['file', /^(?:policy|mesh\/jobs\/\d{1,15})\/./],
  // Database side files and temporary files.
  ['soft', /-(?:wal|shm|journal|creating)$|\.[0-9a-f-]{36}$|\.(?:new|now|\d+)$/],
  // A restore must not bring back a revoked credential.
  ['soft', /^(?:api\.token$|passkeys\/)|\/user-tokens\.key$/],
  ['soft', /^hosts\/[0-9a-f]{12}\/search\.db$/], // derived from the journal
  ['soft', /^hosts\/[0-9a-f]{12}\/mesh-history-1\.json$/], // statistics of the last day
  ['soft', /^hosts\/[0-9a-f]{12}\/erasures-unknown$/], // each restore decides that again
  ['soft', /^runs\/\d+\/cache\//], // derived from the run's store and from git
  ['soft', /^usage-limits\/|^mesh-conversation-[0-9a-f]{8}\.json$/], // valid for minutes
  ['soft', /^watch-start\.json$/], // without it, the next start lists all its settings
  ['soft', /\/socket-directory$|^members-[^/]+\.path$/], // belong to a running host
  // Only the ids of later commits matter, and a restore keeps the local ones.
  ['soft', MEMBER_COMMITS],
  [
    'soft',
    /^(?:\.gitignore$|runs\/for-|restoring(?:\.db|\.plan)?$|run\/|logs\/|cluster\/|hosts\/[0-9a-f]{12}\/requests\/|drills\/|checkouts\/|backup-\d+\/|mesh\/processes\.jsonl$|memory\/[^/]+\.(?:index|vectors)$)/,
  ],
];

/** The kind of the file at this relative path, or null if it is unknown. */
export function partKind(path: string): PartKind | null {
  // The patterns for `policy` and jobs match any name, so first reject path traversal, control
  // characters and backslashes.
  if (
    path.split('/').some((name) => name === '' || name === '.' || name === '..') ||
    /[\p{Cc}\\]/u.test(path)
  ) {
    return null;
  }
  return PARTS.find(([, pattern]) => pattern.test(path))?.[0] ?? null;
}

export interface StateFile {
  /** Relative to the state directory, with forward slashes. */
  readonly path: string;
  /**
   * Null for an unknown file, and for anything that is not a regular file, such as a link or a
   * socket.
   */
  readonly kind: PartKind | null;
}

/**
 * Lists the files of a state directory, or only those in its subdirectory `below`, sorted by code
 * units.
 */
export function listStateFiles(home: string, below = ''): readonly StateFile[] {
  const entries: readonly Dirent[] = readdirSync(join(home, below), {
    recursive: true,
    withFileTypes: true,
  });
  const found = entries.flatMap((entry): StateFile[] => {
    if (entry.isDirectory() || isFinderFile(entry.name)) return [];
    const path = relative(home, join(entry.parentPath, entry.name));
    const kind = partKind(path);
    return [{ path, kind: entry.isFile() || kind === 'soft' ? kind : null }];
  });
  return found.toSorted((a, b) => (a.path < b.path ? -1 : 1));
}
