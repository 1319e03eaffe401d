/**
 * Drops an emitted message if its receiver has had a message of the same contract and user with the
 * same idempotency field. The host does that only for messages from outside. The keys are on disk,
 * so an item waits in its queue until its key is looked up. An emitted message that ends before its
 * handler has started frees its key, so that a repeat can do the work.
 *
 * In a cluster, one partition owns each key. An item whose ordering key has put it in another
 * partition claims its key there.
 */
import {
  boundedKey,
  getField,
  HighChurnMap,
  type Millis,
  sha256Hex,
} from '../../../../core/kernel/index.ts';
import { READ_RECORDS_MAX } from '../../../../core/ports/cold-records.ts';
import type { Context, RecordsInput, TableOf } from '../../../../core/ports/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import type { FlowMessage } from './handlers/run-payload.ts';
import type { HeldKey, Item } from './items.ts';
import type { Lifecycle } from './lifecycle.ts';
import { owningPartition } from './partitions/layout.ts';
import type { KeyTransfer } from './partitions/streams.ts';
import { type FlowAgent, isSystemAgent } from './plan.ts';
import type { ColdEffects } from './tables.ts';
import { anonymousUser } from './users.ts';

/** By the hash of a key: when it expires. */
export const EMITTED_KEY_TABLE: TableOf<'emitted-key', Millis> = 'emitted-key';
/** By the key of an item in another partition: its claim, until that is answered. */
export const KEY_CLAIM_TABLE: TableOf<'key-claim', KeyClaim> = 'key-claim';
export const KEY_READ = '#key-of ';
/** Names the timer and the reads that delete expired keys. */
export const KEY_SWEEP = '#sweep-keys';

const KEEP_MS = 86_400_000; // as long as the host keeps the key of a sent message
const SWEEP_MS = KEEP_MS / 4;
const FIRST_SWEEP_MS = 60_000;

interface KeyClaim {
  readonly hash: string;
  readonly from: number;
}

export class EmittedKeys {
  readonly #work: Lifecycle;
  /**
   * The contracts with an idempotency field that agents emit, by type. Gated ones pass the host,
   * which deduplicates them.
   */
  readonly #contracts: ReadonlyMap<string, Contract>;
  readonly #claims = new HighChurnMap<string, KeyClaim>();
  /** The items with a `heldKey`, by its hash. */
  readonly #holders = new HighChurnMap<string, Item>();
  /**
   * By hash: the key of the item that awaits another partition's answer, and will hold the key
   * unless a sent message takes it.
   */
  readonly #claimants = new HighChurnMap<string, string>();
  /**
   * The items whose keys have proved new during this input. The actor takes them out and starts
   * them.
   */
  readonly cleared: Item[] = [];
  #isSweepPlanned = false;
  #mayHaveKeys = false;

  constructor(work: Lifecycle, emitters: readonly FlowAgent[]) {
    const emitted = emitters.flatMap(({ name, outputs }) => (isSystemAgent(name) ? [] : outputs));
    const keyed = emitted.filter(
      ({ idempotencyField, risk }) => idempotencyField !== null && risk !== 'gated',
    );
    this.#work = work;
    this.#contracts = new Map(keyed.map((contract) => [contract.type, contract]));
  }

  /**
   * The idempotency key that `send` would give the message. Undefined if its contract is not
   * deduplicated here.
   */
  keyFor({ type, data }: Pick<FlowMessage, 'type' | 'data'>): string | undefined {
    const contract = this.#contracts.get(type);
    const field = contract && getField(data, contract.idempotencyField!);
    return field === undefined ? undefined : boundedKey(`${type}/${JSON.stringify(field)}`);
  }

  loaded(now: Millis, out: ColdEffects): void {
    if (this.#contracts.size > 0) this.#planSweep(now + FIRST_SWEEP_MS, out);
  }

  /**
   * Call for a new item. A sent message is never dropped here, but later emitted ones can be
   * duplicates of it.
   */
  note(
    item: Item,
    message: FlowMessage,
    mayBeDuplicate: boolean,
    now: Millis,
    out: ColdEffects,
  ): void {
    const key = this.keyFor(message);
    if (key === undefined || isSystemAgent(item.record.agent)) return;
    const { agent, user, correlation } = item.record;
    const hash = sha256Hex(
      JSON.stringify([agent, key, user === anonymousUser(correlation) ? undefined : user]),
    ).slice(0, 32);
    if (mayBeDuplicate) item.record.uncheckedKey = hash;
    else this.#takeFromHolder(hash);

    const owner = this.#findRemoteOwner(item, key);
    if (owner === undefined) {
      return mayBeDuplicate ? readKey(item.key, hash, out) : this.#store(hash, now, out);
    }
    if (mayBeDuplicate) item.record.hasClaimedKey = true;
    if (!mayBeDuplicate) this.#claimants.delete(hash);
    else if (this.#claimants.get(hash) === undefined) this.#claimants.set(hash, item.key);
    this.#work.partition!.streams.send(
      owner,
      { is: 'key', key: item.key, do: mayBeDuplicate ? 'claim' : 'store', hash },
      out,
    );
  }

  /** Call for each item after loading. */
  restore(item: Item, out: ColdEffects): void {
    const { uncheckedKey, hasClaimedKey, heldKey } = item.record;
    if (uncheckedKey !== undefined && hasClaimedKey !== true) readKey(item.key, uncheckedKey, out);
    if (uncheckedKey !== undefined && hasClaimedKey === true) {
      this.#claimants.set(uncheckedKey, item.key);
    }
    if (heldKey !== undefined) this.#holders.set(heldKey.hash, item);
  }

  /** Call when the item's key must stay taken however it ends, as when its handler has run. */
  keep(item: Item): void {
    const { heldKey } = item.record;
    if (heldKey === undefined) return;
    item.record.heldKey = undefined;
    this.#holders.delete(heldKey.hash);
    this.#work.items.save(item);
  }

  /** Call when an item ends. */
  free(item: Item, out: ColdEffects): void {
    const { heldKey, log } = item.record;
    this.keep(item);
    if (heldKey !== undefined && log === undefined) this.#free(heldKey, out);
  }

  /**
   * Call for a retried dead letter. If it has freed its key, a repeat may have done its work since.
   */
  reclaim(item: Item, now: Millis, out: ColdEffects): void {
    if (item.record.heldKey === undefined) return;
    item.record.heldKey = undefined;
    if (item.record.log === undefined) this.note(item, item.message!, true, now, out);
  }

  lookUpClaim(itemKey: string, claim: KeyClaim, out: ColdEffects): void {
    this.#claims.set(itemKey, claim);
    readKey(itemKey, claim.hash, out);
  }

  receive(transfer: KeyTransfer, from: number, context: Context, out: ColdEffects): void {
    if (transfer.do === 'answer') {
      const { key, isDuplicate } = transfer;
      const item = this.#work.items.get(key);
      const hash = transfer.hash ?? item?.record.uncheckedKey;
      const isClaimant =
        hash !== undefined && this.#claimants.get(hash) === key && this.#claimants.delete(hash);
      const heldKey = isClaimant && !isDuplicate ? { hash, owner: from } : undefined;
      if (item === undefined && heldKey !== undefined) return this.#free(heldKey, out);
      return this.#decide(key, isDuplicate, heldKey, context, out);
    }
    if (transfer.isFreed === true) return this.#free({ hash: transfer.hash }, out);
    if (transfer.do === 'store') return this.#store(transfer.hash, context.now, out);
    const claim = { hash: transfer.hash, from };
    out.put(KEY_CLAIM_TABLE, transfer.key, claim);
    this.lookUpClaim(transfer.key, claim, out);
  }

  /** Handles the answer to `lookUp` or `lookUpClaim`. */
  check({ key, records }: RecordsInput, context: Context, out: ColdEffects): void {
    const itemKey = key.slice(KEY_READ.length);
    const claim = this.#claims.get(itemKey);
    const hash = claim?.hash ?? this.#work.items.get(itemKey)?.record.uncheckedKey;
    if (hash === undefined) return;
    const isDuplicate = records.some(({ value }) => Number(value) > context.now);
    if (!isDuplicate) this.#store(hash, context.now, out);
    if (claim === undefined) return this.#decide(itemKey, isDuplicate, { hash }, context, out);

    this.#claims.delete(itemKey);
    out.put(KEY_CLAIM_TABLE, itemKey, null);
    this.#work.partition!.streams.send(
      claim.from,
      { is: 'key', key: itemKey, do: 'answer', isDuplicate, hash },
      out,
    );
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
      return out.read(KEY_SWEEP, {
        table: EMITTED_KEY_TABLE,
        prefix: '',
        after: records.at(-1)!.key,
        limit: READ_RECORDS_MAX,
      });
    }
    this.#isSweepPlanned = false;
    if (this.#mayHaveKeys) this.#planSweep(now + SWEEP_MS, out);
  }

  #findRemoteOwner(item: Item, key: string): number | undefined {
    const { partition } = this.#work;
    if (partition === undefined) return undefined;
    const owner = owningPartition(partition.layout, this.#work.queueFor(item).agent, key);
    return owner === partition.number ? undefined : owner;
  }

  /** `heldKey` is the key that the item may free again, unless it is a duplicate. */
  #decide(
    itemKey: string,
    isDuplicate: boolean,
    heldKey: HeldKey | undefined,
    context: Context,
    out: ColdEffects,
  ): void {
    const work = this.#work;
    const item = work.items.get(itemKey);
    if (item?.record.uncheckedKey === undefined) return;
    item.record.uncheckedKey = undefined;
    item.record.hasClaimedKey = undefined;
    work.items.save(item);
    if (!isDuplicate && heldKey !== undefined) {
      this.#takeFromHolder(heldKey.hash);
      item.record.heldKey = heldKey;
      this.#holders.set(heldKey.hash, item);
    }
    if (!isDuplicate) return void this.cleared.push(item);

    const { agent, type, correlation } = item.record;
    const detail = `an earlier ${type} had the same ${work.contracts.get(type)!.idempotencyField}, so this one was dropped`;
    out.audit({
      kind: 'decision',
      body: { message: item.id, cancelled: 1, by: `deduplication at ${agent}: ${detail}` },
    });
    work.publishEvent(
      { kind: 'duplicate', agent, type, id: item.id, correlation, attempt: 1, detail },
      out,
    );
    work.cancellation.cancel([item], context, out);
  }

  /** Another message has this key now, so the item that had it must not free it. */
  #takeFromHolder(hash: string): void {
    const holder = this.#holders.get(hash);
    if (holder !== undefined) this.keep(holder);
  }

  #free({ hash, owner }: HeldKey, out: ColdEffects): void {
    if (owner === undefined) {
      out.put(EMITTED_KEY_TABLE, hash, null);
    } else {
      this.#work.partition!.streams.send(
        owner,
        { is: 'key', key: '', do: 'store', hash, isFreed: true },
        out,
      );
    }
  }

  #store(hash: string, now: Millis, out: ColdEffects): void {
    this.#takeFromHolder(hash);
    out.put(EMITTED_KEY_TABLE, hash, now + KEEP_MS);
    this.#mayHaveKeys = true;
    this.#planSweep(now + KEEP_MS, out);
  }

  #planSweep(at: Millis, out: ColdEffects): void {
    if (!this.#isSweepPlanned) out.timer(KEY_SWEEP, at);
    this.#isSweepPlanned = true;
  }
}

function readKey(itemKey: string, hash: string, out: ColdEffects): void {
  out.read(KEY_READ + itemKey, { table: EMITTED_KEY_TABLE, keys: [hash] });
}
