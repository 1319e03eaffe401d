/**
 * Availability statistics of a mesh, for reports. `Availability` counts each day's uptime (`up_ms`), and the part of it at *full
 * service*, with at least 95 % of the agents running (`full_ms`). `Outages` records how long sectors and clusters were down. They
 * store their data in the tables `day` and `outage`.
 */
import type { Json, Millis } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';

const DAY_MS = 86_400_000;
const DAYS_KEPT = 31;
const OUTAGES_KEPT = 256;
/** How often the day's counts are stored while nothing changes. A crash loses at most this much. */
const STORE_EVERY_MS = 60_000;
/** A starting mesh gets this long to reach full service before its time is counted. */
const STARTING_MS = 10_000;
export const SERVING_PERMILLE = 950;

export interface AvailabilityDay {
  /** Days since the Unix epoch, in UTC. */
  readonly day: number;
  up_ms: number;
  full_ms: number;
}

/** The sectors or clusters that recovered at the same time. They count as one outage, since they probably had one cause. */
export interface Outage {
  readonly at: Millis;
  readonly kind: 'sector' | 'cluster';
  readonly count: number;
  readonly longest_ms: number;
}

export interface AvailabilityReport {
  readonly at: Millis;
  readonly days: readonly AvailabilityDay[];
  /** Past outages, oldest first. */
  readonly outages: readonly Outage[];
  /** The sectors and clusters that are still down, and since when. */
  readonly open: readonly { readonly where: string; readonly since: Millis }[];
  /** Agents lost in the last 24 hours. Most are back within a second. */
  readonly lost: number;
  /** When the last backup was written, possibly before a restart. */
  readonly backedUpAt: Millis | null;
}

export class Availability {
  readonly #days = new Map<number, AvailabilityDay>();
  #at: Millis | null = null;
  #startedAt: Millis = 0;
  #storedAt: Millis = 0;
  #wasFull = true;

  load(value: Json): void {
    const day = value as unknown as AvailabilityDay;
    this.#days.set(day.day, { ...day });
  }

  start(now: Millis): void {
    this.#startedAt = now;
  }

  get days(): readonly AvailabilityDay[] {
    return [...this.#days.values()];
  }

  get total(): { readonly upMs: number; readonly fullMs: number } {
    let upMs = 0;
    let fullMs = 0;
    for (const day of this.#days.values()) {
      upMs = upMs + day.up_ms;
      fullMs = fullMs + day.full_ms;
    }
    return { upMs, fullMs };
  }

  /**
   * Adds the time since the previous call. `isFull` tells whether the mesh is at full service. Call it once a second; the first
   * call only starts the clock.
   */
  count(isFull: boolean, now: Millis, out: Effects): void {
    const before = this.#at;
    if (before === null && !isFull && now - this.#startedAt < STARTING_MS) return;
    this.#at = now;
    if (before === null) return;
    const number = Math.floor(now / DAY_MS);
    const day = this.#days.get(number) ?? { day: number, up_ms: 0, full_ms: 0 };
    this.#days.set(number, day);
    day.up_ms += now - before;
    if (isFull) day.full_ms += now - before;
    if (isFull === this.#wasFull && now - this.#storedAt < STORE_EVERY_MS) return;
    this.#storedAt = now;
    this.#wasFull = isFull;
    out.put('day', String(number), { ...day });
    for (const old of this.#days.keys()) {
      if (old <= number - DAYS_KEPT) {
        this.#days.delete(old);
        out.put('day', String(old), null);
      }
    }
  }
}

export class Outages {
  readonly #since = new Map<string, Millis>();
  readonly #ended: Outage[] = [];

  load(value: Json): void {
    this.#ended.push(value as unknown as Outage);
  }

  /** The outages that have ended, oldest first. */
  get over(): readonly Outage[] {
    return this.#ended;
  }

  get open(): AvailabilityReport['open'] {
    return [...this.#since].map(([where, since]) => ({ where, since }));
  }

  /** Updates the outages from the complete set of sectors and clusters that are down now. */
  update(down: ReadonlySet<string>, now: Millis, out: Effects): void {
    const ended = { sector: [] as number[], cluster: [] as number[] };
    for (const [where, since] of this.#since) {
      if (!down.has(where)) {
        this.#since.delete(where);
        ended[where.startsWith('sector') ? 'sector' : 'cluster'].push(now - since);
      }
    }
    for (const where of down) if (!this.#since.has(where)) this.#since.set(where, now);
    for (const kind of ['sector', 'cluster'] as const) {
      if (ended[kind].length === 0) continue;
      const outage: Outage = { at: now, kind, count: ended[kind].length, longest_ms: Math.max(...ended[kind]) };
      this.#ended.push(outage);
      out.put('outage', outageKey(outage), { ...outage });
      if (this.#ended.length > OUTAGES_KEPT) out.put('outage', outageKey(this.#ended.shift()!), null);
    }
  }
}

function outageKey({ at, kind }: Outage): string {
  return `${String(at).padStart(16, '0')}/${kind}`;
}
