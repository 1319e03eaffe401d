/**
 * Holds back the items (messages at an agent) that join their agent's queue later: those that were
 * sent with a delay, and those of an agent that debounces. An item's lane is its ordering key, and
 * `record.from` is the time at which it is due.
 *
 * `record.delayed` has a `date` if the sender gave a wall-clock time, which `clockOffset` converts
 * to the host's time. While an item is debounced, it has `since`, the start of its burst of
 * messages.
 */
import type { Millis } from '../../../../../core/kernel/index.ts';
import type { Context } from '../../../../../core/ports/index.ts';
import type { InputOptions } from '../input-options.ts';
import type { Item } from '../items.ts';
import type { Lifecycle } from '../lifecycle.ts';
import { anonymousUser } from '../users.ts';
import type { ColdEffects, Effects } from '../tables.ts';

const LOOKUP_MS_MAX = 86_400_000;

export class Delays {
  readonly #work: Lifecycle;
  /**
   * The newest message of each burst, which waits for the debounce interval. See `#debounceKey`.
   */
  readonly #debounced = new Map<string, Item>();

  constructor(work: Lifecycle) {
    this.#work = work;
  }

  /**
   * Queues a new item, now or when it is due. Until then it does not block other messages with its
   * ordering key.
   */
  admit(item: Item, { delayMs = 0, at }: InputOptions, context: Context, out: ColdEffects): void {
    // A duplicate must not replace the message that is being debounced, so it waits until `fire` is
    // called for its key.
    if (
      item.record.uncheckedKey !== undefined &&
      this.#work.queueFor(item).agent.debounce !== undefined
    ) {
      item.record.delayed = {};
      return this.#hold(item, context.now + LOOKUP_MS_MAX, out);
    }
    const until = at === undefined ? context.now + delayMs : at + this.#work.waits.clockOffset;
    if (until <= context.now) return this.#debounce(item, context, out);
    item.record.delayed = at === undefined ? {} : { date: at };
    this.#hold(item, until, out);
  }

  restore(item: Item, out: Effects): void {
    this.#hold(item, item.record.from, out);
  }

  /** Call when the timer of a delayed item has fired. */
  fire(item: Item, context: Context, out: ColdEffects): void {
    const { date, since } = item.record.delayed!;
    // The wall clock may have been set back meanwhile.
    const until = date === undefined ? 0 : date + this.#work.waits.clockOffset;
    if (until > context.now) return out.timer(item.key, (item.record.from = until));
    this.release(item);
    this.#work.items.arriveAgain(item, context.now);
    if (since === undefined) this.#debounce(item, context, out);
    else this.#work.enqueue(item, context.now);
  }

  /** Clears the delay of an item that is due or is being removed. */
  release(item: Item): void {
    if (
      item.record.delayed!.since !== undefined &&
      this.#debounced.get(this.#debounceKey(item)) === item
    ) {
      this.#debounced.delete(this.#debounceKey(item));
    }
    item.record.delayed = undefined;
    this.#work.queueFor(item).countDelayed(-1);
  }

  #debounce(item: Item, context: Context, out: ColdEffects): void {
    const work = this.#work;
    const { now } = context;
    const { debounce } = work.queueFor(item).agent;
    if (debounce === undefined) return void work.enqueue(item, now);
    const earlier = this.#debounced.get(this.#debounceKey(item));
    const since = earlier?.record.delayed!.since ?? now;
    if (earlier !== undefined) {
      out.audit({
        kind: 'decision',
        body: { message: earlier.id, cancelled: 1, by: `debounce, for message ${item.id}` },
      });
      work.emittedKeys.keep(earlier); // a late repeat of it must not replace the newer message
      work.cancellation.cancel([earlier], context, out);
    }
    item.record.delayed = { since };
    this.#hold(
      item,
      Math.max(now, Math.min(now + debounce.ms, since + (debounce.maxWaitMs ?? Infinity))),
      out,
    );
  }

  #hold(item: Item, until: Millis, out: Effects): void {
    item.record.from = until;
    item.message = null;
    if (item.record.delayed!.since !== undefined) {
      this.#debounced.set(this.#debounceKey(item), item);
    }
    this.#work.queueFor(item).countDelayed(1);
    out.timer(item.key, until);
  }

  /**
   * Each end user has their own bursts, also on a shared ordering key. Messages that name no user
   * share theirs.
   */
  #debounceKey(item: Item): string {
    const { agent, user, correlation } = item.record;
    return JSON.stringify([
      agent,
      this.#work.laneFor(item),
      user === anonymousUser(correlation) ? undefined : user,
    ]);
  }
}
