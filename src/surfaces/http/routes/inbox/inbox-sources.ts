/**
 * Caches the lists from which the console's inbox is built, such as approvals, halts and dead
 * letters. Each list is a *source*. A source that fails is reported instead of looking empty, and a
 * slow source is read less often.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../../../core/kernel/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { type Deployment, FLOW_HOST, type StoredFleet } from '../../../../operations/index.ts';
import { listHosts } from '../../../../platform/index.ts';
import { hideLogins } from '../../../shared/surface.ts';
import type { ApiContext } from '../../context.ts';
import { ApiError } from '../../errors.ts';

/**
 * The pause after a read is this multiple of the read's duration. Reading then takes about 5% of
 * the time, however many clients are watching.
 */
const PAUSE_PER_READ = 20;
const PAUSE_MS_MAX = 10_000;
/**
 * How long a caller waits for a refresh. A slower read continues in the background, and the caller
 * gets the previous result.
 */
const WAIT_MS = 500;
/**
 * A read that takes longer than this is reported as unreadable. It is also how long a caller waits
 * for the very first read.
 */
const DEADLINE_MS = 10_000;

export const Texts = Type.Array(Type.String());
export const Unreadable = Type.Array(Type.String(), {
  description: 'The sources that could not be read, and why',
});

/**
 * The result of one read: the items that were found, and a message for each place that could not be
 * read.
 */
export class ReadResult<T> {
  readonly items: T[] = [];
  readonly unreadable: string[] = [];

  /** Adds the items that `read` returns. If it throws, `place` is reported as unreadable. */
  async add(place: string, read: () => readonly T[] | Promise<readonly T[]>): Promise<void> {
    try {
      for (const item of await read()) this.items.push(item);
    } catch (error) {
      this.fail(place, error);
    }
  }

  /**
   * Calls `read` for the state directory and for each fleet of its cluster, and adds the items.
   * Failures are reported as unreadable.
   */
  addAll(
    { deployments }: ApiContext,
    read: (deployment: Deployment) => Promise<readonly T[]>,
  ): Promise<void> {
    const visit = async (deployment: Deployment): Promise<void> => {
      for (const item of await read(deployment)) this.items.push(item);
    };
    return deployments.visit(visit, this.fail);
  }

  /**
   * Calls `read` for each fleet and flow, embedded or in the cluster, and adds the items. Failures
   * are reported as unreadable.
   */
  async addFleets(
    { deployments, home }: ApiContext,
    read: (name: string, stored: StoredFleet) => Promise<readonly T[]>,
  ): Promise<void> {
    const embedded = listHosts(home).hosts.flatMap(({ realm, label }) =>
      realm === 'flow' ? label.slice(FLOW_HOST.length) : [],
    );
    const clustered = await deployments
      .clusterFleets()
      .catch((error: unknown) => (this.fail('the cluster', error), []));
    for (const name of new Set([...embedded, ...clustered])) {
      await this.add(
        clustered.some((one) => one === name) ? 'the cluster' : `the fleet ${name}`,
        async () => {
          const stored = await (await deployments.forFleet(name)).fleet(name);
          return stored === null ? [] : read(name, stored);
        },
      );
    }
  }

  readonly fail = (place: string, error: unknown): void => {
    this.unreadable.push(hideLogins(`${place} could not be read: ${errorMessage(error)}`));
  };

  /**
   * Returns the error for an item that was not found. While any place is unreadable, the error is a
   * 503 instead of `status`, because the item may be there.
   */
  missing(status: number, code: string, detail: string): ApiError {
    if (this.unreadable.length === 0) return new ApiError(status, code, detail);
    return new ApiError(
      503,
      'unreadable',
      'the item was not found, but not every source could be read',
      {
        details: this.unreadable,
      },
    );
  }
}

/** A read in progress. `reading` collects its items as they arrive. */
interface PendingRead<T> {
  readonly reading: ReadResult<T>;
  readonly startedAt: number;
  readonly ended: Promise<void>;
}

interface Cache<T> {
  /** The result of the last completed read. */
  last: ReadResult<T> | null;
  /** When that result must be refreshed, on the clock of `performance.now()`. */
  dueAt: number;
  attempt: PendingRead<T> | null;
}

/**
 * A list that is cached per server. `fill` reads it, at most once every `everyMs`, and `name`
 * describes it in errors.
 */
export class CachedSource<T> {
  readonly #name: string;
  readonly #everyMs: number;
  readonly #fill: (context: ApiContext, reading: ReadResult<T>) => Promise<void>;
  readonly #caches = new WeakMap<ApiContext, Cache<T>>();

  constructor(
    name: string,
    everyMs: number,
    fill: (context: ApiContext, reading: ReadResult<T>) => Promise<void>,
  ) {
    this.#name = name;
    this.#everyMs = everyMs;
    this.#fill = fill;
  }

  /**
   * Returns the cached result, and refreshes it first if it is due. If the refresh is slow, this
   * returns the previous result. Once the refresh has taken `DEADLINE_MS`, it also reports the
   * source as unreadable. If there is no previous result by then, it returns the items that have
   * been read so far.
   */
  async read(context: ApiContext): Promise<Pick<ReadResult<T>, 'items' | 'unreadable'>> {
    const cache = this.#caches.get(context) ?? { last: null, dueAt: 0, attempt: null };
    this.#caches.set(context, cache);
    if (cache.last !== null && performance.now() < cache.dueAt) return cache.last;
    const attempt = (cache.attempt ??= this.#start(context, cache));
    const remainingMs =
      attempt.startedAt + (cache.last === null ? DEADLINE_MS : WAIT_MS) - performance.now();
    if (remainingMs > 0) {
      await Promise.race([attempt.ended, sleep(remainingMs, null, { ref: false })]);
    }
    const isLate =
      cache.attempt === attempt && performance.now() - attempt.startedAt >= DEADLINE_MS;
    if (cache.last !== null && !isLate) return cache.last;
    const { items, unreadable } = cache.last ?? attempt.reading;
    return {
      items,
      unreadable: [...unreadable, `${this.#name} could not be read within ${DEADLINE_MS / 1000} s`],
    };
  }

  /** Runs an action and then clears the cache, so that the next `read` shows its effect. */
  change<R>(context: ApiContext, action: () => Promise<R>): Promise<R> {
    return action().finally(() => this.#caches.delete(context));
  }

  #start(context: ApiContext, cache: Cache<T>): PendingRead<T> {
    const reading = new ReadResult<T>();
    const startedAt = performance.now();
    const fill = (): Promise<T[]> => this.#fill(context, reading).then(() => []);
    const ended = reading.add(this.#name, fill).then(() => {
      const now = performance.now();
      const pauseMs = Math.max(
        this.#everyMs,
        Math.min(PAUSE_MS_MAX, (now - startedAt) * PAUSE_PER_READ),
      );
      Object.assign(cache, { last: reading, dueAt: now + pauseMs, attempt: null });
    });
    return { reading, startedAt, ended };
  }
}
