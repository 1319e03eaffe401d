/**
 * Reads what a standalone mesh of a release up to 0.7.0 recorded, from its store or from a file of
 * `skein mesh backup`.
 */
import { hash } from 'node:crypto';
import { closeSync, openSync, readFileSync, readSync, statSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { type StoredWrite, StoreError } from '../../../core/ports/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { readStore } from '../../../runtime/embedded/index.ts';

const BACKUP_START = '{"schema":"skein.mesh-backup.v1"';
const BACKUP_BYTES_MAX = 1024 * 1024 * 1024;

type BackupRecord = Pick<StoredWrite, 'table' | 'key' | 'value'>;

interface Resolution {
  readonly id: string;
  readonly at: number;
  readonly by: string;
  readonly how: string;
}

export interface StoredConflict {
  readonly id: string;
  readonly at: number;
  readonly agent: number;
  readonly type: string;
  readonly expected: string;
  readonly received: string;
  readonly settled: Resolution | null;
}

interface StoredIncident {
  readonly at: number;
  readonly failure: string;
  readonly where: string;
  readonly agents: number;
  /** How the mesh responded. */
  readonly done: string;
}

export interface StoredJob {
  readonly job: number;
  readonly at: number;
  readonly text: string;
  readonly capability: string;
  readonly state: string;
  readonly answer: string;
  readonly answer_by: number;
  readonly ended_at: number | null;
}

/** Every list has the newest first. The records have more fields than their types name. */
export interface MeshRecords {
  readonly conflicts: readonly StoredConflict[];
  readonly incidents: readonly StoredIncident[];
  readonly jobs: readonly StoredJob[];
  /** The ids of the operations that had started and not ended. */
  readonly interrupted: readonly string[];
}

export function readMeshStore(path: string): MeshRecords {
  try {
    return parseRecords(readStore(path).records);
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    throw new ProblemError({ kind: 'refused', what: error.message, next: 'skein verify --all' });
  }
}

export function isMeshBackup(file: string): boolean {
  if (statSync(file, { throwIfNoEntry: false })?.isFile() !== true) return false;
  const start = Buffer.alloc(BACKUP_START.length);
  const descriptor = openSync(file, 'r');
  try {
    readSync(descriptor, start);
  } finally {
    closeSync(descriptor);
  }
  return start.toString() === BACKUP_START;
}

/** The file has a line of JSON with the SHA-256 of the rest, which is compressed JSON. */
export function readMeshBackup(file: string): MeshRecords {
  const bytes = readFileSync(file);
  const bodyStart = bytes.indexOf('\n') + 1;
  const body = bytes.subarray(bodyStart);
  if (!bytes.subarray(0, bodyStart).includes(`"${hash('sha256', body)}"`)) {
    throw new ProblemError({
      kind: 'refused',
      what: `${file} is corrupted: its checksum does not match`,
      next: '',
    });
  }

  const text = gunzipSync(body, { maxOutputLength: BACKUP_BYTES_MAX }).toString();
  return parseRecords((JSON.parse(text) as { readonly records: readonly BackupRecord[] }).records);
}

function parseRecords(records: readonly BackupRecord[]): MeshRecords {
  const newestFirst = <T extends { readonly at: number }>(name: string): T[] =>
    records
      .flatMap(({ table, value }) =>
        table === name && value !== null ? [JSON.parse(value) as T] : [],
      )
      .toReversed()
      .toSorted((a, b) => b.at - a.at);

  const resolutions = new Map(
    newestFirst<Resolution>('settled').map((resolution) => [resolution.id, resolution]),
  );
  return {
    conflicts: newestFirst<StoredConflict>('conflict').map((each) => ({
      ...each,
      settled: resolutions.get(each.id) ?? null,
    })),
    incidents: newestFirst<StoredIncident>('incident'),
    jobs: newestFirst<StoredJob>('job'),
    interrupted: records.filter(({ table }) => table === 'run').map(({ key }) => key),
  };
}
