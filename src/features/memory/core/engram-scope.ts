/**
 * One scope of engrams on this host: writes what agents say, keeps the records that others read up to date, and finds conflicts.
 * Nothing here decides who may do something; the room does.
 */
import { memory } from '../../../core/contracts/index.ts';
import { equalBytes, type Json, type Millis } from '../../../core/kernel/index.ts';
import type { KeyedValue } from '../../../core/ports/index.ts';
import type { KeyPair } from '../../../core/protocol/index.ts';
import { compareStamps, type HybridStamp, LargeMap } from '../../../core/structures/index.ts';
import { Backlog } from './backlog.ts';
import {
  answerKey,
  conflictOf,
  type ConflictRules,
  factKey,
  type FoundConflict,
  kindOf,
  overlap,
  representatives,
} from './conflicts.ts';
import { ScopeLogs } from './durable.ts';
import {
  type Answered,
  answersOf,
  changesOf,
  type Choice,
  createdAt,
  type Derived,
  deriveEngram,
  dotOfId,
  elements,
  ENGRAM_FIELDS,
  type EngramDraft,
  fitting,
  idOf,
  isGoverned,
  type Reading,
  refines,
  saying,
  shown,
  standingOf,
  statementOf,
} from './engram.ts';
import { DOT_LOG, type LocalDot } from './live-record.ts';
import type { Log } from './log.ts';
import { OperationReader, SUPERSEDES_MAX } from './operation.ts';
import type { Scope } from './scope.ts';
import type { Value } from './value.ts';
import { liveItems } from './view.ts';
import { type Change, nextWriter, type ScopeWriter, type Written } from './writer.ts';
import { endedBy, type Start, startsOf } from './succession.ts';

export interface ScopeRules extends Reading {
  readonly conflicts: ConflictRules;
  /** Relations that have one answer at a time. */
  readonly functional: ReadonlySet<string>;
}

/** What changed for readers since the last look. */
export interface Refreshed {
  readonly engrams: readonly memory.EngramRecord[];
  readonly gone: readonly string[];
  readonly opened: readonly FoundConflict[];
  /** Ids of conflicts that are none any more. */
  readonly closed: readonly string[];
}

const TEXT_CHARS = 2048; // read and written down in the time of one more engram
const SAID_MAX = 32; // of what one input writes so many are shown at once, the rest soon
const GROUP_MAX = 16; // answers to one question that are weighed against each other: a conflict names no more
const CHANGED_MAX = 8; // further ones that are shown anew in the same turn

interface Found {
  readonly engrams: Map<LocalDot, memory.EngramRecord | null>;
  readonly opened: FoundConflict[];
  readonly closed: string[];
}

/** A source, and what says that it follows from it. */
interface Followed {
  /** As these have seen it. */
  authority: number;
  readonly records: Set<LocalDot>;
}

/** Records that answer one question. */
interface Group {
  /** With the `answerKey` of each. */
  readonly all: Map<LocalDot, string>;
  /** Those that are weighed: the same on every replica, the newest first. */
  newest: readonly LocalDot[];
  /** The dated values among those. */
  starts?: readonly Start[];
}

interface Member {
  readonly record: LocalDot;
  readonly engram: memory.EngramRecord;
  readonly answer: Answered;
  readonly improves: string | null;
  readonly kept: readonly Value[];
}

export class EngramScope {
  readonly scope: Scope;
  readonly logs: ScopeLogs;
  /** Whether this host may begin this log. A replica that holds only some of the stored logs has to ask the store. */
  claims: (log: Log) => boolean = () => true;
  readonly #keys: KeyPair;
  readonly #rules: ScopeRules;
  #writer: ScopeWriter | null = null;
  /** Facts by subject and relation, versions by the skill that they improve. */
  readonly #groups: LargeMap<string, Group> = new LargeMap();
  readonly #grouped: LargeMap<LocalDot, string> = new LargeMap();
  /** By the ids of sources. */
  readonly #following: LargeMap<string, Followed> = new LargeMap();
  /** Open conflicts by what they are about: a record or a group. */
  readonly #conflicts: Map<string, FoundConflict> = new Map();
  /** Of a group the one that a rule shows. */
  readonly #chosen: LargeMap<string, LocalDot> = new LargeMap();
  readonly #backlog: Backlog = new Backlog();
  /** Written here since the last look. */
  readonly #said: LocalDot[] = [];
  /** Groups that are to be weighed again, with the members that changed. */
  readonly #unsettled: LargeMap<string, Set<LocalDot>> = new LargeMap();

  constructor(scope: Scope, keys: KeyPair, rules: ScopeRules, generation = 0) {
    this.scope = scope;
    this.logs = new ScopeLogs(scope, generation);
    this.#keys = keys;
    this.#rules = rules;
    scope.fold.backlog = this.#backlog;
  }

  get name(): string {
    return this.scope.terms.name;
  }

  /** Takes the records of this scope, and the `mark` that was stored with them. Answers with keys of those that are not as they were
   *  written. */
  load(records: readonly KeyedValue[], mark: Json | undefined, now: Millis): readonly string[] {
    const { fold } = this.scope;
    fold.backlog = null; // what is stored was shown
    const { damaged } = this.logs.load(records, now);
    this.scope.refold(Infinity);
    fold.backlog = this.#backlog;
    if (mark !== undefined) this.#backlog.restore(mark, this.scope);
    return damaged;
  }

  conflicts(): Iterable<FoundConflict> {
    return this.#conflicts.values();
  }

  /** The facts that give the same answer as one of these, including those that a conflict has no room to list. */
  repetitionsOf(ids: readonly string[]): readonly string[] {
    const records = ids.flatMap((id) => dotOfId(this.scope, id) ?? []);
    const group = this.#grouped.get(records[0] ?? -1) ?? '';
    const all = group.startsWith('facts ') ? this.#groups.get(group)?.all : undefined;
    const answers = new Set(records.map((record) => all?.get(record)));
    return [...(all ?? [])].flatMap(([record, answer]) => (answers.has(answer) ? [idOf(this.scope, record)] : []));
  }

  read(id: string): memory.EngramRecord | null {
    const dot = dotOfId(this.scope, id);
    return dot === null ? null : this.#engram(dot);
  }

  /** Whether something that was read before can still be read: a fraction of reading it. */
  has(id: string): boolean {
    const record = dotOfId(this.scope, id);
    return record !== null && (this.scope.fold.isUnchanged(record) || this.scope.read(record) !== null);
  }

  idOf(record: LocalDot): string {
    return idOf(this.scope, record);
  }

  /** Whose it is; null where there is nothing to read. */
  authorOf(id: string): string | null {
    const record = dotOfId(this.scope, id);
    return record === null ? null : (standingOf(this.scope, record, this.#chooses, this.#rules)?.author ?? null);
  }

  /** How far it counts, for who is about to follow from it; null where there is nothing to read. */
  authorityOf(id: string): number | null {
    const record = dotOfId(this.scope, id);
    const authority = record === null ? null : this.#authority(record);
    // Then it need not be read again when what follows from it is shown.
    if (authority !== null && !this.#following.has(id)) this.#following.set(id, { authority, records: new Set() });
    return authority;
  }

  /** Whether another memory here follows from it. */
  isSource(id: string): boolean {
    const records = this.#following.get(id)?.records ?? new Set();
    return [...records].some((each) => this.#derive(each)?.engram.sources.includes(id) === true);
  }

  /** What a vote for this memory is over; null where it is not here. */
  statement(id: string): Uint8Array | null {
    const record = dotOfId(this.scope, id);
    const view = record === null ? null : this.scope.read(record);
    const [best] = view === null ? [] : answersOf(this.scope, view, this.#rules);
    return best === undefined ? null : statementOf(this.scope, record!, best);
  }

  /** `[key, signature]` of those who agreed, unchecked. */
  votes(id: string): readonly Value[] {
    const record = dotOfId(this.scope, id);
    const view = record === null ? null : this.scope.read(record);
    return view === null ? [] : elements(view, 'votes');
  }

  wasCreatedWith(id: string, key: Uint8Array): boolean {
    const log = this.scope.logOf(id.slice(0, id.indexOf('.')));
    return log !== null && equalBytes(log.name.author, key);
  }

  /** Whether a consensus group decides which of its memories count. */
  get isGoverned(): boolean {
    return isGoverned(this.scope, this.#rules);
  }

  permissionOf(id: string): string | null {
    const record = dotOfId(this.scope, id);
    const view = record === null ? null : this.scope.read(record);
    return view === null ? null : (shown(view, 'permission') as string | null);
  }

  /** Whether this author began it, also where it was revised, taken back or forgotten since. Where his name can be read no more, whether a
   *  host did that speaks for him. */
  wasSaidBy(id: string, author: string): boolean {
    const dot = dotOfId(this.scope, id);
    if (dot === null) return false;
    const [log, sequence] = [this.scope.logs[Math.floor(dot / DOT_LOG)]!, dot % DOT_LOG];
    if (sequence >= log.length || this.#rules.speaker(log.name.author, author) !== author) return false;
    if (log.row(sequence) === -1) return true;
    if (this.scope.fold.recordOf(dot) !== dot) return false;
    const began = liveItems({ live: [dot, 0xffff_ffff] }, this.scope.logs);
    const named = began.find(({ field }) => ENGRAM_FIELDS[field]?.name === 'author')?.value;
    return named === undefined || named === author;
  }

  /** The version with which a skill began. */
  firstOf(id: string): string {
    const dot = dotOfId(this.scope, id);
    const view = dot === null ? null : this.scope.read(dot);
    return (view === null ? null : refines(view)?.first) ?? id;
  }

  /** Whether readers here know what the token stands for. */
  covers(token: string): boolean {
    const dot = dotOfId(this.scope, token);
    if (dot === null || this.scope.logs[Math.floor(dot / DOT_LOG)]!.folded <= dot % DOT_LOG) return false;
    const record = this.scope.fold.recordOf(dot);
    return !this.#backlog.has(record) && !this.#unsettled.has(this.#grouped.get(record) ?? '');
  }

  /** Is looked at again with the next `refresh`. False where this replica does not know its log. */
  touch(id: string): boolean {
    const dot = dotOfId(this.scope, id);
    if (dot !== null) this.#backlog.records.set(dot, true);
    return dot !== null;
  }

  /** More of it can be read than before, or is known of who wrote it: all is derived anew by the next `refresh`. */
  lookAgain(): void {
    this.#backlog.noteAll(this.scope.fold.records());
  }

  engram(record: LocalDot): memory.EngramRecord | null {
    return this.#engram(record);
  }

  create(draft: EngramDraft, now: Millis): Written {
    const [first, ...rest] = changesOf(draft, true);
    const written = this.#open(now).create(first!, now);
    if (!written.ok) return written;
    this.#said.push(written.record);
    for (const part of rest) this.#open(now).update(written.record, part, now);
    return written;
  }

  update(id: string, draft: EngramDraft, now: Millis): Written {
    return this.#each(
      id,
      (record, writer) => {
        let written: Written | null = null;
        for (const part of changesOf(draft)) if (written?.ok !== false) written = writer.update(record, part, now);
        return written!;
      },
      now,
    );
  }

  change(id: string, changes: readonly Change[], now: Millis): Written {
    return this.#each(id, (record, writer) => writer.update(record, changes, now), now);
  }

  resolve(id: string, draft: EngramDraft, now: Millis): Written {
    return this.#each(id, (record, writer) => writer.resolve(record, changesOf(draft)[0]!, now), now);
  }

  retract(id: string, now: Millis): Written {
    return this.#each(id, (record, writer) => writer.delete(record, now), now);
  }

  archive(id: string, archived: boolean, now: Millis): Written {
    return this.#each(id, (record, writer) => writer.archive(record, archived, now), now);
  }

  /** Takes it back, whoever revises it meanwhile, and everything that was ever said in it loses its words on every replica that hears
   *  of it. O(operations): forgetting is rare. */
  erase(id: string, now: Millis): Written {
    return this.#each(
      id,
      (record, writer) => {
        const operation = new OperationReader();
        // Not the tombstones, which have no text.
        const said = this.scope.fold.operationsOf(record).filter((dot) => {
          this.scope.logs[Math.floor(dot / DOT_LOG)]!.read(dot % DOT_LOG, operation);
          return operation.payloadLength > 0;
        });
        let written = writer.delete(record, now);
        for (let i = 0; i < said.length; i += SUPERSEDES_MAX) {
          written = writer.erase(record, said.slice(i, i + SUPERSEDES_MAX), now);
        }
        return written;
      },
      now,
    );
  }

  /** Whether the next write begins a new log. */
  get isLogFull(): boolean {
    return this.#writer?.spent === true;
  }

  /** One signature over all that was written since the last one. */
  sign(): void {
    this.#writer?.sign();
  }

  /** Whether readers have not heard of everything yet: `refresh` goes on. */
  get behind(): boolean {
    return !this.#backlog.empty || this.#unsettled.size > 0 || this.scope.refolding;
  }

  /** Derives again what operations changed, as long as `work` lasts: one for each engram. What was written here comes first, because
   *  somebody waits to read it. */
  refresh(work: { left: number } = { left: Infinity }): Refreshed {
    const found: Found = { engrams: new Map(), opened: [], closed: [] };
    const { records } = this.#backlog;
    const own = new Set(this.#said.splice(0).slice(0, SAID_MAX));
    for (const record of own) if (records.delete(record)) this.#look(record, found, work);
    for (const record of own) {
      const group = this.#grouped.get(record) ?? '';
      const changed = this.#unsettled.get(group);
      if (changed === undefined) continue;
      this.#unsettled.delete(group);
      this.#weigh(group, changed, found, work);
    }
    while (work.left > 0) {
      const record = this.#backlog.next();
      const group = record === null ? this.#unsettled.take() : undefined;
      if (record !== null) this.#look(record, found, work);
      else if (group !== undefined) this.#weigh(...group, found, work);
      else break;
    }
    const { engrams, opened, closed } = found;
    const gone = [...engrams].filter(([, engram]) => engram === null).map(([record]) => idOf(this.scope, record));
    return { engrams: [...engrams.values()].filter((each) => each !== null).map(fitting), gone, opened, closed };
  }

  /** How far readers know what is stored; undefined: as the last mark says. */
  mark(): Json | undefined {
    return this.#backlog.mark(this.behind, this.scope.early());
  }

  /** One record by itself. What it is among others is seen when its group is weighed. */
  #look(record: LocalDot, found: Found, work: { left: number }): void {
    const derived = this.#derive(record);
    const { text = '', sources = [] } = derived?.engram ?? {};
    work.left -= 1 + Math.floor(text.length / TEXT_CHARS) + sources.length;
    const id = idOf(this.scope, record);
    this.#settle(id, derived === null ? null : this.#within(derived), found);
    for (const source of sources) this.#followed(source, dotOfId(this.scope, source)).records.add(record);
    const followers = this.#following.get(id);
    const authority = derived?.engram.authority ?? 1000;
    if (followers !== undefined && followers.authority !== authority) {
      followers.authority = authority;
      this.#backlog.later(followers.records.values());
    }
    const before = this.#grouped.get(record);
    const group = derived === null ? undefined : this.#groupOf(derived);
    if (before !== undefined && before !== group) {
      this.#leave(before, record);
      this.#unsettle(before);
    }
    if (group === undefined) found.engrams.set(record, derived?.engram ?? null);
    else {
      this.#enter(group, record, answerKey(derived!.engram));
      this.#unsettle(group).add(record);
    }
  }

  /** Several records that answer one question: what a rule put away, or marked, shows in all of them. */
  #weigh(group: string, changed: Set<LocalDot>, found: Found, work: { left: number }): void {
    const members = this.#membersOf(group);
    this.#settle(group, this.#among(group, members), found);
    const all = new Map<LocalDot, memory.EngramRecord | null>(members.map(({ record, engram }) => [record, engram]));
    for (const record of changed) {
      if (all.size >= GROUP_MAX + CHANGED_MAX) break;
      if (!all.has(record)) all.set(record, this.#derive(record)?.engram ?? null);
      changed.delete(record);
    }
    if (changed.size > 0) this.#unsettled.set(group, changed); // thousands of answers to one question: the next ones later
    for (const [record, engram] of all) found.engrams.set(record, engram === null ? null : this.#dressed(record, engram));
    work.left -= all.size;
  }

  #unsettle(group: string): Set<LocalDot> {
    const known = this.#unsettled.get(group) ?? new Set();
    this.#unsettled.set(group, known);
    return known;
  }

  #settle(about: string, conflict: FoundConflict | null, { opened, closed }: Found): void {
    const before = this.#conflicts.get(about);
    if (before?.id === conflict?.id) return;
    if (before !== undefined) closed.push(before.id);
    if (conflict === null) this.#conflicts.delete(about);
    else {
      this.#conflicts.set(about, conflict);
      opened.push(conflict);
    }
  }

  #open(now: Millis): ScopeWriter {
    if (this.#writer?.spent === false) return this.#writer;
    this.#writer?.sign();
    do this.#writer = nextWriter(this.scope, this.#keys, now);
    while (!this.claims(this.scope.logs.at(-1)!));
    return this.#writer;
  }

  #each(id: string, write: (record: LocalDot, writer: ScopeWriter) => Written, now: Millis): Written {
    const record = dotOfId(this.scope, id);
    if (record === null || this.scope.fold.record(record) === null) {
      return { ok: false, reason: 'no-record', message: `there is no memory ${id} in ${this.name}` };
    }
    this.#said.push(record);
    return write(record, this.#open(now));
  }

  #engram(record: LocalDot): memory.EngramRecord | null {
    const derived = this.#derive(record);
    return derived === null ? null : this.#dressed(record, derived.engram);
  }

  #derive(record: LocalDot): Derived | null {
    const derived = deriveEngram(this.scope, record, this.#chooses, this.#rules);
    if (derived === null || derived.engram.sources.length === 0) return derived;
    const { engram } = derived;
    const authority = Math.min(engram.authority, this.#leastOf(record, engram.sources, false));
    return { ...derived, engram: { ...engram, authority } };
  }

  /** `known`: of its sources only what was looked at counts; the rest does when its turn comes. */
  #authority(record: LocalDot, known = false): number | null {
    const standing = standingOf(this.scope, record, this.#chooses, this.#rules);
    return standing === null ? null : Math.min(standing.authority, this.#leastOf(record, standing.sources, known));
  }

  readonly #chooses = (type: memory.MemoryType, fact: boolean): Choice => this.#choice(kindOf(type, fact));

  /** With what it is among others. */
  #dressed(record: LocalDot, own: memory.EngramRecord): memory.EngramRecord {
    const group = this.#grouped.get(record);
    if (group === undefined) return own;
    const engram = endedBy(this.#groups.get(group)?.starts ?? [], own);
    const conflict = this.#conflicts.get(group);
    const rule = conflict === undefined ? null : this.#choice(conflict.kind);
    const staysOpen = rule === 'fork' || typeof rule === 'object'; // a custom rule only merges revisions of one memory
    if (staysOpen && conflict?.sides.some((each) => each.engram === engram.id) === true) {
      return { ...engram, contested: true, values: conflict.sides.map(saying) };
    }
    const chosen = this.#chosen.get(group);
    // A rule puts the others away; they stay to be read.
    return chosen === undefined || chosen === record || engram !== own ? engram : { ...engram, archived: true };
  }

  /** The least of all sources that are here, each with its own looked at: whoever stamped it may have lied. */
  #leastOf(record: LocalDot, sources: readonly string[], known: boolean): number {
    let least = 1000;
    for (const id of sources) {
      const source = dotOfId(this.scope, id);
      const here = source !== null && this.scope.fold.has(source);
      // What came later is no source, so that nothing follows from itself.
      if (!here || !this.#isOlder(source, record)) continue;
      const followed = known ? this.#following.get(id) : this.#followed(id, source);
      least = Math.min(least, followed?.authority ?? 1000);
    }
    return least;
  }

  #followed(id: string, source: LocalDot | null): Followed {
    const known = this.#following.get(id);
    if (known !== undefined) return known;
    const authority = (source === null ? null : this.#authority(source, true)) ?? 1000;
    const followed = { authority, records: new Set<LocalDot>() };
    this.#following.set(id, followed);
    return followed;
  }

  #isOlder(one: LocalDot, other: LocalDot): boolean {
    return compareStamps(this.#stampOf(one), this.#stampOf(other)) < 0;
  }

  #stampOf(dot: LocalDot): HybridStamp {
    return this.scope.logs[Math.floor(dot / DOT_LOG)]!.stamp(dot % DOT_LOG);
  }

  #choice(kind: memory.ConflictKind): Choice {
    const rule = this.#rules.conflicts[kind];
    return rule === 'escalate' ? 'fork' : rule;
  }

  /** Concurrent answers within one record. */
  #within({ view, answers, engram }: Derived): FoundConflict | null {
    if (answers.length < 2) return null;
    const { id, type, subject, relation } = engram;
    const about = subject === null ? id : `${subject} ${relation ?? ''}`.trim();
    const sides = answers.map((each) => ({ ...each, engram: id }));
    const found = conflictOf(this.scope, kindOf(type, subject !== null && relation !== null), about, sides);
    return found === null || elements(view, 'kept').includes(found.id) ? null : found;
  }

  /** Several records that answer one question: what contradicts what, and which of them a rule shows. */
  #among(group: string, members: readonly Member[]): FoundConflict | null {
    const skill = group.startsWith('skill ');
    const starts = skill ? [] : startsOf(members.map(({ engram }) => engram));
    const known = this.#groups.get(group);
    if (known !== undefined) known.starts = starts;
    const periods = new Map(members.map((each) => [each, endedBy(starts, each.engram)]));
    const conflicting = skill
      ? members.filter(({ engram }) => !members.some(({ improves }) => improves === engram.id)) // versions that nobody improved
      : members.filter((a) =>
          members.some((b) => a !== b && a.answer.object !== b.answer.object && overlap(periods.get(a)!, periods.get(b)!)),
        );
    const sides = conflicting.map(({ answer, engram }) => ({ ...answer, engram: engram.id })).toSorted(newestFirst);
    const { subject = '', relation = '' } = members[0]?.engram ?? {};
    const found = conflictOf(this.scope, skill ? 'skill' : 'belief', skill ? group.slice(6) : `${subject} ${relation}`, sides);
    this.#chosen.delete(group);
    const rule = this.#choice(skill ? 'skill' : 'belief');
    if (skill || (found !== null && (rule === 'newest' || rule === 'highest-confidence'))) {
      const scores = new Map(members.map((each) => [each, skill ? skillScore(each, members) : each.answer.confidence]));
      const candidates = skill ? members : conflicting;
      const [best] = candidates.toSorted(
        (a, b) => (rule === 'newest' ? 0 : scores.get(b)! - scores.get(a)!) || newestFirst(a.answer, b.answer),
      );
      if (best !== undefined) this.#chosen.set(group, best.record);
    }
    return conflicting.some(({ kept }) => kept.includes(found?.id ?? '')) ? null : found;
  }

  #membersOf(group: string): readonly Member[] {
    return (this.#groups.get(group)?.newest ?? []).flatMap((each) => this.#member(each));
  }

  #member(record: LocalDot): readonly Member[] {
    const derived = this.#derive(record);
    if (derived === null || derived.engram.archived) return [];
    const { view, answers, engram } = derived;
    const improves = refines(view)?.improved ?? null;
    return [{ record, engram, answer: answers[0]!, improves, kept: elements(view, 'kept') }];
  }

  #groupOf({ view, engram: { id, type, subject, relation, object, archived } }: Derived): string | undefined {
    if (archived) return undefined; // put away: it answers nothing any more
    if (this.isGoverned) return undefined; // no conflict rule may prefer a proposal to the agreed memory
    if (type === 'procedural') return `skill ${refines(view)?.first ?? id}`;
    if (subject === null || relation === null || object === null || !this.#rules.functional.has(relation)) return undefined;
    return `facts ${factKey(subject, relation)}`;
  }

  #enter(group: string, record: LocalDot, answer: string): void {
    this.#grouped.set(record, group);
    const known: Group = this.#groups.get(group) ?? { all: new Map(), newest: [] };
    const before = known.all.get(record);
    if (before === answer) return;
    this.#groups.set(group, known);
    known.all.set(record, answer);
    known.newest = this.#newestOf(before === undefined ? [...known.newest, record] : [...known.all.keys()], known);
  }

  #leave(group: string, record: LocalDot): void {
    this.#grouped.delete(record);
    const known = this.#groups.get(group);
    if (known === undefined) return;
    known.all.delete(record);
    if (known.all.size === 0) this.#groups.delete(group);
    else if (known.newest.includes(record)) known.newest = this.#newestOf([...known.all.keys()], known);
  }

  #newestOf(records: readonly LocalDot[], { all }: Group): readonly LocalDot[] {
    const dated = records.map((record) => ({ record, at: createdAt(this.scope, record) ?? 0, id: idOf(this.scope, record) }));
    const sorted = dated.toSorted((a, b) => b.at - a.at || (a.id < b.id ? -1 : 1));
    return representatives(sorted, ({ record }) => all.get(record)!, GROUP_MAX).map(({ record }) => record);
  }
}

function newestFirst(a: Answered, b: Answered): number {
  return b.at - a.at || b.dot.length - a.dot.length || (a.dot > b.dot ? -1 : 1);
}

/**
 * How well a version of a skill does, in thousandths: the mean of a Beta distribution that begins, with the weight of two tries,
 * where the version before it stands, or at what its author asserts. So a new version is tried, and left again when it fails.
 */
function skillScore({ engram, answer, improves }: Member, members: readonly Member[], depth = 0): number {
  const before = depth < GROUP_MAX ? members.find((each) => each.engram.id === improves) : undefined;
  const start = before === undefined ? answer.confidence : skillScore(before, members, depth + 1);
  const { succeeded, failed } = engram;
  return Math.floor((succeeded * 1000 + start * 2) / (succeeded + failed + 2));
}
