/**
 * Serves reads of the streams that a flow's handlers write with `ctx.write`. A stream is stored as
 * numbered batches of chunks. For each stream that has readers, an in-memory *tail* caches the
 * newest batches as they are committed, so that a live reader costs no query. Readers that are
 * further behind read from the store.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import type { RecordWrite } from '../../../../core/ports/index.ts';
import { CHUNK_TABLE, chunkKey, FLOW_ACTOR, ITEM_TABLE, parseChunkKey } from '../core/index.ts';
import type { StopToken, StreamCursor, StreamPage } from '../client/message-access.ts';
import { loadPayload } from '../storage/payloads.ts';
import type { FlowPort } from '../port.ts';
import { askFlow } from '../ask.ts';

const RECENT_BATCHES_MAX = 16;
const RECENT_CHARS_MAX = 64 * 1024;
const PAGE_BATCHES_MAX = 64;
const PAGE_CHARS_MAX = 256 * 1024; // a page always has its first batch, even if that is larger
const UNUSED_MS = 10_000;

interface Tail {
  /** Resolves when `last` and `isOpen` are known. */
  ready: Promise<void> | null;
  /** The number of the newest batch. */
  last: number;
  isOpen: boolean;
  /** The newest batches, in their stored form. */
  readonly recent: string[];
  chars: number;
  readonly waiters: Set<() => void>;
  usedAt: number;
}

export class StreamTails {
  readonly #port: FlowPort;
  /** By item key, which is `<agent>/<message id>`. */
  readonly #tails = new Map<string, Tail>();
  #sweptAt = 0;

  constructor(port: FlowPort) {
    this.#port = port;
  }

  /**
   * Waits until there is a batch after the cursor, or the agent has finished the message. Resolves
   * with null if `stop` is stopped first.
   */
  async read({ id, agent, after }: StreamCursor, stop: StopToken): Promise<StreamPage | null> {
    const key = `${agent}/${id}`;
    while (!stop.isStopped) {
      const tail = this.#tails.get(key) ?? this.#createTail(key, id, agent);
      tail.usedAt = this.#port.now();
      if (tail.ready !== null) await tail.ready;
      const behind = tail.last - after;
      if (behind > 0 && behind <= tail.recent.length) {
        return this.#page(tail.recent.slice(-behind).map((text) => JSON.parse(text) as Json));
      }
      if (behind > 0 || !tail.isOpen) return this.#readStored(key, after);
      await stop.wait(tail.waiters);
    }
    return null;
  }

  /**
   * Adds committed batches to their tails. Drops a tail when its message has ended or it is unused,
   * and all tails when the actor was reloaded (`loaded`).
   */
  onCommitted(writes: readonly RecordWrite[], loaded: boolean): void {
    if (this.#tails.size === 0) return;
    if (loaded) for (const key of this.#tails.keys()) this.#drop(key);
    for (const { actor, table, key, value } of writes) {
      if (actor !== FLOW_ACTOR) continue;
      if (table === CHUNK_TABLE && value !== null) this.#append(...parseChunkKey(key), value);
      else if (table === ITEM_TABLE && value === null) this.#drop(key);
    }
    const now = this.#port.now();
    if (Math.abs(now - this.#sweptAt) < UNUSED_MS) return;
    this.#sweptAt = now;
    for (const [key, { waiters, usedAt }] of this.#tails) {
      if (waiters.size === 0 && now - usedAt > UNUSED_MS) this.#drop(key);
    }
  }

  /**
   * Creates a tail. It is registered before the actor is queried, so that it misses no commit
   * meanwhile.
   */
  #createTail(key: string, id: string, agent: string): Tail {
    const tail: Tail = {
      ready: null,
      last: 0,
      isOpen: true,
      recent: [],
      chars: 0,
      waiters: new Set(),
      usedAt: 0,
    };
    const drop = (): void => void (this.#tails.get(key) === tail && this.#drop(key));
    const load = async (): Promise<void> => {
      const parts = await askFlow(this.#port, { ask: 'parts', id });
      // `parts` are the unfinished items of the message. `remote` marks one that another partition
      // handles.
      const part = parts.find((one) => one.agent === agent && one.remote === undefined);
      if (part === undefined) drop();
      else if ((part.view?.batches ?? 0) > tail.last) this.#skipTo(tail, part.view!.batches!);
      tail.ready = null;
    };
    this.#tails.set(key, tail);
    tail.ready = load();
    tail.ready.catch(drop);
    return tail;
  }

  #append(key: string, number: number, record: string): void {
    const tail = this.#tails.get(key);
    if (tail === undefined || number <= tail.last) return;
    if (number > tail.last + 1) this.#skipTo(tail, number - 1);
    tail.last = number;
    tail.recent.push(record);
    tail.chars += record.length;
    while (tail.recent.length > RECENT_BATCHES_MAX || tail.chars > RECENT_CHARS_MAX) {
      tail.chars -= tail.recent.shift()!.length;
    }
    for (const wake of tail.waiters) wake();
  }

  #skipTo(tail: Tail, last: number): void {
    tail.last = last;
    tail.recent.length = 0;
    tail.chars = 0;
  }

  /** Removes a tail. Its readers continue from the store. */
  #drop(key: string): void {
    const tail = this.#tails.get(key);
    if (tail === undefined) return;
    this.#tails.delete(key);
    tail.isOpen = false;
    for (const wake of tail.waiters) wake();
  }

  async #readStored(key: string, after: number): Promise<StreamPage> {
    const query = {
      table: CHUNK_TABLE,
      prefix: `${key}/`,
      after: chunkKey(key, after),
      limit: PAGE_BATCHES_MAX,
    };
    const records = await this.#port.read(FLOW_ACTOR, query);
    return this.#page(records.map(({ value }) => value));
  }

  async #page(records: readonly Json[]): Promise<StreamPage> {
    const batches: string[] = [];
    let chars = 0;
    for (const record of records) {
      const text =
        typeof record === 'string'
          ? record
          : ((await loadPayload(this.#port.blobs, record, 'a chunk')) as string);
      if ((chars += text.length) > PAGE_CHARS_MAX && batches.length > 0) break;
      batches.push(text);
    }
    return batches;
  }
}
