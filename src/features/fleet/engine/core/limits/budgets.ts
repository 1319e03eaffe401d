/**
 * The token and cost accounts of a flow actor: one for each agent, and one named `WHOLE` for the
 * flow. An agent starts no handler, step or call while its own budget or the flow's is exhausted.
 * Windows are fixed and aligned to the Unix epoch, so a window of one day starts at midnight UTC.
 *
 * An item also spends from the accounts of the agents that have called it, its *payers*.
 *
 * An item is one message at one agent, with the key `<agent>/<message id>`. An operation is a step
 * or call of its handler, and the parameter `at` is the operation's position in the item's step
 * log.
 *
 * A step with the option `reserve` starts when its whole amount fits. A model call reserves a
 * generous *ceiling* instead, and starts while anything is left, so that only one call can exceed a
 * budget. Ceilings do not delay operations that reserve nothing.
 *
 * An agent with `isMetered` is an exception: an exhausted budget does not pause it. Only those of
 * its steps that reserve an amount have to wait, and they may be granted less than they ask for.
 */
import { estimateFlag } from '../../../../../core/kernel/cost-estimate.ts';
import type { Json, Millis } from '../../../../../core/kernel/index.ts';
import { type Budget, WHOLE } from '../plan.ts';
import type { Contract } from '../../../../../core/protocol/index.ts';
import { defineContract } from '../../../../../core/protocol/schemas/contract.ts';
import { Type } from '../../../../../core/protocol/schemas/schema.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import type { Effects } from '../tables.ts';
import { agentOfAccount } from './payers.ts';

export type { Budget } from '../plan.ts';

export const BUDGET_TABLE: TableOf<'budget', Account> = 'budget';

/** A timer name that cannot collide with that of an agent or an item. */
export const BUDGET_TIMER = '#budget';

const SHARED_TIMER = '#budget-shared';
const LAPSE_TIMER = '#budget-lapse';
/**
 * How long a ceiling is kept for a call that was woken. Its handler may be unable to start, as at a
 * limit of its key.
 */
const LAPSE_MS = 2_000;
const NANO = 1e9; // amounts are summed as whole nanodollars, so that ten times 0.1 is exactly 1
const SPEND_MAX = 1e15; // keeps every sum finite
const LABEL_CHARS_MAX = 256;
const WINDOW_MS_MIN = 10;

/** What a handler has used. */
export interface Spend {
  /** A whole number of tokens. Default: 0. */
  readonly tokens?: number;
  /** The cost in US dollars. Default: 0. */
  readonly usd?: number;
}

/** An amount as the accounts receive it. */
export interface ChargedSpend extends Spend {
  readonly isEstimate?: true;
}

/** What the daily records of spending keep besides the amount. */
export interface SpendDetails {
  readonly model?: string;
  readonly isEstimate?: true;
  /**
   * The tokens whose cost is unknown. Default: all, if the amount has no cost. It is negative if
   * the amount is the cost of tokens that were reported before without one.
   */
  readonly unpricedTokens?: number;
  /** The attempts of a coding agent that reported no cost. */
  readonly unknownAttempts?: number;
}

/** The cost of a model call that has not started. */
export interface CallEstimate {
  /** What it reserves. */
  readonly ceiling: Spend;
  /** What it is charged if it is interrupted. */
  readonly expected: Spend;
  readonly details: SpendDetails;
}

/**
 * What holds a reservation within an item: the position of an operation, or the id of a call inside
 * a step.
 */
export type Slot = number | string;

/**
 * A charge for work that was done outside a handler. `key` is the key of the item that pays, which
 * need not exist, and `entry` is written to the ledger.
 *
 * The actor replies with the description of a budget that has nothing left or cannot cover `spend`,
 * or with null. A charge without `spend` can therefore be used to check the budgets.
 */
export interface Charge {
  readonly key: string;
  readonly spend?: Required<Spend>;
  readonly details?: SpendDetails;
  readonly entry?: unknown;
  /** A reference to a blob, which is then kept for as long as the journal has this input. */
  readonly blob?: unknown;
  /** The id of a reservation. With `estimate` the charge makes it, and otherwise settles it. */
  readonly reservation?: string;
  readonly estimate?: CallEstimate;
}

/** The reply to a reservation that may fit once others are settled. */
export const RESERVED_BY_OTHERS = 'the rest of the budget is reserved';

export const ChargeIntent: Contract<Charge> = defineContract(
  'skein.intent.charge.v1',
  Type.Object({
    key: Type.String(),
    spend: Type.Optional(Type.Object({ tokens: Type.Number(), usd: Type.Number() })),
    details: Type.Optional(Type.Object({ model: Type.Optional(Type.String()) })),
    entry: Type.Optional(Type.Unknown()),
    blob: Type.Optional(Type.Unknown()),
  }),
);

/** The account of an agent or of a whole fleet. */
export interface BudgetStatus {
  /** The budget, or null if there is none. */
  readonly limit: Budget | null;
  /** What counts against the budget: the current window if it has one, otherwise the total. */
  readonly used: Required<Spend>;
  /**
   * Everything that was ever reported. Under an agent's budget, that includes the agents that it
   * has called.
   */
  readonly total: Required<Spend>;
  /** What running steps have reserved. Absent if they have reserved nothing. */
  readonly reserved?: Required<Spend>;
  /** Present if the cost in `total` includes an estimate, such as a list price. */
  readonly isEstimate?: true;
  /** Whether a limit is reached, so that no handler, step or call starts. */
  readonly exhausted: boolean;
  /**
   * When the next window lifts the pause, in milliseconds since the epoch. Null if the budget is
   * not exhausted, or if only raising the limit would help.
   */
  readonly resumesAt: number | null;
}

/** The amount that a step has reserved from its budgets. */
export interface Reservation {
  readonly usd: number;
  /**
   * If a budget granted less than was requested: when that budget's window ends. Null if the full
   * amount was granted, or if the budget has no window.
   */
  readonly renewsAt: Millis | null;
  /**
   * Whether that budget was entirely unused, so that waiting for its next window would not grant
   * more.
   */
  readonly isWhole: boolean;
}

export interface Amount {
  readonly tokens: number;
  readonly nanoUsd: number;
}

interface Held extends Amount, Omit<Reservation, 'usd'> {
  readonly isCeiling?: true;
  readonly lapsesAt?: Millis | undefined;
  readonly accounts: readonly string[];
}

export interface Account {
  readonly limit: Budget | null;
  readonly total: Amount;
  /** The part of `total` that other agents have spent for this one. */
  readonly delegated?: Amount;
  /** Spent in the window that contains `at`. */
  readonly window: Amount;
  /** `ceilings` is the part that model calls have reserved. */
  readonly reserved?: Amount & { readonly ceilings?: Amount };
  readonly isEstimate?: true;
  /** The time of the last spending. */
  readonly at: Millis;
  readonly exhausted: boolean;
  readonly resumesAt: Millis | null;
}

/**
 * In a cluster: one partition's view of the accounts of all partitions. An account is named after
 * its agent, or `WHOLE`.
 */
export interface SharedBudgets {
  /** Reports a change of this partition's account. The change is not durable yet. */
  update(accountName: string, account: Account): void;
  /**
   * Returns null if a handler, or an operation that reserves `wanted`, may start. Otherwise returns
   * when to ask again, which may be `Infinity`.
   */
  pausedUntil(
    accountName: string,
    limit: Budget,
    now: Millis,
    wanted?: Spend,
    ignoresCeilings?: boolean,
  ): Millis | null;
  /** The sum of the accounts of all partitions. */
  total(accountName: string, limit: Budget, now: Millis): BudgetStatus;
  /** Whether a node with a lower format number is running, which does not answer claims. */
  hasEarlierNodes?(): boolean;
}

export const ZERO: Amount = { tokens: 0, nanoUsd: 0 };
const NO_SHORTAGE = { renewsAt: null, isWhole: false };
const EMPTY: Account = {
  limit: null,
  total: ZERO,
  window: ZERO,
  at: 0,
  exhausted: false,
  resumesAt: null,
};

export class Budgets {
  /** The other agents whose budgets an item spends from. */
  payersOf: (itemKey: string) => readonly string[] = () => [];
  readonly #limits = new Map<string, Budget | null>();
  readonly #accounts = new Map<string, Account>();
  /** The earliest end of a window in which something was spent. */
  #windowEndsAt = Infinity;
  readonly #shared: SharedBudgets | undefined;
  /** When `SHARED_TIMER` fires, to check the cluster-wide spending again. */
  #recheckAt = Infinity;
  /**
   * The open reservations, by item key and then by slot. `reservations.ts` stores those whose calls
   * have started.
   */
  readonly #reservations = new Map<string, Map<Slot, Held>>();
  #hasLapseTimer = false;
  readonly #metered = new Set<string>();
  #mayHaveFreedBudget = true;

  /**
   * `agents` are the agents that budgets apply to, which excludes system agents. `whole` is the
   * budget of the flow.
   */
  constructor(
    agents: readonly {
      readonly name: string;
      readonly budget?: Budget | undefined;
      readonly isMetered?: true;
    }[],
    whole: Budget | null = null,
    shared?: SharedBudgets,
  ) {
    this.#shared = shared;
    for (const { name, budget = null } of agents) this.#limits.set(name, budget);
    for (const { name, isMetered } of agents) if (isMetered === true) this.#metered.add(name);
    this.#limits.set(WHOLE, whole);
  }

  load(accountName: string, value: Account): void {
    const { reserved: _, ...account } = value;
    this.#accounts.set(accountName, account);
  }

  /** Call at the end of loading: applies the limits of this program to the stored accounts. */
  loaded(now: Millis, out: Effects): void {
    for (const accountName of new Set([...this.#limits.keys(), ...this.#accounts.keys()])) {
      const limit = this.#limits.get(accountName) ?? null;
      const stored = this.#accounts.get(accountName);
      if (stored !== undefined || limit !== null) {
        this.#put(accountName, evaluate({ ...(stored ?? EMPTY), limit }, now), out);
      }
    }
    this.#schedule(out);
  }

  /**
   * Adds to all accounts of the item, which need not exist. `spend` must have passed
   * `findInvalidSpend`.
   */
  spend(itemKey: string, spend: ChargedSpend, now: Millis, out: Effects): void {
    const amount = toAmount(spend);
    for (const accountName of this.#accountsOf(itemKey)) {
      const before = evaluate(this.#accounts.get(accountName) ?? EMPTY, now);
      const isPayer = accountName !== WHOLE && accountName !== agentOfAccount(itemKey);
      const delegated = isPayer && { delegated: addAmounts(before.delegated ?? ZERO, amount) };
      const window = before.limit?.perMs === undefined ? ZERO : addAmounts(before.window, amount);
      const after = evaluate(
        {
          ...before,
          ...estimateFlag([spend]),
          ...delegated,
          total: addAmounts(before.total, amount),
          window,
          at: now,
        },
        now,
      );
      this.#put(accountName, after, out);
      if (after.exhausted && !before.exhausted) {
        const { limit, used, resumesAt } = budgetStatus(after as unknown as Json);
        out.audit({
          kind: 'decision',
          body: {
            budget_exhausted: accountName,
            limit,
            used,
            resumes_at: resumesAt,
          } as unknown as Json,
        });
      }
    }
    this.#schedule(out);
  }

  /** What the agent has spent in this partition. */
  spentBy(agent: string): Amount {
    return ownSpending(this.#accounts.get(agent) ?? EMPTY);
  }

  /**
   * Whether the agent must not start a handler now. It first starts a new window in each account
   * whose window has ended.
   */
  isPaused(agent: string, now: Millis, out: Effects): boolean {
    if (this.#accounts.size === 0) return false;
    if (now >= this.#windowEndsAt) {
      for (const [accountName, account] of this.#accounts) {
        if (windowEnd(account) <= now) this.#put(accountName, evaluate(account, now), out);
      }
      this.#schedule(out);
      this.#mayHaveFreedBudget = true;
    }
    if (!this.#limits.has(agent) || this.#metered.has(agent)) return false;
    return this.#isExhausted(agent, now, out) || this.#isExhausted(WHOLE, now, out);
  }

  #isExhausted(accountName: string, now: Millis, out: Effects): boolean {
    return (
      this.#accounts.get(accountName)?.exhausted === true ||
      this.#isBlockedClusterWide(accountName, now, out)
    );
  }

  /**
   * Whether an operation of an item may start. If so, `reserve` is reserved until `release` is
   * called.
   */
  admit(
    agent: string,
    itemKey: string,
    at: number,
    reserve: Spend | undefined,
    now: Millis,
    out: Effects,
  ): boolean {
    if (this.isPaused(agent, now, out)) return false;
    if (!this.#limits.has(agent) || this.#reservations.get(itemKey)?.has(at) === true) return true;
    if (reserve === undefined && this.#metered.has(agent)) return true;
    // A metered agent may be granted less than it asked for. `shortage` then tells whether waiting
    // would grant more.
    const { usd, ...shortage } = this.#affordable(agent, itemKey, reserve?.usd ?? 0, now);
    const wanted = { ...reserve, usd };
    if (!this.#fits(itemKey, wanted, reserve === undefined, now, out)) return false;
    if (reserve !== undefined) this.hold(itemKey, at, wanted, out, shortage);
    return true;
  }

  /** Whether a model call may start: the budgets have something left beside all reservations. */
  hasRoom(itemKey: string, now: Millis, out: Effects): boolean {
    return (
      !this.isPaused(agentOfAccount(itemKey), now, out) && this.#fits(itemKey, {}, false, now, out)
    );
  }

  /**
   * Reserves the ceiling of a model call. `wokenAt` is set if the call has waited, and has yet to
   * ask again.
   */
  holdForCall(itemKey: string, slot: Slot, ceiling: Spend, out: Effects, wokenAt?: Millis): void {
    const lapsesAt = wokenAt === undefined ? undefined : wokenAt + LAPSE_MS;
    this.#hold(
      itemKey,
      slot,
      { ...toAmount(ceiling), ...NO_SHORTAGE, isCeiling: true, lapsesAt },
      out,
    );
    if (lapsesAt !== undefined) this.#setLapseTimer(lapsesAt, out);
  }

  /** The sum of the item's reservations. */
  reservedBy(itemKey: string): Amount {
    return [...(this.#reservations.get(itemKey)?.values() ?? [])].reduce<Amount>(addAmounts, ZERO);
  }

  /** The exhausted budgets that pause the item. */
  findPausing(itemKey: string, now: Millis): BudgetStatus[] {
    const agent = agentOfAccount(itemKey);
    if (!this.#limits.has(agent) || this.#metered.has(agent)) return [];
    return this.#accountsOf(itemKey)
      .flatMap((accountName) => this.#total(accountName, now) ?? [])
      .filter(({ exhausted }) => exhausted);
  }

  /** Reserves an amount without checking whether it fits. */
  hold(
    itemKey: string,
    at: number,
    amount: Spend,
    out: Effects,
    shortage: Omit<Reservation, 'usd'> = NO_SHORTAGE,
  ): void {
    this.#hold(itemKey, at, { ...toAmount(amount), ...shortage }, out);
  }

  /**
   * Returns the item's first account that has nothing left, or less than `wanted`. Reservations are
   * ignored.
   */
  findExhaustedAccount(itemKey: string, wanted: Spend, now: Millis): string | undefined {
    return this.#accountsOf(itemKey).find((accountName) => {
      const status = this.#total(accountName, now);
      return status !== null && !canAfford({ ...status, reserved: inDollars(ZERO) }, wanted);
    });
  }

  /**
   * Whether an operation fits into `leftUsd`, which is what the item may still spend. After
   * subtracting the item's other reservations, apart from ceilings, something must be left, and at
   * least `wantedUsd`.
   */
  fitsUnder(leftUsd: number, itemKey: string, at: number, wantedUsd: number): boolean {
    let left = Math.round(leftUsd * NANO);
    for (const [slot, { nanoUsd, isCeiling }] of this.#reservations.get(itemKey) ?? []) {
      if (slot !== at && isCeiling !== true) left -= nanoUsd;
    }
    return left >= Math.max(1, Math.round(wantedUsd * NANO));
  }

  /** The first reservation of an item, or null. */
  firstReservation(itemKey: string): Reservation | null {
    const [reservation] = this.#reservations.get(itemKey)?.values() ?? [];
    return reservation === undefined
      ? null
      : {
          usd: reservation.nanoUsd / NANO,
          renewsAt: reservation.renewsAt,
          isWhole: reservation.isWhole,
        };
  }

  /** Releases the item's reservation in this slot, or all of its reservations. */
  release(itemKey: string, only: Slot | undefined, out: Effects): void {
    const held = this.#reservations.get(itemKey);
    if (held === undefined) return;
    for (const slot of only === undefined ? held.keys() : [only]) {
      const reservation = held.get(slot);
      if (reservation === undefined) continue;
      held.delete(slot);
      this.#reserve({ ...reservation, ...negate(reservation) }, out);
      this.#mayHaveFreedBudget = true;
    }
    if (held.size === 0) this.#reservations.delete(itemKey);
  }

  /** Call whenever a timer of the actor fires. */
  fire(timer: string, now: Millis, out: Effects): void {
    if (timer === SHARED_TIMER || timer === BUDGET_TIMER) this.#mayHaveFreedBudget = true;
    if (timer !== LAPSE_TIMER) return;
    this.#hasLapseTimer = false;
    for (const [itemKey, held] of this.#reservations) {
      for (const [slot, { lapsesAt = Infinity }] of held) {
        if (lapsesAt <= now) this.release(itemKey, slot, out);
        else if (lapsesAt !== Infinity) this.#setLapseTimer(lapsesAt, out);
      }
    }
  }

  /** Whether operations that were refused may fit now. `takeChange` resets it. */
  get hasChanged(): boolean {
    return this.#mayHaveFreedBudget;
  }

  checkAgain(): void {
    this.#mayHaveFreedBudget = true;
  }

  takeChange(): boolean {
    const hasChanged = this.#mayHaveFreedBudget;
    this.#mayHaveFreedBudget = false;
    return hasChanged;
  }

  /**
   * The status of each account, by agent and under `WHOLE` for the flow. An account exists once it
   * has a budget or has spent something.
   */
  status(): ReadonlyMap<string, BudgetStatus> {
    return new Map(
      [...this.#accounts].map(([accountName, account]) => [
        accountName,
        budgetStatus(account as unknown as Json),
      ]),
    );
  }

  /**
   * How much of `usd` to reserve. A metered agent gets at most what its budgets have left. Other
   * steps' reservations are not subtracted, because they may go unused; `admit` makes the step wait
   * for them instead.
   */
  #affordable(agent: string, itemKey: string, usd: number, now: Millis): Reservation {
    let granted: Reservation = { usd, renewsAt: null, isWhole: false };
    for (const accountName of this.#metered.has(agent) ? this.#accountsOf(itemKey) : []) {
      const account = this.#accounts.get(accountName);
      if (account?.limit?.usd === undefined) continue;
      const { limit } = account;
      const { used } =
        this.#shared?.total(accountName, limit, now) ?? budgetStatus(account as unknown as Json);
      const left = Math.max(0, toAmount(limit).nanoUsd - toAmount(used).nanoUsd) / NANO;
      const renewsAt = limit.perMs === undefined ? null : now - (now % limit.perMs) + limit.perMs;
      if (left < granted.usd) granted = { usd: left, renewsAt, isWhole: used.usd === 0 };
    }
    return granted;
  }

  #accountsOf(itemKey: string): string[] {
    const agent = agentOfAccount(itemKey);
    const payers = this.payersOf(itemKey).filter(
      (payer) => payer !== agent && this.#limits.get(payer) != null,
    );
    return [agent, ...payers, WHOLE];
  }

  /** An account summed over all partitions, or null if it has no limit. */
  #total(accountName: string, now: Millis): BudgetStatus | null {
    const account = this.#accounts.get(accountName);
    if (account?.limit == null) return null;
    return (
      this.#shared?.total(accountName, account.limit, now) ??
      totalBudget([account], account.limit, now)
    );
  }

  #fits(
    itemKey: string,
    wanted: Spend,
    ignoresCeilings: boolean,
    now: Millis,
    out: Effects,
  ): boolean {
    return this.#accountsOf(itemKey).every((accountName) => {
      const account = this.#accounts.get(accountName);
      if (account?.limit == null) return true;
      const status = budgetStatus(
        (ignoresCeilings ? withoutCeilings(account) : account) as unknown as Json,
      );
      return (
        canAfford(status, wanted) &&
        !this.#isBlockedClusterWide(accountName, now, out, wanted, ignoresCeilings)
      );
    });
  }

  #setLapseTimer(at: Millis, out: Effects): void {
    if (!this.#hasLapseTimer) out.timer(LAPSE_TIMER, at);
    this.#hasLapseTimer = true;
  }

  #hold(itemKey: string, slot: Slot, amount: Omit<Held, 'accounts'>, out: Effects): void {
    this.release(itemKey, slot, out);
    const held = { ...amount, accounts: this.#accountsOf(itemKey) };
    this.#reservations.set(
      itemKey,
      (this.#reservations.get(itemKey) ?? new Map<Slot, Held>()).set(slot, held),
    );
    this.#reserve(held, out);
  }

  #reserve(change: Held, out: Effects): void {
    for (const accountName of change.accounts) {
      const account = this.#accounts.get(accountName);
      if (account?.limit == null) continue;
      const { reserved } = account;
      const ceilings = change.isCeiling && {
        ceilings: addAmounts(reserved?.ceilings ?? ZERO, change),
      };
      this.#put(
        accountName,
        {
          ...account,
          reserved: { ...reserved, ...addAmounts(reserved ?? ZERO, change), ...ceilings },
        },
        out,
      );
    }
  }

  /**
   * In a cluster: whether the spending of all partitions together blocks this account. If so, sets
   * a timer to check again.
   */
  #isBlockedClusterWide(
    accountName: string,
    now: Millis,
    out: Effects,
    wanted?: Spend,
    ignoresCeilings?: boolean,
  ): boolean {
    const limit = this.#limits.get(accountName) ?? null;
    const until =
      limit === null
        ? null
        : (this.#shared?.pausedUntil(accountName, limit, now, wanted, ignoresCeilings) ?? null);
    if (until === null) return false;
    // If the previous recheck is already due, forget it, so that the next line sets a new timer.
    if (this.#recheckAt <= now) {
      this.#recheckAt = Infinity;
      this.#mayHaveFreedBudget = true;
    }
    if (until < this.#recheckAt) out.timer(SHARED_TIMER, (this.#recheckAt = until));
    return true;
  }

  #put(accountName: string, account: Account, out: Effects): void {
    this.#shared?.update(accountName, account);
    this.#accounts.set(accountName, account);
    out.put(BUDGET_TABLE, accountName, account);
  }

  #schedule(out: Effects): void {
    const at = Math.min(...[...this.#accounts.values()].map(windowEnd));
    if (at !== this.#windowEndsAt) out.timer(BUDGET_TIMER, at === Infinity ? null : at);
    this.#windowEndsAt = at;
  }
}

/** What an agent has spent itself, without the agents that it has called. */
export function ownSpending({ total, delegated }: Account): Amount {
  return delegated === undefined ? total : addAmounts(total, negate(delegated));
}

/** Reads a record of `BUDGET_TABLE`. */
export function budgetStatus(record: Json): BudgetStatus {
  const account = record as unknown as Account;
  const { limit, total, reserved = ZERO, exhausted, resumesAt } = account;
  const status = {
    limit,
    used: inDollars(usedAmount(account)),
    total: inDollars(total),
    ...estimateFlag([account]),
    exhausted,
    resumesAt,
  };
  return reserved.tokens + reserved.nanoUsd === 0
    ? status
    : { ...status, reserved: inDollars(reserved) };
}

/**
 * Whether the budget can cover `wanted`. After subtracting what is used and reserved, something
 * must be left, and at least that.
 */
export function canAfford(status: BudgetStatus, wanted: Spend): boolean {
  const left = remainingAmount(status);
  const needed = toAmount(wanted);
  return left.tokens >= Math.max(1, needed.tokens) && left.nanoUsd >= Math.max(1, needed.nanoUsd);
}

/**
 * Whether what is used and reserved is within the limit. For a model call, something must be left
 * without its own `ceiling`.
 */
export function coversReservations(status: BudgetStatus, ceiling?: Spend): boolean {
  const { tokens, nanoUsd } = addAmounts(remainingAmount(status), toAmount(ceiling ?? {}));
  return Math.min(tokens, nanoUsd) >= (ceiling === undefined ? 0 : 1);
}

export function withoutCeilings(account: Account): Account {
  const { reserved } = account;
  return reserved?.ceilings === undefined
    ? account
    : { ...account, reserved: addAmounts(reserved, negate(reserved.ceilings)) };
}

function negate({ tokens, nanoUsd }: Amount): Amount {
  return { tokens: -tokens, nanoUsd: -nanoUsd };
}

function remainingAmount({ limit, used, reserved }: BudgetStatus): Amount {
  const maximum = toAmount({ tokens: Infinity, usd: Infinity, ...limit });
  const taken = addAmounts(toAmount(used), toAmount(reserved ?? {}));
  return { tokens: maximum.tokens - taken.tokens, nanoUsd: maximum.nanoUsd - taken.nanoUsd };
}

export function toAmount({ tokens = 0, usd = 0 }: Spend): Amount {
  return { tokens, nanoUsd: Math.round(usd * NANO) };
}

/**
 * Sums the accounts that several partitions keep for one agent, or for the whole fleet, into one
 * account under `limit`.
 */
export function totalBudget(
  accounts: Iterable<Account>,
  limit: Budget | null,
  now: Millis,
): BudgetStatus {
  let total = ZERO;
  let window = ZERO;
  let reserved = ZERO;
  const parts = [...accounts];
  for (const account of parts) {
    total = addAmounts(total, account.total);
    reserved = addAmounts(reserved, account.reserved ?? ZERO);
    window = addAmounts(window, evaluate({ ...account, limit }, now).window);
  }
  return budgetStatus(
    evaluate(
      { ...EMPTY, ...estimateFlag(parts), limit, total, window, reserved, at: now },
      now,
    ) as unknown as Json,
  );
}

/** Why a value is not a `Budget`, or null if it is one. */
export function findInvalidBudget(budget: unknown): string | null {
  const problem = findInvalidAmounts(budget, 'budget', ['tokens', 'usd', 'perMs']);
  if (problem !== null) return problem;
  const { tokens, usd, perMs } = budget as Budget;
  if (tokens === undefined && usd === undefined) {
    return 'budget needs tokens, usd or both, such as { usd: 5 }';
  }
  return perMs !== undefined && perMs < WINDOW_MS_MIN
    ? `budget.perMs must be at least ${WINDOW_MS_MIN}, got ${perMs}`
    : null;
}

/** Why a value is not an argument of `ctx.spend`, or null if it is one. */
export function findInvalidSpend(spend: unknown): string | null {
  return findInvalidAmounts(spend, 'spend', [
    'tokens',
    'usd',
    'inputTokens',
    'outputTokens',
    'model',
    'provider',
  ]);
}

/** Why a value is not the `reserve` of a step, or null if it is one. */
export function findInvalidReserve(reserve: unknown): string | null {
  return findInvalidAmounts(reserve, 'reserve', ['tokens', 'usd']);
}

function findInvalidAmounts(
  value: unknown,
  what: string,
  fields: readonly string[],
): string | null {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    return `${what} must be an object such as { tokens: 1200, usd: 0.01 }`;
  }
  for (const [name, amount] of Object.entries(value) as [string, unknown][]) {
    if (!fields.includes(name)) return `${what} has no field "${name}": use ${fields.join(', ')}`;
    if (amount === undefined) continue;
    if (name === 'model' || name === 'provider') {
      if (typeof amount === 'string' && amount.length <= LABEL_CHARS_MAX) continue;
      return `${what}.${name} must be a string of at most ${LABEL_CHARS_MAX} characters`;
    }
    if (
      typeof amount === 'number' &&
      amount >= 0 &&
      amount <= SPEND_MAX &&
      (name === 'usd' || Number.isInteger(amount))
    ) {
      continue;
    }
    const got =
      typeof amount === 'number'
        ? amount
        : `a value of type ${amount === null ? 'null' : typeof amount}`;
    return `${what}.${name} must be a ${name === 'usd' ? '' : 'whole '}number from 0 to 1e15, got ${got}`;
  }
  return null;
}

/** Starts a new window if the last one has ended, and compares what was used with the limits. */
function evaluate(stored: Account, now: Millis): Account {
  const account = windowEnd(stored) <= now ? { ...stored, window: ZERO } : stored;
  const isReached = ({ tokens, nanoUsd }: Amount): boolean =>
    tokens >= (account.limit?.tokens ?? Infinity) ||
    nanoUsd >= Math.round((account.limit?.usd ?? Infinity) * NANO);
  const exhausted = isReached(usedAmount(account));
  const end = windowEnd(account);
  // A limit of zero is reached even in a new window, so it never resumes.
  return {
    ...account,
    exhausted,
    resumesAt: exhausted && end !== Infinity && !isReached(ZERO) ? end : null,
  };
}

/** When the account's window ends. Infinity if it has no window, or nothing was spent in it. */
function windowEnd({ limit, window, at }: Account): Millis {
  if (limit?.perMs === undefined || (window.tokens === 0 && window.nanoUsd === 0)) return Infinity;
  return at - (at % limit.perMs) + limit.perMs;
}

function usedAmount({ limit, total, window }: Account): Amount {
  return limit?.perMs === undefined ? total : window;
}

export function addAmounts(a: Amount, b: Amount): Amount {
  return { tokens: a.tokens + b.tokens, nanoUsd: a.nanoUsd + b.nanoUsd };
}

export function inDollars({ tokens, nanoUsd }: Amount): Required<Spend> {
  return { tokens, usd: nanoUsd / NANO };
}
