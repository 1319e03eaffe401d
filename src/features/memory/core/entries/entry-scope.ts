/**
 * The memory entries of one scope on this host. This class sits on top of the replicated `Scope`:
 * it turns requests into operations, derives the entries that readers see (`EngramRecord`), and
 * detects conflicts. The caller is responsible for access control.
 *
 * - A record is the replicated state of one memory, kept in `scope.fold`. It is identified by the
 *   `LocalDot` of the operation that created it: the log's index times `DOTS_PER_LOG`, plus the
 *   sequence number.
 * - An answer is one current value of a record. Concurrent writes leave several answers, which
 *   conflict.
 * - A group is a set of records that can conflict with each other: facts with the same subject and
 *   single-valued relation, or versions of one skill (a procedural memory). The conflict rule
 *   `fork` leaves a conflict open.
 * - Authority, in thousandths, caps the confidence of a memory. It never exceeds that of the
 *   memories cited as its sources.
 * - The backlog is the queue of records whose entries are out of date. Its stored recovery mark
 *   lets it be rebuilt after a crash.
 */
import { memory } from '../../../../core/contracts/index.ts';
import { equalBytes, type Json, type Millis } from '../../../../core/kernel/index.ts';
import type { KeyedValue } from '../../../../core/ports/index.ts';
import type { KeyPair } from '../../../../core/protocol/index.ts';
import { compareStamps, type HybridStamp } from '../../../../core/structures/hybrid-clock.ts';
import { LargeMap } from '../../../../core/structures/large-map.ts';
import { Backlog } from './backlog.ts';
import {
  answerKey,
  buildConflict,
  type ConflictRules,
  factKey,
  type FoundConflict,
  revisionConflictKind,
  periodsOverlap,
  representatives,
} from './conflicts.ts';
import { ScopeLogs } from '../log/log-storage.ts';
import {
  type LiveAnswer,
  liveAnswers,
  draftToChanges,
  type ConflictChoice,
  createdAt,
  type DerivedEntry,
  deriveEntry,
  parseEntryId,
  fieldElements,
  ENTRY_FIELDS,
  type EntryDraft,
  fieldMask,
  fitToRecord,
  formatEntryId,
  isGoverned,
  type DerivationRules,
  readRefinement,
  readSuccession,
  formatAnswer,
  fieldValue,
  readProvenance,
  voteStatement,
} from './entry-derivation.ts';
import { DOTS_PER_LOG, type LocalDot } from '../log/live-record.ts';
import type { Log } from '../log/log.ts';
import { OperationReader, SUPERSEDES_MAX } from '../log/operation.ts';
import type { Scope } from '../scopes/scope.ts';
import type { Value } from '../log/value-codec.ts';
import { liveItems } from '../log/record-view.ts';
import { type Change, nextWriter, type ScopeWriter, type WriteResult } from '../log/writer.ts';
import { FactPeriods } from './fact-periods.ts';
import {
  withDerivedEnd,
  type DatedValue,
  datedValues,
} from '../../../../migrations/features/memory/core/entries/fact-validity.ts';

export interface ScopeRules extends DerivationRules {
  readonly conflicts: ConflictRules;
  /** Relations that have only one value per subject at a time. */
  readonly functional: ReadonlySet<string>;
}

/**
 * The entries and conflicts that changed since the last `refresh`. `gone` has the ids of deleted
 * entries.
 */
export interface EntryChanges {
  readonly engrams: readonly memory.EngramRecord[];
  readonly gone: readonly string[];
  readonly opened: readonly FoundConflict[];
  /** Ids of conflicts that no longer exist. */
  readonly closed: readonly string[];
}

const TEXT_CHARS = 2048; // this much text costs as much to process as one more entry
// How many of one input's local writes are derived at once; the rest wait in the backlog.
const LOCAL_WRITES_MAX = 32;
const GROUP_MAX = 16; // members of a group that are compared; a conflict lists no more than this
const CHANGED_MAX = 8; // how many changed members beyond `GROUP_MAX` are derived in the same turn

interface RefreshResult {
  readonly engrams: Map<LocalDot, memory.EngramRecord | null>;
  readonly opened: FoundConflict[];
  readonly closed: string[];
}

/** A memory that others list as a source, and the records that depend on it. */
interface SourceDependents {
  /** The source's authority when the dependent records were last derived. */
  authority: number;
  readonly records: Set<LocalDot>;
}

/** Records that can conflict with each other. */
interface Group {
  /**
   * All members, each with its `answerKey`, which is equal for facts with the same object and
   * validity period.
   */
  readonly all: Map<LocalDot, string>;
  /** The members that are compared, newest first. Every replica selects the same ones. */
  newest: readonly LocalDot[];
  /**
   * The values of the `newest` members that have a `validFrom` and no `succession`. Such a value
   * replaces earlier ones from that date on, so `withDerivedEnd` uses this list to give those a
   * `validTo`.
   */
  starts?: readonly DatedValue[];
}

/**
 * A member of a group. `improves` is the id of the skill version that it refines. `kept` has the
 * ids of the conflicts that were resolved by keeping all values, and so must not open again.
 */
interface Member {
  readonly record: LocalDot;
  readonly engram: memory.EngramRecord;
  readonly answer: LiveAnswer;
  readonly improves: string | null;
  readonly kept: readonly Value[];
}

export class EntryScope {
  readonly scope: Scope;
  readonly logs: ScopeLogs;
  readonly periods: FactPeriods;
  /**
   * Whether this host may start writing to a new log. A replica that has not loaded all stored logs
   * cannot tell which names are taken, so it replaces this function with one that checks the store.
   */
  mayStartLog: (log: Log) => boolean = () => true;
  readonly #keys: KeyPair;
  readonly #rules: ScopeRules;
  #writer: ScopeWriter | null = null;
  /** Facts grouped by subject and relation, and skill versions grouped by their original skill. */
  readonly #groups: LargeMap<string, Group> = new LargeMap();
  readonly #groupByRecord: LargeMap<LocalDot, string> = new LargeMap();
  /** The dependents of each source, by the source's id. */
  readonly #dependents: LargeMap<string, SourceDependents> = new LargeMap();
  /** Open conflicts, by entry id or group key. */
  readonly #conflicts: Map<string, FoundConflict> = new Map();
  /** By group, the member that won under the conflict rule. The others are shown as archived. */
  readonly #chosen: LargeMap<string, LocalDot> = new LargeMap();
  readonly #backlog: Backlog = new Backlog();
  /** Records written locally since the last `refresh`. */
  readonly #localWrites: LocalDot[] = [];
  /** Groups that must be evaluated again, with their changed members. */
  readonly #dirtyGroups: LargeMap<string, Set<LocalDot>> = new LargeMap();

  constructor(scope: Scope, keys: KeyPair, rules: ScopeRules, generation = 0) {
    this.scope = scope;
    this.logs = new ScopeLogs(scope, generation);
    this.periods = new FactPeriods(rules.functional);
    this.#keys = keys;
    this.#rules = rules;
    scope.fold.backlog = this.#backlog;
  }

  get name(): string {
    return this.scope.terms.name;
  }

  /**
   * Loads the scope's stored logs, and restores the backlog from the recovery `mark` stored with
   * them. Returns the keys of damaged records.
   */
  load(records: readonly KeyedValue[], mark: Json | undefined, now: Millis): readonly string[] {
    const { fold } = this.scope;
    // The stored operations were already derived, apart from those that the mark covers.
    fold.backlog = null;
    const { damaged } = this.logs.load(records, now);
    this.scope.refold(Infinity);
    fold.backlog = this.#backlog;
    if (mark !== undefined) this.#backlog.restore(mark, this.scope);
    return damaged;
  }

  conflicts(): Iterable<FoundConflict> {
    return this.#conflicts.values();
  }

  /**
   * Returns the ids of all facts in the same group that have the same value as one of `ids`. A
   * conflict lists only a limited number of facts, so this can find more.
   */
  findDuplicates(ids: readonly string[]): readonly string[] {
    const records = ids.flatMap((id) => parseEntryId(this.scope, id) ?? []);
    const group = this.#groupByRecord.get(records[0] ?? -1) ?? '';
    const all = group.startsWith('facts ') ? this.#groups.get(group)?.all : undefined;
    const answers = new Set(records.map((record) => all?.get(record)));
    return [...(all ?? [])].flatMap(([record, answer]) =>
      answers.has(answer) ? [formatEntryId(this.scope, record)] : [],
    );
  }

  read(id: string): memory.EngramRecord | null {
    const dot = parseEntryId(this.scope, id);
    return dot === null ? null : this.#entry(dot);
  }

  /** Whether an entry that was readable earlier still exists. Much cheaper than `read`. */
  has(id: string): boolean {
    const record = parseEntryId(this.scope, id);
    return (
      record !== null && (this.scope.fold.isUnchanged(record) || this.scope.read(record) !== null)
    );
  }

  entryId(record: LocalDot): string {
    return formatEntryId(this.scope, record);
  }

  /** Returns the entry's author, or null if the entry is not readable. */
  readAuthor(id: string): string | null {
    const record = parseEntryId(this.scope, id);
    return record === null
      ? null
      : (readProvenance(this.scope, record, this.#choiceForType, this.#rules)?.author ?? null);
  }

  /**
   * Returns the authority of an entry that is about to be used as a source, or null if it is not
   * readable.
   */
  readAuthority(id: string): number | null {
    const record = parseEntryId(this.scope, id);
    const authority = record === null ? null : this.#authority(record);
    // Cache it, so that deriving the dependent entry need not read the source again.
    if (authority !== null && !this.#dependents.has(id)) {
      this.#dependents.set(id, { authority, records: new Set() });
    }
    return authority;
  }

  /** Whether another memory in this scope lists this one as a source. */
  isSource(id: string): boolean {
    const records = this.#dependents.get(id)?.records ?? new Set();
    return [...records].some((each) => this.#derive(each)?.engram.sources.includes(id) === true);
  }

  /**
   * Returns the hash that a host signs to certify this universal memory, or null if the memory is
   * not readable.
   */
  statement(id: string): Uint8Array | null {
    const record = parseEntryId(this.scope, id);
    const view = record === null ? null : this.scope.read(record);
    const [best] = view === null ? [] : liveAnswers(this.scope, view, this.#rules);
    return best === undefined ? null : voteStatement(this.scope, record!, best);
  }

  /** Returns the memory's votes as unverified `[key, signature]` pairs. */
  votes(id: string): readonly Value[] {
    const record = parseEntryId(this.scope, id);
    const view = record === null ? null : this.scope.read(record);
    return view === null ? [] : fieldElements(view, 'votes');
  }

  wasCreatedWith(id: string, key: Uint8Array): boolean {
    const log = this.scope.logByTag(id.slice(0, id.indexOf('.')));
    return log !== null && equalBytes(log.name.author, key);
  }

  /** Whether a consensus group decides which of this scope's memories are agreed. */
  get isGoverned(): boolean {
    return isGoverned(this.scope, this.#rules);
  }

  readPermission(id: string): string | null {
    const record = parseEntryId(this.scope, id);
    const view = record === null ? null : this.scope.read(record);
    return view === null ? null : (fieldValue(view, 'permission') as string | null);
  }

  /**
   * Whether this author created the memory, even if it has since been revised, withdrawn or erased.
   * If the author field is no longer readable, it is enough that the signing host may write as that
   * author.
   */
  wasCreatedBy(id: string, author: string): boolean {
    const dot = parseEntryId(this.scope, id);
    if (dot === null) return false;
    const log = this.scope.logs[Math.floor(dot / DOTS_PER_LOG)]!;
    const sequence = dot % DOTS_PER_LOG;
    if (sequence >= log.length || this.#rules.speaker(log.name.author, author) !== author) {
      return false;
    }
    // Compaction has dropped the creating operation, so its author field cannot be checked.
    if (log.row(sequence) === -1) return true;
    // The id names an operation that changed another record, and so created none.
    if (this.scope.fold.targetRecord(dot) !== dot) return false;
    // Read all fields of the creating operation, including those that were overwritten since.
    const createdItems = liveItems({ live: [dot, 0xffff_ffff] }, this.scope.logs);
    const authorField = createdItems.find(
      ({ field }) => ENTRY_FIELDS[field]?.name === 'author',
    )?.value;
    return authorField === undefined || authorField === author;
  }

  /** Returns the id of a skill's first version. */
  firstVersionId(id: string): string {
    const dot = parseEntryId(this.scope, id);
    const view = dot === null ? null : this.scope.read(dot);
    return (view === null ? null : readRefinement(view)?.first) ?? id;
  }

  /**
   * Whether a write is visible to readers on this host. `token` is the id of the write's operation.
   */
  isWriteVisible(token: string): boolean {
    const dot = parseEntryId(this.scope, token);
    if (
      dot === null ||
      this.scope.logs[Math.floor(dot / DOTS_PER_LOG)]!.folded <= dot % DOTS_PER_LOG
    ) {
      return false;
    }
    const record = this.scope.fold.targetRecord(dot);
    return (
      !this.#backlog.has(record) && !this.#dirtyGroups.has(this.#groupByRecord.get(record) ?? '')
    );
  }

  /**
   * Queues the entry to be derived again by `refresh`. Returns false if this replica does not know
   * its log.
   */
  invalidate(id: string): boolean {
    const dot = parseEntryId(this.scope, id);
    if (dot !== null) this.#backlog.records.set(dot, true);
    return dot !== null;
  }

  /**
   * Queues all entries to be derived again, for example after a decryption key arrived or the known
   * authors changed.
   */
  invalidateAll(): void {
    this.#backlog.enqueueAll(this.scope.fold.records());
  }

  /**
   * Queues the entries that have metadata to be derived again, and returns whether there are any.
   */
  invalidateWithMetadata(): boolean {
    const mask = fieldMask('metadata');
    const records = [...this.scope.fold.records()].filter(
      (record) => this.scope.read(record, mask) !== null,
    );
    for (const record of records) this.#backlog.records.set(record, true);
    return records.length > 0;
  }

  readRecord(record: LocalDot): memory.EngramRecord | null {
    return this.#entry(record);
  }

  create(draft: EntryDraft, now: Millis): WriteResult {
    const [first, ...rest] = draftToChanges(draft, true);
    const written = this.#currentWriter(now).create(first!, now);
    if (!written.ok) return written;
    this.#localWrites.push(written.record);
    for (const part of rest) this.#currentWriter(now).update(written.record, part, now);
    return written;
  }

  update(id: string, given: EntryDraft, now: Millis): WriteResult {
    // A fact that is given a date ends the same values as one that was learned with it.
    const getsDate = given.validFrom != null && !this.periods.isMarked(id);
    const draft = getsDate
      ? {
          ...given,
          succession: this.periods.isFunctional(given.relation ?? this.read(id)?.relation ?? null),
        }
      : given;
    return this.#writeToRecord(
      id,
      (record, writer) => {
        let written: WriteResult | null = null;
        for (const part of draftToChanges(draft)) {
          if (written?.ok !== false) written = writer.update(record, part, now);
        }
        return written!;
      },
      now,
    );
  }

  change(id: string, changes: readonly Change[], now: Millis): WriteResult {
    return this.#writeToRecord(id, (record, writer) => writer.update(record, changes, now), now);
  }

  resolve(id: string, draft: EntryDraft, now: Millis): WriteResult {
    return this.#writeToRecord(
      id,
      (record, writer) => writer.resolve(record, draftToChanges(draft)[0]!, now),
      now,
    );
  }

  retract(id: string, now: Millis): WriteResult {
    return this.#writeToRecord(id, (record, writer) => writer.delete(record, now), now);
  }

  archive(id: string, archived: boolean, now: Millis): WriteResult {
    return this.#writeToRecord(id, (record, writer) => writer.archive(record, archived, now), now);
  }

  /**
   * Deletes the memory, overriding concurrent revisions, and erases the payloads of all its
   * operations on every replica that receives the erasure. Takes O(operations) time, which is
   * acceptable because erasure is rare.
   */
  erase(id: string, now: Millis): WriteResult {
    return this.#writeToRecord(
      id,
      (record, writer) => {
        const operation = new OperationReader();
        // Skip tombstones, which have no payload.
        const withPayload = this.scope.fold.recordOperations(record).filter((dot) => {
          this.scope.logs[Math.floor(dot / DOTS_PER_LOG)]!.read(dot % DOTS_PER_LOG, operation);
          return operation.payloadLength > 0;
        });
        let written = writer.delete(record, now);
        for (let i = 0; i < withPayload.length; i += SUPERSEDES_MAX) {
          written = writer.erase(record, withPayload.slice(i, i + SUPERSEDES_MAX), now);
        }
        return written;
      },
      now,
    );
  }

  /** Whether the next write begins a new log. */
  get isLogFull(): boolean {
    return this.#writer?.needsNewEpoch === true;
  }

  /** Signs everything written since the last call, with one signature. */
  sign(): void {
    this.#writer?.sign();
  }

  /** Whether some entries are stale, so that `refresh` has more to do. */
  get hasStaleEntries(): boolean {
    return !this.#backlog.empty || this.#dirtyGroups.size > 0 || this.scope.refolding;
  }

  /**
   * Derives the entries that operations changed until the budget `work` runs out, at about one unit
   * per entry. Local writes come first, because their callers may be waiting to read them.
   */
  refresh(work: { left: number } = { left: Infinity }): EntryChanges {
    const refreshResult: RefreshResult = { engrams: new Map(), opened: [], closed: [] };
    const { records } = this.#backlog;
    const localRecords = new Set(this.#localWrites.splice(0).slice(0, LOCAL_WRITES_MAX));
    for (const record of localRecords) {
      if (records.delete(record)) this.#refreshRecord(record, refreshResult, work);
    }
    const affected = this.#updatePeriods(refreshResult, work).slice(0, LOCAL_WRITES_MAX);
    for (const record of [...localRecords, ...affected]) {
      const group = this.#groupByRecord.get(record) ?? '';
      const changed = this.#dirtyGroups.get(group);
      if (changed === undefined) continue;
      this.#dirtyGroups.delete(group);
      this.#evaluateGroup(group, changed, refreshResult, work);
    }
    while (work.left > 0) {
      const record = this.#backlog.next();
      if (record === null) this.#updatePeriods(refreshResult, work);
      const group = record === null ? this.#dirtyGroups.take() : undefined;
      if (record !== null) this.#refreshRecord(record, refreshResult, work);
      else if (group !== undefined) this.#evaluateGroup(...group, refreshResult, work);
      else break;
    }
    this.#updatePeriods(refreshResult, work);
    const { engrams: entries, opened, closed } = refreshResult;
    const gone = [...entries]
      .filter(([, entry]) => entry === null)
      .map(([record]) => formatEntryId(this.scope, record));
    return {
      engrams: [...entries.values()].filter((each) => each !== null).map(fitToRecord),
      gone,
      opened,
      closed,
    };
  }

  /**
   * Returns the backlog's recovery mark to store, null to delete it, or undefined if it is
   * unchanged.
   */
  takeRecoveryMark(): Json | undefined {
    return this.#backlog.takeMark(this.hasStaleEntries, this.scope.early());
  }

  /**
   * Derives one record by itself. If it belongs to a group, its entry is reported later, when the
   * group is evaluated.
   */
  #refreshRecord(record: LocalDot, refreshResult: RefreshResult, work: { left: number }): void {
    const derived = this.#derive(record);
    const { text = '', sources = [] } = derived?.engram ?? {};
    work.left -= 1 + Math.floor(text.length / TEXT_CHARS) + sources.length;
    const id = formatEntryId(this.scope, record);
    this.#setConflict(id, derived === null ? null : this.#recordConflict(derived), refreshResult);
    for (const source of sources) {
      this.#trackSource(source, parseEntryId(this.scope, source)).records.add(record);
    }
    const dependents = this.#dependents.get(id);
    const authority = derived?.engram.authority ?? 1000;
    // If other memories cite this one and its authority has changed, their entries are stale too.
    if (dependents !== undefined && dependents.authority !== authority) {
      dependents.authority = authority;
      this.#backlog.enqueueLazily(dependents.records.values());
    }
    if (derived === null || this.isGoverned) this.periods.delete(id);
    else this.periods.set(derived.engram, this.#timestamp(record), readSuccession(derived.view));
    const before = this.#groupByRecord.get(record);
    const group = derived === null ? undefined : this.#groupKey(derived);
    if (before !== undefined && before !== group) {
      this.#removeFromGroup(before, record);
      this.#markGroupDirty(before);
    }
    if (group === undefined) {
      refreshResult.engrams.set(
        record,
        derived === null ? null : this.periods.apply(derived.engram),
      );
    } else {
      this.#addToGroup(group, record, answerKey(derived!.engram));
      this.#markGroupDirty(group).add(record);
    }
  }

  /**
   * Reports the entries whose validity has changed because of other memories, or queues them.
   * Returns their records.
   */
  #updatePeriods({ engrams }: RefreshResult, work: { left: number }): readonly LocalDot[] {
    const parsed = this.periods.update().flatMap((id) => parseEntryId(this.scope, id) ?? []);
    const records = parsed.filter((record) => this.scope.fold.has(record));
    for (const [i, record] of records.entries()) {
      const group = this.#groupByRecord.get(record);
      if (group !== undefined) {
        this.#markGroupDirty(group).add(record);
      } else if (i < LOCAL_WRITES_MAX || work.left > 0 || engrams.has(record)) {
        engrams.set(record, this.#entry(record));
        work.left -= 1;
      } else {
        this.#backlog.records.set(record, true);
      }
    }
    return records;
  }

  /**
   * Evaluates a group and reports its members' entries, because a conflict or a rule's choice
   * affects all of them.
   */
  #evaluateGroup(
    group: string,
    changed: Set<LocalDot>,
    refreshResult: RefreshResult,
    work: { left: number },
  ): void {
    const members = this.#readMembers(group);
    this.#setConflict(group, this.#groupConflict(group, members), refreshResult);
    const all = new Map<LocalDot, memory.EngramRecord | null>(
      members.map(({ record, engram: entry }) => [record, entry]),
    );
    for (const record of changed) {
      if (all.size >= GROUP_MAX + CHANGED_MAX) break;
      if (!all.has(record)) all.set(record, this.#derive(record)?.engram ?? null);
      changed.delete(record);
    }
    // A group can have thousands of members, so defer the rest.
    if (changed.size > 0) this.#dirtyGroups.set(group, changed);
    for (const [record, entry] of all) {
      refreshResult.engrams.set(
        record,
        entry === null ? null : this.#withGroupState(record, entry),
      );
    }
    work.left -= all.size;
  }

  #markGroupDirty(group: string): Set<LocalDot> {
    const known = this.#dirtyGroups.get(group) ?? new Set();
    this.#dirtyGroups.set(group, known);
    return known;
  }

  /**
   * Sets the conflict of an entry or group, and reports the one that closed and the one that
   * opened.
   */
  #setConflict(
    about: string,
    conflict: FoundConflict | null,
    { opened, closed }: RefreshResult,
  ): void {
    const before = this.#conflicts.get(about);
    if (before?.id === conflict?.id) return;
    if (before !== undefined) closed.push(before.id);
    if (conflict === null) {
      this.#conflicts.delete(about);
    } else {
      this.#conflicts.set(about, conflict);
      opened.push(conflict);
    }
  }

  #currentWriter(now: Millis): ScopeWriter {
    if (this.#writer?.needsNewEpoch === false) return this.#writer;
    this.#writer?.sign();
    do this.#writer = nextWriter(this.scope, this.#keys, now);
    while (!this.mayStartLog(this.scope.logs.at(-1)!));
    return this.#writer;
  }

  #writeToRecord(
    id: string,
    write: (record: LocalDot, writer: ScopeWriter) => WriteResult,
    now: Millis,
  ): WriteResult {
    const record = parseEntryId(this.scope, id);
    if (record === null || this.scope.fold.record(record) === null) {
      return {
        ok: false,
        reason: 'no-record',
        message: `there is no memory ${id} in ${this.name}`,
      };
    }
    this.#localWrites.push(record);
    return write(record, this.#currentWriter(now));
  }

  #entry(record: LocalDot): memory.EngramRecord | null {
    const derived = this.#derive(record);
    return derived === null ? null : this.#withGroupState(record, derived.engram);
  }

  /**
   * Derives a record's entry, with its authority capped by its sources. The state of its group is
   * not applied.
   */
  #derive(record: LocalDot): DerivedEntry | null {
    const derived = deriveEntry(this.scope, record, this.#choiceForType, this.#rules);
    if (derived === null || derived.engram.sources.length === 0) return derived;
    const { engram: entry } = derived;
    const authority = Math.min(
      entry.authority,
      this.#minSourceAuthority(record, entry.sources, false),
    );
    return { ...derived, engram: { ...entry, authority } };
  }

  /**
   * Computes a record's authority: the lowest of its own and that of its sources. `cachedOnly`
   * avoids recursion by considering only the sources that are already in `#dependents`. The others
   * take effect once they have been derived.
   */
  #authority(record: LocalDot, cachedOnly = false): number | null {
    const provenance = readProvenance(this.scope, record, this.#choiceForType, this.#rules);
    return provenance === null
      ? null
      : Math.min(
          provenance.authority,
          this.#minSourceAuthority(record, provenance.sources, cachedOnly),
        );
  }

  readonly #choiceForType = (type: memory.MemoryType, fact: boolean): ConflictChoice =>
    this.#conflictRule(revisionConflictKind(type, fact));

  /**
   * Applies the result of the group's evaluation to an entry: its end of validity, and whether it
   * is contested or archived.
   */
  #withGroupState(record: LocalDot, ungroupedEntry: memory.EngramRecord): memory.EngramRecord {
    const group = this.#groupByRecord.get(record);
    if (group === undefined) return this.periods.apply(ungroupedEntry);
    const entry = this.#withPeriod(this.#groups.get(group)?.starts ?? [], ungroupedEntry);
    const conflict = this.#conflicts.get(group);
    const rule = conflict === undefined ? null : this.#conflictRule(conflict.kind);
    // A custom rule (an object) only merges revisions of one memory.
    const staysOpen = rule === 'fork' || typeof rule === 'object';
    if (staysOpen && conflict?.sides.some((each) => each.engram === entry.id) === true) {
      return { ...entry, contested: true, values: conflict.sides.map(formatAnswer) };
    }
    const chosen = this.#chosen.get(group);
    // The members that the rule did not select appear as archived, and can still be read. A fact
    // that has just been given an end date is exempt, because it is history and not a loser.
    return chosen === undefined || chosen === record || entry.validTo !== ungroupedEntry.validTo
      ? entry
      : { ...entry, archived: true };
  }

  #withPeriod(starts: readonly DatedValue[], entry: memory.EngramRecord): memory.EngramRecord {
    return this.periods.apply(
      this.periods.isMarked(entry.id) ? entry : withDerivedEnd(starts, entry),
    );
  }

  /**
   * Returns the lowest authority among the sources in this scope. It is computed from the sources,
   * because the authority that the writer stored cannot be trusted.
   */
  #minSourceAuthority(record: LocalDot, sources: readonly string[], cachedOnly: boolean): number {
    let least = 1000;
    for (const id of sources) {
      const source = parseEntryId(this.scope, id);
      const isPresent = source !== null && this.scope.fold.has(source);
      // Only older records count as sources, which rules out cycles.
      if (!isPresent || !this.#isOlder(source, record)) continue;
      const dependents = cachedOnly ? this.#dependents.get(id) : this.#trackSource(id, source);
      least = Math.min(least, dependents?.authority ?? 1000);
    }
    return least;
  }

  /** Returns the cache entry of a source, creating it if needed. */
  #trackSource(id: string, source: LocalDot | null): SourceDependents {
    const known = this.#dependents.get(id);
    if (known !== undefined) return known;
    const authority = (source === null ? null : this.#authority(source, true)) ?? 1000;
    const dependents = { authority, records: new Set<LocalDot>() };
    this.#dependents.set(id, dependents);
    return dependents;
  }

  #isOlder(one: LocalDot, other: LocalDot): boolean {
    return compareStamps(this.#timestamp(one), this.#timestamp(other)) < 0;
  }

  #timestamp(dot: LocalDot): HybridStamp {
    return this.scope.logs[Math.floor(dot / DOTS_PER_LOG)]!.stamp(dot % DOTS_PER_LOG);
  }

  #conflictRule(kind: memory.ConflictKind): ConflictChoice {
    const rule = this.#rules.conflicts[kind];
    return rule === 'escalate' ? 'fork' : rule;
  }

  /** Returns the conflict between concurrent values within one record, if any. */
  #recordConflict({ view, answers, engram: entry }: DerivedEntry): FoundConflict | null {
    if (answers.length < 2) return null;
    const { id, type, subject, relation } = entry;
    const about = subject === null ? id : `${subject} ${relation ?? ''}`.trim();
    const sides = answers.map((each) => ({ ...each, engram: id }));
    const found = buildConflict(
      this.scope,
      revisionConflictKind(type, subject !== null && relation !== null),
      about,
      sides,
    );
    return found === null || fieldElements(view, 'kept').includes(found.id) ? null : found;
  }

  /**
   * Returns the conflict among a group's members, if any, and records in `#chosen` which member the
   * conflict rule selects.
   * - Facts conflict if their objects differ and their validity periods overlap.
   * - Skill versions conflict if more than one has no successor.
   */
  #groupConflict(group: string, members: readonly Member[]): FoundConflict | null {
    const isSkillGroup = group.startsWith('skill ');
    const starts = isSkillGroup
      ? []
      : datedValues(
          members.map(({ engram: entry }) => entry).filter(({ id }) => !this.periods.isMarked(id)),
        );
    const known = this.#groups.get(group);
    if (known !== undefined) known.starts = starts;
    const periods = new Map(members.map((each) => [each, this.#withPeriod(starts, each.engram)]));
    // A value that a newer one has ended is history, and needs no decision any more.
    const latest = Math.max(...members.map(({ engram: entry }) => entry.at));
    const open = members.filter(({ engram: entry }) => {
      const { validTo } = this.periods.apply(entry);
      return validTo === entry.validTo || validTo! >= latest;
    });
    const conflicting = isSkillGroup
      ? // The versions that no other member refines.
        members.filter(
          ({ engram: entry }) => !members.some(({ improves }) => improves === entry.id),
        )
      : open.filter((a) =>
          open.some(
            (b) =>
              a !== b &&
              a.answer.object !== b.answer.object &&
              periodsOverlap(periods.get(a)!, periods.get(b)!),
          ),
        );
    const sides = conflicting
      .map(({ answer, engram: entry }) => ({ ...answer, engram: entry.id }))
      .toSorted(newestFirst);
    const { subject = '', relation = '' } = members[0]?.engram ?? {};
    const found = buildConflict(
      this.scope,
      isSkillGroup ? 'skill' : 'belief',
      isSkillGroup ? group.slice(6) : `${subject} ${relation}`,
      sides,
    );
    this.#chosen.delete(group);
    const rule = this.#conflictRule(isSkillGroup ? 'skill' : 'belief');
    if (isSkillGroup || (found !== null && (rule === 'newest' || rule === 'highest-confidence'))) {
      const scores = new Map(
        members.map((each) => [
          each,
          isSkillGroup ? skillScore(each, members) : each.answer.confidence,
        ]),
      );
      const candidates = isSkillGroup ? members : conflicting;
      const [best] = candidates.toSorted(
        (a, b) =>
          (rule === 'newest' ? 0 : scores.get(b)! - scores.get(a)!) ||
          newestFirst(a.answer, b.answer),
      );
      if (best !== undefined) this.#chosen.set(group, best.record);
    }
    return conflicting.some(({ kept }) => kept.includes(found?.id ?? '')) ? null : found;
  }

  #readMembers(group: string): readonly Member[] {
    return (this.#groups.get(group)?.newest ?? []).flatMap((each) => this.#member(each));
  }

  #member(record: LocalDot): readonly Member[] {
    const derived = this.#derive(record);
    if (derived === null || derived.engram.archived) return [];
    const { view, answers, engram: entry } = derived;
    const improves = readRefinement(view)?.improved ?? null;
    return [
      { record, engram: entry, answer: answers[0]!, improves, kept: fieldElements(view, 'kept') },
    ];
  }

  #groupKey({
    view,
    engram: { id, type, subject, relation, object, archived },
  }: DerivedEntry): string | undefined {
    if (archived) return undefined; // an archived memory cannot conflict
    // No conflict rule may prefer a proposal to the agreed memory.
    if (this.isGoverned) return undefined;
    if (type === 'procedural') return `skill ${readRefinement(view)?.first ?? id}`;
    if (
      subject === null ||
      relation === null ||
      object === null ||
      !this.#rules.functional.has(relation)
    ) {
      return undefined;
    }
    return `facts ${factKey(subject, relation)}`;
  }

  #addToGroup(group: string, record: LocalDot, answer: string): void {
    this.#groupByRecord.set(record, group);
    const known: Group = this.#groups.get(group) ?? { all: new Map(), newest: [] };
    const before = known.all.get(record);
    if (before === answer) return;
    this.#groups.set(group, known);
    known.all.set(record, answer);
    known.newest = this.#selectNewest(
      before === undefined ? [...known.newest, record] : [...known.all.keys()],
      known,
    );
  }

  #removeFromGroup(group: string, record: LocalDot): void {
    this.#groupByRecord.delete(record);
    const known = this.#groups.get(group);
    if (known === undefined) return;
    known.all.delete(record);
    if (known.all.size === 0) {
      this.#groups.delete(group);
    } else if (known.newest.includes(record)) {
      known.newest = this.#selectNewest([...known.all.keys()], known);
    }
  }

  /** Selects the members of a group to compare, newest first. */
  #selectNewest(records: readonly LocalDot[], { all }: Group): readonly LocalDot[] {
    const dated = records.map((record) => ({
      record,
      at: createdAt(this.scope, record) ?? 0,
      id: formatEntryId(this.scope, record),
    }));
    const sorted = dated.toSorted((a, b) => b.at - a.at || (a.id < b.id ? -1 : 1));
    return representatives(sorted, ({ record }) => all.get(record)!, GROUP_MAX).map(
      ({ record }) => record,
    );
  }
}

function newestFirst(a: LiveAnswer, b: LiveAnswer): number {
  return b.at - a.at || b.dot.length - a.dot.length || (a.dot > b.dot ? -1 : 1);
}

/**
 * Estimates a skill version's success rate, in thousandths. Two imaginary trials are added to the
 * real ones (a Beta prior). They score as much as the previous version or, for a first version, as
 * the author's confidence. A new version therefore gets tried, and is abandoned if it fails.
 */
function skillScore(
  { engram: entry, answer, improves }: Member,
  members: readonly Member[],
  depth = 0,
): number {
  const before =
    depth < GROUP_MAX ? members.find((each) => each.engram.id === improves) : undefined;
  const start = before === undefined ? answer.confidence : skillScore(before, members, depth + 1);
  const { succeeded, failed } = entry;
  return Math.floor((succeeded * 1000 + start * 2) / (succeeded + failed + 2));
}
