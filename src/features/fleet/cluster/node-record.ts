/**
 * The file that a cluster node keeps in its state directory (`home`). It tells the CLI how to reach
 * the cluster, and locates the node's command socket. It can contain passwords, so only its owner
 * may read it.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { InvalidOptionError } from '../../../core/kernel/index.ts';
import type { NatsPlace } from '../../../core/ports/index.ts';
import { writeAtomicSync } from '../../../runtime/embedded/atomic-file.ts';
import type { RegionUrls } from './options.ts';
import type { SecurityOptions } from './security/options.ts';

const FOLDER = 'cluster';

export interface NodeRecord {
  readonly fleet: string;
  readonly node: string;
  readonly session: string;
  readonly store: string;
  readonly regionStores?: RegionUrls | undefined;
  readonly nats?: string | NatsPlace | undefined;
  readonly security?: SecurityOptions;
}

/** The path of a node's record. The path of its command socket is derived from it. */
export function recordPath(home: string, fleet: string): string {
  return join(home, FOLDER, fleet, 'node.json');
}

/** The paths of all node records in a state directory, sorted by fleet. */
export function recordPaths(home: string): string[] {
  const fleets = existsSync(join(home, FOLDER)) ? readdirSync(join(home, FOLDER)).toSorted() : [];
  return fleets.map((fleet) => recordPath(home, fleet)).filter((path) => existsSync(path));
}

/**
 * Returns null if no node of the fleet has run in this directory. Without `fleet`, throws if the
 * directory has nodes of several fleets.
 */
export function readRecord(home: string, fleet: string | undefined): NodeRecord | null {
  const paths = recordPaths(home).filter(
    (path) => fleet === undefined || path === recordPath(home, fleet),
  );
  const records = paths.flatMap(tryReadRecord);
  if (records.length > 1) {
    throw new InvalidOptionError(
      `${home} has nodes of ${records.length} fleets (${records.map((one) => one.fleet).join(', ')}): name one of them`,
    );
  }
  return records[0] ?? null;
}

/**
 * Creates an empty record if there is none, so that the socket can be served before the node has
 * joined.
 */
export function touchRecord(path: string): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  writeFileSync(path, '', { flag: 'a', mode: 0o600 });
}

export function writeRecord(home: string, record: NodeRecord): void {
  const path = recordPath(home, record.fleet);
  writeAtomicSync(path, JSON.stringify(record), {
    mode: 0o600,
    flush: true,
    temporary: `${path}.new`,
  });
}

/**
 * Reads one record. An unreadable record counts as missing: the next start rewrites it, and a parse
 * error could quote a password.
 */
function tryReadRecord(path: string): NodeRecord[] {
  try {
    const record = JSON.parse(readFileSync(path, 'utf8')) as NodeRecord;
    return typeof record.store === 'string' ? [record] : [];
  } catch {
    return [];
  }
}
