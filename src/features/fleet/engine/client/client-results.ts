/** Waits for the results of a flow's inputs by watching its commits, and loads them. */
import type { Json } from '../../../../core/kernel/index.ts';
import { HighChurnMap, SkeinError } from '../../../../core/kernel/index.ts';
import { parseRecordValue } from '../../../../core/ports/tables.ts';
import { RESULT_TABLE, type ResultRecord } from '../core/index.ts';
import { errorFrom } from '../failures.ts';
import { loadPayload } from '../storage/payloads.ts';
import { type FlowPort, readAll } from '../port.ts';

type Waiter = (last: ResultRecord | null) => void;

export class ClientResults {
  readonly #port: FlowPort;
  /** The callers that wait for a result, by the id of the input. */
  readonly #waiters = new HighChurnMap<string, Set<Waiter>>();

  constructor(port: FlowPort) {
    this.#port = port;
  }

  awaitedIds(): Iterable<string> {
    return this.#waiters.keys();
  }

  /** Takes a committed record of `RESULT_TABLE`, and parses it only if a caller waits for it. */
  onWritten(key: string, value: string): void {
    if (this.#waiters.size === 0) return;
    const id = key.slice(0, key.indexOf('/'));
    const record = this.#waiters.has(id) ? parseRecordValue(RESULT_TABLE, value) : null;
    if (record?.isLast === true) this.notify(id, record);
  }

  /**
   * Watches the commits for an input's result. `last` resolves with its last result record, or with
   * null if the records have to be read from the store.
   */
  watch(id: string): { readonly last: Promise<ResultRecord | null>; readonly stop: () => void } {
    const { promise, resolve } = Promise.withResolvers<ResultRecord | null>();
    const waiters = this.#waiters.get(id) ?? new Set();
    this.#waiters.set(id, waiters.add(resolve));
    const stop = (): void => {
      resolve(null);
      if (waiters.delete(resolve) && waiters.size === 0) this.#waiters.delete(id);
    };
    return { last: promise, stop };
  }

  notify(id: string, record: ResultRecord | null): void {
    for (const waiter of this.#waiters.get(id) ?? []) waiter(record);
  }

  /**
   * Loads the result of an input, which has one record for each agent that handled it. In order of
   * preference, it uses:
   * 1. the record of the agent that offers the contract
   * 2. a failure
   * 3. the first value that is not null
   */
  async load(id: string, last: ResultRecord | null): Promise<Json> {
    const records =
      last?.isOnly === true
        ? [last]
        : (await readAll(this.#port, RESULT_TABLE, `${id}/`)).map(({ value }) => value);
    const record =
      records.find(({ isOffered }) => isOffered) ??
      records.find(({ error }) => error !== undefined) ??
      records.find(({ value }) => value !== null) ??
      records[0];
    if (record === undefined) {
      throw new SkeinError(
        'not-found',
        `there is no result for ${id}: it is not an input of this flow, or its result has expired (keepResultsMs) or been erased`,
      );
    }
    if (record.error !== undefined) throw errorFrom(record.error);
    return loadPayload(this.#port.blobs, record.value ?? null, `the result of ${id}`);
  }
}
