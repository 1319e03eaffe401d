/**
 * The policy gate cannot wait, so it reads large payloads from the host's directory. This copies them there from the database before
 * the host hears that a commit which names them is durable, which is when it asks the gate. Copies are deleted once they are unused.
 */
import { rmSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { HOST_ROOM } from '../../../../core/contracts/host.ts';
import type { HostBackend } from '../../../../platform/host-backend.ts';
import type { BlobRef, RecordWrite } from '../../../../core/ports/index.ts';
import { BLOB_FIELD } from '../../../../core/protocol/index.ts';
import { blobPath, fileBlobs } from '../../../../runtime/embedded/blobs.ts';

const UNUSED_MS = 120_000;
/** In canonical JSON, also inside a string. */
const REFERENCE = /\$skein\.blob\.v1\\*":\{\\*"bytes\\*":(\d+),\\*"sha256\\*":\\*"([0-9a-f]{64})/g;

/** `directory` belongs to the cache until `closed` is aborted. */
export function withBlobCache(backend: HostBackend, directory: string, closed: AbortSignal): HostBackend {
  const clear = (): void => {
    try {
      rmSync(directory, { recursive: true, force: true });
    } catch {
      // a copy was being written; the next holder on this node removes it
    }
  };
  clear();
  const files = fileBlobs(directory);
  const cached = new Map<string, { usedAt: number; readonly copied: Promise<unknown> }>();
  let sweeping: Promise<unknown> = Promise.resolve();
  /** Never rejects: if the gate needs a copy that is missing, it denies the message and names the blob. */
  const keep = (ref: BlobRef, content?: Uint8Array | string): Promise<unknown> => {
    const copy = async (): Promise<unknown> => files.put(content ?? (await backend.blobs.get(ref)));
    const entry = cached.get(ref.sha256) ?? { usedAt: 0, copied: sweeping.then(copy).catch(() => cached.delete(ref.sha256)) };
    entry.usedAt = performance.now();
    cached.set(ref.sha256, entry);
    return entry.copied;
  };
  let waiting = 0;
  const sweep = setInterval(() => {
    const unused = waiting > 0 ? [] : [...cached].filter(([, { usedAt }]) => performance.now() - usedAt > UNUSED_MS);
    for (const [sha256] of unused) cached.delete(sha256);
    sweeping = Promise.allSettled(unused.map(([sha256]) => rm(blobPath(directory, sha256))));
  }, UNUSED_MS / 4).unref();
  closed.addEventListener('abort', () => (clearInterval(sweep), clear()), { once: true });

  /** Calls `done` once the blobs are here, and after every earlier `done`. */
  let queue: Promise<unknown> = Promise.resolve();
  const whenKept = (refs: readonly BlobRef[], done: () => void): void => {
    if (refs.length === 0 && waiting === 0) return done();
    waiting += 1;
    queue = Promise.all([queue, ...refs.map((ref) => keep(ref))]).then(() => {
      waiting -= 1;
      done();
    });
  };
  return {
    ...backend,
    blobs: {
      get: (ref) => backend.blobs.get(ref),
      async put(content) {
        const ref = await backend.blobs.put(content);
        await keep(ref, content);
        return ref;
      },
    },
    async erasable(realm, host) {
      const erasable = await backend.erasable(realm, host);
      const sweepBlobs: typeof erasable.sweepBlobs = (erased, since) => {
        const copies = erased.filter((sha256) => cached.delete(sha256));
        sweeping = Promise.all([sweeping, ...copies.map((sha256) => rm(blobPath(directory, sha256), { force: true }))]);
        return sweeping.then(() => erasable.sweepBlobs(erased, since));
      };
      return { ...erasable, sweepBlobs };
    },
    store(host) {
      const store = backend.store(host);
      const [open, commit, close] = [store.open.bind(store), store.commit.bind(store), store.close.bind(store)];
      store.open = (done, cold) =>
        open((error, opened) => whenKept(blobsIn(opened?.records ?? []), () => done(error, opened)), cold);
      store.commit = (one, done) => commit(one, (error, at) => whenKept(error ? [] : blobsIn(one.writes), () => done(error, at)));
      store.close = (done) => close(() => whenKept([], done));
      return store;
    },
  };
}

/** The gate sees only what the host itself has recorded: activities that are to start, and messages that are to be delivered. */
function blobsIn(writes: readonly RecordWrite[]): BlobRef[] {
  return writes.flatMap(({ room, value }) =>
    room === HOST_ROOM && value?.includes(BLOB_FIELD) === true
      ? [...value.matchAll(REFERENCE)].map(([, bytes, sha256]) => ({ sha256: sha256!, bytes: Number(bytes) }))
      : [],
  );
}
