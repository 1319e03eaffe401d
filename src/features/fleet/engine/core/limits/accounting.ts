/**
 * Applies all spending limits to the operations of handlers: the budgets of the agent and the flow,
 * the allowance under a `perKey` budget, the budgets of its callers, and `maxCostUsd`. It admits
 * operations, keeps them waiting, and charges what they spend.
 */
import { estimateFlag } from '../../../../../core/kernel/cost-estimate.ts';
import type { Millis } from '../../../../../core/kernel/index.ts';
import { COMPENSATIONS, type Report } from '../handlers/steps.ts';
import type { MessageWait, Wait } from '../handlers/waits.ts';
import type { Item } from '../items.ts';
import { WHOLE } from '../plan.ts';
import type { ColdEffects, Effects } from '../tables.ts';
import { anonymousUser } from '../users.ts';
import type { Workload } from '../workload.ts';
import {
  addAmounts,
  type Budgets,
  type Charge,
  type ChargedSpend,
  inDollars,
  RESERVED_BY_OTHERS,
  type Spend,
  type SpendDetails,
  toAmount,
  ZERO,
} from './budgets.ts';
import type { ClaimState } from './claims.ts';
import { covers, subtractAmount } from './key-budget.ts';
import { awaitsAllowance } from './key-limits.ts';
import { ownMessageAccount } from './message-accounts.ts';
import {
  agentOfAccount,
  isMessageAccount,
  ownKeyAccount,
  payingAgents,
  payingKeys,
} from './payers.ts';
import { Reservations } from './reservations.ts';
import { FIRST_STEP, siteName } from './site-costs.ts';

/**
 * A reservation from outside a handler has no run that ends it if its node dies. This is longer
 * than any embedding request.
 */
const OUTSIDE_RESERVATION_MS_MAX = 300_000;

type AdmitRequest = Extract<Report, { do: 'admit' }>;

/**
 * The outcome of a `reserve` request. `shortage` describes a limit that has nothing left, even
 * without its reservations.
 */
export interface ReservationState {
  readonly isReserved: boolean;
  readonly shortage: string | null;
}

export class Accounting {
  readonly reservations: Reservations;
  readonly #workload: Workload;
  readonly #budgets: Budgets;
  /** The reservations that `charge` has made, by id. */
  readonly #outside = new Map<string, { readonly key: string; readonly expiresAt: Millis }>();
  /** The time of the actor's last input, for queries. */
  #now: Millis = 0;

  constructor(workload: Workload, budgets: Budgets) {
    this.#workload = workload;
    this.#budgets = budgets;
    budgets.payersOf = (key) => payingAgents(workload.items.get(key)?.record ?? {});
    workload.claims.onDue = () => budgets.checkAgain();
    this.reservations = new Reservations(budgets, (key, spend, details, now, out) => {
      const [agent = '', message = ''] = key.split('/');
      out.audit({ kind: 'decision', body: { agent, message, estimated_usage: { ...spend } } });
      this.spend(key, { spend: { ...spend, isEstimate: true }, details }, now, out);
    });
  }

  /** Call when the items and their calls are loaded. */
  loadedClaims(now: Millis, out: Effects): void {
    const { claims, items, waits, calls } = this.#workload;
    const isOpen = (key: string, at: number): boolean =>
      items.get(key)?.record.running === true ||
      calls.get(key, at) !== undefined ||
      (claims.isWaiting(key, at) && waits.of(key).length > 0);
    claims.loaded(isOpen, now, out);
  }

  /**
   * Reserves for an operation, or else pauses or fails it. While another partition has yet to
   * answer, the handler asks again.
   */
  admit(item: Item, request: AdmitRequest, now: Millis, out: ColdEffects): void {
    const work = this.#workload;
    const { at, reserve, pending } = request;
    if (this.#refuseOverCost(item, request, now, out)) return;

    const sites = request.sites?.map((hash) => siteName(item.record.agent, hash)) ?? [];
    let claim = work.keyLimits.admit(item, at, reserve)
      ? this.#claimFirstStep(item, at, sites, now, out)
      : 'waiting';
    const siteCost = this.#findSiteCost(sites);
    const ceiling = request.ceiling ?? siteCost;
    const report = { ...request, ...(ceiling && { ceiling }) };
    if (claim === 'granted') claim = this.#claimKeys(item, report, now, out);
    if (claim === 'asked') return;
    if (claim === 'refused') {
      const caller = agentOfAccount(work.claims.findRefusal(item.key, at)!);
      const message = `"${request.name}" does not fit under the maxCostUsd of ${caller}, which covers the agents that it calls`;
      return this.#failOverCost(item, request, message, now, out);
    }
    if (claim === 'waiting' || !this.#tryHold(item, report, now, out)) {
      this.release(item, at, now, out);
      work.event(
        item,
        'paused',
        { detail: 'it waits for room in its budget', step: report.name },
        out,
      );
      return work.waits.awaitBudget(item, report, out);
    }

    (item.admitted ??= new Map()).set(at, { ceiling, sites, spent: ZERO });
    const amount = reserve ?? ceiling;
    if (amount === undefined && sites.length === 0) work.claims.release(item.key, at, now, out);
    if (amount !== undefined && pending !== undefined) {
      this.reservations.store(
        item.key,
        { ...pending, expected: siteCost ?? pending.expected, slot: at, amount },
        out,
      );
    }
  }

  /** Notes what a step has cost, for the later steps of its call sites. */
  learnCost({ admitted }: Item, at: number, out: Effects): void {
    const { sites = [], spent = ZERO } = admitted?.get(at) ?? {};
    for (const site of sites) this.#workload.claims.sites.learn(site, spent, out);
  }

  /**
   * An allowance and `maxCostUsd` do not delay such a call, because neither grows while its step
   * runs.
   */
  reserveInStep(
    item: Item,
    { ceiling, pending, isIncurred }: Extract<Report, { do: 'reserve' }>,
    now: Millis,
    out: Effects,
  ): void {
    item.hasWaitingCall = isIncurred !== true && !this.#budgets.hasRoom(item.key, now, out);
    if (item.hasWaitingCall) {
      // The wait may last until a caller's budget renews, which must not hold up the steps of other
      // callers.
      if (this.findShortage(item.key, {}, now) !== null) {
        this.#workload.claims.releaseSites(item.key, now, out);
      }
      return;
    }
    this.#budgets.holdForCall(item.key, pending.id, ceiling, out);
    this.reservations.store(item.key, { ...pending, slot: pending.id, amount: ceiling }, out);
  }

  /**
   * Applies a charge from outside a handler, and returns the reply. A reservation waits only for
   * those of the same key, because a step that holds one of its own may be waiting for this call.
   */
  charge(
    { key, spend, details, reservation: id, estimate }: Charge,
    now: Millis,
    out: Effects,
  ): string | null {
    const shortage = this.findShortage(key, spend ?? {}, now);
    if (id === undefined || estimate === undefined) {
      if (spend !== undefined) {
        this.report(
          {
            do: 'spend',
            key,
            run: 0,
            spend,
            ...(details && { details }),
            ...(id && { attemptId: id }),
          },
          now,
          out,
        );
      }
      if (id === undefined) return shortage;
      this.#outside.delete(id);
      this.reservations.settle(key, id, false, now, out);
      return shortage;
    }

    if (shortage !== null) return shortage;
    const { tokens, nanoUsd } = this.#budgets.reservedBy(key);
    if (this.findShortage(key, { tokens: tokens + 1, usd: (nanoUsd + 1) / 1e9 }, now) !== null) {
      return RESERVED_BY_OTHERS;
    }
    const { ceiling, ...cost } = estimate;
    this.#outside.set(id, { key, expiresAt: now + OUTSIDE_RESERVATION_MS_MAX });
    this.#budgets.holdForCall(key, id, ceiling, out);
    this.reservations.store(key, { ...cost, id, slot: id, amount: ceiling }, out);
    return null;
  }

  /**
   * Releases what a call has reserved. That is not part of a request, so it takes the time of the
   * last input.
   */
  endCall(item: Item, at: number, out: Effects): void {
    this.release(item, at, this.#now, out);
  }

  /** Call after each input. Wakes the handlers whose operations fit into their budgets now. */
  admitWaiting(now: Millis, out: ColdEffects): void {
    const { lines, waits, items, claims } = this.#workload;
    this.#now = now;
    this.reservations.chargeOrphans(now, out);
    for (const [id, { key, expiresAt }] of this.#outside) {
      if (expiresAt <= now && this.#outside.delete(id)) {
        this.reservations.settle(key, id, true, now, out);
      }
    }
    if (!this.#budgets.takeChange()) return;
    for (const agent of lines.keys()) {
      if (this.#budgets.isPaused(agent, now, out)) continue;
      let hasRoom = true;
      const admit = (key: string, { at, reserve, ceiling }: Wait): boolean => {
        if (ceiling !== undefined && !hasRoom) return false;
        const item = items.get(key)!;
        if (awaitsAllowance(item) || claims.isWaiting(key, at)) return false;
        if (ceiling === undefined) return this.#budgets.admit(agent, key, at, reserve, now, out);
        if (!this.#budgets.hasRoom(key, now, out)) {
          // The agent's other items need not be asked about, unless it is a caller's budget that is
          // used up.
          hasRoom = payingAgents(item.record).length > 0;
          return false;
        }
        if (this.#awaitsOwnCalls(item)) return false;
        this.#budgets.holdForCall(key, at, ceiling, out, now);
        return true;
      };
      waits.admitWaiting(agent, admit, out);
    }
  }

  release(item: Item, at: number, now: Millis, out: Effects): void {
    this.#learnIfPaid(item, at, out);
    this.#budgets.release(item.key, at, out);
    this.#workload.claims.release(item.key, at, now, out);
    item.reserved?.delete(at);
    item.admitted?.delete(at);
  }

  endRun(item: Item, now: Millis, out: Effects): void {
    if (item.hasWaitingCall === true) item.hasWaitingCall = false;
    this.reservations.chargeAll(item.key, now, out);
    this.#budgets.release(item.key, undefined, out);
    for (const at of item.admitted?.keys() ?? []) this.#learnIfPaid(item, at, out);
    item.admitted?.clear();
    const { claims, calls } = this.#workload;
    for (const at of claims.positions(item.key)) {
      if (calls.get(item.key, at) === undefined) claims.release(item.key, at, now, out);
    }
  }

  /** Charges what a run reports, less an estimate that was charged for the same attempt. */
  report(
    { key, at, spend: reported, details, attemptId }: Extract<Report, { do: 'spend' }>,
    now: Millis,
    out: Effects,
  ): void {
    const step = at === undefined ? undefined : this.#workload.items.get(key)?.admitted?.get(at);
    if (step !== undefined) step.spent = addAmounts(step.spent, toAmount(reported));

    const spend =
      attemptId === undefined ? reported : this.reservations.report(key, attemptId, reported, out);
    const rest =
      spend === reported
        ? details
        : { ...details, unpricedTokens: Math.min(details?.unpricedTokens ?? 0, spend.tokens ?? 0) };
    this.spend(key, { spend, details: rest }, now, out);
  }

  /** Charges every account of the item, which need not exist. */
  spend(
    key: string,
    {
      spend,
      details,
    }: { readonly spend: ChargedSpend; readonly details?: SpendDetails | undefined },
    now: Millis,
    out: Effects,
  ): void {
    const agent = key.slice(0, key.indexOf('/'));
    const item = this.#workload.items.get(key);
    // An anonymous user stands for a single input.
    const { user, correlation = '' } = item?.record ?? {};
    if (details !== undefined) {
      this.#workload.spending.add(
        agent,
        user === anonymousUser(correlation) ? undefined : user,
        spend,
        details,
        now,
        out,
      );
    }
    this.#workload.series.advance(agent, now, out);
    this.#budgets.spend(key, spend, now, out);
    if (item === undefined) return;
    const { tokens = 0, usd = 0 } = spend;
    this.#workload.keyLimits.spend(item, spend, now, out);
    if (this.#workload.queueFor(item).agent.maxCostUsd !== undefined) {
      item.record.spentUsd = Math.round(((item.record.spentUsd ?? 0) + usd) * 1e9) / 1e9;
    }
    const before = item.record.usage ?? { tokens: 0, usd: 0 };
    item.record.usage = {
      tokens: before.tokens + tokens,
      usd: Math.round((before.usd + usd) * 1e9) / 1e9,
      ...estimateFlag([item.record.usage, spend]),
    };
    this.#workload.items.save(item);
  }

  /**
   * Restores the budget reservations of the item's open calls. Reservations end with a run, but the
   * members of a mesh keep spending while the handler is suspended.
   */
  reserveForCalls(item: Item, out: Effects): void {
    for (const { record } of this.#workload.calls.openCallees(item.key)) {
      const { at, reserve } = record.caller!;
      if (reserve === undefined) continue;
      this.#budgets.hold(item.key, at, reserve, out);
      if (item.record.allowance !== undefined) {
        (item.reserved ??= new Map()).set(at, toAmount(reserve));
      }
    }
  }

  /**
   * Describes the first spending limit of the item that has nothing left, or less than `wanted`.
   * Returns null if there is none.
   */
  findShortage(key: string, wanted: Spend, now: Millis): string | null {
    const agent = key.slice(0, key.indexOf('/'));
    const accountName = this.#budgets.findExhaustedAccount(key, wanted, now);
    if (accountName !== undefined) {
      return `the budget of the ${accountName === WHOLE ? 'fleet' : `agent ${agent}`} is exhausted`;
    }
    const { allowance, spentUsd = 0 } = this.#workload.items.get(key)?.record ?? {};
    if (allowance !== undefined && !covers(allowance, toAmount(wanted))) {
      return `the budget of this key of the agent ${agent} is exhausted`;
    }
    const left = toAmount({
      tokens: Infinity,
      usd: (this.#workload.lines.get(agent)?.agent.maxCostUsd ?? Infinity) - spentUsd,
    });
    return covers(left, toAmount(wanted))
      ? null
      : `the maxCostUsd of the agent ${agent} is exhausted`;
  }

  describeReservation(key: string, id: string): ReservationState {
    return {
      isReserved: this.reservations.has(key, id),
      shortage: this.findShortage(key, {}, this.#now),
    };
  }

  /**
   * Adds to the item's waits that it cannot start or continue because of a budget, and when that
   * budget renews.
   */
  describeWaits(
    { key, hasWaitingCall }: Item,
    waits: readonly MessageWait[],
    isQueued: boolean,
  ): readonly MessageWait[] {
    const pausing = this.#budgets.findPausing(key, this.#now);
    const renewsAt = Math.max(...pausing.map(({ resumesAt }) => resumesAt ?? Infinity));
    const until = Number.isFinite(renewsAt) ? renewsAt : null;
    if (hasWaitingCall === true || (isQueued && pausing.length > 0)) {
      return [...waits, { kind: 'budget', name: '', until }];
    }
    return waits.map((wait) => (wait.kind === 'budget' ? { ...wait, until } : wait));
  }

  /** A step that has failed without a cost says nothing about those that succeed. */
  #learnIfPaid(item: Item, at: number, out: Effects): void {
    const { tokens, nanoUsd } = item.admitted?.get(at)?.spent ?? ZERO;
    if (tokens + nanoUsd > 0) this.learnCost(item, at, out);
  }

  /** The cost of the most specific site that is known, unless that is zero. */
  #findSiteCost(sites: readonly string[]): Spend | undefined {
    const { tokens, nanoUsd } =
      sites.map((site) => this.#workload.claims.sites.get(site)).find(Boolean) ?? ZERO;
    return tokens + nanoUsd === 0 ? undefined : inDollars({ tokens, nanoUsd });
  }

  /** Claims the step's sites up to the first whose cost is known. */
  #claimFirstStep(
    { key }: Item,
    at: number,
    sites: readonly string[],
    now: Millis,
    out: Effects,
  ): ClaimState {
    const { claims } = this.#workload;
    for (const site of sites) {
      if (claims.sites.get(site) !== undefined) break;
      const state = claims.acquire(key, at, site, FIRST_STEP, now, out);
      if (state !== 'granted') return state;
    }
    return 'granted';
  }

  /**
   * An operation that reserves nothing claims nothing from its own key or message, which `admit`
   * has checked already.
   */
  #claimKeys(
    item: Item,
    { at, kind, reserve, ceiling }: AdmitRequest,
    now: Millis,
    out: Effects,
  ): ClaimState {
    const { agent } = this.#workload.queueFor(item);
    const amount = reserve ?? ceiling;
    if (amount === undefined && agent.isMetered === true) return 'granted';

    // The agents that a gather asks make their own claims, which must not wait for the gather's.
    const message = kind === 'step' ? ownMessageAccount(item, this.#workload) : undefined;
    const own = amount === undefined ? [] : [ownKeyAccount(item.record, agent), message];
    const demand = {
      ...(amount && { amount: toAmount(amount) }),
      ...(ceiling && { isCeiling: true as const }),
    };
    for (const account of [...own, ...payingKeys(item.record)]) {
      if (account === undefined || (at >= COMPENSATIONS && isMessageAccount(account))) continue;
      const state = this.#workload.claims.acquire(item.key, at, account, demand, now, out);
      if (state !== 'granted') return state;
    }
    return 'granted';
  }

  #tryHold(item: Item, { at, reserve, ceiling }: AdmitRequest, now: Millis, out: Effects): boolean {
    const { agent } = item.record;
    if (ceiling === undefined) return this.#budgets.admit(agent, item.key, at, reserve, now, out);
    // A call that has waited holds its earlier estimate.
    this.#budgets.release(item.key, at, out);
    if (this.#awaitsOwnCalls(item) || !this.#budgets.hasRoom(item.key, now, out)) return false;
    this.#budgets.holdForCall(item.key, at, ceiling, out);
    return true;
  }

  /**
   * Whether the item's other calls have reserved all that is left of its allowance or its
   * `maxCostUsd`.
   */
  #awaitsOwnCalls(item: Item): boolean {
    const { allowance, spentUsd = 0 } = item.record;
    const { maxCostUsd = Infinity } = this.#workload.queueFor(item).agent;
    if (allowance === undefined && maxCostUsd === Infinity) return false;
    const reserved = this.#budgets.reservedBy(item.key);
    if (reserved.tokens + reserved.nanoUsd === 0) return false;
    const limits = [allowance, toAmount({ tokens: Infinity, usd: maxCostUsd - spentUsd })];
    return limits.some(
      (left) => left !== undefined && !covers(subtractAmount(left, reserved), ZERO),
    );
  }

  /**
   * Fails an operation that does not fit under the agent's `maxCostUsd`, and returns whether it
   * did. Unlike a budget, that limit never renews, so waiting would not help. Compensations, whose
   * positions start at `COMPENSATIONS`, always run.
   */
  #refuseOverCost(item: Item, report: AdmitRequest, now: Millis, out: ColdEffects): boolean {
    const { name, maxCostUsd } = this.#workload.queueFor(item).agent;
    if (maxCostUsd === undefined || report.at >= COMPENSATIONS) return false;
    const spent = item.record.spentUsd ?? 0;
    const wanted = report.reserve?.usd ?? 0;
    if (this.#budgets.fitsUnder(maxCostUsd - spent, item.key, report.at, wanted)) return false;
    const message = `"${report.name}" does not fit under the maxCostUsd of ${name}, $${maxCostUsd}: $${spent} is spent, and it reserves $${wanted}`;
    this.#failOverCost(item, report, message, now, out);
    return true;
  }

  #failOverCost(
    item: Item,
    report: AdmitRequest,
    message: string,
    now: Millis,
    out: ColdEffects,
  ): void {
    this.release(item, report.at, now, out);
    this.#workload.endOperation(
      item,
      report,
      { error: { kind: 'failed', reason: 'over-budget', message } },
      out,
    );
  }
}
