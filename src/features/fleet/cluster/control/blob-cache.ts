/**
 * Caches the large payloads (blobs) of a clustered fleet in local files, for the policy gate. The
 * gate is synchronous, so it cannot read a blob from the database.
 *
 * The host consults the gate as soon as the store reports a commit as durable. The cache therefore
 * delays that report until the commit's blobs have local copies. Unused copies are deleted.
 */
import { rmSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { HOST_ACTOR } from '../../../../core/contracts/host.ts';
import type { HostBackend } from '../../../../platform/host-backend.ts';
import type { BlobRef, RecordWrite } from '../../../../core/ports/index.ts';
import { BLOB_FIELD } from '../../../../core/protocol/index.ts';
import { blobPath, fileBlobs } from '../../../../runtime/embedded/blobs.ts';

const UNUSED_MS = 120_000;
/** Matches a blob reference in canonical JSON, also when it is escaped inside a string. */
const REFERENCE = /\$skein\.blob\.v1\\*":\{\\*"bytes\\*":(\d+),\\*"sha256\\*":\\*"([0-9a-f]{64})/g;

/** Wraps a backend with the cache. `directory` belongs to the cache until `closed` is aborted. */
export function withBlobCache(
  backend: HostBackend,
  directory: string,
  closed: AbortSignal,
): HostBackend {
  const clear = (): void => {
    try {
      rmSync(directory, { recursive: true, force: true });
    } catch {
      // A copy was still being written. The directory is cleared again when this node next opens
      // the partition.
    }
  };
  clear();
  const files = fileBlobs(directory);
  const cached = new Map<string, { usedAt: number; readonly copied: Promise<unknown> }>();
  let sweeping: Promise<unknown> = Promise.resolve();
  /**
   * Ensures that a local copy exists. Never rejects: if the gate needs a copy that is missing, it
   * denies the message and names the blob.
   */
  const cacheBlob = (ref: BlobRef, content?: Uint8Array | string): Promise<unknown> => {
    const copy = async (): Promise<unknown> => files.put(content ?? (await backend.blobs.get(ref)));
    const entry = cached.get(ref.sha256) ?? {
      usedAt: 0,
      copied: sweeping.then(copy).catch(() => cached.delete(ref.sha256)),
    };
    entry.usedAt = performance.now();
    cached.set(ref.sha256, entry);
    return entry.copied;
  };
  let pendingCallbacks = 0;
  const sweep = setInterval(() => {
    const unused =
      pendingCallbacks > 0
        ? []
        : [...cached].filter(([, { usedAt }]) => performance.now() - usedAt > UNUSED_MS);
    for (const [sha256] of unused) cached.delete(sha256);
    sweeping = Promise.allSettled(unused.map(([sha256]) => rm(blobPath(directory, sha256))));
  }, UNUSED_MS / 4).unref();
  closed.addEventListener('abort', () => (clearInterval(sweep), clear()), { once: true });

  /**
   * `whenCached` calls `done` once the blobs are cached. Its callbacks are chained on `queue`,
   * because the store must report commits in order.
   */
  let queue: Promise<unknown> = Promise.resolve();
  const whenCached = (refs: readonly BlobRef[], done: () => void): void => {
    if (refs.length === 0 && pendingCallbacks === 0) return done();
    pendingCallbacks += 1;
    queue = Promise.all([queue, ...refs.map((ref) => cacheBlob(ref))]).then(() => {
      pendingCallbacks -= 1;
      done();
    });
  };
  return {
    ...backend,
    blobs: {
      get: (ref) => backend.blobs.get(ref),
      async put(content, user) {
        const ref = await backend.blobs.put(content, user);
        await cacheBlob(ref, content);
        return ref;
      },
    },
    /** When an erasure deletes blobs, delete their local copies first. */
    async erasable(realm, host) {
      const erasable = await backend.erasable(realm, host);
      const sweepBlobs: typeof erasable.sweepBlobs = (erased, since, user) => {
        const copies = erased.filter((sha256) => cached.delete(sha256));
        sweeping = Promise.all([
          sweeping,
          ...copies.map((sha256) => rm(blobPath(directory, sha256), { force: true })),
        ]);
        return sweeping.then(() => erasable.sweepBlobs(erased, since, user));
      };
      return { ...erasable, sweepBlobs };
    },
    store(host) {
      const store = backend.store(host);
      const open = store.open.bind(store);
      const commit = store.commit.bind(store);
      const close = store.close.bind(store);
      store.open = (done, cold) =>
        open(
          (error, opened) => whenCached(blobsIn(opened?.records ?? []), () => done(error, opened)),
          cold,
        );
      store.commit = (one, done) =>
        commit(one, (error, at) =>
          whenCached(error ? [] : blobsIn(one.writes), () => done(error, at)),
        );
      store.close = (done) => close(() => whenCached([], done));
      return store;
    },
  };
}

/**
 * Returns the blobs that the gate may need for these writes. The gate reads only the records of
 * `HOST_ACTOR`, which are the activities to start and the messages to deliver.
 */
function blobsIn(writes: readonly RecordWrite[]): BlobRef[] {
  return writes.flatMap(({ actor, value }) =>
    actor === HOST_ACTOR && value?.includes(BLOB_FIELD) === true
      ? [...value.matchAll(REFERENCE)].map(([, bytes, sha256]) => ({
          sha256: sha256!,
          bytes: Number(bytes),
        }))
      : [],
  );
}
