/**
 * Builds a post-mortem: the timeline, impact and halts of a period, from several ledgers. It reads
 * the ledgers once, merged by time. Memory use does not grow with the number of completed messages.
 *
 * A `Citation` refers to one ledger entry. A `Counted` is a count of entries with citations of the
 * first and the last, and `plusOne` adds an entry to it.
 */
import { StoreError } from '../../../core/ports/store.ts';
import { parseEntryBody, type ReadEntry, readEntry } from '../search.ts';
import type { LedgerSource } from '../sources.ts';
import type { FleetLedgers } from '../types.ts';
import { toLedgerEvent, isTime, type LedgerEvent } from './events.ts';
import { HaltTracker } from './halt-tracker.ts';
import { plusOne } from './tally.ts';
import type { Citation, Counted, EventKind, Period, Postmortem, TimelineRow } from './types.ts';

/**
 * The limit on timeline rows for events that can repeat without end, which are those with a
 * `group`. Halts, restarts and changes of feature flags have no group, and are always listed.
 */
export const GROUPED_ROWS_MAX = 500;
/** A longer pause between two similar events starts a new row. */
const GROUP_GAP_MS = 60_000;
const BATCH = 2_000;

type Verification = Pick<FleetLedgers, 'ledgers' | 'findings'>;

interface Reader {
  readonly source: LedgerSource;
  /**
   * Where reading stops: the length of the ledger when it was verified. Null if verification
   * failed, in which case the whole ledger is read.
   */
  readonly end: number | null;
  /**
   * The next entry to merge, or null at the end. `previousAt` is the time of the entry before it.
   */
  head: ReadEntry | null;
  previousAt: number | null;
  unreadable: number;
  problem: string | null;
}

export async function buildPostmortem(
  sources: readonly LedgerSource[],
  verification: Verification,
  period: Period,
): Promise<Postmortem> {
  const verificationByLedger = new Map(verification.ledgers.map((ledger) => [ledger.name, ledger]));
  const readers = sources.map((source): Reader => {
    const ledgerResult = verificationByLedger.get(source.name);
    const end = ledgerResult?.sound === true ? ledgerResult.entries : null;
    return { source, end, head: null, previousAt: null, unreadable: 0, problem: null };
  });
  const events = new Events();
  let periodEntries: Counted | null = null;
  for await (const { entry, reader } of mergeByTime(readers)) {
    if (entry.at > period.until) continue;
    const citation = { ledger: entry.ledger, entry: entry.index, at: entry.at };
    const isInPeriod = entry.at >= period.since;
    const body = entry.kind === 'activity.intent' ? {} : parseEntryBody(entry);
    const event = body && toLedgerEvent(entry, body, reader.previousAt);
    if (isInPeriod) periodEntries = plusOne(periodEntries, citation);
    if (isInPeriod && body === null) reader.unreadable += 1;
    if (event !== null) events.add(event, citation, isInPeriod);
  }
  const ledgers = readers.map(({ source: { name }, unreadable, problem }) => {
    const {
      sound = false,
      entries = 0,
      witnessed = 0,
      finding = null,
    } = verificationByLedger.get(name) ?? {};
    const why = finding ?? problem ?? (sound ? null : 'it could not be verified');
    return { name, verified: why === null, finding: why, entries, witnessed, unreadable };
  });
  return {
    verified: verification.findings.length === 0 && ledgers.every(({ verified }) => verified),
    ledgers,
    findings: verification.findings,
    period: periodEntries && { first: periodEntries.first, last: periodEntries.last },
    ...events.summary(period.since),
  };
}

class Events {
  readonly #impact: Partial<Record<EventKind, Counted>> = {};
  readonly #timeline: TimelineRow[] = [];
  /** By kind and group: the index of the timeline row that the next similar event joins. */
  readonly #openRows = new Map<string, number>();
  readonly #haltEpochs = new Set<number>();
  readonly #halts = new HaltTracker();
  /**
   * The dead letters (this map) and approval requests (the next) that are still unresolved, by
   * ledger name and id.
   */
  readonly #openLetters = new Map<string, Citation>();
  readonly #openApprovals = new Map<string, Citation>();
  #groupedRows = 0;
  #omitted = 0;

  /** Adds an event. Events from before the period are needed only to track halts. */
  add(event: LedgerEvent, citation: Citation, isInPeriod: boolean): void {
    const { kind, subject, halt } = event;
    this.#halts.add(event, citation, isInPeriod);
    // Another host has recorded the same order.
    if (halt !== undefined && this.#haltEpochs.has(halt.epoch)) return;
    if (halt !== undefined) this.#haltEpochs.add(halt.epoch);
    if (!isInPeriod) return;
    this.#impact[kind] = plusOne(this.#impact[kind], citation);
    if (subject !== undefined) {
      const open = kind.startsWith('dead-letter') ? this.#openLetters : this.#openApprovals;
      const key = `${citation.ledger} ${subject}`;
      open.delete(key);
      if (kind === 'dead-letter' || kind === 'approval-request') open.set(key, citation);
    }
    if (kind !== 'completed') this.#addToTimeline(event, citation);
  }

  summary(since: number): Pick<Postmortem, 'impact' | 'open' | 'halts' | 'timeline' | 'omitted'> {
    const countOpen = (open: ReadonlyMap<string, Citation>): Counted | null =>
      [...open.values()].reduce<Counted | null>(plusOne, null);
    return {
      impact: this.#impact,
      open: {
        deadLetters: countOpen(this.#openLetters),
        approvals: countOpen(this.#openApprovals),
      },
      halts: this.#halts.accounts(since),
      timeline: this.#timeline,
      omitted: this.#omitted,
    };
  }

  /**
   * Adds an event to the timeline: to a recent row of the same kind and group, or else as a new
   * row.
   */
  #addToTimeline({ kind, text, group }: LedgerEvent, citation: Citation): void {
    const key = `${kind} ${group}`;
    const newRow = { kind, text, ...plusOne(null, citation) };
    if (group === undefined) {
      this.#openRows.clear(); // so that no row spans a halt, a restart or a flag change
      this.#timeline.push(newRow);
      return;
    }
    const at = this.#openRows.get(key) ?? -1;
    const row = this.#timeline[at];
    if (row !== undefined && citation.at - row.last.at <= GROUP_GAP_MS) {
      this.#timeline[at] = { ...row, ...plusOne(row, citation) };
    } else if (this.#groupedRows === GROUPED_ROWS_MAX) {
      this.#omitted += 1;
    } else {
      this.#groupedRows += 1;
      this.#openRows.set(key, this.#timeline.push(newRow) - 1);
    }
  }
}

/** Yields the entries of all ledgers, oldest first. */
async function* mergeByTime(
  readers: readonly Reader[],
): AsyncGenerator<{ readonly entry: ReadEntry; readonly reader: Reader }> {
  const streams = new Map(readers.map((reader) => [reader, readEntries(reader)]));
  const advance = async (reader: Reader): Promise<void> => {
    reader.previousAt = reader.head?.at ?? null;
    const next = await streams.get(reader)!.next();
    reader.head = next.done === true ? null : next.value;
  };
  for (const reader of readers) await advance(reader);
  for (;;) {
    let oldest: Reader | null = null;
    for (const reader of readers) {
      if (reader.head !== null && reader.head.at < (oldest?.head?.at ?? Infinity)) oldest = reader;
    }
    if (oldest === null) return;
    yield { entry: oldest.head!, reader: oldest };
    await advance(oldest);
  }
}

async function* readEntries(reader: Reader): AsyncGenerator<ReadEntry> {
  const { source } = reader;
  try {
    const end = reader.end ?? source.length();
    for (let from = 0; from < end; from += BATCH) {
      const count = Math.min(BATCH, end - from);
      const stored = await source.read(from, count);
      const entries = stored
        .flatMap((entry) => readEntry(source.name, entry) ?? [])
        .filter(({ at }) => isTime(at));
      reader.unreadable += count - entries.length;
      yield* entries;
    }
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    reader.problem = error.message;
  }
}
