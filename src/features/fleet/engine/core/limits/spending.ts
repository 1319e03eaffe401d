/**
 * Records what a flow spends on each day (in UTC), by agent and model, and a second time by end
 * user. Erasing a user removes only the second kind of record, so the totals keep their cost.
 *
 * The records stay on disk, and the actor never reads them. It adds to the records of the current
 * *batch*, and starts a new batch whenever it no longer has those in memory. A reader sums all
 * records of a day.
 */
import type { Millis } from '../../../../../core/kernel/index.ts';
import { userHash } from '../../../../../core/protocol/user-key.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import { type Amount, type Spend, type SpendDetails, toAmount, ZERO } from './budgets.ts';
import type { Effects } from '../tables.ts';

/** Has a `SpendingRecord` under `<day>/<batch>.<number>`. */
export const SPENDING_TABLE: TableOf<'spending', SpendingRecord> = 'spending';
/** Has a `SpendingRecord` under `<day>/<hash of the user>/<batch>.<number>`. */
export const USER_SPENDING_TABLE: TableOf<'user-spending', SpendingRecord> = 'user-spending';
/** Has one `SpendingHead`, under the table's name. */
export const SPENDING_HEAD_TABLE: TableOf<'spending-head', SpendingHead> = 'spending-head';

const DAY_MS = 86_400_000;
const BATCH_RECORDS_MAX = 10_000;

export interface SpendingRecord extends Amount {
  readonly agent: string;
  readonly model?: string;
  readonly user?: string;
  /** The time of the last spending. */
  readonly at: Millis;
  readonly estimatedNanoUsd?: number;
  readonly unpricedTokens?: number;
  readonly unknownAttempts?: number;
}

export interface SpendingHead {
  readonly batch: number;
  /** The time of the first record. */
  readonly since: Millis;
  /** Whether the budgets had counted spending before the first record. */
  readonly hasEarlier: boolean;
}

/** The start of the keys of a day, such as `2026-03-14/`. */
export function dayPrefix(at: Millis): string {
  return `${new Date(at).toISOString().slice(0, 10)}/`;
}

interface BatchEntry {
  readonly key: string;
  readonly record: SpendingRecord;
}

export class Spending {
  /** What the flow has spent in this partition. */
  spentBefore: () => Amount = () => ZERO;
  #head: SpendingHead | null = null;
  #day = -1;
  #prefix = '';
  /** The number of records that the batch has had. */
  #count = 0;
  readonly #totals = new Map<string, BatchEntry>();
  readonly #byUser = new Map<string, BatchEntry>();

  load(value: SpendingHead): void {
    this.#head = value;
  }

  /** Call it before the amount is added to the budgets. */
  add(
    agent: string,
    user: string | undefined,
    spend: Spend,
    details: SpendDetails,
    now: Millis,
    out: Effects,
  ): void {
    const { tokens, nanoUsd } = toAmount(spend);
    const {
      model,
      isEstimate,
      unpricedTokens = nanoUsd === 0 ? tokens : 0,
      unknownAttempts = 0,
    } = details;
    if (tokens === 0 && nanoUsd === 0 && unpricedTokens === 0 && unknownAttempts === 0) return;
    if (Math.floor(now / DAY_MS) !== this.#day || this.#count >= BATCH_RECORDS_MAX) {
      this.#startBatch(now, out);
    }
    const amounts = {
      tokens,
      nanoUsd,
      estimatedNanoUsd: isEstimate === true ? nanoUsd : 0,
      unpricedTokens,
      unknownAttempts,
    };
    for (const owner of user === undefined ? [undefined] : [undefined, user]) {
      const entries = owner === undefined ? this.#totals : this.#byUser;
      const group = JSON.stringify([agent, model, owner]);
      const entry: BatchEntry = entries.get(group) ?? {
        key: `${this.#prefix}${owner === undefined ? '' : `${userHash(owner)}/`}${this.#head!.batch}.${(this.#count += 1)}`,
        record: {
          agent,
          ...(model && { model }),
          ...(owner !== undefined && { user: owner }),
          at: now,
          tokens: 0,
          nanoUsd: 0,
        },
      };
      const record = { ...entry.record, at: now };
      for (const field of Object.keys(amounts) as (keyof typeof amounts)[]) {
        if (amounts[field] !== 0) record[field] = (record[field] ?? 0) + amounts[field];
      }
      entries.set(group, { key: entry.key, record });
      out.put(owner === undefined ? SPENDING_TABLE : USER_SPENDING_TABLE, entry.key, record);
    }
  }

  /**
   * Deletes a user's record, or the total of a past day. Later spending does not write it again.
   */
  remove(table: string, key: string, out: Effects): void {
    if (key.startsWith(this.#prefix)) this.#byUser.clear();
    out.put(table, key, null);
  }

  #startBatch(now: Millis, out: Effects): void {
    const { tokens, nanoUsd } = this.spentBefore();
    this.#head = {
      since: now,
      hasEarlier: tokens + nanoUsd > 0,
      ...this.#head,
      batch: (this.#head?.batch ?? 0) + 1,
    };
    this.#prefix = dayPrefix(now);
    this.#day = Math.floor(now / DAY_MS);
    this.#count = 0;
    this.#totals.clear();
    this.#byUser.clear();
    out.put(SPENDING_HEAD_TABLE, SPENDING_HEAD_TABLE, { ...this.#head });
  }
}
