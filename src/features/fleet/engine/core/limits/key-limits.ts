/**
 * Enforces an agent's `perKey` limits: the concurrency, rate and budget for each value of a key,
 * such as a customer. Each run (one call of a handler) needs a *permit*, which the partition that
 * owns the key grants. An item in another partition requests the permit with a *transfer* (a
 * message between partitions), so the limits are exact without rerouting messages.
 *
 * An item sends `ask`, receives `grant`, reports `start` and `spend`, and ends with `release`. A
 * *group* is the state of one key of one agent. An *allowance* is the share of the key's budget
 * that comes with a permit.
 *
 * A shard with instances uses the same permits, all in one group whose key is the shard's name. See
 * `instances.ts`.
 */
import {
  canonicalJson,
  getField,
  type Json,
  type Millis,
  sha256Hex,
} from '../../../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../../../core/ports/index.ts';
import { type TableOf, isRecordOf, recordValue } from '../../../../../core/ports/tables.ts';
import { type Amount, toAmount, type Spend, addAmounts, ZERO } from './budgets.ts';
import type { InstancePool, WaitingRun } from '../instances.ts';
import type { Item } from '../items.ts';
import {
  computeAllowance,
  covers,
  KEY_BUDGET_TABLE,
  type KeyAccount,
  remainder,
  subtractAmount,
  renewsAt,
} from './key-budget.ts';
import type { Lifecycle } from '../lifecycle.ts';
import { hashToPartition } from '../partitions/layout.ts';
import type { OwnedAccounts } from './holds.ts';
import { chargeMessage, messageBalance, partitionOfAccount } from './message-accounts.ts';
import { agentOfAccount, isMessageAccount, ownKeyAccount, payingKeys } from './payers.ts';
import type { KeyLimit } from '../plan.ts';
import { burstSize } from './rate.ts';
import type { FlowMessage } from '../handlers/run-payload.ts';
import type { PermitTransfer } from '../partitions/streams.ts';
import type { Effects } from '../tables.ts';

/** Has a `Permit` under the key of each item that has requested one. */
export const PERMIT_TABLE: TableOf<'permit', Permit> = 'permit';
/** Stores each group's `Group.arrivalAt`, while that time is in the future. */
export const KEY_RATE_TABLE: TableOf<'key-rate', number> = 'key-rate';
/** Has the instances of each shard, under the name of its group. */
export const INSTANCE_TABLE = 'instances';
export const KEY_TABLES: ReadonlySet<string> = new Set([
  PERMIT_TABLE,
  KEY_RATE_TABLE,
  KEY_BUDGET_TABLE,
  INSTANCE_TABLE,
]);
export const KEY_TIMER = '#key ';

interface Permit {
  readonly item: string;
  /** `<agent>/<hash of the key>` */
  readonly group: string;
  /** The partition of the item, if that is another one. */
  readonly from?: number;
  /** For a shard with instances: the type of the item's contract. */
  readonly type?: string;
  readonly priority: number;
  readonly order: number;
  /**
   * Whether the run starts a new attempt, which counts against the rate limit once it has started.
   */
  needsRate: boolean;
  isGranted: boolean;
  /**
   * The smallest allowance that the run needs, set after one of its steps did not fit into an
   * earlier allowance.
   */
  readonly wanted?: Amount;
  /** What the run may still spend. */
  allowance?: Amount;
  instance?: string;
  role?: string;
}

interface Group {
  /** The requests that are not granted yet, in the order in which they will be. */
  readonly waiting: Permit[];
  readonly granted: Set<Permit>;
  /** The number of granted permits that have not been counted against the rate limit yet. */
  unstarted: number;
  /**
   * The state of the rate limit: the theoretical arrival time of the generic cell rate algorithm.
   * Each start moves it one interval later.
   */
  arrivalAt: Millis;
  account: KeyAccount | null;
}

/** The hash of a message's key. Messages without the field share one key. */
export function hashLimitKey({ key }: KeyLimit, { data, user }: FlowMessage): string {
  return sha256Hex(canonicalJson((key === undefined ? user : getField(data, key)) ?? null)).slice(
    0,
    24,
  );
}

/**
 * Whether the item's allowance was too small for a step, and it still holds that permit. It gets a
 * larger allowance only with its next permit.
 */
export function awaitsAllowance({ record }: Item): boolean {
  return record.wanted !== undefined && (record.running || record.allowance !== undefined);
}

/** The group of all permits of a shard with instances. */
export function poolGroup(shard: string): string {
  return `${shard}/${shard}`;
}

export class KeyLimits implements OwnedAccounts {
  /** The instances of shards, by group. */
  readonly pools: Map<string, InstancePool> = new Map();
  readonly #lifecycle: Lifecycle;
  readonly #permits = new Map<string, Permit>();
  readonly #groups = new Map<string, Group>();
  #order = 0;
  /**
   * The item for which `acquire` is requesting a permit. It is still in its queue, so an immediate
   * grant must not queue it again.
   */
  #requesting: Item | null = null;

  constructor(work: Lifecycle) {
    this.#lifecycle = work;
  }

  load(record: StoredRecord, now: Millis, out: Effects): void {
    const { table, key, value } = record;
    if (table === INSTANCE_TABLE) {
      const pool = this.pools.get(key);
      // Code without `instances` does not notice that an incident is resolved, so it would stay
      // open if the option came back.
      return pool === undefined
        ? out.put(table, key, { ...(value as Record<string, Json>), incidents: [] })
        : pool.load(value);
    }
    const permit = table === PERMIT_TABLE ? { ...recordValue(PERMIT_TABLE, value) } : null;
    if (permit !== null) {
      this.#add(permit);
    } else if (isRecordOf(KEY_RATE_TABLE, record)) {
      this.#getOrCreateGroup(key).arrivalAt = record.value;
    } else if (isRecordOf(KEY_BUDGET_TABLE, record)) {
      this.#getOrCreateGroup(key).account = record.value;
    }
    out.timer(KEY_TIMER + (permit?.group ?? key), now); // the limits may have changed
  }

  listWaiting(group: string): readonly WaitingRun[] {
    return this.#groups.get(group)?.waiting ?? [];
  }

  /**
   * Requests a permit if the item needs one, and returns whether the item may start. If not, the
   * item leaves its queue until the permit is granted, so that it does not hold up other keys.
   */
  acquire(item: Item, now: Millis, out: Effects): boolean {
    const { record } = item;
    const isPooled = this.pools.has(poolGroup(record.agent));
    if (record.permit === undefined && isPooled) record.limitKey = record.agent;
    if (record.limitKey === undefined || record.permit === 'granted') return true;
    record.permit = 'asked';
    this.#lifecycle.items.save(item);
    this.#lifecycle.queueFor(item).suspended += 1;
    this.#requesting = item;
    this.#sendToKeyOwner(
      item,
      {
        do: 'ask',
        priority: record.priority ?? 0,
        needsRate: record.wait !== 'resumed',
        ...(isPooled && { type: record.type }),
        ...(record.wanted && { wanted: { ...record.wanted } }),
      },
      now,
      out,
    );
    this.#requesting = null;
    // If the key is owned by this partition, the permit may have been granted already. Otherwise
    // free the message's memory while it waits.
    if (record.permit === 'asked') item.message = null;
    return record.permit !== 'asked';
  }

  started(item: Item, now: Millis, out: Effects): void {
    if (item.record.permit === 'granted' && item.record.wait !== 'resumed') {
      this.#sendToKeyOwner(item, { do: 'start' }, now, out);
    }
  }

  /**
   * Whether the operation at position `at` of a running item fits into the item's allowance. If so,
   * the amount `reserve` is set aside for it.
   */
  admit(item: Item, at: number, reserve: Spend | undefined): boolean {
    const { record } = item;
    if (record.allowance === undefined) return true;
    item.reserved?.delete(at);
    const wanted = toAmount(reserve ?? {});
    if (
      covers([...(item.reserved?.values() ?? [])].reduce(subtractAmount, record.allowance), wanted)
    ) {
      if (reserve !== undefined) (item.reserved ??= new Map()).set(at, wanted);
      return true;
    }
    record.wanted = wanted;
    this.#lifecycle.items.save(item);
    return false;
  }

  /** Charges the item's own key, and the keys and messages of its callers. */
  spend(item: Item, spend: Spend, now: Millis, out: Effects): void {
    const { record } = item;
    const amount = toAmount(spend);
    const own = ownKeyAccount(record, this.#lifecycle.queueFor(item).agent);
    for (const group of payingKeys(record)) {
      if (group !== own) {
        this.#send({ is: 'permit', do: 'spend', item: '', group, amount }, now, out);
      }
    }

    if (own === undefined) return;
    if (record.allowance !== undefined) record.allowance = subtractAmount(record.allowance, amount);
    this.#sendToKeyOwner(item, { do: 'spend', amount: { ...amount } }, now, out);
  }

  balance(group: string, now: Millis): ReturnType<OwnedAccounts['balance']> {
    if (isMessageAccount(group)) return messageBalance(group, this.#lifecycle);
    const budget = this.#limitsForGroup(group)?.budget;
    if (budget === undefined) return null;
    const account = this.#groups.get(group)?.account ?? null;
    const isCurrent = account !== null && renewsAt(account, budget) > now;
    if (!isCurrent) return { left: remainder(budget, ZERO), renewsAt: Infinity };
    return { left: remainder(budget, account.used), renewsAt: renewsAt(account, budget) };
  }

  /** The partition that owns a group, or undefined if that is this one. */
  findOwner(group: string): number | undefined {
    const { partition } = this.#lifecycle;
    if (partition === undefined) return undefined;
    const owner = isMessageAccount(group)
      ? partitionOfAccount(group)
      : hashToPartition(
          partition.layout,
          { name: agentOfAccount(group) },
          group.slice(group.indexOf('/') + 1),
        );
    return owner === partition.number ? undefined : owner;
  }

  /** Returns the item's permit, or withdraws its request. */
  release(item: Item, now: Millis, out: Effects): void {
    const { record } = item;
    if (record.permit === undefined) return;
    if (record.permit === 'asked') this.#lifecycle.queueFor(item).suspended -= 1;
    record.permit = undefined;
    if (record.instance !== undefined) record.instance = undefined;
    if (record.role !== undefined) record.role = undefined;
    if (record.allowance !== undefined) record.allowance = item.reserved = undefined;
    this.#lifecycle.items.save(item);
    this.#sendToKeyOwner(item, { do: 'release' }, now, out);
  }

  /**
   * Handles a request or a grant. `from` is the partition that sent it, or undefined for this
   * partition.
   */
  receive(transfer: PermitTransfer, from: number | undefined, now: Millis, out: Effects): void {
    const { item, group } = transfer;
    if (transfer.do === 'grant') return this.#applyGrant(item, transfer);
    if (transfer.do === 'retiring') return this.pools.get(group)?.retiring(transfer.instance);
    if (transfer.do === 'retired') return this.pools.get(group)?.retired(transfer.instance);
    if (transfer.do === 'spend' && isMessageAccount(group)) {
      return chargeMessage(group, transfer.amount, this.#lifecycle);
    }
    const permit = this.#permits.get(item);
    if (transfer.do === 'ask') {
      const { priority, needsRate, wanted, type } = transfer;
      const optionalFields = {
        ...(from !== undefined && { from }),
        ...(wanted && { wanted }),
        ...(type !== undefined && { type }),
      };
      this.#save(
        this.#add({
          item,
          group,
          ...optionalFields,
          priority,
          order: this.#order + 1,
          needsRate,
          isGranted: false,
        }),
        out,
      );
    } else if (transfer.do === 'spend') {
      this.#useBudget(group, permit, transfer.amount, now, out);
    } else if (permit === undefined) {
      return;
    } else if (transfer.do === 'release') {
      this.#remove(permit, out);
    }
    // The remaining request is `start`.
    else if (permit.isGranted && permit.needsRate) {
      this.#useRate(permit, now, out);
    }
    this.grant(group, now, out);
  }

  /**
   * Grants as many waiting requests of a group as its limits allow now, and sets a timer for the
   * rest.
   */
  grant(name: string, now: Millis, out: Effects): void {
    const group = this.#getOrCreateGroup(name);
    const {
      budget,
      concurrency = budget === undefined ? Infinity : 1,
      rateLimit,
    } = this.#limitsForGroup(name) ?? {};
    const renewal = this.#renewBudget(name, now, out);
    const pool = this.pools.get(name);

    let wakesAt = group.arrivalAt;
    while (group.granted.size < concurrency && group.waiting.length > 0) {
      let permit = group.waiting[0]!;
      if (permit.needsRate && rateLimit !== undefined) {
        // Treat granted permits that have not started as if they had. Otherwise they would all
        // start together when the agent has free slots again. `spare` is what remains of the burst
        // after those and this one, and `from` is the earliest time at which this one may start.
        const spare = burstSize(rateLimit) - 1 - group.unstarted;
        const from = group.arrivalAt - (spare * rateLimit.perMs) / rateLimit.max;
        if (spare >= 0) wakesAt = from > now ? from : wakesAt;
        if (spare < 0 || from > now) break;
      }

      if (budget !== undefined) {
        const held = [...group.granted].flatMap(({ allowance }) => allowance ?? []);
        const allowance = computeAllowance(
          budget,
          group.account?.used ?? ZERO,
          held,
          concurrency - group.granted.size,
          permit.wanted,
        );
        if (allowance === null) break;
        permit.allowance = allowance;
      }

      if (pool !== undefined) {
        const assignment = pool.choose(group.waiting, out);
        if (assignment === undefined) break;
        permit = assignment.run;
        permit.instance = assignment.instance;
        if (assignment.role !== undefined) permit.role = assignment.role;
      }

      if (permit === group.waiting[0]) group.waiting.shift();
      else group.waiting.splice(group.waiting.indexOf(permit), 1);
      permit.isGranted = true;
      this.#countGranted(permit, 1);
      this.#save(permit, out);

      const { item, from, allowance, instance, role } = permit;
      if (from === undefined) {
        this.#applyGrant(item, permit);
      } else {
        this.#lifecycle.partition!.streams.send(
          from,
          {
            is: 'permit',
            do: 'grant',
            item,
            group: name,
            ...(allowance && { allowance }),
            ...(instance !== undefined && { instance }),
            ...(role !== undefined && { role }),
          },
          out,
        );
      }
    }

    wakesAt = Math.min(wakesAt > now ? wakesAt : Infinity, renewal);
    if (wakesAt !== Infinity) return out.timer(KEY_TIMER + name, Math.ceil(wakesAt));

    // Forget the group once it has no permits, spending or rate state left.
    if (group.granted.size + group.waiting.length > 0 || group.account !== null) return;
    if (group.arrivalAt > 0) out.put(KEY_RATE_TABLE, name, null);
    this.#groups.delete(name);
  }

  #sendToKeyOwner(
    item: Item,
    request: Pick<PermitTransfer, 'do'> & Record<string, Json>,
    now: Millis,
    out: Effects,
  ): void {
    const { agent, limitKey } = item.record;
    this.#send(
      { is: 'permit', item: item.key, group: `${agent}/${limitKey}`, ...request } as PermitTransfer,
      now,
      out,
    );
  }

  #send(transfer: PermitTransfer, now: Millis, out: Effects): void {
    const owner = this.findOwner(transfer.group);
    if (owner === undefined) this.receive(transfer, undefined, now, out);
    else this.#lifecycle.partition!.streams.send(owner, transfer, out);
  }

  /**
   * Resets the group's spending if its budget window has ended, or the budget no longer exists.
   * Returns the time of the next reset.
   */
  #renewBudget(name: string, now: Millis, out: Effects): Millis {
    const group = this.#getOrCreateGroup(name);
    const budget = this.#limitsForGroup(name)?.budget;
    if (group.account === null) return Infinity;
    const renewal = budget === undefined ? now : renewsAt(group.account, budget);
    if (renewal > now) return renewal;
    group.account = null;
    out.put(KEY_BUDGET_TABLE, name, null);
    return Infinity;
  }

  #useBudget(
    name: string,
    permit: Permit | undefined,
    amount: Amount,
    now: Millis,
    out: Effects,
  ): void {
    this.#renewBudget(name, now, out);
    const group = this.#getOrCreateGroup(name);
    group.account = { used: addAmounts(group.account?.used ?? ZERO, amount), at: now };
    out.put(KEY_BUDGET_TABLE, name, group.account);
    if (permit?.allowance === undefined) return;
    permit.allowance = subtractAmount(permit.allowance, amount);
    this.#save(permit, out);
  }

  #applyGrant(
    key: string,
    { allowance, instance, role }: Pick<Permit, 'allowance' | 'instance' | 'role'>,
  ): void {
    const item = this.#lifecycle.items.get(key);
    // The item was cancelled meanwhile, and its release is already on its way.
    if (item?.record.permit !== 'asked') return;
    item.record.permit = 'granted';
    if (item.record.instance !== instance) item.record.instance = instance;
    if (item.record.role !== role) item.record.role = role;
    if (allowance !== undefined) Object.assign(item.record, { allowance, wanted: undefined });
    this.#lifecycle.items.save(item);
    this.#lifecycle.queueFor(item).suspended -= 1;
    if (item !== this.#requesting) this.#lifecycle.requeue(item);
  }

  #useRate(permit: Permit, now: Millis, out: Effects): void {
    const group = this.#getOrCreateGroup(permit.group);
    const { rateLimit } = this.#limitsForGroup(permit.group) ?? {};
    group.unstarted -= 1;
    permit.needsRate = false;
    this.#save(permit, out);
    if (rateLimit === undefined) return;
    group.arrivalAt = Math.max(group.arrivalAt, now) + rateLimit.perMs / rateLimit.max;
    out.put(KEY_RATE_TABLE, permit.group, group.arrivalAt);
  }

  #add(permit: Permit): Permit {
    const { waiting } = this.#getOrCreateGroup(permit.group);
    this.#permits.set(permit.item, permit);
    this.#order = Math.max(this.#order, permit.order);
    if (permit.isGranted) this.#countGranted(permit, 1);
    else waiting.splice(waiting.findLastIndex((one) => isBefore(one, permit)) + 1, 0, permit);
    return permit;
  }

  #remove(permit: Permit, out: Effects): void {
    const { waiting } = this.#getOrCreateGroup(permit.group);
    if (permit.isGranted) this.#countGranted(permit, -1);
    else waiting.splice(waiting.indexOf(permit), 1);
    this.#permits.delete(permit.item);
    out.put(PERMIT_TABLE, permit.item, null);
  }

  #countGranted(permit: Permit, by: number): void {
    const group = this.#getOrCreateGroup(permit.group);
    if (by > 0) group.granted.add(permit);
    else group.granted.delete(permit);
    if (permit.needsRate) group.unstarted += by;
    if (permit.instance !== undefined) this.pools.get(permit.group)?.count(permit.instance, by);
  }

  #save(permit: Permit, out: Effects): void {
    out.put(PERMIT_TABLE, permit.item, { ...permit });
  }

  #getOrCreateGroup(name: string): Group {
    if (!this.#groups.has(name)) {
      this.#groups.set(name, {
        waiting: [],
        granted: new Set(),
        unstarted: 0,
        arrivalAt: 0,
        account: null,
      });
    }
    return this.#groups.get(name)!;
  }

  #limitsForGroup(group: string): KeyLimit | undefined {
    return this.#lifecycle.lines.get(group.slice(0, group.indexOf('/')))?.agent.perKey;
  }
}

/**
 * The order of waiting requests. An attempt that continues after a wait goes first, because the
 * rate limit does not apply to it.
 */
function isBefore(a: Permit, b: Permit): boolean {
  return (
    (Number(a.needsRate) - Number(b.needsRate) || b.priority - a.priority || a.order - b.order) < 0
  );
}
