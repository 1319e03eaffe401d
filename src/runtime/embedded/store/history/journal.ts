/**
 * The journal: the inputs that a host's actors received, stored with the commit of their effects so
 * that they can be replayed.
 *
 * An input's class decides how long it is kept:
 * - `full`: until it is pruned.
 * - `window`: only up to a size limit, beyond which the oldest such inputs are dropped.
 * - `none`: it is only counted.
 *
 * The journal is read back one incarnation at a time, each with a list of the gaps that dropping or
 * pruning left.
 */
import type { DatabaseSync } from 'node:sqlite';
import { assert } from '../../../../core/kernel/assert.ts';
import type { Id } from '../../../../core/kernel/id.ts';
import type {
  Commit,
  JournalClass,
  JournaledCommit,
  JournaledIncarnation,
  JournalInput,
  LedgerDraft,
  RecordWrite,
  StoredWrite,
} from '../../../../core/ports/index.ts';
import { withActor, withRoom, type WithRoom } from '../../../../core/ports/stored-names.ts';
import type { HostRow } from '../database.ts';
import { encryptTextForStore } from '../encryption.ts';
import { prunedBefore } from './history-blocks.ts';
import { digestedRow, digestId } from './journal-parts.ts';
import { type Inputs, type JournalRow, journalRows, parseInputs } from './journal-rows.ts';
import { withValueReferences, withValues } from './journal-values.ts';
import { type JournalTexts, unpackWrites } from '../packing.ts';
import { withSnapshot } from '../reading.ts';

// The most inputs kept while none leads to a commit; the size of a full inbox.
const PENDING_MAX = 4096;
// Larger initial state is not copied, and is reported as a gap.
const RECORDS_BYTES_MAX = 64 * 1024 * 1024;
// An incarnation this high comes from restoring a backup, which sets it to the Unix time in
// seconds. The journal has no rows for such an incarnation.
const RESTORED_INCARNATION_MIN = 1e9;

/**
 * The content of the journal rows with sequence 0, which describe the opening of an incarnation
 * rather than a commit.
 */
interface Opening {
  /**
   * Set instead of `records` if the initial records need no copy, because they are what the given
   * incarnation left after the given commit.
   */
  readonly follows?: readonly [incarnation: number, sequence: number];
  readonly records?: readonly WithRoom<StoredWrite>[];
  /** Set if the initial records were too large to copy: the bytes counted before giving up. */
  readonly tooMany?: number;
  /** The last commit whose window inputs were dropped. */
  readonly droppedTo?: number;
}

/**
 * The realm of fleets and flows. For every commit in this realm, the ledger gets an entry with a
 * digest (hash) of the commit's journal rows. A run's ledger covers its records differently.
 */
export const DIGESTED_REALM = 'flow';

/** Whether the write puts a message for another host into the outbox. */
export function isOutgoing({ table, value }: RecordWrite): boolean {
  return table === 'peer-outbox' && value !== null;
}

/** Collects the inputs that have been handled, until their commit is submitted. */
export class PendingInputs {
  #full: Inputs['inputs'][number][] = [];
  #window: Inputs['inputs'][number][] = [];
  /** The number of inputs that were not journaled, by message type or kind of input. */
  #skipped: Record<string, number> = {};
  #inputCount = 0;

  add(input: JournalInput, keep: JournalClass): void {
    const payload = input.input;
    if (keep === 'none' || this.#full.length + this.#window.length >= PENDING_MAX) {
      const name = payload.kind === 'message' ? payload.envelope.type : payload.kind;
      this.#skipped[name] = (this.#skipped[name] ?? 0) + 1;
      return;
    }
    (keep === 'full' ? this.#full : this.#window).push({ n: (this.#inputCount += 1), ...input });
  }

  /**
   * Returns the JSON for the next commit's `full` and `window` rows, and clears the pending inputs.
   * A value that also appears in `writes` is stored as a reference to it. A commit without inputs
   * is still journaled for its writes.
   */
  take(writes: readonly RecordWrite[] = []): JournalTexts {
    const skipped = Object.keys(this.#skipped).length === 0 ? undefined : this.#skipped;
    const onlyWindow =
      this.#full.length === 0 && (this.#window.length > 0 || skipped !== undefined);
    const texts = onlyWindow
      ? { full: null, window: JSON.stringify({ inputs: this.#window, skipped }) }
      : {
          full: JSON.stringify({ inputs: withValueReferences(this.#full, writes), skipped }),
          window: this.#window.length === 0 ? null : JSON.stringify({ inputs: this.#window }),
        };
    this.#clear();
    return texts;
  }

  /**
   * Like `take`, but also returns a ledger entry with the digests of the rows, which `skein verify`
   * checks.
   */
  takeDigested(
    commit: Commit,
    host: string,
    incarnation: number,
  ): { readonly texts: JournalTexts; readonly digest: LedgerDraft } {
    const { writes, entries, sequence } = commit;
    const at =
      Math.floor(
        Math.max(
          ...[this.#full.at(-1)?.at, this.#window.at(-1)?.at, entries.at(-1)?.time].map(
            (one) => one ?? 0,
          ),
        ),
      ) || Date.now();
    const skipped = Object.keys(this.#skipped).length === 0 ? undefined : this.#skipped;
    const full = digestedRow(
      { inputs: withValueReferences(this.#full, writes), skipped, at },
      writes,
    );
    const window = this.#window.length === 0 ? null : digestedRow({ inputs: this.#window, at }, []);
    this.#clear();
    const id = digestId(host, incarnation, sequence) as Id;
    const body = `{"journal":"${full.digest}"${window === null ? '' : `,"window":"${window.digest}"`}}`;
    return {
      texts: { full: full.text, window: window?.text ?? null },
      digest: { kind: 'checkpoint', id, causation: id, time: at, body },
    };
  }

  #clear(): void {
    this.#full = [];
    this.#window = [];
    this.#skipped = {};
    this.#inputCount = 0;
  }
}

/**
 * Journals an opening, inside its transaction. `before` is the host row as the previous incarnation
 * left it. The initial records can be derived from earlier commits, so they are copied only when
 * the journal is empty.
 */
export function noteOpening(database: DatabaseSync, before: HostRow): void {
  const hasBegun =
    'SELECT 1 FROM journal UNION ALL SELECT 1 FROM archive WHERE kind > 0 UNION ALL SELECT 1 FROM pruning LIMIT 1';
  const opening: Opening =
    database.prepare(hasBegun).get() === undefined
      ? copyRecords(database)
      : { follows: [before.incarnation, before.commit_sequence] };
  database
    .prepare(`INSERT INTO main.journal VALUES (?, ?, ?, 0, 0, ?, x'', NULL, NULL)`)
    .run(
      before.realm,
      before.host,
      before.incarnation + 1,
      encryptTextForStore(database, JSON.stringify(opening)),
    );
}

function copyRecords(database: DatabaseSync): Opening {
  const rows = database
    .prepare('SELECT room AS actor, "table", key, version, value FROM record')
    .iterate();
  const records: StoredWrite[] = [];
  let bytes = 0;
  for (const record of rows as unknown as Iterable<StoredWrite>) {
    bytes += record.key.length + record.value.length;
    if (bytes > RECORDS_BYTES_MAX) return { tooMany: bytes };
    records.push(record);
  }
  return { records: sorted(records).map(withRoom) };
}

/**
 * Reads the journal of every incarnation, oldest first. Throws `StoreError` if the file cannot be
 * read.
 */
export function readJournal(path: string): readonly JournaledIncarnation[] {
  return withSnapshot(path, (database) =>
    groupByIncarnation(journalRows(database), prunedBefore(database)),
  );
}

/**
 * Groups ordered rows by incarnation. `prunedBeforeTime` is the time before which history was
 * pruned, or 0.
 */
export function groupByIncarnation(
  rows: Iterable<JournalRow>,
  prunedBeforeTime: number,
): readonly JournaledIncarnation[] {
  const journals = new Map<number, IncarnationJournal>();
  for (const row of rows) {
    let journal = journals.get(row.incarnation);
    if (journal === undefined) {
      journals.set(row.incarnation, (journal = new IncarnationJournal(row.incarnation)));
    }
    journal.take(row);
  }
  const incarnations: JournaledIncarnation[] = [];
  for (const journal of journals.values()) {
    incarnations.push(journal.read(incarnations.at(-1), prunedBeforeTime));
  }
  return incarnations;
}

/**
 * Collects the journal rows of one incarnation, and assembles them into its initial records,
 * commits and gaps.
 */
class IncarnationJournal {
  readonly #incarnation: number;
  readonly #commits: {
    sequence: number;
    inputs: Inputs['inputs'][number][];
    writes: RecordWrite[];
  }[] = [];
  readonly #gaps: string[] = [];
  #opening: Opening = {};

  constructor(incarnation: number) {
    assert(incarnation > 0, 'an incarnation counts from 1');
    this.#incarnation = incarnation;
  }

  take(row: JournalRow): void {
    const { sequence } = row;
    if (sequence === 0) {
      return void Object.assign(this.#opening, JSON.parse(Buffer.from(row.inputs).toString()));
    }
    const { inputs, skipped = {} } = parseInputs(row);
    for (const [name, count] of Object.entries(skipped)) {
      this.#gaps.push(
        `${count} of ${name} before commit ${sequence} were not journaled: their contract disables journaling, or they had no effect for too long`,
      );
    }
    // An older schema stored long results separately. A `result` field is a reference to one that
    // could not be resolved.
    for (const { input } of inputs) {
      if (input.kind === 'activity' && 'result' in input.outcome) {
        this.#gaps.push(`the result of ${input.key} is missing`);
      }
    }
    let commit = this.#commits.at(-1);
    if (commit?.sequence !== sequence) {
      this.#commits.push((commit = { sequence, inputs: [], writes: [] }));
    }
    const writes = unpackWrites(row.writes);
    commit.inputs = commit.inputs.concat(
      inputs.map((input) => withValues(input, (index) => writes[index]?.value)),
    );
    commit.writes = commit.writes.concat(writes);
  }

  read(previous: JournaledIncarnation | undefined, prunedBeforeTime: number): JournaledIncarnation {
    const commits: readonly JournaledCommit[] = this.#commits.map(
      ({ sequence, inputs, writes }) => ({
        sequence,
        inputs: inputs
          .toSorted((a, b) => a.n - b.n)
          .map(({ room, input, at, causation, ids }) => ({ room, input, at, causation, ids })),
        writes,
      }),
    );
    const { follows, tooMany, droppedTo } = this.#opening;
    const records =
      this.#opening.records?.map(withActor<StoredWrite>) ??
      (follows === undefined ? null : recordsLeftBy(previous, follows));
    const gaps: string[] = [];
    if (droppedTo !== undefined) {
      const what = droppedTo === 0 ? 'the initial records' : `inputs up to commit ${droppedTo}`;
      gaps.push(`the journal window was exceeded: ${what} were discarded`);
    }
    if (tooMany !== undefined) {
      gaps.push(`the initial records (${tooMany} bytes or more) were too large to keep`);
    }
    if (records === null && gaps.length === 0) gaps.push('the initial records are missing');
    for (const [i, { sequence }] of commits.entries()) {
      const before = commits[i - 1]?.sequence ?? 0;
      if (sequence !== before + 1) {
        gaps.push(`commits ${before + 1} to ${sequence - 1} are missing`);
      }
    }
    if (prunedBeforeTime > 0 && gaps.length > 0) {
      gaps.unshift(`history before ${new Date(prunedBeforeTime).toISOString()} was pruned`);
    }
    return { incarnation: this.#incarnation, records, commits, gaps: [...gaps, ...this.#gaps] };
  }
}

/**
 * Reconstructs the records at the end of an incarnation, by applying its writes to its initial
 * records. Returns null unless the journal has all of its commits up to `sequence`.
 */
function recordsLeftBy(
  journal: JournaledIncarnation | undefined,
  [incarnation, sequence]: NonNullable<Opening['follows']>,
): readonly StoredWrite[] | null {
  if (journal === undefined || journal.records === null) return null;
  const isExpectedIncarnation =
    journal.incarnation === incarnation || incarnation >= RESTORED_INCARNATION_MIN;
  if (
    !isExpectedIncarnation ||
    journal.commits.length !== sequence ||
    (journal.commits.at(-1)?.sequence ?? 0) !== sequence
  ) {
    return null;
  }
  const state = new Map(journal.records.map((record) => [recordPath(record), record]));
  for (const { writes } of journal.commits) {
    for (const write of writes) {
      if (write.value === null) state.delete(recordPath(write));
      else state.set(recordPath(write), write as StoredWrite);
    }
  }
  return sorted([...state.values()]);
}

const recordPath = ({ actor, table, key }: RecordWrite): string =>
  `${actor}\u0000${table}\u0000${key}`;

function sorted(records: readonly StoredWrite[]): readonly StoredWrite[] {
  return records.toSorted((a, b) => (recordPath(a) < recordPath(b) ? -1 : 1));
}
