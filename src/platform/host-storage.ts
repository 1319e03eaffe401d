/** A host's own data: its directory, encryption keys, store and search index. */
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Json } from '../core/kernel/index.ts';
import type {
  Query,
  QueryAnswer,
  QueryRequest,
  RecordWrite,
  Store,
  StoredWrite,
} from '../core/ports/index.ts';
import { createStateDirectory, makePrivate } from '../runtime/embedded/state-directory.ts';
import type { SegmentResolver } from '../runtime/embedded/index.ts';
import { witnessPath } from '../runtime/embedded/places.ts';
import { SqliteQuery } from '../runtime/embedded/query.ts';
import { deadLetterEntries } from '../runtime/embedded/store/ledger/ledger-page.ts';
import { readStore } from '../runtime/embedded/store/reading.ts';
import {
  deriveMasterKey,
  SealedStore,
  SegmentKeys,
  decryptSegmentRecords,
} from '../runtime/embedded/store/sealed-store.ts';
import { SqliteStore } from '../runtime/embedded/store/sqlite-store.ts';
import { isEncrypted } from '../runtime/embedded/store/encryption.ts';
import type { HostConfig } from './host-config.ts';
import { CannotStart } from './host-options.ts';

export class HostStorage {
  readonly directory: string;
  /** The path of the local store. */
  readonly path: string;
  readonly isJournaled: boolean;
  readonly #options: HostConfig;
  readonly #home: string;
  readonly #id: string;
  readonly #keys: SegmentKeys | null;

  /** Creates the host's directory, and checks the passphrase. */
  constructor(options: HostConfig, home: string, id: string) {
    this.#options = options;
    this.#home = home;
    this.#id = id;
    const directory = options.directory ?? join(home, 'hosts', id);
    if (options.home !== undefined) createStateDirectory(home);
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    if (options.directory === undefined) makePrivate(directory);
    this.directory = directory;
    this.path = join(directory, 'store.db');
    this.#keys = openEncryptionKeys(options.passphrase, directory, id);
    this.isJournaled = options.unjournaled !== true && this.#keys === null;
  }

  get isEncrypted(): boolean {
    return (
      this.#keys !== null || (this.#options.backend?.isEncrypted ?? isEncrypted(this.directory))
    );
  }

  createStore(): SqliteStore | ReturnType<NonNullable<HostConfig['backend']>['store']> {
    const options = this.#options;
    const { realm, name, backend } = options;
    const { path, isJournaled } = this;
    // The state directory's witness countersigns the checkpoints of its hosts. A host with a custom
    // `directory` is included only if it has a label.
    const isWitnessed =
      options.home !== undefined &&
      (options.directory === undefined || options.label !== undefined);
    const witness = !isWitnessed
      ? {}
      : {
          witness: {
            path: witnessPath(this.#home),
            name: options.label ?? `host/${realm}/${name}`,
          },
        };
    const journaling = isJournaled
      ? ({ journal: options.record === true ? 'full' : 'contracts' } as const)
      : null;
    return (
      backend?.store({ realm, host: this.#id, name, ...journaling }) ??
      new SqliteStore({
        path,
        realm,
        host: this.#id,
        // Without a journal, deleted data is also overwritten in the file.
        ...(journaling ?? { erases: true }),
        ...witness,
      })
    );
  }

  withEncryption(store: SqliteStore): Store {
    const { seal } = this.#options;
    if (seal !== undefined) return seal(store);
    return this.#keys === null ? store : new SealedStore(store, this.#keys, tableSegment);
  }

  /**
   * Reads a dead letter's ledger entry, so that the host can detect a letter that was tampered
   * with. Only an unencrypted local store gets this. Encryption already detects tampering, and
   * encrypted entries cannot be read here.
   */
  deadLetterWitness(): { witnessed?: (letter: string) => Json } {
    if (
      this.#keys !== null ||
      this.#options.seal !== undefined ||
      this.#options.backend !== undefined
    ) {
      return {};
    }
    return { witnessed: deadLetterEntries(this.path) as (letter: string) => Json };
  }

  createIndex(): LazyIndex {
    return new LazyIndex(() => {
      const { records } = readStore(this.path);
      return this.#keys === null
        ? records
        : decryptSegmentRecords(records, this.#keys, tableSegment);
    });
  }
}

/** Names the encryption key of a record. Each table of each actor has its own key. */
const tableSegment: SegmentResolver = (actor, table) => `${actor} ${table}`;

/**
 * Returns the store's encryption keys, or null without a passphrase. Throws `StoreError` if the
 * passphrase is wrong.
 */
function openEncryptionKeys(
  passphrase: string | undefined,
  directory: string,
  id: string,
): SegmentKeys | null {
  const path = join(directory, 'store.keys');
  const isSealed = existsSync(path);
  if (passphrase === undefined) {
    if (isSealed) {
      throw new CannotStart(
        `the data in ${directory} is encrypted: open the host with its passphrase`,
      );
    }
    return null;
  }
  if (!isSealed && existsSync(join(directory, 'store.db'))) {
    throw new CannotStart(
      `the data in ${directory} is not encrypted: only a new host can have a passphrase, so use another name`,
    );
  }
  const keys = new SegmentKeys({ path, master: deriveMasterKey(passphrase, `host ${id}`) });
  // The first key creates the file, which marks the store as encrypted.
  if (!isSealed) keys.rotate('ledger');
  return keys;
}

/**
 * The search index of a host's records. Most hosts are never searched, so it is built on the first
 * search and updated from then on.
 */
export class LazyIndex {
  readonly #stored: () => readonly StoredWrite[];
  #index: SqliteQuery | null = null;

  constructor(stored: () => readonly StoredWrite[]) {
    this.#stored = stored;
  }

  apply(writes: readonly RecordWrite[], loaded: boolean): void {
    if (!loaded) return this.#index?.apply(writes, false);
    // `loaded` means that the host has reloaded its state. `writes` then lacks the records that are
    // kept only on disk, so drop the index and let the next search rebuild it from the store.
    this.#index?.close();
    this.#index = null;
  }

  find(request: QueryRequest): Promise<QueryAnswer> {
    if (this.#index === null) {
      this.#index = new SqliteQuery();
      // The store may already have commits that the host has not reported yet. They will be applied
      // again in order, which gives the same final state.
      this.#index.apply(this.#stored(), true);
    }
    const index: Query = this.#index;
    return new Promise((resolve, reject) =>
      index.find(request, (error, answer) =>
        answer === null ? reject(error ?? new Error('no answer')) : resolve(answer),
      ),
    );
  }

  close(): void {
    this.#index?.close();
  }
}
