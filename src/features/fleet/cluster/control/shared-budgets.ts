/**
 * Enforces the budgets of a whole clustered fleet on the partitions of one node. Each partition
 * commits its own *account*, the record of what it has spent from a budget. Ten times a second,
 * each node takes a *reading* of all accounts from the database. Between two readings, each of N
 * nodes spends at most 1/N of what was left, so nodes slow down near a limit instead of each using
 * up the remainder.
 */
import type { Millis } from '../../../../core/kernel/index.ts';
import {
  type Account,
  type Budget,
  type BudgetStatus,
  coversReservations,
  canAfford,
  type SharedBudgets,
  type Spend,
  totalBudget,
  withoutCeilings,
} from '../../engine/core/limits/budgets.ts';

export const READ_MS = 100;
/** If a node's last reading is older than this, the node starts no handler that a budget covers. */
const AGE_MS_MAX = 1000;
const CONFIRM_MS_MAX = 5000;

/** Accounts by budget (an agent's name, or `WHOLE` for the fleet), then by partition. */
export type Accounts = ReadonlyMap<string, ReadonlyMap<string, Account>>;

export class NodeBudgets {
  /**
   * The accounts of the partitions open on this node, by partition and then by budget. They may be
   * ahead of the database.
   */
  readonly #localAccounts = new Map<string, Map<string, Account>>();
  #lastReading: Accounts = new Map();
  #readAt = -Infinity;
  #nodeCount = 1;
  readonly #readingListeners = new Set<() => void>();

  /**
   * Records a reading of the database. `readAt` is the `performance.now()` at which it began, and
   * `nodes` is the number of live nodes.
   */
  recordReading(accounts: Accounts, readAt: number, nodes: number): void {
    this.#lastReading = accounts;
    this.#readAt = readAt;
    this.#nodeCount = Math.max(1, nodes);
    for (const reader of this.#readingListeners) reader();
  }

  /**
   * Checks that the reservations of all partitions together fit the budget, using a reading that
   * begins after this call. Resolves with false if they do not, or if no reading arrives in time.
   *
   * Each node commits its reservation before it calls this. So if two nodes reserve the same
   * remaining amount, at least one of them sees both reservations.
   */
  confirm(budgetName: string, limit: Budget, ceiling?: Spend): Promise<boolean> {
    const since = performance.now();
    return new Promise((resolve) => {
      const end = (fits: boolean): void => {
        this.#readingListeners.delete(reader);
        clearTimeout(timeout);
        resolve(fits);
      };
      const reader = (): void => {
        if (this.#readAt >= since) {
          end(coversReservations(this.#total(budgetName, limit, Date.now()), ceiling));
        }
      };
      const timeout = setTimeout(end, CONFIRM_MS_MAX, false);
      this.#readingListeners.add(reader);
    });
  }

  /**
   * Returns one partition's view of the shared budgets. The accounts that the partition reports
   * through `update` count towards this node's totals until `closed` is aborted.
   */
  of(partition: string, closed: AbortSignal): SharedBudgets {
    const own = new Map<string, Account>();
    if (!closed.aborted) this.#localAccounts.set(partition, own);
    closed.addEventListener(
      'abort',
      () =>
        void (this.#localAccounts.get(partition) === own && this.#localAccounts.delete(partition)),
      {
        once: true,
      },
    );
    return {
      update: (budgetName, account) => void own.set(budgetName, account),
      pausedUntil: (...args) => this.#pausedUntil(...args),
      total: (budgetName, limit, now) => this.#total(budgetName, limit, now),
    };
  }

  /**
   * Totals a budget from the last reading, using the newer in-memory accounts for this node's own
   * partitions.
   */
  #total(budgetName: string, limit: Budget, now: Millis, ignoresCeilings = false): BudgetStatus {
    const accounts = new Map(this.#lastReading.get(budgetName));
    for (const [partition, own] of this.#localAccounts) {
      if (own.has(budgetName)) accounts.set(partition, own.get(budgetName)!);
    }
    return totalBudget(
      ignoresCeilings ? Array.from(accounts.values(), withoutCeilings) : accounts.values(),
      limit,
      now,
    );
  }

  /**
   * Returns the time until which work under this budget must wait, or null if it may start.
   * `wanted` is the amount that the work would reserve.
   * - If the last reading shows the budget exhausted, work waits for the next window.
   * - If the last reading is stale, work waits for the next reading.
   * - It also waits for the next reading if too little is left after this node's spending since
   *   then, or if this node has spent its 1/N share.
   */
  #pausedUntil(
    budgetName: string,
    limit: Budget,
    now: Millis,
    wanted?: Spend,
    ignoresCeilings?: boolean,
  ): Millis | null {
    const {
      exhausted,
      resumesAt,
      used: usedAtReading,
    } = totalBudget(this.#lastReading.get(budgetName)?.values() ?? [], limit, now);
    if (exhausted) return resumesAt ?? Infinity;
    if (performance.now() - this.#readAt > AGE_MS_MAX) return now + READ_MS;
    const total = this.#total(budgetName, limit, now, ignoresCeilings);
    const { used } = total;
    const isUsedUp = total.exhausted || (wanted !== undefined && !canAfford(total, wanted));
    const hasSpentShare = (unit: 'tokens' | 'usd'): boolean =>
      (used[unit] - usedAtReading[unit]) * this.#nodeCount >=
      (limit[unit] ?? Infinity) - usedAtReading[unit];
    return isUsedUp || hasSpentShare('tokens') || hasSpentShare('usd') ? now + READ_MS : null;
  }
}
