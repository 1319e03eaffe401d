/** Makes a dead letter of a message whose `ttl` has passed before its handler started. */
import type { Millis } from '../../../../../core/kernel/index.ts';
import type { Context } from '../../../../../core/ports/index.ts';
import { migrationNote } from '../../../../../migrations/features/fleet/engine/core/migrated-inputs.ts';
import type { InputOptions } from '../input-options.ts';
import type { Item } from '../items.ts';
import type { Lifecycle } from '../lifecycle.ts';
import type { Recovery } from '../recovery.ts';
import type { ColdEffects, Effects } from '../tables.ts';

export const TTL_TIMER = '#ttl ';

export class Deadlines {
  readonly #work: Lifecycle & { readonly recovery: Recovery };

  constructor(work: Lifecycle & { readonly recovery: Recovery }) {
    this.#work = work;
  }

  set(item: Item, sentAt: Millis, options: InputOptions | undefined, out: Effects): void {
    const expiresAt = options?.expiresAt;
    const ttl = options?.ttl ?? this.#work.contracts.get(item.record.type)!.defaultTtl;
    if (expiresAt !== undefined) item.record.expiresAt = expiresAt + this.#work.waits.clockOffset;
    else if (ttl !== undefined) item.record.expiresAt = sentAt + ttl;
    this.arm(item, out);
  }

  arm({ key, record: { expiresAt } }: Item, out: Effects): void {
    if (expiresAt !== undefined) out.timer(TTL_TIMER + key, expiresAt);
  }

  /** Call when the handler has run, or the item ends. */
  clear({ key, record }: Item, out: Effects): void {
    if (record.expiresAt === undefined) return;
    record.expiresAt = undefined;
    out.timer(TTL_TIMER + key, null);
  }

  /**
   * Returns whether the item is overdue. If its message has to be read first, call this again once
   * it is.
   */
  expireIfOverdue(item: Item, context: Context, out: ColdEffects): boolean {
    const work = this.#work;
    const { record, message } = item;
    const { expiresAt } = record;
    if (
      expiresAt === undefined ||
      context.now < expiresAt ||
      record.running ||
      record.cancelled === true
    ) {
      return false;
    }
    if (message === null) {
      work.readMessage(item, out);
      return true;
    }

    const detail = `its ttl ended at ${new Date(expiresAt).toISOString()}, before ${record.agent} had started it`;
    work.withdraw(item, context.now, out);
    work.recovery.failPermanently(
      item,
      { reason: 'expired', detail: migrationNote(record) ?? detail },
      context,
      out,
    );
    return true;
  }
}
