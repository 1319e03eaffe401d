/**
 * Drops an emitted message if its receiver has had a message of the same contract and user with the same idempotency field. The
 * host does that only for messages from outside. The keys are on disk, so an item waits in its queue until its key is looked up.
 */
import { boundedKey, getField, type Millis, sha256Hex } from '../../../core/kernel/index.ts';
import { READ_RECORDS_MAX } from '../../../core/ports/cold-records.ts';
import type { Context, RecordsInput, TableOf } from '../../../core/ports/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import type { FlowMessage } from './handlers/run-payload.ts';
import type { Item } from './items.ts';
import type { Lifecycle } from './lifecycle.ts';
import { type FlowAgent, isSystemAgent } from './plan.ts';
import type { ColdEffects } from './tables.ts';
import { anonymousUser } from './users.ts';

/** By the hash of a key: when it expires. */
export const EMITTED_KEY_TABLE: TableOf<'emitted-key', Millis> = 'emitted-key';
export const KEY_READ = '#key-of ';
/** Names the timer and the reads that delete expired keys. */
export const KEY_SWEEP = '#sweep-keys';

const KEEP_MS = 86_400_000; // as long as the host keeps the key of a sent message
const SWEEP_MS = KEEP_MS / 4;
const FIRST_SWEEP_MS = 60_000;

export class EmittedKeys {
  readonly #work: Lifecycle;
  /** The contracts with an idempotency field that agents emit, by type. Gated ones pass the host, which deduplicates them. */
  readonly #contracts: ReadonlyMap<string, Contract>;
  #isSweepPlanned = false;
  #mayHaveKeys = false;

  constructor(work: Lifecycle, emitters: readonly FlowAgent[]) {
    const emitted = emitters.flatMap(({ name, says }) => (isSystemAgent(name) ? [] : says));
    const keyed = emitted.filter(({ idempotency, risk }) => idempotency !== 'id' && risk !== 'gated');
    this.#work = work;
    this.#contracts = new Map(keyed.map((contract) => [contract.type, contract]));
  }

  /** The idempotency key that `send` would give the message. Undefined if its contract is not deduplicated here. */
  keyFor({ type, data }: Pick<FlowMessage, 'type' | 'data'>): string | undefined {
    const contract = this.#contracts.get(type);
    const field = contract && getField(data, contract.idempotency);
    return field === undefined ? undefined : boundedKey(`${type}/${JSON.stringify(field)}`);
  }

  loaded(now: Millis, out: ColdEffects): void {
    if (this.#contracts.size > 0) this.#planSweep(now + FIRST_SWEEP_MS, out);
  }

  /** Call for a new item. A sent message is never dropped here, but later emitted ones can be duplicates of it. */
  note(item: Item, message: FlowMessage, mayBeDuplicate: boolean, now: Millis, out: ColdEffects): void {
    const key = this.keyFor(message);
    if (key === undefined || isSystemAgent(item.record.agent)) return;
    const { agent, user, correlation } = item.record;
    const hash = sha256Hex(JSON.stringify([agent, key, user === anonymousUser(correlation) ? undefined : user])).slice(0, 32);
    if (!mayBeDuplicate) return this.#store(hash, now, out);
    item.record.uncheckedKey = hash;
    this.lookUp(item, out);
  }

  lookUp({ key, record: { uncheckedKey } }: Item, out: ColdEffects): void {
    if (uncheckedKey !== undefined) out.read(KEY_READ + key, { table: EMITTED_KEY_TABLE, keys: [uncheckedKey] });
  }

  /** Handles the answer to `lookUp`. Returns the item if it may now start. */
  check({ key, records }: RecordsInput, context: Context, out: ColdEffects): Item | undefined {
    const work = this.#work;
    const item = work.items.get(key.slice(KEY_READ.length));
    const hash = item?.record.uncheckedKey;
    if (item === undefined || hash === undefined) return undefined;
    item.record.uncheckedKey = undefined;
    work.items.save(item);
    if (!records.some(({ value }) => Number(value) > context.now)) {
      this.#store(hash, context.now, out);
      return item;
    }

    const { agent, type, correlation } = item.record;
    const detail = `an earlier ${type} had the same ${work.contracts.get(type)!.idempotency}, so this one was dropped`;
    out.audit({ kind: 'decision', body: { message: item.id, cancelled: 1, by: `deduplication at ${agent}: ${detail}` } });
    work.publishEvent({ kind: 'duplicate', agent, type, id: item.id, correlation, attempt: 1, detail }, out);
    work.cancellation.cancel([item], context, out);
    return undefined;
  }

  startSweep(out: ColdEffects): void {
    this.#mayHaveKeys = false;
    out.read(KEY_SWEEP, { table: EMITTED_KEY_TABLE, prefix: '', limit: READ_RECORDS_MAX });
  }

  sweep({ records }: RecordsInput, now: Millis, out: ColdEffects): void {
    for (const { key, value } of records) {
      if (Number(value) <= now) out.put(EMITTED_KEY_TABLE, key, null);
      else this.#mayHaveKeys = true;
    }
    if (records.length === READ_RECORDS_MAX) {
      return out.read(KEY_SWEEP, { table: EMITTED_KEY_TABLE, prefix: '', after: records.at(-1)!.key, limit: READ_RECORDS_MAX });
    }
    this.#isSweepPlanned = false;
    if (this.#mayHaveKeys) this.#planSweep(now + SWEEP_MS, out);
  }

  #store(hash: string, now: Millis, out: ColdEffects): void {
    out.put(EMITTED_KEY_TABLE, hash, now + KEEP_MS);
    this.#mayHaveKeys = true;
    this.#planSweep(now + KEEP_MS, out);
  }

  #planSweep(at: Millis, out: ColdEffects): void {
    if (!this.#isSweepPlanned) out.timer(KEY_SWEEP, at);
    this.#isSweepPlanned = true;
  }
}
