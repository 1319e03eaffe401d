/**
 * Implements the `History` port, which queries a host's ledger and journal, for a host stored in
 * PostgreSQL. Each call reads one database snapshot, so the calling process need not be the one
 * that runs the host. Results come in pages of one block (a range of rows), and the history index
 * lets `nextSpan` skip blocks that cannot match.
 */
import type {
  CommitsPage,
  History,
  HistoryDone,
  MentionsPage,
  PrunePlan,
} from '../../core/ports/history.ts';
import { StoreError } from '../../core/ports/index.ts';
import { rowsToCommits } from '../embedded/store/history/history.ts';
import {
  inputsIn,
  matchingEntries,
  type MentionsOptions,
} from '../embedded/store/history/history-mentions.ts';
import type { Database, Queryable } from './database.ts';
import { databaseError } from './errors.ts';
import { JOURNAL, journalBlock, LEDGER, ledgerBlock, type Log, nextSpan } from './history-index.ts';
import {
  readLedgerHead,
  inSnapshot,
  type Place,
  type StoredHost,
  WHOLE_LOG,
} from './history-rows.ts';
import { checkEntries } from './ledger-proofs.ts';
import { planPrune, readPruningState } from './prune.ts';

/**
 * Where the next page starts: which log (`LEDGER` or `JOURNAL`), and the position in it.
 * `WHOLE_LOG.after` is the start of a log, and `WHOLE_LOG.last` its end.
 */
type Cursor = readonly [log: Log, after: Place];

export class PostgresHistory implements History {
  readonly #database: Database;
  readonly #host: StoredHost;
  readonly #options: MentionsOptions;

  constructor(database: Database, host: StoredHost, options: MentionsOptions = {}) {
    this.#database = database;
    this.#host = host;
    this.#options = options;
  }

  /**
   * Returns one page of the ledger entries or journaled inputs that mention any of `keys`. The
   * ledger is read first.
   */
  mentions(keys: readonly string[], cursor: string | null, done: HistoryDone<MentionsPage>): void {
    this.#read(done, async (snapshot) => {
      const [log, after] =
        cursor === null ? [LEDGER, WHOLE_LOG.after] : (JSON.parse(cursor) as Cursor);
      const span = await nextSpan(snapshot, this.#host, log, after, { keys });
      if (log === LEDGER) {
        const { rows, last } = await ledgerBlock(snapshot, this.#host, span);
        const next: Cursor = last === WHOLE_LOG.last ? [JOURNAL, WHOLE_LOG.after] : [LEDGER, last];
        return {
          inputs: [],
          entries: matchingEntries(rows, new Set(keys)),
          cursor: JSON.stringify(next),
        };
      }
      const { rows, last } = await journalBlock(snapshot, this.#host, span);
      return {
        inputs: inputsIn(rows, new Set(keys), this.#options, this.#host.cipher),
        entries: [],
        cursor: journalCursor(last),
      };
    });
  }

  commits(
    range: { readonly from: number; readonly to: number },
    cursor: string | null,
    done: HistoryDone<CommitsPage>,
  ): void {
    this.#read(done, async (snapshot) => {
      const after = cursor === null ? WHOLE_LOG.after : (JSON.parse(cursor) as Cursor)[1];
      const bounds = {
        from: Math.max(0, Math.floor(range.from)),
        to: Math.min(Number.MAX_SAFE_INTEGER, Math.ceil(range.to)),
      };
      const { rows, last } = await journalBlock(
        snapshot,
        this.#host,
        await nextSpan(snapshot, this.#host, JOURNAL, after, bounds),
      );
      return { commits: rowsToCommits(rows, this.#host.cipher), cursor: journalCursor(last) };
    });
  }

  /** Verifies the ledger entries at `indexes`, and returns a description of each problem. */
  check(indexes: readonly number[], done: HistoryDone<readonly string[]>): void {
    this.#read(done, async (snapshot) => {
      const head = await readLedgerHead(snapshot, this.#host);
      if (head === null) {
        throw new StoreError(
          'corrupt',
          `the ledger of ${this.#host.name} was deleted: run skein verify`,
        );
      }
      return checkEntries(snapshot, head, indexes);
    });
  }

  prunedBefore(done: HistoryDone<number>): void {
    this.#read(done, async (snapshot) => (await readPruningState(snapshot, this.#host)).cutoff);
  }

  planPrune(before: number, done: HistoryDone<PrunePlan>): void {
    this.#read(done, (snapshot) => planPrune(snapshot, this.#host, before));
  }

  #read<T>(done: HistoryDone<T>, read: (snapshot: Queryable) => Promise<T>): void {
    inSnapshot(this.#database, read).then(
      (value) => process.nextTick(done, null, value),
      (error: unknown) => process.nextTick(done, databaseError(this.#database.name, error), null),
    );
  }
}

/** Returns the cursor that continues the journal after `last`, or null at its end. */
function journalCursor(last: Place): string | null {
  return last === WHOLE_LOG.last ? null : JSON.stringify([JOURNAL, last]);
}
