/**
 * Shares the results of the searches that must read every dead letter, such as their groups.
 * Clients poll these, so with many letters a result is reused until the letters change, or for a
 * minute.
 */
import type { LetterStore } from '../../../../operations/index.ts';
import type { ApiContext } from '../../context.ts';

/** Up to this many letters are read for each request. */
const FEW_LETTERS = 1000;
/** While letters are only added, the pause after a search is this multiple of its duration. */
const PAUSE_PER_SCAN = 20;
const PAUSE_MS_MAX = 60_000;
/** A store's version misses some changes, so a result expires this long after its pause. */
const REUSE_MS_MAX = 60_000;
const SEARCHES_MAX = 16;

interface Scan<T> {
  readonly result: Promise<T>;
  readonly version: string;
  readonly count: number;
  /** The end of its pause, on the clock of `performance.now()`. */
  dueAt: number;
}

export class LetterScans<T> {
  readonly #scans = new WeakMap<ApiContext, Map<string, Scan<T>>>();

  /** `search` is JSON that identifies what `scan` computes. */
  async read(
    context: ApiContext,
    stores: readonly LetterStore[],
    search: unknown,
    scan: () => Promise<T>,
  ): Promise<T> {
    const tallies = await Promise.all(stores.map((store) => store.tally()));
    const count = tallies.reduce((sum, tally) => sum + tally.count, 0);
    if (count <= FEW_LETTERS) {
      this.#scans.delete(context);
      return scan();
    }
    const scans = this.#scans.get(context) ?? new Map<string, Scan<T>>();
    this.#scans.set(context, scans);
    const name = JSON.stringify([search, stores.map(({ host }) => host)]);
    const version = JSON.stringify(tallies);
    const last = scans.get(name);
    const startedAt = performance.now();
    if (last?.version === version && startedAt < last.dueAt + REUSE_MS_MAX) return last.result;
    if (last !== undefined && startedAt < last.dueAt && count > last.count) return last.result;
    // One search at a time, however fast the letters change.
    if (last?.dueAt === Infinity) return last.result;
    const next: Scan<T> = { result: scan(), version, count, dueAt: Infinity };
    scans.delete(name);
    if (scans.set(name, next).size > SEARCHES_MAX) scans.delete(scans.keys().next().value!);
    try {
      return await next.result;
    } catch (error) {
      scans.delete(name);
      throw error;
    } finally {
      next.dueAt =
        performance.now() +
        Math.min(PAUSE_MS_MAX, (performance.now() - startedAt) * PAUSE_PER_SCAN);
    }
  }
}
