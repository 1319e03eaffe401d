/**
 * A tenancy is one period in which a cluster node owns a host (a partition of the fleet): it
 * acquires the host's lease, opens the host, and closes it again. The caller releases the lease
 * afterwards.
 */
import { setMaxListeners } from 'node:events';
import { errorMessage } from '../../../core/kernel/index.ts';
import type { HostCommands } from '../../../platform/host-commands.ts';
import type { StoreCipher } from '../../../runtime/embedded/crypto/store-cipher.ts';
import {
  type Database,
  retryDuringOutage,
  postgresBackend,
} from '../../../runtime/postgres/index.ts';
import { unlessAborted } from '../client/abort.ts';
import type { PreviousOwnerState, Leases } from './roster.ts';
import { sharedTurn } from './shared-turn.ts';
import type { HeldHost, HostLease, LeasedHost } from './types.ts';

/**
 * How a tenancy ended:
 * - `missed`: the host was not opened, for a transient reason.
 * - `lost`: the node lost its lease.
 * - `released`: the host was closed on purpose.
 * - `refused`: the host could not be opened.
 * - `failed`: the host stopped by itself.
 */
export type TenancyEnding =
  | { readonly kind: 'missed' | 'lost' | 'released' }
  | { readonly kind: 'refused' | 'failed'; readonly error: unknown };

export interface TenancyOptions {
  readonly database: Database;
  readonly cipher: StoreCipher | null;
  readonly fleet: string;
  readonly leases: Leases;
  hasLease(): boolean;
  /**
   * Runs `task` under a mutex that all tenancies of this node share. It keeps the node from running
   * the suspects of two hosts at the same time; see `#createHostLease`.
   */
  inTurn<T>(task: () => Promise<T>): Promise<T>;
  onOpened(host: string): void;
  onNotice(detail: string): void;
}

export class Tenancy {
  /** Resolves when the host is open, or the tenancy has ended. */
  readonly opened: Promise<unknown>;
  /** Resolves when the host is closed. The lease is not released yet. */
  readonly ended: Promise<TenancyEnding>;
  /** `performance.now()` after the lease was acquired. */
  acquiredAt: number = Infinity;
  /** The number of handlers that a drain had to abort. */
  unfinished = 0;
  readonly #host: LeasedHost;
  readonly #options: TenancyOptions;
  readonly #lost = new AbortController();
  readonly #ending = Promise.withResolvers<TenancyEnding>();
  readonly #opening = Promise.withResolvers<HeldHost | null>();
  #commands: HostCommands | null = null;
  #isOpen = false;

  constructor(host: LeasedHost, options: TenancyOptions) {
    this.#host = host;
    this.#options = options;
    setMaxListeners(0, this.#lost.signal);
    this.ended = this.#run();
    this.opened = this.#opening.promise.then<unknown>((held) => held ?? this.ended);
  }

  /** The host's control commands, or null unless it is open. */
  get commands(): HostCommands | null {
    return this.#isOpen && !this.#lost.signal.aborted ? this.#commands : null;
  }

  /**
   * Lets running handlers finish, and then closes the host. If it is called several times, the
   * shortest timeout applies.
   */
  drain(timeoutMs: number): void {
    void this.#opening.promise
      .then(async (held) => {
        const drained = await held?.drain({ timeoutMs });
        this.unfinished = Math.max(this.unfinished, drained?.unfinished ?? 0);
      })
      .catch(() => {}) // closing follows, and reports its own failure
      .then(() => this.close());
  }

  close(): void {
    this.#ending.resolve({ kind: 'released' });
  }

  /** Ends the tenancy immediately. Commits that were not sent yet fail, so no more work starts. */
  lose(ending: TenancyEnding = { kind: 'lost' }): void {
    this.#ending.resolve(ending);
    this.#lost.abort();
  }

  async #run(): Promise<TenancyEnding> {
    const { name } = this.#host;
    let held: HeldHost | null = null;
    try {
      // The heartbeat reports database failures.
      const acquired = await this.#options.leases.acquire(name).catch(() => null);
      if (acquired === null || this.#lost.signal.aborted) return { kind: 'missed' };
      this.acquiredAt = performance.now();
      held = await this.#host.open(this.#createHostLease(acquired));
      this.#isOpen = true;
      if (!this.#lost.signal.aborted) this.#options.onOpened(name);
      this.#opening.resolve(held);
      return await this.#ending.promise;
    } catch (error) {
      return this.#lost.signal.aborted || isTransient(error)
        ? { kind: 'missed' }
        : { kind: 'refused', error };
    } finally {
      this.#opening.resolve(null);
      this.#isOpen = false;
      await held
        ?.close()
        .catch((error: unknown) =>
          this.#options.onNotice(`closing ${name} failed: ${errorMessage(error)}`),
        );
      this.#lost.abort();
    }
  }

  /**
   * Builds the `HostLease` through which the open host uses its lease.
   *
   * Its `isolate` method runs a handler that is suspected of crashing the process. While the
   * handler runs, the lease is marked in the database, so that after a crash the next owner knows
   * that this host was responsible.
   */
  #createHostLease(previousOwner: PreviousOwnerState): HostLease {
    const options = this.#options;
    const { database, fleet, leases } = options;
    const { name } = this.#host;
    const lost = this.#lost.signal;
    const setIsolating = (isIsolating: boolean): Promise<void> =>
      retryDuringOutage(() => leases.setIsolating(name, isIsolating), lost);
    return {
      backend: {
        ...postgresBackend({
          database,
          cipher: options.cipher,
          owner: fleet,
          lost,
          mayOpen: async (transaction) => !lost.aborted && leases.isHeld(transaction, name),
        }),
        serve: (commands) => {
          this.#commands = commands;
          return () => void (this.#commands = null);
        },
      },
      lost,
      ...previousOwner,
      isHeld: () => {
        if (!options.hasLease()) this.lose();
        return !lost.aborted;
      },
      isolate: sharedTurn((runAll) =>
        options.inTurn(async () => {
          lost.throwIfAborted();
          await setIsolating(true);
          try {
            // A handler that ignores its abort signal must not keep the mutex.
            await unlessAborted(runAll(), lost);
          } finally {
            await setIsolating(false).catch(() => {}); // fails only if the lease is lost
          }
        }),
      ),
      failed: (error) =>
        this.lose(options.hasLease() ? { kind: 'failed', error } : { kind: 'lost' }),
    };
  }
}

function isTransient(error: unknown): boolean {
  const { code, cause } = (error ?? {}) as { readonly code?: unknown; readonly cause?: unknown };
  return code === 'busy' || (cause !== undefined && isTransient(cause));
}
