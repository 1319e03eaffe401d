/**
 * What lies in a home, `.skein/`, and what becomes of it in a backup. One list for both ways: what a backup takes is what a restore
 * lets in, so that no file of a stranger gets a place that nobody knows. Whoever keeps a new file in a home gives it a line here.
 */
import { type Dirent, readdirSync } from 'node:fs';
import { join, relative } from 'node:path';

/**
 * store: a ledger with its records. database: shared by processes, written while they run. blob: named by its hash. secret: a private
 * key, never open in a backup. soft: made anew by whoever needs it.
 */
export type PartKind = 'store' | 'database' | 'file' | 'blob' | 'secret' | 'soft';

const PARTS: readonly (readonly [PartKind, RegExp])[] = [
  ['store', /^(?:runs\/[1-9]\d{0,8}|hosts\/[0-9a-f]{12}|mesh\/\d{1,9})\/store\.db$/],
  ['database', /^(?:halt|register|money|witness\/seen|hosts\/[0-9a-f]{12}\/backlog)\.db$/],
  ['blob', /^(?:runs\/[1-9]\d{0,8}|hosts\/[0-9a-f]{12}|mesh)\/blobs\/[0-9a-f]{2}\/[0-9a-f]{62}$/],
  ['secret', /^(?:operator|realm)\.seed$|^memory\/(?:[^/]+\/)?(?:author\.seed|shared\.secret)$/],
  ['secret', /^(?:(?:runs|hosts|mesh)\/[0-9a-f]{1,12}|witness)\/(?:host\.key|identity\.seed)$/],
  [
    'file',
    /^(?:(?:runs|hosts|mesh)\/[0-9a-f]{1,12}|witness)\/(?:host\.pub|report\.html|notified|store\.keys?|erasures\.jsonl|agents\.json)$/,
  ],
  ['file', /^runs\/[1-9]\d{0,8}\/caller\.json$/],
  ['file', /^runs\/[1-9]\d{0,8}\/transcripts\/[a-z0-9_-]+\.\d+(?:\.reviewer)?\.jsonl$/],
  ['file', /^memory\/(?:host|runs-forgotten|[^/]+\.(?:keys|group)|[^/]+\.pending\/[0-9a-f]{64})$/],
  ['file', /^memory\/proposals\/\d{1,9}\/[0-9a-f-]{50}\.json$|^runs\/\d{1,9}\/(?:memories|memory-supplied)$/],
  ['file', /^(?:(?:reputation|skills)\/runs\/\d{1,15}-[1-9]\d{0,8}|reputation\/resets\/[0-9a-f]{16})\.json$/],
  ['file', /^skills\/(?:proposed|accepted|rejected)\/[a-z0-9-]{1,64}\/SKILL\.md$/],
  ['file', /^shard-payloads\/\d{1,15}-[0-9a-f]{8}-[0-9a-f]{64}\.json$/],
  ['soft', /^policy\/decisions\.(?:lock|jsonl\.new)$/],
  ['file', /^(?:policy|mesh\/jobs\/\d{1,15})\/./],
  ['soft', /-(?:wal|shm|journal)$|\.[0-9a-f-]{36}$|\.(?:new|now|\d+)$/], // of databases, and of what is being written
  ['soft', /^(?:api\.token$|passkeys\/)/], // a restore must not bring back a revoked credential
  ['soft', /^hosts\/[0-9a-f]{12}\/search\.db$/], // derived from the journal
  ['soft', /\/socket-directory$/], // of an open host
  [
    'soft',
    /^(?:\.gitignore$|runs\/for-|restoring(?:\.db|\.plan)?$|run\/|logs\/|cluster\/|hosts\/[0-9a-f]{12}\/requests\/|drills\/|checkouts\/|backup-\d+\/|mesh\/processes\.jsonl$|memory\/[^/]+\.(?:index|vectors)$)/,
  ],
];

/** Null: nobody knows such a file. */
export function partKind(path: string): PartKind | null {
  // Of `policy` and of jobs any name will do; what would leave its directory, or hide in it, is none.
  if (path.split('/').some((name) => name === '' || name === '.' || name === '..') || /[\p{Cc}\\]/u.test(path)) return null;
  return PARTS.find(([, pattern]) => pattern.test(path))?.[0] ?? null;
}

export interface Found {
  /** From the home, with slashes. */
  readonly path: string;
  /** Null also for what is no file: a link, a socket. */
  readonly kind: PartKind | null;
}

/** In the order of names, by code units. `below`: of this directory in it alone. */
export function partsIn(home: string, below = ''): readonly Found[] {
  const entries: readonly Dirent[] = readdirSync(join(home, below), { recursive: true, withFileTypes: true });
  const found = entries.flatMap((entry): Found[] => {
    if (entry.isDirectory()) return [];
    const path = relative(home, join(entry.parentPath, entry.name));
    const kind = partKind(path);
    return [{ path, kind: entry.isFile() || kind === 'soft' ? kind : null }];
  });
  return found.toSorted((a, b) => (a.path < b.path ? -1 : 1));
}
