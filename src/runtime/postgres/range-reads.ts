/**
 * Combines the reads of key ranges that one host requests together into one statement. Every
 * message with a chosen id needs several, which are usually empty, and a round trip costs more than
 * all the seeks of a batch.
 */
import type { StoredWrite } from '../../core/ports/index.ts';
import { byteaArray } from './array-parameter.ts';
import type { Queryable } from './database.ts';
import { MARK } from './large-value-tables.ts';
import { keyRange, type RangeQuery, readRecords } from './records.ts';

const BATCH_MAX = 256;
const RANGES = `SELECT q.n::integer AS n, r.key, r.version, r.value
  FROM unnest($2::text[], $3::text[], $4::bytea[], $5::bytea[], $6::bigint[]) WITH ORDINALITY AS q (room, name, start, stop, size, n),
  LATERAL (
    SELECT key, version, value FROM skein.record
    WHERE host = $1 AND room = q.room AND "table" = q.name AND key >= q.start AND key < q.stop ORDER BY key LIMIT q.size
  ) r ORDER BY q.n, r.key`;

interface Batch {
  readonly queries: RangeQuery[];
  readonly answers: Promise<readonly (StoredWrite[] | null)[]>;
}

export class RangeReads {
  readonly #from: Queryable;
  readonly #host: number;
  #open: Batch | null = null;

  /** `host` is the id of the host's row in `skein.host`. */
  constructor(from: Queryable, host: number) {
    this.#from = from;
    this.#host = host;
  }

  /** Like `readRecords`. The statement is sent in a microtask, so it delays nothing. */
  async read(query: RangeQuery): Promise<StoredWrite[]> {
    if (this.#open === null || this.#open.queries.length === BATCH_MAX) {
      const queries: RangeQuery[] = [];
      this.#open = { queries, answers: Promise.resolve().then(() => this.#send(queries)) };
    }
    const { queries, answers } = this.#open;
    const index = queries.push(query) - 1;
    return (await answers)[index] ?? readRecords(this.#from, this.#host, query);
  }

  /**
   * An answer is null if its query must be sent alone: it is the only one, or its records refer to
   * large values.
   */
  async #send(queries: readonly RangeQuery[]): Promise<(StoredWrite[] | null)[]> {
    this.#open = null;
    if (queries.length === 1) return [null];

    const ranges = queries.map(keyRange);
    const rows = await this.#from.query<{ n: number; key: Buffer; version: number; value: string }>(
      RANGES,
      [
        this.#host,
        queries.map(({ actor }) => actor),
        queries.map(({ table }) => table),
        byteaArray(ranges.map(([start]) => start)),
        byteaArray(ranges.map(([, stop]) => stop)),
        queries.map(({ limit }) => limit),
      ],
    );
    const answers = queries.map((): StoredWrite[] | null => []);
    for (const { n, key, version, value } of rows) {
      const { actor, table } = queries[n - 1]!;
      if (value.startsWith(MARK)) answers[n - 1] = null;
      else answers[n - 1]?.push({ actor, table, key: key.toString(), version, value });
    }
    return answers;
  }
}
