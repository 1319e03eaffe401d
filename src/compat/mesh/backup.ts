/**
 * Backs up a standalone mesh (one opened with `openMesh`) to one file, and restores it. The file holds:
 * - the stored records of the mesh's root: added agents, conflicts, quarantines and results
 * - each agent's latency measurements
 * - a snapshot of the agents' state
 *
 * It is written atomically. Its first line has a SHA-256 of the rest, which is verified before the rest is parsed.
 *
 * Throughout, `started` is the number of agents that the mesh was started with. A state directory keeps a separate store for each
 * such size.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import type { StoredWrite } from '../../core/ports/index.ts';
import { meshHostName, MESH_REALM } from './io/index.ts';
import { readStore } from '../../runtime/embedded/index.ts';
import { writeAtomic, writeAtomicSync } from '../../runtime/embedded/atomic-file.ts';
import { commitOnce } from '../../platform/commit-once.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import type { RetainedBroadcast } from './broadcasts.ts';
import { storeDirectory, storePath } from '../../platform/mesh-store-path.ts';

const BYTES_MAX = 1024 * 1024 * 1024; // a million agents with their conflicts need a tenth of this

/** The state of all agents. An agent's "context" is a hash of the broadcasts that it has received. */
export interface AgentSnapshot {
  readonly agents: number;
  /** The context of an agent that has received every broadcast. */
  readonly context: number;
  /** Each agent's context, as base64 of little-endian 32-bit numbers in agent order. */
  readonly contexts: string;
  /** How many operations each agent has committed, in the same encoding. */
  readonly done: string;
  /** The last broadcasts, for replay to agents that missed them. `leftOut` is the number of older ones. */
  readonly said?: readonly RetainedBroadcast[];
  readonly leftOut?: number;
}

interface Body {
  readonly at: number;
  /** The number of agents that the mesh was started with, which identifies its saved state. */
  readonly started: number;
  readonly records: readonly StoredWrite[];
  readonly snapshot: AgentSnapshot;
}

export interface BackupSummary {
  readonly file: string;
  readonly bytes: number;
  readonly records: number;
  readonly agents: number;
  readonly sha256: string;
}

function snapshotPath(home: string, started: number): string {
  return join(storeDirectory(home, started), 'agents.json');
}

export function saveSnapshotSync(home: string, started: number, snapshot: AgentSnapshot): void {
  writePrivateFile(snapshotPath(home, started), `${JSON.stringify(snapshot)}\n`);
}

/** The asynchronous form of `saveSnapshotSync`, which does not block the event loop of a running mesh. */
export async function saveSnapshot(home: string, started: number, snapshot: AgentSnapshot): Promise<void> {
  await writeAtomic(snapshotPath(home, started), `${JSON.stringify(snapshot)}\n`, { flush: true, mode: 0o600 });
}

export function readSnapshot(home: string, started: number): AgentSnapshot | null {
  const path = snapshotPath(home, started);
  return existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as AgentSnapshot) : null;
}

export function writeBackup(
  file: string,
  home: string,
  started: number,
  snapshot: AgentSnapshot,
  measured: readonly StoredWrite[],
): BackupSummary {
  const records = [...readStore(storePath(home, started)).records, ...measured];
  const body = gzipSync(JSON.stringify({ at: Date.now(), started, records, snapshot } satisfies Body));
  const sha256 = createHash('sha256').update(body).digest('hex');
  const head = `${JSON.stringify({ schema: 'skein.mesh-backup.v1', sha256, bytes: body.length })}\n`;
  writePrivateFile(file, Buffer.concat([Buffer.from(head), body]));
  return { file, bytes: head.length + body.length, records: records.length, agents: snapshot.agents, sha256 };
}

/**
 * Restores a backup into a state directory in which no mesh is running. An existing store for the same mesh size is kept with the
 * suffix `.before`.
 */
export async function restoreBackup(file: string, home: string): Promise<Outcome<BackupSummary & { readonly started: number }>> {
  const read = readBackup(file);
  if (!read.ok) return read;
  const { at, started, records, snapshot, sha256, bytes } = read.value;
  const path = storePath(home, started);
  mkdirSync(dirname(path), { recursive: true });
  for (const end of ['', '-wal', '-shm']) if (existsSync(path + end)) renameSync(path + end, `${path}.before${end}`);
  const host = { path, realm: MESH_REALM, host: meshHostName(0) };
  // Lets the restored mesh report when its last backup was made.
  const backedUp = { room: 'mesh', table: 'backup', key: 'last', version: 1, value: String(at) };
  // Skip the records of the `host` actor, because its work in progress belongs to the incarnation that was backed up.
  await commitOnce(host, [...records.filter(({ room }) => room !== 'host'), backedUp], { restored: sha256 });
  saveSnapshotSync(home, started, snapshot);
  return { ok: true, value: { file, bytes, records: records.length, agents: snapshot.agents, sha256, started } };
}

function readBackup(file: string): Outcome<Body & { readonly sha256: string; readonly bytes: number }> {
  const invalid = (why: string) =>
    refuse({ kind: 'missing', what: `cannot restore ${file}: ${why}`, next: 'skein mesh backup FILE' });
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch (error) {
    return invalid((error as Error).message);
  }
  const end = bytes.subarray(0, 1_024).indexOf(10);
  let head: { readonly schema?: unknown; readonly sha256?: unknown };
  try {
    head = JSON.parse(bytes.toString('utf8', 0, Math.max(0, end))) as typeof head;
  } catch {
    return invalid('it is not a mesh backup');
  }
  const body = bytes.subarray(end + 1);
  const sha256 = createHash('sha256').update(body).digest('hex');
  if (head.schema !== 'skein.mesh-backup.v1') return invalid('its format or version is not supported');
  if (head.sha256 !== sha256) return invalid('it is corrupted (checksum mismatch)');
  const read = JSON.parse(gunzipSync(body, { maxOutputLength: BYTES_MAX }).toString('utf8')) as Body;
  return { ok: true, value: { ...read, sha256, bytes: bytes.length } };
}

function writePrivateFile(path: string, content: string | Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true });
  writeAtomicSync(path, content, { flush: true, mode: 0o600 });
}
