/**
 * Remembers which blobs were recently stored for each end user. An erasure finds a blob through the
 * records that refer to it, but nothing refers to the blob of a send that was withdrawn or refused,
 * or of a handler whose outcome was discarded. Once such a blob has the minimum age for garbage
 * collection, any erasure removes it, so it is forgotten here.
 *
 * This list ends with the flow. So a cluster also records the user in the database, and an embedded
 * erasure removes every unreferenced blob of an earlier process.
 */
import { CancelledError } from '../../../../core/kernel/index.ts';
import { userHash } from '../../../../core/protocol/user-key.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import { LIVE_BLOB_AGE_MS_MIN } from '../../../../runtime/embedded/store/pruning/retention.ts';
import type { FlowPort } from '../port.ts';

/** Tells the store that a blob is no user's, so that an erasure need not report it. */
const NO_USER = '';

interface RecentBlob {
  /** The hash of the user's id. */
  readonly user: string;
  /** When the write ended, or infinity while it is in progress. */
  storedAt: number;
  /** Resolves when the write has ended, with null if it failed. */
  readonly sha256: Promise<string | null>;
}

export class UserBlobs {
  readonly #port: Pick<FlowPort, 'blobs' | 'now'>;
  /** Oldest first. */
  readonly #recent = new Set<RecentBlob>();
  /** By the hash of a user's id: the value of `#erasureCount` at their last erasure. */
  readonly #lastErasure = new Map<string, number>();
  #erasureCount = 0;
  #end: Error | null = null;

  constructor(port: Pick<FlowPort, 'blobs' | 'now'>) {
    this.#port = port;
  }

  /**
   * The blob store to use for the data of `user`, a `userKey`. A handler passes its abort signal:
   * if it keeps running after an erasure has stopped it, it can store nothing more.
   */
  storeFor(user: string | undefined, signal?: AbortSignal): Blobs {
    const { blobs } = this.#port;
    if (user === undefined) {
      return { get: (ref) => blobs.get(ref), put: (content) => blobs.put(content, NO_USER) };
    }
    const erasuresBefore = this.#erasureCount;
    return {
      get: (ref) => blobs.get(ref),
      put: (content) => {
        if (this.#end !== null) return Promise.reject(this.#end);
        const hash = userHash(user);
        if (signal?.aborted === true && (this.#lastErasure.get(hash) ?? 0) > erasuresBefore) {
          return Promise.reject(
            new CancelledError('the message was cancelled, because its user was erased'),
          );
        }
        const storing = blobs.put(content, hash);
        this.#remember(hash, storing);
        return storing;
      },
    };
  }

  /**
   * For an erasure that has stopped the work of the user with this hash. Resolves with their blobs,
   * once those are written.
   */
  async collectForErasure(user: string): Promise<string[]> {
    this.#lastErasure.set(user, ++this.#erasureCount);
    const own = [...this.#recent].filter((one) => one.user === user);
    return (await Promise.all(own.map(({ sha256 }) => sha256))).filter((sha256) => sha256 !== null);
  }

  /**
   * Rejects all further writes for users. The flow's next owner could not stop them when it erases
   * a user.
   */
  end(error: Error): void {
    this.#end = error;
  }

  #remember(user: string, storing: ReturnType<Blobs['put']>): void {
    const expired = this.#port.now() - LIVE_BLOB_AGE_MS_MIN;
    for (const old of this.#recent) {
      if (old.storedAt >= expired) break;
      this.#recent.delete(old);
    }
    const end = (sha256: string | null): string | null => {
      blob.storedAt = this.#port.now();
      return sha256;
    };
    const blob: RecentBlob = {
      user,
      storedAt: Infinity,
      sha256: storing.then(
        (ref) => end(ref.sha256),
        () => end(null),
      ),
    };
    this.#recent.add(blob);
  }
}
