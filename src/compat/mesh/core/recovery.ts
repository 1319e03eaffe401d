/**
 * Tracks the lost agents of a mesh coordinator. Each has a *ticket* with its restart schedule. This file also detects cascading
 * (rapidly multiplying) failures and keeps the incident log. It only returns what to do, and the coordinator sends the requests.
 *
 *   lost ─▶ its host is asked to restart it ─▶ reports again: ticket closed
 *              └─ fails twice: escalated, and retried with backoff
 *
 * It stores the tables `incident` and `lost` (agents lost in each of the last 24 hours). Tickets are not stored: after the
 * coordinator restarts, an agent that is still down gets a new one.
 */
import type { Json, Random } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { nextRetry, type RetryPolicy } from '../../../core/structures/index.ts';

export type FailureClass =
  | 'TRANSIENT_NETWORK'
  | 'AGENT_CRASH'
  | 'IMPEDANCE_SPIKE'
  | 'CONTEXT_CORRUPTION'
  | 'BYZANTINE_BEHAVIOR'
  | 'CASCADE_FAILURE';

/** A failure and the response to it (`done`), for operators to read. */
export interface Incident {
  readonly at: number;
  readonly failure: FailureClass;
  /** The affected target, such as `sector/7`, `cluster/74` or `agent/812`. */
  readonly where: string;
  readonly agents: number;
  readonly done: string;
  readonly escalated: boolean;
  /** Whether a circuit breaker was opened, so that the target gets no new work for a while. */
  readonly isolates: boolean;
  /** For a recurring incident, the number of occurrences within a day of `at`. */
  readonly times?: number;
}

/** Restarts are retried with backoff and without a limit, because work depends on the agent. */
const RESTART_RETRY: RetryPolicy = { baseMs: 2_000, capMs: 300_000, triesMax: Infinity };
/** A restart request that is unanswered for this long counts as failed. */
const RESTART_TIMEOUT_MS = 30_000;
/** After this many failed restarts, the failure is escalated to an operator. */
const ESCALATED_AFTER = 2;
/** The most incidents that are kept, which take about 200 kB. Incidents are also dropped after a week. */
export const INCIDENTS_MAX = 1_024;
const DAY_MS = 86_400_000;
const INCIDENTS_MS = 7 * DAY_MS;
const HOUR_MS = 3_600_000;
const DAY_HOURS = 24;
/**
 * New failures are counted in consecutive spans of this length. They are cascading if the count grows by the factor
 * `CASCADE_GROWTH` twice in a row, and the last span has at least `CASCADE_MIN` failures.
 */
const SPAN_MS = 5_000;
const CASCADE_GROWTH = 1.5;
const CASCADE_MIN = 20;

/**
 * The restart state of a lost agent. `since` is when it was lost. The meaning of `at` depends on `asked`:
 * - true: a restart request is unanswered, and was sent at that time.
 * - false: the next restart is due at that time.
 */
interface Ticket {
  readonly since: number;
  tries: number;
  at: number;
  asked: boolean;
}

export class Recovery {
  readonly #tickets = new Map<number, Ticket>();
  /** By record key, oldest first. */
  readonly #incidents = new Map<string, Incident>();
  /** New failures by sector, for each of the last four spans. */
  readonly #spans: Map<number, number>[] = [new Map()];
  #spanAt = -Infinity;
  /** Lost agents by hour since the epoch. `#dirtyHours` has the hours whose count is not stored yet. */
  readonly #lost = new Map<number, number>();
  readonly #dirtyHours = new Set<number>();

  load(table: 'incident' | 'lost', key: string, value: Json): void {
    if (table === 'lost') this.#lost.set(Number(key), value as number);
    else this.#incidents.set(key, value as unknown as Incident);
  }

  /** The number of agents that are still lost. */
  get open(): number {
    return this.#tickets.size;
  }

  /** Returns the latest incidents, newest first. */
  incidents(limit: number): readonly Incident[] {
    return [...this.#incidents.values()].slice(-limit).toReversed();
  }

  /** Records an incident. `number` distinguishes incidents with the same timestamp. */
  recordIncident(incident: Incident, number: number, out: Effects): void {
    if (incident.times !== undefined && this.#mergeRecurring(incident, incident.times, out)) return;
    const key = `${String(incident.at).padStart(16, '0')}/${number}`;
    this.#incidents.set(key, incident);
    out.put('incident', key, { ...incident });
    for (const [old, { at }] of this.#incidents) {
      if (this.#incidents.size <= INCIDENTS_MAX && at > incident.at - INCIDENTS_MS) break;
      this.#incidents.delete(old);
      out.put('incident', old, null);
    }
  }

  /** Adds a recurring incident to a matching record of the last day. Returns false if there is none. */
  #mergeRecurring({ failure, where, at, agents, done }: Incident, times: number, out: Effects): boolean {
    for (const [key, known] of this.#incidents) {
      if (known.times === undefined || known.failure !== failure || known.where !== where || at - known.at >= DAY_MS) continue;
      const merged = { ...known, agents, done, times: known.times + times };
      this.#incidents.set(key, merged);
      out.put('incident', key, merged);
      return true;
    }
    return false;
  }

  isOpen(agent: number): boolean {
    return this.#tickets.has(agent);
  }

  since(agent: number): number | null {
    return this.#tickets.get(agent)?.since ?? null;
  }

  markLost(agent: number, sector: number, now: number): void {
    if (this.#tickets.has(agent)) return;
    this.#tickets.set(agent, { since: now, tries: 0, at: now, asked: false });
    const hour = Math.floor(now / HOUR_MS);
    this.#lost.set(hour, (this.#lost.get(hour) ?? 0) + 1);
    this.#dirtyHours.add(hour);
    const span = this.#spans.at(-1)!;
    span.set(sector, (span.get(sector) ?? 0) + 1);
  }

  /** Stores the hourly counts that changed since the last call, and drops those older than a day. */
  storeCounts(out: Effects): void {
    for (const hour of this.#dirtyHours) {
      out.put('lost', String(hour), this.#lost.get(hour)!);
      for (const old of this.#lost.keys()) {
        if (old <= hour - DAY_HOURS) {
          this.#lost.delete(old);
          out.put('lost', String(old), null);
        }
      }
    }
    this.#dirtyHours.clear();
  }

  lostInDay(now: number): number {
    const since = Math.floor(now / HOUR_MS) - DAY_HOURS;
    return [...this.#lost].reduce((sum, [hour, count]) => sum + (hour > since ? count : 0), 0);
  }

  /** Closes the ticket of an agent that is back. Returns how long it was down, or null if it had no ticket. */
  markRecovered(agent: number, now: number): number | null {
    const ticket = this.#tickets.get(agent);
    if (ticket === undefined) return null;
    this.#tickets.delete(agent);
    return now - ticket.since;
  }

  /** Returns the agents to restart now. `escalate` lists those whose restart has just failed for the second time. */
  due(now: number, random: Random): { readonly agents: readonly number[]; readonly escalate: readonly number[] } {
    const agents: number[] = [];
    const escalate: number[] = [];
    for (const [agent, ticket] of this.#tickets) {
      if (ticket.asked && now - ticket.at >= RESTART_TIMEOUT_MS) this.failed(agent, now, random);
      if (ticket.asked || ticket.at > now) continue;
      if (ticket.tries === ESCALATED_AFTER) escalate.push(agent);
      ticket.tries += 1;
      ticket.asked = true;
      ticket.at = now;
      agents.push(agent);
    }
    return { agents, escalate };
  }

  /** Records that a requested restart failed, and schedules the next try. */
  failed(agent: number, now: number, random: Random): void {
    const ticket = this.#tickets.get(agent);
    if (ticket === undefined || !ticket.asked) return;
    ticket.asked = false;
    const retry = nextRetry(
      RESTART_RETRY,
      { failures: ticket.tries, now, deadline: Infinity, retryAfterMs: RESTART_RETRY.baseMs * ticket.tries },
      random,
    );
    ticket.at = retry.ok ? retry.at : Infinity;
  }

  /** Makes the matching tickets due at once and resets their backoff, on an operator's request. Returns their number. */
  retryNow(now: number, isTarget: (agent: number) => boolean): number {
    let count = 0;
    for (const [agent, ticket] of this.#tickets) {
      if (!isTarget(agent)) continue;
      ticket.at = now;
      ticket.asked = false;
      ticket.tries = 0;
      count += 1;
    }
    return count;
  }

  /**
   * If failures are cascading, returns the sector with the most failures in the last span, and the total of each recent span.
   * Otherwise returns null. Call it at least once per span.
   */
  detectCascade(now: number): { readonly sector: number; readonly failures: readonly number[] } | null {
    if (now - this.#spanAt < SPAN_MS) return null;
    this.#spanAt = now;
    const failures = this.#spans.map((span) => [...span.values()].reduce((sum, count) => sum + count, 0));
    let worst = -1;
    let worstCount = 0;
    for (const [sector, count] of this.#spans.at(-1)!) {
      if (count > worstCount) {
        worst = sector;
        worstCount = count;
      }
    }
    this.#spans.push(new Map());
    if (this.#spans.length > 4) this.#spans.shift();
    const isGrowing =
      failures.length >= 3 && failures.slice(-3).every((count, i, all) => i === 0 || count >= CASCADE_GROWTH * all[i - 1]!);
    return isGrowing && failures.at(-3)! > 0 && failures.at(-1)! >= CASCADE_MIN ? { sector: worst, failures } : null;
  }
}
