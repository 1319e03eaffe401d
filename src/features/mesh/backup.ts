/**
 * A mesh in one file: what its host committed (shape, growth, conflict log, quarantine, results), what was measured of each agent, and
 * what each knows. Written whole or not at all, with the hash of its bytes in its first line, which is checked before anything is
 * believed.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import type { StoredWrite } from '../../core/ports/index.ts';
import { meshHostName, MESH_REALM } from './io/index.ts';
import { readStore } from '../../runtime/embedded/index.ts';
import { writeAtomic, writeAtomicSync } from '../../runtime/embedded/atomic-file.ts';
import { commitOnce } from '../../platform/new-store.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import type { Kept } from './broadcasts.ts';
import { storeDirectory, storePath } from '../../platform/mesh-store-path.ts';

const BYTES_MAX = 1024 * 1024 * 1024; // a million agents with their conflicts take a tenth of it

/** What agents know, by number. */
export interface AgentSnapshot {
  readonly agents: number;
  /** Of whoever heard everything. */
  readonly context: number;
  /** Base 64 of 32-bit numbers, little endian: the context of each agent, and how much it has done. */
  readonly contexts: string;
  readonly done: string;
  /** The last broadcasts, and how many there were before them: who was away when the mesh went down hears them later. */
  readonly said?: readonly Kept[];
  readonly leftOut?: number;
}

interface Body {
  readonly at: number;
  /** Agents that the mesh was started with. */
  readonly started: number;
  readonly records: readonly StoredWrite[];
  readonly snapshot: AgentSnapshot;
}

export interface BackedUp {
  readonly file: string;
  readonly bytes: number;
  readonly records: number;
  readonly agents: number;
  readonly sha256: string;
}

function snapshotPath(home: string, started: number): string {
  return join(storeDirectory(home, started), 'agents.json');
}

export function keepSnapshot(home: string, started: number, snapshot: AgentSnapshot): void {
  whole(snapshotPath(home, started), `${JSON.stringify(snapshot)}\n`);
}

/** The same without holding the loop, for while the mesh is up. */
export async function keepSnapshotNow(home: string, started: number, snapshot: AgentSnapshot): Promise<void> {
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
): BackedUp {
  const records = [...readStore(storePath(home, started)).records, ...measured];
  const body = gzipSync(JSON.stringify({ at: Date.now(), started, records, snapshot } satisfies Body));
  const sha256 = createHash('sha256').update(body).digest('hex');
  const head = `${JSON.stringify({ schema: 'skein.mesh-backup.v1', sha256, bytes: body.length })}\n`;
  whole(file, Buffer.concat([Buffer.from(head), body]));
  return { file, bytes: head.length + body.length, records: records.length, agents: snapshot.agents, sha256 };
}

/** Into a home where no mesh runs; what was there under the same size is kept beside it. */
export async function restoreBackup(file: string, home: string): Promise<Outcome<BackedUp & { readonly started: number }>> {
  const read = readBackup(file);
  if (!read.ok) return read;
  const { at, started, records, snapshot, sha256, bytes } = read.value;
  const path = storePath(home, started);
  mkdirSync(dirname(path), { recursive: true });
  for (const end of ['', '-wal', '-shm']) if (existsSync(path + end)) renameSync(path + end, `${path}.before${end}`);
  const host = { path, realm: MESH_REALM, host: meshHostName(0) };
  const backedUp = { room: 'mesh', table: 'backup', key: 'last', version: 1, value: String(at) };
  // What the host itself had under way belongs to the life in which it was.
  await commitOnce(host, [...records.filter(({ room }) => room !== 'host'), backedUp], { restored: sha256 });
  keepSnapshot(home, started, snapshot);
  return { ok: true, value: { file, bytes, records: records.length, agents: snapshot.agents, sha256, started } };
}

function readBackup(file: string): Outcome<Body & { readonly sha256: string; readonly bytes: number }> {
  const wrong = (why: string) => refuse('missing', `cannot restore ${file}: ${why}`, [], 'skein mesh backup FILE');
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch (error) {
    return wrong((error as Error).message);
  }
  const end = bytes.subarray(0, 1_024).indexOf(10);
  let head: { readonly schema?: unknown; readonly sha256?: unknown };
  try {
    head = JSON.parse(bytes.toString('utf8', 0, Math.max(0, end))) as typeof head;
  } catch {
    return wrong('it is not a mesh backup');
  }
  const body = bytes.subarray(end + 1);
  const sha256 = createHash('sha256').update(body).digest('hex');
  if (head.schema !== 'skein.mesh-backup.v1') return wrong('its format or version is not supported');
  if (head.sha256 !== sha256) return wrong('it is corrupted (checksum mismatch)');
  const read = JSON.parse(gunzipSync(body, { maxOutputLength: BYTES_MAX }).toString('utf8')) as Body;
  return { ok: true, value: { ...read, sha256, bytes: bytes.length } };
}

function whole(path: string, content: string | Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true });
  writeAtomicSync(path, content, { flush: true, mode: 0o600 });
}
