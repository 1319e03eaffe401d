/**
 * Skein 0.1.0 stored idempotency keys as numbered records, and loaded them all at startup. This
 * moves them to the cold table of `Dedupe`. A key is deleted in the commit that stores its
 * replacement, and answers lookups from memory until then.
 */
import { host } from '../../../core/contracts/index.ts';
import { type Batch, HOST_RECORD_VERSION } from '../../../core/host/batch.ts';
import type { Dedupe } from '../../../core/host/dedupe.ts';
import type { Slot } from '../../../core/host/key-lookup.ts';
import type { Json, Millis } from '../../../core/kernel/index.ts';
import { recordValue, type TableOf } from '../../../core/ports/tables.ts';

export const NUMBERED_KEYS_TABLE: TableOf<
  'dedupe',
  { key: string; until: Millis; result?: string; agent?: string }
> = 'dedupe';
const KEYS_PER_TURN = 1024;

export class KeyMigration {
  readonly #dedupe: Dedupe;
  readonly #remaining: { readonly record: string; readonly slot: Slot }[] = [];

  constructor(dedupe: Dedupe) {
    this.#dedupe = dedupe;
  }

  load(record: string, value: Json, now: Millis, batch: Batch): void {
    const { key, until, result = null, agent } = recordValue(NUMBERED_KEYS_TABLE, value);
    if (agent === undefined) {
      this.#remaining.push({ record, slot: this.#dedupe.pin(key, { until, result }) });
      return;
    }

    // An agent's keys are moved at once, because the agent may change hosts at any time, and its
    // keys are then read from the store.
    this.#dedupe.inherit({ key, until, result }, agent, now, batch);
    remove(record, batch);
  }

  /** Moves the next keys. Returns whether it needs another turn. */
  step(now: Millis, batch: Batch): boolean {
    if (this.#remaining.length === 0) return false;
    for (const { record, slot } of this.#remaining.splice(-KEYS_PER_TURN)) {
      this.#dedupe.storePinned(slot, now, batch);
      remove(record, batch);
    }
    return true;
  }
}

function remove(record: string, batch: Batch): void {
  batch.put(host.HOST_ACTOR, HOST_RECORD_VERSION, NUMBERED_KEYS_TABLE, record, null);
}
