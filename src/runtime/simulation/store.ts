/**
 * An in-memory store and ledger for one simulated host, in virtual time. A commit becomes durable
 * after a delay, and is then acknowledged. As on a real disk, a crash keeps every acknowledged
 * commit and some prefix of the others.
 *
 * A crash may also tear the next commit: only part of it is written, so it fails its checksum and
 * counts as unwritten. Or the crash may flip a bit of durable data, and the store then refuses to
 * open until it is restored. The ledger is the same Merkle log as in a real store, with hashes
 * computed lazily.
 */
import {
  assert,
  concat,
  type Millis,
  HighChurnMap,
  type Random,
  sha256,
  utf8,
} from '../../core/kernel/index.ts';
import { compareKeys, isInRange } from '../../core/ports/cold-records.ts';
import {
  type Commit,
  type Ledger,
  type LedgerDraft,
  type LedgerEntry,
  type Opened,
  type RecordsRead,
  type RecordWrite,
  type Store,
  StoreError,
  type StoredWrite,
  type StoreQuery,
  type Survives,
  type TableName,
} from '../../core/ports/index.ts';
import {
  encodeLedgerHeader,
  erasedIndexes,
  ledgerLeafFromHash,
} from '../../core/protocol/index.ts';
import { MerkleRange } from '../../core/structures/index.ts';
import type { Timeline } from './timeline.ts';

/** The severity of a crash. `process-kill` is the mildest. */
export type CrashKind = Exclude<Survives, 'nothing'>;

const SEVERITY: Readonly<Record<Survives, number>> = {
  nothing: 0,
  'process-kill': 1,
  'os-crash': 2,
  'node-loss': 3,
};

/** A map of values by actor, table and key. */
export class Records<T> {
  readonly #actors = new Map<string, Map<string, HighChurnMap<string, T>>>();
  /** The table used last, cached because writes to one table come together. */
  #last: {
    readonly actor: string;
    readonly name: string;
    readonly table: HighChurnMap<string, T>;
  } | null = null;

  table(actor: string, name: string): HighChurnMap<string, T> {
    const last = this.#last;
    if (last !== null && last.name === name && last.actor === actor) return last.table;
    let tables = this.#actors.get(actor);
    if (tables === undefined) this.#actors.set(actor, (tables = new Map()));
    let table = tables.get(name);
    if (table === undefined) tables.set(name, (table = new HighChurnMap()));
    this.#last = { actor, name, table };
    return table;
  }

  all(): T[] {
    return [...this.#actors.values()].flatMap((tables) =>
      [...tables.values()].flatMap((table) => [...table.values()]),
    );
  }
}

/**
 * The simulated disk, which outlives the processes that open it. Only one store at a time may have
 * it open.
 */
export class SimDisk {
  records: Records<StoredWrite> = new Records();
  /** The committed ledger entries, without their hashes. */
  sealed: CommittedEntry[] = [];
  /** Indexes of ledger entries whose body was erased. */
  erased: Set<number> = new Set();
  incarnation = 0;
  /** The store that has the disk open. */
  holder: SimStore | null = null;
  /** A torn write: the first part of a commit, with the checksum of the whole. */
  torn: { readonly commit: Commit; readonly incarnation: number; readonly sum: number } | null =
    null;
  /** A record before (`sound`) and after (`spoilt`) one of its bits was flipped. */
  flipped: { readonly sound: StoredWrite; readonly spoilt: StoredWrite } | null = null;
  /** Counts of the damage detected on opening. */
  found: { torn: number; flipped: number } = { torn: 0, flipped: 0 };
  /**
   * A log of all commits, from which `cut` rebuilds the disk without the latest ones. That
   * simulates a crash worse than the store can survive. Null if no such crash is simulated.
   */
  log: { readonly commit: Commit; readonly incarnation: number }[] | null;

  constructor(keepsLog = true) {
    this.log = keepsLog ? [] : null;
  }

  apply(commit: Commit, incarnation: number): void {
    this.log?.push({ commit, incarnation });
    for (const write of commit.writes) {
      const table = this.records.table(write.actor, write.table);
      if (write.value === null) table.delete(write.key);
      else table.set(write.key, write as StoredWrite);
    }
    for (const entry of commit.entries) {
      if (entry.kind === 'erasure') {
        for (const index of erasedIndexes(utf8(entry.body), this.sealed.length)) {
          this.erased.add(index);
        }
      }
      this.sealed.push({ ...entry, commit: commit.sequence, incarnation });
    }
  }

  /** Simulates a power failure while this commit is being written. */
  tear(commit: Commit, incarnation: number, random: Random): void {
    const writes = commit.writes.slice(0, random.below(commit.writes.length + 1));
    this.torn = { commit: { ...commit, writes }, incarnation, sum: checksum(commit.writes) };
  }

  /** Flips one bit of one record. */
  flip(random: Random): void {
    const all = this.records.all();
    if (all.length === 0 || this.flipped !== null) return;
    const sound = all[random.below(all.length)]!;
    if (sound.value.length === 0) return;
    const place = random.below(sound.value.length);
    const changed = String.fromCharCode(sound.value.charCodeAt(place) ^ (1 << random.below(7)));
    const spoilt = {
      ...sound,
      value: sound.value.slice(0, place) + changed + sound.value.slice(place + 1),
    };
    this.records.table(sound.actor, sound.table).set(sound.key, spoilt);
    this.flipped = { sound, spoilt };
  }

  record(actor: string, table: string, key: string): StoredWrite | undefined {
    return this.records.table(actor, table).get(key);
  }

  select(query: StoreQuery): readonly StoredWrite[] {
    const table = this.records.table(query.actor, query.table);
    if ('keys' in query) return query.keys.flatMap((key) => table.get(key) ?? []);
    const records = [...table.values()].filter(({ key }) => isInRange(key, query));
    return records.toSorted((a, b) => compareKeys(a.key, b.key)).slice(0, query.limit);
  }

  /**
   * Runs recovery: discards a torn commit and verifies checksums. Returns false if durable data is
   * corrupt.
   */
  check(): boolean {
    if (this.torn !== null) {
      const { commit, incarnation, sum } = this.torn;
      // The torn write may happen to include the whole commit, which then counts as written.
      if (checksum(commit.writes) === sum) this.apply(commit, incarnation);
      else this.found.torn += 1;
      this.torn = null;
    }
    if (this.flipped === null) return true;
    const { sound, spoilt } = this.flipped;
    // The damage no longer matters if the record has been overwritten since.
    if (
      this.record(sound.actor, sound.table, sound.key) !== spoilt ||
      checksum([spoilt]) === checksum([sound])
    ) {
      this.flipped = null;
    }
    if (this.flipped === null) return true;
    this.found.flipped += 1;
    return false;
  }

  /** Restores the damaged record, as if from a backup. */
  restore(): void {
    if (this.flipped !== null) {
      const { sound } = this.flipped;
      this.records.table(sound.actor, sound.table).set(sound.key, sound);
    }
    this.flipped = null;
  }

  /** Discards all but the first `count` commits. */
  cut(count: number): void {
    this.flipped = null;
    this.torn = null;
    const kept = this.log!.slice(0, count);
    this.log = [];
    this.records = new Records();
    this.sealed = [];
    this.erased = new Set();
    for (const { commit, incarnation } of kept) this.apply(commit, incarnation);
  }
}

export interface SimStoreOptions {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly realm: string;
  /** 12 hexadecimal digits. */
  readonly host: string;
  /** The disk that holds the data. Default: a new, empty one. */
  readonly disk?: SimDisk;
  /** The worst kind of crash that acknowledged commits survive. */
  readonly survives?: Survives;
  readonly commitDelayMax?: () => Millis;
  /** Probability that a commit fails. */
  readonly commitFailed?: () => number;
  /** Probabilities that a crash leaves a torn commit, and a flipped bit. */
  readonly torn?: () => number;
  readonly flip?: () => number;
}

interface Pending {
  readonly commit: Commit;
  readonly incarnation: number;
  readonly done: (error: StoreError | null, sequence: number) => void;
}

interface CommittedEntry extends LedgerDraft {
  readonly commit: number;
  readonly incarnation: number;
}

const READ_MAX = 1000; // the limit of the `Ledger` port

export class SimStore implements Store, Ledger {
  readonly survives: Survives;
  readonly #timeline: Timeline;
  readonly #random: Random;
  readonly #host: string;
  readonly #realmHash: Uint8Array;
  readonly #disk: SimDisk;
  readonly #commitDelayMax: () => Millis;
  readonly #commitFailed: () => number;
  readonly #tearProbability: () => number;
  readonly #flipProbability: () => number;
  #open = false;
  /** Once set, every commit fails with this error until the store is reopened. */
  #failure: StoreError | null = null;
  #pending: Pending[] = [];
  /** Incremented on every open and crash, which invalidates callbacks scheduled earlier. */
  #generation = 0;
  #sequence = 0;
  #durable = 0;
  /** When the newest commit becomes durable. The next one does so no earlier. */
  #lastDurableAt: Millis = 0;
  readonly #onCommitDue = (generation: number): void => {
    if (generation === this.#generation && this.#pending.length > 0) this.#completeOldestCommit();
  };
  #hashedEntries: LedgerEntry[] = [];
  #range = new MerkleRange(sha256);

  constructor(options: SimStoreOptions) {
    this.survives = options.survives ?? 'process-kill';
    this.#timeline = options.timeline;
    this.#random = options.random;
    this.#host = options.host;
    this.#realmHash = sha256(utf8(options.realm)).subarray(0, 16);
    this.#disk = options.disk ?? new SimDisk();
    this.#commitDelayMax = options.commitDelayMax ?? (() => 1);
    this.#commitFailed = options.commitFailed ?? (() => 0);
    this.#tearProbability = options.torn ?? (() => 0);
    this.#flipProbability = options.flip ?? (() => 0);
  }

  /** The number of commits issued but not yet acknowledged. */
  get pending(): number {
    return this.#pending.length;
  }

  /** The sequence number of this incarnation's last durable commit. */
  get durable(): number {
    return this.#durable;
  }

  get incarnation(): number {
    return this.#disk.incarnation;
  }

  /** Returns the durable value of a record, or null. */
  record(actor: string, table: string, key: string): string | null {
    return this.#disk.record(actor, table, key)?.value ?? null;
  }

  open(
    done: (error: StoreError | null, opened: Opened | null) => void,
    cold: readonly TableName[] = [],
  ): void {
    this.#dropPending(); // a host that reopens its store has abandoned its pending commits
    const generation = this.#generation;
    this.#timeline.after(1, () => {
      if (generation !== this.#generation) return;
      const disk = this.#disk;
      if (disk.holder !== null && disk.holder !== this) {
        done(
          new StoreError(
            'busy',
            `the store of host ${this.#host} is held by another process: close that one first`,
          ),
          null,
        );
        return;
      }
      if (!disk.check()) {
        done(
          new StoreError(
            'corrupt',
            `a record of host ${this.#host} is not what was written: restore it from a copy`,
          ),
          null,
        );
        return;
      }
      disk.holder = this;
      disk.incarnation += 1;
      this.#sequence = 0;
      this.#durable = 0;
      this.#open = true;
      // Records in `cold` tables are not loaded. The host reads them by key.
      const records = this.records().filter(
        ({ actor, table }) => !cold.some((name) => name[0] === actor && name[1] === table),
      );
      done(null, { incarnation: disk.incarnation, records });
    });
  }

  /**
   * Answers after a delay, but with the records as they were at the call. That is the oldest state
   * that the port allows, so callers are tested against stale reads.
   */
  readRecords(queries: readonly StoreQuery[], done: RecordsRead): void {
    const generation = this.#generation;
    const error = this.#open
      ? this.#failure
      : new StoreError('failed', `the store of host ${this.#host} is closed: open it`);
    const answers = error === null ? queries.map((query) => this.#disk.select(query)) : [];
    this.#timeline.after(this.#random.below(this.#commitDelayMax() + 1), () => {
      if (generation === this.#generation) done(error, answers);
    });
  }

  commit(commit: Commit, done: (error: StoreError | null, sequence: number) => void): void {
    if (!this.#open) {
      this.#failure ??= new StoreError(
        'failed',
        `the store of host ${this.#host} is closed: open it`,
      );
    }
    if (this.#failure === null && commit.sequence !== this.#sequence + 1) {
      assert(false, `commit ${commit.sequence} of host ${this.#host} follows ${this.#sequence}`);
    }
    this.#sequence = commit.sequence;
    this.#pending.push({ commit, incarnation: this.#disk.incarnation, done });
    const at = Math.max(
      this.#lastDurableAt,
      this.#timeline.now + 1 + this.#random.below(this.#commitDelayMax()),
    );
    this.#lastDurableAt = at;
    this.#timeline.post(at, this.#onCommitDue, this.#generation);
  }

  close(done: () => void): void {
    // Finish the pending commits first, as a real store does.
    while (this.#pending.length > 0) this.#completeOldestCommit();
    this.#open = false;
    if (this.#disk.holder === this) this.#disk.holder = null;
    this.#timeline.after(0, done);
  }

  read(
    index: number,
    max: number,
    done: (error: StoreError | null, entries: readonly LedgerEntry[]) => void,
  ): void {
    assert(max >= 1 && max <= READ_MAX, `a read takes 1 to ${READ_MAX} ledger entries, not ${max}`);
    this.#hashNewEntries();
    const entries = this.#hashedEntries
      .slice(index, index + max)
      .map((entry) => (this.#disk.erased.has(entry.index) ? { ...entry, body: null } : entry));
    this.#timeline.after(0, () => done(null, entries));
  }

  /**
   * Simulates a crash. Pending callbacks never fire. Acknowledged commits survive unless `kind` is
   * worse than `survives`.
   */
  crash(kind: CrashKind = 'process-kill'): void {
    this.#dropPending(this.#tearProbability());
    const flip = this.#flipProbability();
    if (flip > 0 && this.#random.chance(flip)) this.#disk.flip(this.#random);
    if (this.#disk.holder === this) this.#disk.holder = null;
    if (SEVERITY[kind] <= SEVERITY[this.survives]) return;
    const { log } = this.#disk;
    assert(
      log !== null,
      `the disk of host ${this.#host} keeps no log, and a ${kind} is worse than the ${this.survives} that it survives`,
    );
    this.#disk.cut(this.#random.below(log.length + 1));
    this.#hashedEntries = [];
    this.#range = new MerkleRange(sha256);
  }

  /** Returns all durable ledger entries. */
  entries(): readonly LedgerEntry[] {
    this.#hashNewEntries();
    return this.#hashedEntries.map((entry) =>
      this.#disk.erased.has(entry.index) ? { ...entry, body: null } : entry,
    );
  }

  /** Returns all durable records, sorted as `open` returns them. */
  records(): readonly StoredWrite[] {
    return this.#disk.records
      .all()
      .toSorted(
        (a, b) =>
          compareStrings(a.actor, b.actor) ||
          compareStrings(a.table, b.table) ||
          compareStrings(a.key, b.key),
      );
  }

  /**
   * Completes the oldest pending commit, which either becomes durable or gets an injected failure.
   */
  #completeOldestCommit(): void {
    const { commit, incarnation, done } = this.#pending.shift()!;
    if (this.#failure === null && this.#random.chance(this.#commitFailed())) {
      this.#failure = new StoreError(
        'failed',
        `commit ${commit.sequence} of host ${this.#host} failed: open the store again`,
      );
    }
    if (this.#failure === null) {
      this.#disk.apply(commit, incarnation);
      this.#durable = commit.sequence;
    }
    done(this.#failure, commit.sequence);
  }

  /** Restores a record damaged by a bit flip. */
  restore(): void {
    this.#disk.restore();
  }

  /**
   * Discards the pending commits without calling them back. A random prefix of them still reaches
   * the disk. With the probability `torn`, the commit after that prefix is torn.
   */
  #dropPending(torn = 0): void {
    const writtenCount = this.#failure === null ? this.#random.below(this.#pending.length + 1) : 0;
    for (const { commit, incarnation } of this.#pending.slice(0, writtenCount)) {
      this.#disk.apply(commit, incarnation);
    }
    const next = this.#failure === null ? this.#pending[writtenCount] : undefined;
    if (torn > 0 && next !== undefined && this.#random.chance(torn)) {
      this.#disk.tear(next.commit, next.incarnation, this.#random);
    }
    this.#generation += 1;
    this.#pending = [];
    this.#open = false;
    this.#failure = null;
  }

  /** Computes the Merkle hashes of the ledger entries that were committed since the last call. */
  #hashNewEntries(): void {
    for (let index = this.#hashedEntries.length; index < this.#disk.sealed.length; index++) {
      const {
        body: text,
        commit,
        incarnation,
        kind,
        id,
        causation,
        time,
      } = this.#disk.sealed[index]!;
      const body = utf8(text);
      const header = encodeLedgerHeader({
        kind,
        id,
        causation,
        time,
        index,
        commit,
        incarnation,
        bodyLength: body.length,
        host: this.#host,
        realmHash: this.#realmHash,
      });
      const bodyHash = sha256(body);
      const leaf = ledgerLeafFromHash(header, bodyHash, sha256);
      this.#hashedEntries.push({
        index,
        header,
        bodyHash,
        body,
        leaf,
        nodes: concat(...this.#range.append(leaf)),
      });
    }
  }
}

/** FNV-1a over all fields of the writes, which always detects a single flipped bit. */
function checksum(writes: readonly RecordWrite[]): number {
  let sum = 0x811c9dc5;
  for (const { actor, table, key, version, value } of writes) {
    const text = `${actor}\0${table}\0${key}\0${version}\0${value ?? ''}\0${value === null}`;
    for (let i = 0; i < text.length; i++) sum = Math.imul(sum ^ text.charCodeAt(i), 0x01000193);
  }
  return sum;
}

function compareStrings(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
