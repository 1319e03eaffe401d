/**
 * A page of a fleet's messages: the unfinished ones, and then the finished ones, each newest first. A call reads a bounded number of
 * records and ledger entries, so with a filter a page may be short, or empty, and still have a successor.
 */
import { decisionsAmong } from '../../../platform/host-decisions.ts';
import { decodeLedgerHeader } from '../../../core/protocol/ledger.ts';
import { FLOW_ROOM, ITEM_TABLE } from '../../flow/core/index.ts';
import { FINAL_STATES, isListed, type MessageRow, type MessageState, OPEN_STATES, rowOfDecision, rowOfItem } from './rows.ts';
import type { FleetSource, PartitionReader } from './source.ts';

export interface MessageFilter {
  readonly state?: MessageState;
  readonly agent?: string;
  readonly type?: string;
}

/** Among the items with keys above `after` and up to `upTo`: those that sort below `last`. */
interface OpenPosition {
  readonly after: string;
  readonly upTo?: string;
  readonly last?: { readonly at: number; readonly key: string };
}

/** `ends` has, by ledger, the index below which reading continues. Null: from the newest entries. */
export type MessagePosition = OpenPosition | { readonly ends: Readonly<Record<string, number>> | null };

export interface MessagePage {
  readonly items: readonly MessageRow[];
  readonly next: MessagePosition | null;
  /** What is missing or out of order, in sentences. */
  readonly notes: readonly string[];
}

export interface ScanLimits {
  /** Items are stored by id, so they are sorted in groups of about this size. */
  readonly groupSize: number;
  /** The records, and the ledger entries, after which a call returns what it has. */
  readonly scanMax: number;
}

const LIMITS: ScanLimits = { groupSize: 2000, scanMax: 20_000 };
const PARTITION_READ_MIN = 128;

export function listMessages(
  source: FleetSource,
  filter: MessageFilter,
  limit: number,
  position: MessagePosition = { after: '' },
  limits: ScanLimits = LIMITS,
): Promise<MessagePage> {
  return new Scan(source, filter, limit, limits).from(position);
}

/** A ledger that is being read backwards. */
interface Tail {
  readonly partition: PartitionReader;
  /** Read but not listed yet, the newest last. */
  rows: { readonly entry: number; readonly row: MessageRow }[];
  /** The entries below this index are unread, and none is newer than `at`. */
  end: number;
  at: number;
}

class Scan {
  readonly #partitions: readonly PartitionReader[];
  readonly #filter: MessageFilter;
  readonly #limit: number;
  readonly #scanMax: number;
  /** For each read of one partition. */
  readonly #count: number;
  readonly #items: MessageRow[] = [];
  readonly #notes: Set<string>;

  constructor({ partitions, unread }: FleetSource, filter: MessageFilter, limit: number, { groupSize, scanMax }: ScanLimits) {
    this.#partitions = partitions;
    this.#filter = filter;
    this.#limit = limit;
    this.#scanMax = scanMax;
    this.#count = Math.min(groupSize, Math.max(PARTITION_READ_MIN, Math.ceil(groupSize / partitions.length)));
    this.#notes = new Set(unread);
  }

  async from(position: MessagePosition): Promise<MessagePage> {
    let next: MessagePosition | null = 'ends' in position || !this.#wants(OPEN_STATES) ? null : await this.#open(position);
    if (next === null && this.#wants(FINAL_STATES)) next = await this.#finished('ends' in position ? position.ends : null);
    return { items: this.#items, next, notes: [...this.#notes] };
  }

  #wants(states: readonly MessageState[]): boolean {
    return this.#filter.state === undefined || states.includes(this.#filter.state);
  }

  #matches(row: MessageRow | null): row is MessageRow {
    const fields = ['state', 'agent', 'type'] as const;
    return row !== null && isListed(row) && fields.every((field) => (this.#filter[field] ?? row[field]) === row[field]);
  }

  /** Null once all unfinished messages are listed. */
  async #open(from: OpenPosition): Promise<OpenPosition | null> {
    const prefix = this.#filter.agent === undefined ? '' : `${this.#filter.agent}/`;
    for (let [position, scanned] = [from, 0]; ;) {
      const { after, last } = position;
      const query = { room: FLOW_ROOM, table: ITEM_TABLE, prefix, after, limit: this.#count };
      const pages = await Promise.all(this.#partitions.map((partition) => partition.records(query)));
      // The group ends with the lowest key beyond which some partition has unread items.
      const bounds = [position.upTo ?? [], ...pages.map((page) => page[this.#count - 1]?.key ?? [])];
      const [upTo] = bounds.flat().toSorted();
      if (upTo !== undefined)
        this.#notes.add(
          'There are too many unfinished messages to sort at once, so they are listed in groups, each newest first.',
        );
      const rows = pages
        .flat()
        .flatMap(({ key, value }) => {
          const row = upTo !== undefined && key > upTo ? null : rowOfItem(key, value);
          return this.#matches(row) ? [{ key, at: row.at, row }] : [];
        })
        .filter((one) => last === undefined || newestFirst(last, one) < 0)
        .toSorted(newestFirst);
      const taken = rows.slice(0, this.#limit - this.#items.length);
      this.#items.push(...taken.map(({ row }) => row));
      if (taken.length < rows.length) {
        const { at, key } = taken.at(-1)!;
        return { after, last: { at, key }, ...(upTo === undefined ? {} : { upTo }) };
      }
      if (upTo === undefined) return null;
      position = { after: upTo };
      scanned += pages.flat().length;
      if (scanned >= this.#scanMax || this.#items.length === this.#limit) return position;
    }
  }

  /** Merges the ledgers by time. */
  async #finished(ends: Readonly<Record<string, number>> | null): Promise<MessagePosition | null> {
    if (this.#items.length === this.#limit) return { ends };
    const start = async (partition: PartitionReader): Promise<Tail> => {
      const end = Math.min(await partition.ledgerLength(), ends === null ? Infinity : (ends[partition.ledger] ?? 0));
      const tail: Tail = { partition, rows: [], end, at: Infinity };
      await this.#read(tail);
      return tail;
    };
    let tails = await Promise.all(this.#partitions.map(start));
    const timeOf = ({ rows, at }: Tail): number => rows.at(-1)?.row.at ?? at;
    for (let scanned = 0; ;) {
      tails = tails.filter(({ rows, end }) => rows.length + end > 0);
      if (tails.length === 0) return null;
      if (this.#items.length === this.#limit) break;
      const newest = tails.reduce((a, b) => (timeOf(b) > timeOf(a) ? b : a));
      if (newest.rows.length > 0) this.#items.push(newest.rows.pop()!.row);
      else if ((scanned += this.#count) > this.#scanMax) break;
      else await this.#read(newest);
    }
    const endOf = ({ rows, end }: Tail): number => (rows.length === 0 ? end : rows.at(-1)!.entry + 1);
    return { ends: Object.fromEntries(tails.map((tail) => [tail.partition.ledger, endOf(tail)])) };
  }

  async #read(tail: Tail): Promise<void> {
    if (tail.end === 0) return;
    const from = Math.max(0, tail.end - this.#count);
    const entries = await tail.partition.entries(from, tail.end - from);
    if (entries.length < tail.end - from) this.#notes.add('Older messages were pruned.');
    tail.rows = decisionsAmong(entries).flatMap((decision) => {
      const row = rowOfDecision(decision);
      return this.#matches(row) ? [{ entry: decision.entry, row }] : [];
    });
    // Pruning goes by age, so a stretch without entries is the end of what was kept in full.
    tail.end = entries.length === 0 ? 0 : from;
    tail.at = entries.length === 0 ? 0 : (decodeLedgerHeader(entries[0]!.header)?.time ?? tail.at);
  }
}

function newestFirst(a: NonNullable<OpenPosition['last']>, b: NonNullable<OpenPosition['last']>): number {
  return b.at - a.at || (a.key === b.key ? 0 : a.key < b.key ? -1 : 1);
}
