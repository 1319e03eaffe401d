/**
 * Reads the runs of a repository repeatedly, as a server does: a run's records are parsed again
 * only after a commit.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Halts } from '../../platform/halt/halts.ts';
import type { Outcome } from '../../platform/types.ts';
import { StoreError } from '../../core/ports/store.ts';
import { direct } from '../../runtime/embedded/exec.ts';
import { repositoryPlaces } from '../../runtime/embedded/places.ts';
import { readStore } from '../../runtime/embedded/store/reading.ts';
import { readCaller } from '../../features/runs/caller.ts';
import type { RunView } from '../../features/runs/types.ts';
import { type Site, storedRun } from './run-records.ts';

const VIEWS_KEPT = 4;
const PINNED = 'pinned';

export interface RunSnapshot {
  readonly view: RunView;
  /** Whether a process is running it. */
  readonly live: boolean;
  /** The time of its last commit. */
  readonly asOf: number;
  /** For the run of a fleet's coding task, the id by which the fleet knows it. */
  readonly runId: string | undefined;
}

interface Cached<T> {
  /**
   * The result of `#stamp` when the value was cached. The value is current as long as the stamp is
   * the same.
   */
  readonly stamp: string | null;
  readonly value: T;
}

/**
 * Caches a summary `T` of every run, which the constructor's `digest` function computes, so `T`
 * should be small. Full snapshots are cached only for the few runs that were read last.
 */
export class RunReader<T> {
  readonly #site: Site;
  readonly #digest: (run: string, found: Outcome<RunSnapshot>) => T;
  readonly #digests = new Map<string, Cached<T>>();
  readonly #views = new Map<string, Cached<Outcome<RunSnapshot>>>();
  readonly #pinned = new Map<string, RunSnapshot>();

  constructor(repository: string, digest: (run: string, found: Outcome<RunSnapshot>) => T) {
    const places = repositoryPlaces(repository);
    this.#site = {
      io: { exec: direct },
      repository,
      hasGit: true,
      places,
      halts: new Halts(places),
    };
    this.#digest = digest;
  }

  get places(): Site['places'] {
    return this.#site.places;
  }

  /** The run numbers, newest first. */
  async numbers(): Promise<string[]> {
    const names = await readdir(join(this.#site.places.home, 'runs')).catch(() => [] as string[]);
    for (const run of this.#digests.keys()) if (!names.includes(run)) this.#digests.delete(run);
    return names
      .filter((name) => /^[1-9]\d{0,8}$/.test(name))
      .toSorted((a, b) => Number(b) - Number(a));
  }

  /** From now on, answers with this snapshot instead of reading the run's store. */
  pin(run: string, snapshot: RunSnapshot): void {
    this.#pinned.set(run, snapshot);
  }

  async read(run: string): Promise<Outcome<RunSnapshot>> {
    const pinned = this.#pinned.get(run);
    if (pinned !== undefined) return { ok: true, value: pinned };
    const stamp = this.#stamp(run);
    const cached = this.#views.get(run);
    if (stamp !== null && cached?.stamp === stamp) return cached.value;
    const stored = await storedRun(this.#site, run);
    if (!stored.ok) return stored;
    const { view, reading } = stored.value;
    const value = {
      ok: true,
      value: {
        view,
        live: reading.owner !== null,
        asOf: reading.asOf,
        runId: readCaller(this.places, run)?.id,
      },
    } as const;
    this.#views.delete(run);
    this.#views.set(run, { stamp, value });
    if (this.#views.size > VIEWS_KEPT) this.#views.delete(this.#views.keys().next().value!);
    return value;
  }

  /** Returns the digests of these runs. Yields to the event loop between runs. */
  async digests(runs: readonly string[]): Promise<T[]> {
    const found: T[] = [];
    for (const run of runs) {
      await nextTurn();
      const stamp = this.#stamp(run);
      let cached = this.#digests.get(run);
      if (stamp === null || cached?.stamp !== stamp) {
        cached = { stamp, value: this.#digest(run, await this.read(run)) };
      }
      this.#digests.set(run, cached);
      found.push(cached.value);
    }
    return found;
  }

  /**
   * A value that changes with each commit. Null if the store cannot be read; `storedRun` then
   * reports why.
   */
  #stamp(run: string): string | null {
    if (this.#pinned.has(run)) return PINNED;
    try {
      return JSON.stringify(readStore(this.#site.places.store(run), []));
    } catch (error) {
      if (error instanceof StoreError) return null;
      throw error;
    }
  }
}
