/**
 * Moves retained records (see `retained.ts`) out of memory and back, so that memory does not grow
 * with the number of dead letters.
 *
 * The records of one input, which share a `correlation`, move together, and only while the input
 * has no work in this partition. Any message that can continue that work names the input, so the
 * host reads the records back first (`prefetch`). The rest of the actor therefore finds every
 * record that it needs in memory.
 */
import { flow } from '../../../../../core/contracts/index.ts';
import type { MessageRoute } from '../../../../../core/contracts/host.ts';
import { READ_RECORDS_MAX } from '../../../../../core/ports/cold-records.ts';
import type { RecordsInput } from '../../../../../core/ports/index.ts';
import { type TableOf, recordValue } from '../../../../../core/ports/tables.ts';
import { decodeMessageRecord } from '../items.ts';
import { FLOW_ACTOR } from '../plan.ts';
import {
  COLD_KEY_TABLE,
  COLD_RETAINED_TABLE,
  itemMessageId,
  type RetainedItems,
} from './retained.ts';
import type { Transfer, TransferBatch } from '../partitions/streams.ts';
import type { ColdEffects } from '../tables.ts';

/**
 * Has one record, the number of records in `COLD_RETAINED_TABLE`. An erasure in a stopped fleet can
 * leave it too high.
 */
export const COLD_COUNT_TABLE: TableOf<'retained-cold-count', number> = 'retained-cold-count';
export const RECALL_READ = '#recall ';
export const PARENT_READ = '#parents';
/** The retained records of this many inputs stay in memory. */
export const HOT_INPUTS_MAX = 1024;
const OFFLOAD_MAX = 2048; // inputs that one request examines
const ABSENT_MAX = 8192; // more than one batch of transfers can name
/** The host bounds the dead letters of this agent, and evicts them without a prefetch. */
const SOURCE_ITEM = 'skein-source/';

interface Prefetch {
  readonly key: string;
  readonly table: string;
  readonly prefix: string;
}
const NONE: readonly Prefetch[] = Object.freeze([]);

export class ColdRetained {
  readonly #retained: RetainedItems;
  readonly #isInUse: (id: string) => boolean;
  #count = 0;
  /** Inputs that are known to have no cold records. */
  readonly #absent = new Set<string>();
  /** The items whose results the archive is about to expire, and whether each has a cold record. */
  #parents = new Map<string, boolean>();
  #askedParents: readonly string[] = [];

  /**
   * `isInUse` says whether an input or message has open work or unread signals in this partition.
   */
  constructor(retained: RetainedItems, isInUse: (id: string) => boolean) {
    this.#retained = retained;
    this.#isInUse = isInUse;
  }

  load(count: number): void {
    this.#count = count;
  }

  /** Moves the oldest records to disk, until those of `HOT_INPUTS_MAX` inputs are left. */
  offload(out: ColdEffects): void {
    const retained = this.#retained;
    const before = this.#count;
    const isNeeded = (key: string): boolean =>
      key.startsWith(SOURCE_ITEM) || this.#isInUse(itemMessageId(key));
    for (const input of retained.rotateInputs(
      Math.min(OFFLOAD_MAX, retained.inputCount - HOT_INPUTS_MAX),
    )) {
      const keys = retained.causedBy(input);
      if (retained.recalled.has(input) || this.#isInUse(input) || keys.some(isNeeded)) continue;
      this.#absent.delete(input);
      for (const key of keys) {
        out.put(COLD_RETAINED_TABLE, `${input}/${key}`, retained.get(key)!);
        out.put(COLD_KEY_TABLE, key, true);
        if (this.#parents.has(key)) this.#parents.set(key, true);
        retained.put(key, null, out);
      }
      this.#count += keys.length;
    }
    if (this.#count !== before) out.put(COLD_COUNT_TABLE, FLOW_ACTOR, this.#count);
  }

  prefetch(message: MessageRoute & { readonly data?: unknown }): readonly Prefetch[] {
    if (this.#count === 0) return NONE;
    const inputs = continuedInputs(message).filter(
      (input) => !this.#absent.has(input) && !this.#retained.recalled.has(input),
    );
    return Array.from(new Set(inputs), (input) => ({
      key: RECALL_READ + input,
      table: COLD_RETAINED_TABLE,
      prefix: `${input}/`,
    }));
  }

  /**
   * Starts to read back the records of the input to which this key of `COLD_RETAINED_TABLE`
   * belongs.
   */
  requestRecall(coldKey: string, out: ColdEffects): void {
    const input = coldKey.slice(0, coldKey.indexOf('/'));
    out.read(RECALL_READ + input, {
      table: COLD_RETAINED_TABLE,
      prefix: `${input}/`,
      limit: READ_RECORDS_MAX,
    });
  }

  /** Handles the answer to a prefetch or to `requestRecall`. */
  recall({ key: read, records }: RecordsInput, out: ColdEffects): void {
    const input = read.slice(RECALL_READ.length);
    for (const { key: coldKey, value } of records) {
      const key = coldKey.slice(input.length + 1);
      out.put(COLD_RETAINED_TABLE, coldKey, null);
      out.put(COLD_KEY_TABLE, key, null);
      this.#retained.put(key, recordValue(COLD_RETAINED_TABLE, value), out);
    }
    this.#count -= records.length;
    if (records.length > 0) {
      out.put(COLD_COUNT_TABLE, FLOW_ACTOR, this.#count === 0 ? null : this.#count);
    }
    // After a full page the input is still unknown, so the host reads again.
    if (records.length === READ_RECORDS_MAX) return;
    if (this.#retained.causedBy(input).length > 0) {
      this.#retained.recalled.add(input);
    } else if (this.#absent.add(input).size > ABSENT_MAX) {
      this.#absent.delete(this.#absent.values().next().value!);
    }
  }

  /**
   * Whether these items are known to have a cold record or none. If not, this requests a read,
   * whose answer goes to `learnParents`.
   */
  knowsParents(keys: readonly string[], out: ColdEffects): boolean {
    if (this.#count === 0 || keys.every((key) => this.#parents.has(key))) return true;
    this.#askedParents = [...new Set(keys)];
    out.read(PARENT_READ, { table: COLD_KEY_TABLE, keys: this.#askedParents });
    return false;
  }

  learnParents({ records }: RecordsInput): void {
    this.#parents = new Map(this.#askedParents.map((key) => [key, false]));
    for (const { key } of records) this.#parents.set(key, true);
  }

  /** For an item for which `knowsParents` was true. */
  hasParent(key: string): boolean {
    return this.#count > 0 && this.#parents.get(key) === true;
  }

  forgetParents(): void {
    this.#parents.clear();
  }
}

/** The inputs whose work a message may continue. A new input continues none. */
function continuedInputs({
  id,
  type,
  audience,
  correlation,
  data,
}: MessageRoute & { readonly data?: unknown }): string[] {
  if (type === flow.TransferIntent.type) {
    return ((data as TransferBatch | undefined)?.transfers ?? []).flatMap(transferInput);
  }
  if (type === flow.SignalIntent.type && data !== undefined) return [(data as flow.Signal).id];
  return correlation !== id || audience.includes(`/${FLOW_ACTOR}/`) ? [correlation] : [];
}

function transferInput(transfer: Transfer): string[] {
  if (transfer.is === 'message') return [decodeMessageRecord(transfer.message).correlation];
  if (transfer.is === 'release-callees') {
    return transfer.input === undefined ? [] : [transfer.input];
  }
  return transfer.is === 'signal-returned' ? [transfer.id] : [];
}
