/**
 * Measures for how long each agent has had a message that makes no progress, although it has no
 * reason to wait.
 */
import type { Stall } from '../core/reports/stalls.ts';

/** Every scrape and status reads the gauges, and a search visits every open message. */
const SEARCH_EVERY_MS = 4_000;

export class StallWatch {
  readonly #search: () => Promise<readonly Stall[]>;
  /** By agent. `blockedSince` is the first of the consecutive searches that found it blocked. */
  #stalls = new Map<string, { readonly failingMs: number; readonly blockedSince: number | null }>();
  #searchedAt = performance.now();

  constructor(search: () => Promise<readonly Stall[]>) {
    this.#search = search;
  }

  /**
   * Reports the last search, and starts the next. The alert rules read the gauges regularly, so it
   * needs no timer.
   */
  *gauges(): Iterable<readonly [name: string, value: number]> {
    const now = performance.now();
    if (now - this.#searchedAt >= SEARCH_EVERY_MS) void this.#refresh(now);
    for (const [agent, { failingMs, blockedSince }] of this.#stalls) {
      const stalledMs = Math.max(failingMs, now - (blockedSince ?? now));
      yield [`skein_flow_stalled_seconds{class="${agent}"}`, Math.floor(stalledMs / 1000)];
    }
  }

  async #refresh(now: number): Promise<void> {
    this.#searchedAt = now;
    // A host that cannot answer has an alert of its own.
    const found = await this.#search().catch(() => []);
    this.#stalls = new Map(
      found.map(({ agent, failingMs, isBlocked }) => {
        const blockedSince = isBlocked ? (this.#stalls.get(agent)?.blockedSince ?? now) : null;
        return [agent, { failingMs, blockedSince }];
      }),
    );
  }
}
