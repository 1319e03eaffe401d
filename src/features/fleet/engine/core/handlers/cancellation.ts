/**
 * Cancels items in the flow actor, together with the items that they have called (their *callees*).
 *
 * If the agent registers *compensations* (undo steps) with `ctx.onAbort`, its item is not removed
 * at once. When its handler and its callees have stopped, the handler is replayed to find the
 * compensations and run them.
 *
 * The cancellation of a chat's turn is a *stop*. An item with a *shield*, such as an approved tool
 * that is running, continues with its callees until that ends, and is cancelled then. Its callers
 * wait for it, so that the turn's stream has the outcome.
 *
 * These fields of an item's record appear below:
 * - `caller` and `owner`: the item that called it. `caller` is set while that item waits for it in
 *   this partition. Otherwise `owner` has its key.
 * - `run` is set once its handler has started, and `log` is the length of its step log.
 * - `remote`: the partition that handles the item, if that is another one. With `unsent`, the
 *   message has not gone there yet.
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
import { type Ending, shieldMarker, type StepRequest } from './steps.ts';
import { hasThreads } from '../threads.ts';
import type { ColdEffects } from '../tables.ts';

/** The table of the agents whose handlers have ever called `onAbort`. */
export const COMPENSATING_TABLE = 'compensating';

/** After this long, another cancellation of a stopped turn no longer spares its shielded work. */
const STOP_GRACE_MS = 600_000;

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

  /**
   * Whether the agent may have compensations. An at-most-once agent (`once`) has none, since its
   * handler cannot be replayed.
   */
  compensates(agent: string): boolean {
    const { compensates, kind } = this.#work.lines.get(agent)!.agent;
    return kind !== 'once' && (compensates === true || this.#compensating.has(agent));
  }

  noteCompensation(agent: string, out: ColdEffects): void {
    if (this.compensates(agent)) return;
    this.#compensating.add(agent);
    out.put(COMPENSATING_TABLE, agent, true);
  }

  /**
   * Cancels a message, or an input with all messages that it has caused. Returns 0 if none of them
   * was open.
   */
  cancelInput(id: Id, context: Context, out: ColdEffects, by?: string): number {
    const { items, partition } = this.#work;
    const turns = items
      .forMessage(id)
      .filter(({ record }) => hasThreads(this.#work.lines.get(record.agent)!.agent));
    const isStop = turns.some(
      ({ record: { stoppedAt = context.now } }) => context.now - stoppedAt < STOP_GRACE_MS,
    );

    // A stop follows only calls, because the other messages of the input may come from shielded
    // work.
    const targets = isStop ? items.forMessage(id) : [...items.causedBy(id)];
    const count = this.cancel(targets, context, out, isStop);
    const isOpenElsewhere = !isStop && partition?.spans.cancel(id, out) === true;

    if (count > 0 || isOpenElsewhere) {
      const body = { message: id, cancelled: count };
      out.audit({ kind: 'decision', body: by === undefined ? body : { ...body, by } });
    }
    return Math.max(count, Number(isOpenElsewhere));
  }

  /** Cancels items and everything that they have called. Returns the number of items cancelled. */
  cancel(items: Item[], context: Context, out: ColdEffects, isStop = false): number {
    const work = this.#work;
    const idle: Item[] = [];
    let count = 0;

    // Callees are appended to the list instead of cancelled recursively, because calls can be
    // nested deeply.
    for (const item of items) {
      const { record, key } = item;
      if (record.cancelled === true) {
        if (!isStop) this.#overrideStop(item, items, out);
        continue;
      }

      count += 1;
      record.stoppedAt = isStop ? (record.stoppedAt ?? context.now) : undefined;
      if (isStop && record.shields !== undefined) {
        this.markStopping(item);
        work.items.save(item);
        continue;
      }

      if (record.caller !== undefined) record.owner = record.caller.key;
      this.markCancelled(item);
      for (const callee of work.leaveCalls(item, undefined, out)) items.push(callee);
      work.waits.clear(item, context.now, out);
      work.items.save(item);

      const { remote } = record;
      const isRemote = remote !== undefined && record.unsent === undefined;
      if (remote === undefined) work.event(item, 'cancelled', {}, out);
      if (record.running) {
        out.cancel(key);
      } else if (isRemote) {
        const transfer = { is: 'cancel-item', key } as const;
        work.partition!.streams.send(remote, isStop ? { ...transfer, isStop } : transfer, out);
      } else {
        work.withdraw(item, context.now, out);
        if (isStop) idle.push(item);
        else this.stopped(item, context, out);
        continue;
      }

      // Report the cancellation at once to the callers that await the item. Instead `end` reports
      // it, after the item has stopped, if compensations will run, another partition is waiting, or
      // shielded work may continue.
      const mayGoOn = isStop && (isRemote || record.leftIn !== undefined);
      if (!this.compensates(record.agent) && record.origin === undefined && !mayGoOn) {
        work.reportEnding(item, cancelledEnding(item), context, out);
      }
    }

    // Callees first, so that a caller sees which of them continue.
    for (const item of idle.toReversed()) this.stopped(item, context, out);
    return count;
  }

  /** Begins or ends a shield. A stop that has waited for it takes effect. */
  shield(
    item: Item,
    { name, isOver }: Extract<StepRequest, { do: 'shield' }>,
    context: Context,
    out: ColdEffects,
  ): void {
    const { record } = item;
    const { shields: before = [] } = record;
    if (!isOver && before.includes(name)) return;

    const shields = isOver ? before.filter((other) => other !== name) : [...before, name];
    record.shields = shields.length === 0 ? undefined : shields;
    this.#work.items.append(item, { is: 'patched', name: shieldMarker(name, isOver) }, out);
    if (record.shields === undefined && record.stoppedAt !== undefined) {
      this.cancel([item], context, out, true);
    }
  }

  /**
   * Whether a stopped item was queued only to wait for its callees, and has no compensations to
   * run.
   */
  onlyAwaitedCallees({ record }: Item): boolean {
    return (
      record.compensating === true &&
      record.stoppedAt !== undefined &&
      !this.compensates(record.agent)
    );
  }

  /**
   * Passes a cancellation on to the work that a stop has spared. Local callees are appended to
   * `items`.
   */
  #overrideStop({ record, key }: Item, items: Item[], out: ColdEffects): void {
    if (record.stoppedAt === undefined) return;
    if (record.remote === undefined) items.push(...(this.#stopping.get(key) ?? []));
    else this.#work.partition!.streams.send(record.remote, { is: 'cancel-item', key }, out);
  }

  /** Marks an item as cancelled. Also called when a cancelled item is loaded or retried. */
  markCancelled(item: Item): void {
    item.record.cancelled = true;
    this.markStopping(item);
  }

  /** Makes the item's caller wait for it. */
  markStopping(item: Item): void {
    const { owner } = item.record;
    if (owner === undefined) return;
    const stopping = this.#stopping.get(owner) ?? new Set<Item>();
    this.#stopping.set(owner, stopping.add(item));
  }

  /**
   * Call when a cancelled item is no longer running. Queues its compensations, or removes it if it
   * has none.
   */
  stopped(item: Item, context: Context, out: ColdEffects): void {
    const work = this.#work;
    const { record } = item;
    const wasAwaitingApproval =
      record.log === undefined && work.approvals.isWaiting(record.agent, item.id);
    const awaitsCallees = record.stoppedAt !== undefined && this.hasStoppingCallees(item);
    const hasStarted = record.run !== undefined && !wasAwaitingApproval;
    const needsAttempt = hasStarted && (awaitsCallees || this.compensates(record.agent));
    if (!needsAttempt) return this.end(item, null, context, out);

    // Queue a fresh attempt for the compensations: `from: 0` removes any retry delay.
    item.discountFailures();
    Object.assign(record, { compensating: true, awaitsCallees: true, refusal: undefined, from: 0 });
    work.requeue(item);
  }

  /**
   * Removes a cancelled item. `outcome` is how its compensations ended; its `value` is true if any
   * ran. If another partition handled the item, `outcome` is what that partition reported.
   */
  end(item: Item, outcome: Ending | null, context: Context, out: ColdEffects): void {
    const work = this.#work;
    const { record } = item;
    const { recovery } = work;
    const isLocal = record.remote === undefined && record.deferred === undefined;
    // The item is a callee whose caller may repeat the call.
    const isOwned =
      record.owner !== undefined || (isLocal && recovery.retained.get(item.key) !== undefined);
    const keepsLog = isOwned && isLocal;

    // If the caller repeats the call, work that was compensated must start from the beginning,
    // under new idempotency keys.
    if (keepsLog && outcome?.value === true) {
      recovery.restart(item, context.nextId(), out);
    }

    // For a repeated call, retain the progress of a local callee, or the reported result of a
    // remote one.
    if (keepsLog) {
      const { compensating: _, ...progress } = pickProgress(record);
      recovery.retain(item, { progress }, out);
    } else if (isOwned && outcome?.value !== undefined) {
      recovery.retain(item, { ending: outcome }, out);
    }

    work.remove(item, keepsLog, context.now, out);
    work.reportEnding(item, cancelledEnding(item), context, out);
  }

  /**
   * Call when an item is removed. Wakes its caller if that was waiting for its cancelled callees to
   * stop.
   */
  removed(item: Item): void {
    const { owner } = item.record;
    if (owner === undefined) return;
    const stopping = this.#stopping.get(owner);
    if (stopping?.delete(item) !== true || stopping.size > 0) return;

    this.#stopping.delete(owner);
    const caller = this.#work.items.get(owner);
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
    if (this.#stopping.delete(owner) && caller?.record.awaitsCallees === true) {
      this.#work.wake(caller);
    }
  }
}

function cancelledEnding({ id, record }: Item): Ending {
  return { error: { kind: 'cancelled', message: `message ${id} (${record.type}) was cancelled` } };
}
