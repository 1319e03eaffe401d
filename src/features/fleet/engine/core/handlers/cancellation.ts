/**
 * Cancels items in the flow actor, together with the items that they have called (their *callees*).
 *
 * If the agent registers *compensations* (undo steps) with `ctx.onAbort`, its item is not removed at once. When its handler and
 * its callees have stopped, the handler is replayed to find the compensations and run them.
 *
 * These fields of an item's record appear below:
 * - `caller` and `owner`: the item that called it. `caller` is set while that item waits for it in this partition. Otherwise
 * `owner` has its key.
 * - `run` is set once its handler has started, and `log` is the length of its step log.
 * - `remote`: the partition that handles the item, if that is another one. With `unsent`, the message has not gone there yet.
 * - `origin`: another partition that waits for this item.
 * - `deferred`: it is a callee that has not been queued yet.
 *
 * `recovery.retain` keeps a callee's progress or result, in case its caller repeats the call.
 */
import type { Id } from '../../../../../core/kernel/index.ts';
import type { Context } from '../../../../../core/ports/index.ts';
import type { Item } from '../items.ts';
import type { Lifecycle } from '../lifecycle.ts';
import { pickProgress } from '../retention/retained.ts';
import type { Ending } from './steps.ts';
import type { ColdEffects } from '../tables.ts';

/** The table of the agents whose handlers have ever called `onAbort`. */
export const COMPENSATING_TABLE = 'compensating';

export class Cancellation {
  readonly #work: Lifecycle;
  readonly #compensating = new Set<string>();
  /** The cancelled callees that have not stopped yet, by the key of their caller. */
  readonly #stopping = new Map<string, Set<Item>>();

  constructor(work: Lifecycle) {
    this.#work = work;
  }

  load(agent: string): void {
    this.#compensating.add(agent);
  }

  /** Whether the agent may have compensations. An at-most-once agent (`once`) has none, since its handler cannot be replayed. */
  compensates(agent: string): boolean {
    const { compensates, kind } = this.#work.lines.get(agent)!.agent;
    return kind !== 'once' && (compensates === true || this.#compensating.has(agent));
  }

  noteCompensation(agent: string, out: ColdEffects): void {
    if (this.compensates(agent)) return;
    this.#compensating.add(agent);
    out.put(COMPENSATING_TABLE, agent, true);
  }

  /** Cancels a message, or an input with all messages that it has caused. Returns 0 if none of them was open. */
  cancelInput(id: Id, context: Context, out: ColdEffects, by?: string): number {
    const { items, partition } = this.#work;
    const count = this.cancel([...items.causedBy(id)], context, out);
    const isOpenElsewhere = partition?.spans.cancel(id, out) === true;
    if (count > 0 || isOpenElsewhere) {
      out.audit({ kind: 'decision', body: { message: id, cancelled: count, ...(by === undefined ? {} : { by }) } });
    }
    return Math.max(count, Number(isOpenElsewhere));
  }

  /** Cancels items and everything that they have called. Returns the number of items cancelled. */
  cancel(items: Item[], context: Context, out: ColdEffects): number {
    const work = this.#work;
    let count = 0;
    // Callees are appended to the list instead of cancelled recursively, because calls can be nested deeply.
    for (const item of items) {
      const { record, key } = item;
      if (record.cancelled === true) continue;
      count += 1;
      if (record.caller !== undefined) record.owner = record.caller.key;
      this.markCancelled(item);
      for (const callee of work.leaveCalls(item, undefined, out)) items.push(callee);
      work.waits.clear(item, context.now, out);
      work.items.save(item);
      const isRemote = record.remote !== undefined && record.unsent === undefined;
      if (record.remote === undefined) work.event(item, 'cancelled', {}, out);
      if (record.running) {
        out.cancel(key);
      } else if (isRemote) {
        work.partition!.streams.send(record.remote!, { is: 'cancel-item', key }, out);
      } else {
        work.withdraw(item, context.now, out);
        this.stopped(item, context, out);
        continue;
      }
      // Report the cancellation at once to the callers that await the item. There are two exceptions, in which `end` reports it after the
      // item has stopped: compensations will run, or another partition is waiting.
      if (!this.compensates(record.agent) && record.origin === undefined) {
        work.reportEnding(item, cancelledEnding(item), context, out);
      }
    }
    return count;
  }

  /** Marks an item as cancelled. Also called when a cancelled item is loaded or retried. */
  markCancelled(item: Item): void {
    const { owner } = item.record;
    item.record.cancelled = true;
    if (owner !== undefined) this.#stopping.set(owner, (this.#stopping.get(owner) ?? new Set<Item>()).add(item));
  }

  /** Call when a cancelled item is no longer running. Queues its compensations, or removes it if it has none. */
  stopped(item: Item, context: Context, out: ColdEffects): void {
    const work = this.#work;
    const { record } = item;
    const wasAwaitingApproval = record.log === undefined && work.approvals.isWaiting(record.agent, item.id);
    if (record.run === undefined || wasAwaitingApproval || !this.compensates(record.agent)) {
      return this.end(item, null, context, out);
    }
    // Queue a fresh attempt for the compensations: `from: 0` removes any retry delay.
    item.discountFailures();
    Object.assign(record, { compensating: true, awaitsCallees: true, refusal: undefined, from: 0 });
    work.requeue(item);
  }

  /**
   * Removes a cancelled item. `outcome` is how its compensations ended; its `value` is true if any ran. If another partition
   * handled the item, `outcome` is what that partition reported.
   */
  end(item: Item, outcome: Ending | null, context: Context, out: ColdEffects): void {
    const work = this.#work;
    const { record } = item;
    const { recovery } = work;
    const isLocal = record.remote === undefined && record.deferred === undefined;
    // The item is a callee whose caller may repeat the call.
    const isOwned = record.owner !== undefined || (isLocal && recovery.retained.get(item.key) !== undefined);
    // If the caller repeats the call, work that was compensated must start from the beginning, under new idempotency keys.
    if (isOwned && isLocal && outcome?.value === true) recovery.restart(item, context.nextId(), out);
    // For a repeated call, retain the progress of a local callee, or the reported result of a remote one.
    const keepsLog = isOwned && isLocal;
    if (keepsLog) {
      const { compensating: _, ...progress } = pickProgress(record);
      recovery.retain(item, { progress }, out);
    } else if (isOwned && outcome?.value !== undefined) {
      recovery.retain(item, { ending: outcome }, out);
    }
    work.remove(item, keepsLog, context.now, out);
    work.reportEnding(item, cancelledEnding(item), context, out);
  }

  /** Call when an item is removed. Wakes its caller if that was waiting for its cancelled callees to stop. */
  removed(item: Item): void {
    const { owner } = item.record;
    const stopping = owner === undefined ? undefined : this.#stopping.get(owner);
    if (stopping?.delete(item) !== true || stopping.size > 0) return;
    this.#stopping.delete(owner!);
    const caller = this.#work.items.get(owner!);
    if (caller?.record.awaitsCallees === true) this.#work.wake(caller);
  }

  hasStoppingCallees({ key }: Item): boolean {
    return this.#stopping.has(key);
  }

  /** Detaches the callees that are still stopping from their caller, which no longer needs them. */
  disown(owner: string): void {
    const caller = this.#work.items.get(owner);
    for (const item of this.#stopping.get(owner) ?? []) {
      item.record.owner = undefined;
      this.#work.items.save(item);
    }
    if (this.#stopping.delete(owner) && caller?.record.awaitsCallees === true) this.#work.wake(caller);
  }
}

function cancelledEnding({ id, record }: Item): Ending {
  return { error: { kind: 'cancelled', message: `message ${id} (${record.type}) was cancelled` } };
}
