/**
 * Agents that are gone and how they come back. Owns a ticket for each, when it is tried again, and the look at whether failures spread.
 * It answers with what to do; the coordinator sends it. Durable: `incident`, and `lost`, the agents that went in each hour of the last
 * day. Soft: after a restart whoever is still gone gets a new ticket.
 *
 *   gone ─▶ restored by its host, and told what its peers know ─▶ heard again: closed
 *              └─ twice in vain: escalated, and tried less and less often
 */
import type { Json, Random } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { nextRetry, type RetryPolicy } from '../../../core/structures/index.ts';

export const FAILURE_CLASSES = [
  'TRANSIENT_NETWORK',
  'AGENT_CRASH',
  'IMPEDANCE_SPIKE',
  'CONTEXT_CORRUPTION',
  'BYZANTINE_BEHAVIOR',
  'CASCADE_FAILURE',
] as const;
export type FailureClass = (typeof FAILURE_CLASSES)[number];

/** What was seen and what was done, for people. */
export interface Incident {
  readonly at: number;
  readonly failure: FailureClass;
  /** `sector/7`, `cluster/74`, `agent/812`. */
  readonly where: string;
  readonly agents: number;
  readonly done: string;
  readonly escalated: boolean;
  /** A breaker was opened: no new work there for a while. */
  readonly isolates: boolean;
  /** Of what comes again and again: so often in a day, since `at`. */
  readonly times?: number;
}

/** Less and less often, for as long as it is gone: what runs on it waits for it. */
const AGAIN: RetryPolicy = { baseMs: 2_000, capMs: 300_000, triesMax: Infinity };
/** A restore that is not answered for so long failed. */
const ANSWER_MS = 30_000;
/** The replacement failed as well: somebody has to look. */
const ESCALATED_AFTER = 2;
/** Some 200 kB; a week of them at most. */
export const INCIDENTS_MAX = 1_024;
const DAY_MS = 86_400_000;
const INCIDENTS_MS = 7 * DAY_MS;
const HOUR_MS = 3_600_000;
const DAY_HOURS = 24;
/** Failures spread when each of three spans has half as many again as the one before, and the last is no chance. */
const SPAN_MS = 5_000;
const GROWS = 1.5;
const SPREADING_MIN = 20;

interface Ticket {
  readonly since: number;
  tries: number;
  at: number;
  asked: boolean;
}

export class Recovery {
  readonly #tickets = new Map<number, Ticket>();
  /** By key of their records, the oldest first. */
  readonly #incidents = new Map<string, Incident>();
  /** New failures by sector, of the last four spans. */
  readonly #spans: Map<number, number>[] = [new Map()];
  #spanAt = -Infinity;
  /** By hour since 1970, and the hours that are not written yet. */
  readonly #lost = new Map<number, number>();
  readonly #counted = new Set<number>();

  load(table: 'incident' | 'lost', key: string, value: Json): void {
    if (table === 'lost') this.#lost.set(Number(key), value as number);
    else this.#incidents.set(key, value as unknown as Incident);
  }

  get open(): number {
    return this.#tickets.size;
  }

  /** The newest first. */
  incidents(limit: number): readonly Incident[] {
    return [...this.#incidents.values()].slice(-limit).toReversed();
  }

  /** `number`: tells incidents of one instant apart. */
  note(incident: Incident, number: number, out: Effects): void {
    if (incident.times !== undefined && this.#noteAgain(incident, incident.times, out)) return;
    const key = `${String(incident.at).padStart(16, '0')}/${number}`;
    this.#incidents.set(key, incident);
    out.put('incident', key, { ...incident });
    for (const [old, { at }] of this.#incidents) {
      if (this.#incidents.size <= INCIDENTS_MAX && at > incident.at - INCIDENTS_MS) break;
      this.#incidents.delete(old);
      out.put('incident', old, null);
    }
  }

  /** Counted where it is noted already. */
  #noteAgain({ failure, where, at, agents, done }: Incident, times: number, out: Effects): boolean {
    for (const [key, known] of this.#incidents) {
      if (known.times === undefined || known.failure !== failure || known.where !== where || at - known.at >= DAY_MS) continue;
      const again = { ...known, agents, done, times: known.times + times };
      this.#incidents.set(key, again);
      out.put('incident', key, again);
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

  gone(agent: number, sector: number, now: number): void {
    if (this.#tickets.has(agent)) return;
    this.#tickets.set(agent, { since: now, tries: 0, at: now, asked: false });
    const hour = Math.floor(now / HOUR_MS);
    this.#lost.set(hour, (this.#lost.get(hour) ?? 0) + 1);
    this.#counted.add(hour);
    const span = this.#spans.at(-1)!;
    span.set(sector, (span.get(sector) ?? 0) + 1);
  }

  /** Once for all who went since the last time. */
  keepCounts(out: Effects): void {
    for (const hour of this.#counted) {
      out.put('lost', String(hour), this.#lost.get(hour)!);
      for (const old of this.#lost.keys())
        if (old <= hour - DAY_HOURS) {
          this.#lost.delete(old);
          out.put('lost', String(old), null);
        }
    }
    this.#counted.clear();
  }

  lostInDay(now: number): number {
    const since = Math.floor(now / HOUR_MS) - DAY_HOURS;
    return [...this.#lost].reduce((sum, [hour, count]) => sum + (hour > since ? count : 0), 0);
  }

  /** Heard again; answers how long it was gone, null: it was not. */
  back(agent: number, now: number): number | null {
    const ticket = this.#tickets.get(agent);
    if (ticket === undefined) return null;
    this.#tickets.delete(agent);
    return now - ticket.since;
  }

  /** To be restored now. `again`: those whose last restore failed twice, to be escalated once. */
  due(now: number, random: Random): { readonly agents: readonly number[]; readonly escalate: readonly number[] } {
    const agents: number[] = [];
    const escalate: number[] = [];
    for (const [agent, ticket] of this.#tickets) {
      if (ticket.asked && now - ticket.at >= ANSWER_MS) this.failed(agent, now, random);
      if (ticket.asked || ticket.at > now) continue;
      if (ticket.tries === ESCALATED_AFTER) escalate.push(agent);
      ticket.tries += 1;
      ticket.asked = true;
      ticket.at = now;
      agents.push(agent);
    }
    return { agents, escalate };
  }

  failed(agent: number, now: number, random: Random): void {
    const ticket = this.#tickets.get(agent);
    if (ticket === undefined || !ticket.asked) return;
    ticket.asked = false;
    const retry = nextRetry(
      AGAIN,
      { failures: ticket.tries, now, deadline: Infinity, retryAfterMs: AGAIN.baseMs * ticket.tries },
      random,
    );
    ticket.at = retry.ok ? retry.at : Infinity;
  }

  /** By an operator: everybody is tried at once, whatever was tried before. */
  hurry(now: number, isMeant: (agent: number) => boolean): number {
    let count = 0;
    for (const [agent, ticket] of this.#tickets) {
      if (!isMeant(agent)) continue;
      ticket.at = now;
      ticket.asked = false;
      ticket.tries = 0;
      count += 1;
    }
    return count;
  }

  /** The sector in which failures multiply; null: they do not. Called at least once a span. */
  spreading(now: number): { readonly sector: number; readonly failures: readonly number[] } | null {
    if (now - this.#spanAt < SPAN_MS) return null;
    this.#spanAt = now;
    const failures = this.#spans.map((span) => [...span.values()].reduce((sum, count) => sum + count, 0));
    let worst = -1;
    let most = 0;
    for (const [sector, count] of this.#spans.at(-1)!) if (count > most) [worst, most] = [sector, count];
    this.#spans.push(new Map());
    if (this.#spans.length > 4) this.#spans.shift();
    const grows = failures.length >= 3 && failures.slice(-3).every((count, i, all) => i === 0 || count >= GROWS * all[i - 1]!);
    return grows && failures.at(-3)! > 0 && failures.at(-1)! >= SPREADING_MIN ? { sector: worst, failures } : null;
  }
}
