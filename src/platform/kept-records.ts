/** Records that a surface keeps across its own death, by key. One process at a time has them; each change is durable when it is told. */
import { join } from 'node:path';
import { canonicalJson, type Json, sha256Hex } from '../core/kernel/index.ts';
import { type Opened, StoreError } from '../core/ports/index.ts';
import { NewerFormatError } from '../runtime/embedded/format-version.ts';
import { SqliteStore } from '../runtime/embedded/index.ts';
import { refuse } from './problem.ts';
import type { Outcome } from './types.ts';

const RECORD_VERSION = 1;

export interface KeptRecords {
  /** As they were when this was opened, by key. */
  readonly before: ReadonlyMap<string, Json>;
  /** null removes it. Rejects with `StoreError` when it could not be kept. */
  readonly put: (key: string, value: Json | null) => Promise<void>;
  readonly close: () => Promise<void>;
}

/** `name` of whom they are: `a2a`. They lie among the stores of hosts, and are kept by backups as these are. */
export async function openKeptRecords(repository: string, name: string): Promise<Outcome<KeptRecords>> {
  const host = sha256Hex(name).slice(0, 12);
  const path = join(repository, '.skein', 'hosts', host, 'store.db');
  const store = new SqliteStore({ path, realm: 'default', host, erases: true });
  let opened: Opened;
  try {
    opened = await new Promise((resolve, reject) =>
      store.open((error, value) =>
        value === null ? reject(error ?? new StoreError('failed', 'the store did not open')) : resolve(value),
      ),
    );
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return refuse('refused', error.message, [], '');
  }
  const newer = opened.records.find(({ version }) => version > RECORD_VERSION);
  if (newer !== undefined) {
    await new Promise<void>((resolve) => store.close(resolve));
    return refuse('refused', new NewerFormatError(path, newer.version, RECORD_VERSION).message, [], '');
  }
  let sequence = 0;
  return {
    ok: true,
    value: {
      before: new Map(opened.records.map(({ key, value }) => [key, JSON.parse(value) as Json])),
      put: (key, value) => {
        const write = {
          room: name,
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
