/**
 * A small durable key-value store for a surface (an interface to Skein, such as the A2A server)
 * whose records must survive a restart. Only one process can have it open. A change is durable when
 * its promise resolves.
 */
import { join } from 'node:path';
import { canonicalJson, type Json, sha256Hex } from '../core/kernel/index.ts';
import { StoreError, type Opened } from '../core/ports/store.ts';
import { NewerFormatError } from '../runtime/embedded/format-version.ts';
import { SqliteStore } from '../runtime/embedded/store/sqlite-store.ts';
import { refuse } from './problem.ts';
import type { Outcome } from './types.ts';

const RECORD_VERSION = 1;

export interface SurfaceRecords {
  /** The records by key, as they were when the store was opened. */
  readonly before: ReadonlyMap<string, Json>;
  /**
   * Writes a record, or deletes it if `value` is null. Rejects with `StoreError` if the commit
   * fails.
   */
  readonly put: (key: string, value: Json | null) => Promise<void>;
  readonly close: () => Promise<void>;
}

/**
 * Opens the records of the surface `name`, such as `a2a`. They are stored among the hosts' stores,
 * so backups include them.
 */
export async function openSurfaceRecords(
  repository: string,
  name: string,
): Promise<Outcome<SurfaceRecords>> {
  const host = sha256Hex(name).slice(0, 12);
  const path = join(repository, '.skein', 'hosts', host, 'store.db');
  const store = new SqliteStore({ path, realm: 'default', host, erases: true });

  let opened: Opened;
  try {
    opened = await new Promise((resolve, reject) =>
      store.open((error, value) =>
        value === null
          ? reject(error ?? new StoreError('failed', 'the store did not open'))
          : resolve(value),
      ),
    );
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return refuse({ kind: 'refused', what: error.message, next: '' });
  }

  const newer = opened.records.find(({ version }) => version > RECORD_VERSION);
  if (newer !== undefined) {
    await new Promise<void>((resolve) => store.close(resolve));
    return refuse({
      kind: 'refused',
      what: new NewerFormatError(path, newer.version, RECORD_VERSION).message,
      next: '',
    });
  }

  let sequence = 0;
  return {
    ok: true,
    value: {
      before: new Map(opened.records.map(({ key, value }) => [key, JSON.parse(value) as Json])),
      put: (key, value) => {
        const write = {
          actor: name,
          table: 'record',
          key,
          version: RECORD_VERSION,
          value: value === null ? null : canonicalJson(value),
        };
        return new Promise((resolve, reject) =>
          store.commit({ sequence: (sequence += 1), writes: [write], entries: [] }, (error) =>
            error === null ? resolve() : reject(error),
          ),
        );
      },
      close: () => new Promise((resolve) => store.close(resolve)),
    },
  };
}
