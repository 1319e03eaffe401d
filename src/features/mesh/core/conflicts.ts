/**
 * The append-only log of a mesh coordinator's conflicts. A conflict is a mismatch between what an agent received and what it
 * already knows. This file assigns priorities and deadlines and answers queries; `conflict-handler.ts` acts on the conflicts. The
 * table `conflict` holds the immutable records, and `settled` holds one resolution for each.
 */
import { assert, type Json, type Millis } from '../../../core/kernel/index.ts';
import { type TableOf, recordValue } from '../../../core/ports/tables.ts';

const CONFLICT_TABLE: TableOf<'conflict', ConflictRecord> = 'conflict';
const SETTLED_TABLE: TableOf<'settled', ConflictResolution> = 'settled';

export type ConflictType =
  | 'CONTEXT_DIVERGENCE'
  | 'DATA_CONTRADICTION'
  | 'TEMPORAL_PARADOX'
  | 'CAPABILITY_MISMATCH'
  | 'HASH_MISMATCH';

interface Conflict {
  readonly agent: number;
  readonly type: ConflictType;
  readonly extent: number;
  readonly expected: string;
  readonly received: string;
  readonly context: number;
  readonly capability?: string;
}

export interface ConflictRecord extends Omit<Conflict, 'capability'> {
  readonly id: string;
  readonly at: Millis;
  readonly operation: string;
  readonly priority: number;
  /** The deadline, or 0 for none. */
  readonly resolveBy: Millis;
  readonly capability: string | null;
}

export interface ConflictResolution {
  readonly id: string;
  readonly at: Millis;
  /** The resolution strategy, or the name of the person who resolved it. */
  readonly by: string;
  readonly how: string;
}

/** The resolution strategy for each type of conflict, as it is named in the log. */
export const STRATEGY: Readonly<Record<ConflictType, string>> = {
  CONTEXT_DIVERGENCE: 'branch-and-reconcile',
  DATA_CONTRADICTION: 'provenance-trace',
  TEMPORAL_PARADOX: 'clock-reconciliation',
  CAPABILITY_MISMATCH: 're-route',
  HASH_MISMATCH: 'integrity-reload',
};

/**
 * A conflict's `extent` is the number of steps by which a context diverged, or the number of agents that a contradiction affects.
 * Above these limits, the conflict gets a higher priority.
 */
const DIVERGENCE_STEPS_LIMIT = 10;
const CONTRADICTED_AGENTS_LIMIT = 100;
/** The time allowed for a resolution, by priority from 0 to 4: no deadline, 1 h, 10 min, 1 min, immediately. */
export const RESOLVE_WITHIN_MS: readonly Millis[] = [0, 3_600_000, 600_000, 60_000, 1];
const CRITICAL = 4;
const PAGE_MAX = 200;

/** Returns a priority from 0 (background) to 4 (critical). */
export function conflictPriority(type: ConflictType, extent: number): number {
  switch (type) {
    case 'CONTEXT_DIVERGENCE':
      return extent > DIVERGENCE_STEPS_LIMIT ? 3 : 2;
    case 'DATA_CONTRADICTION':
      return extent > CONTRADICTED_AGENTS_LIMIT ? 3 : 2;
    case 'CAPABILITY_MISMATCH':
      return 1;
    case 'TEMPORAL_PARADOX':
    case 'HASH_MISMATCH':
      return 4;
  }
}

export interface ConflictQuery {
  readonly since?: Millis;
  readonly until?: Millis;
  readonly agent?: number;
  readonly type?: ConflictType;
  readonly open?: boolean;
  /** The page size, at most 200. The newest conflicts come first. */
  readonly limit?: number;
  /** The cursor: `next` of the previous page. */
  readonly before?: string;
}

export interface ConflictPage {
  readonly conflicts: readonly (ConflictRecord & { readonly settled: ConflictResolution | null })[];
  /** The number of conflicts in the whole log, resolved or not. */
  readonly total: number;
  readonly open: number;
  /** The cursor for the next page, or null on the last page. */
  readonly next: string | null;
}

export class ConflictLog {
  /** Sorted by id, which is chronological order. */
  readonly #records: ConflictRecord[] = [];
  readonly #settled = new Map<string, ConflictResolution>();
  readonly #open = new Map<string, ConflictRecord>();

  load(table: string, value: Json): void {
    if (table === SETTLED_TABLE) return this.#settle(recordValue(SETTLED_TABLE, value));
    const record = recordValue(CONFLICT_TABLE, value);
    this.#records.push(record);
    this.#open.set(record.id, record);
  }

  get open(): ReadonlyMap<string, ConflictRecord> {
    return this.#open;
  }

  /** Appends a conflict. `number` is a counter that distinguishes conflicts with the same timestamp. */
  add(conflict: Conflict, operation: string, now: Millis, number: number): ConflictRecord {
    const id = `${String(now).padStart(14, '0')}-${String(number).padStart(6, '0')}`;
    const priority = conflictPriority(conflict.type, conflict.extent);
    const within = RESOLVE_WITHIN_MS[priority]!;
    const record: ConflictRecord = {
      ...conflict,
      id,
      at: now,
      operation,
      priority,
      resolveBy: within === 0 ? 0 : now + within,
      capability: conflict.capability ?? null,
    };
    const last = this.#records.at(-1);
    assert(last === undefined || last.id < id, `conflict ${id} comes after ${last?.id}: the log only grows`);
    this.#records.push(record);
    this.#open.set(id, record);
    return record;
  }

  settle(id: string, by: string, how: string, now: Millis): ConflictResolution | null {
    if (!this.#open.has(id)) return null;
    const settled = { id, at: now, by, how };
    this.#settle(settled);
    return settled;
  }

  /**
   * Returns the number of open conflicts that are critical or overdue, and the most urgent one. Returns null if there are none.
   */
  escalated(now: Millis): { readonly count: number; readonly first: ConflictRecord } | null {
    let count = 0;
    let first = null as ConflictRecord | null;
    for (const each of this.#open.values()) {
      if (each.priority < CRITICAL && (each.resolveBy === 0 || each.resolveBy > now)) continue;
      count += 1;
      // The higher priority is more urgent, and on a tie the earlier deadline.
      const urgency = first === null ? 1 : each.priority - first.priority || first.resolveBy - each.resolveBy;
      if (urgency > 0) first = each;
    }
    return first === null ? null : { count, first };
  }

  /** Returns the number of conflicts that were recorded at or after this time. */
  since(at: Millis): number {
    return this.#records.length - this.#firstIndexSince(at);
  }

  query({ since = 0, until = Infinity, agent, type, open, limit = 50, before }: ConflictQuery): ConflictPage {
    const pageSize = Math.min(limit, PAGE_MAX);
    const found: (ConflictRecord & { readonly settled: ConflictResolution | null })[] = [];
    let next: string | null = null;
    for (let i = this.#records.length - 1; i >= 0; i--) {
      const record = this.#records[i]!;
      if (record.at < since) break;
      if (record.at > until || (before !== undefined && record.id >= before)) continue;
      if ((agent !== undefined && record.agent !== agent) || (type !== undefined && record.type !== type)) continue;
      if (open !== undefined && this.#open.has(record.id) !== open) continue;
      if (found.length === pageSize) {
        next = found.at(-1)!.id;
        break;
      }
      found.push({ ...record, settled: this.#settled.get(record.id) ?? null });
    }
    return { conflicts: found, total: this.#records.length, open: this.#open.size, next };
  }

  #settle(settled: ConflictResolution): void {
    this.#settled.set(settled.id, settled);
    this.#open.delete(settled.id);
  }

  #firstIndexSince(at: Millis): number {
    let low = 0;
    let high = this.#records.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#records[middle]!.at < at) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
