/**
 * Maps a memory to the fields of a replicated record, and derives the entry that readers see
 * (`EngramRecord`) from such a record.
 *
 * A record is identified by the id (`LocalDot`) of the operation that created it. A write to a
 * field is live until a later write supersedes it, so concurrent writes leave several live values,
 * called "answers". The entry is derived from the live writes alone: which answer is shown, whether
 * the entry is contested, and its dates.
 *
 * Each write names its author. If the write's signing key may not use that name, the author is
 * shown as `key/<prefix>` instead. Confidence says how sure the author is, and authority is a cap
 * on confidence that a memory inherits from its sources. Both are in thousandths. A memory of the
 * `universal` scope is `proposed` until a quorum of hosts has signed a hash of it (its
 * "statement").
 */
import { memory, memoryMetadata } from '../../../../core/contracts/index.ts';
import { base64, canonicalJson, hex, sha256Hex, utf8 } from '../../../../core/kernel/index.ts';
import { baseScopeName } from '../sharing/access.ts';
import type { Succession } from './fact-order.ts';
import { DOTS_PER_LOG, type LocalDot } from '../log/live-record.ts';
import { FIELD_DELETED } from '../log/operation.ts';
import type { Scope } from '../scopes/scope.ts';
import type { FieldTerms } from '../scopes/scope-terms.ts';
import type { Value } from '../log/value-codec.ts';
import { byTime, type FieldView, type LiveItem, type RecordView } from '../log/record-view.ts';
import type { Change } from '../log/writer.ts';

/**
 * The name of the custom merge function for collaboratively edited documents, which merges Yjs 13
 * updates. The caller registers it under this name.
 */
export const YJS = 'yjs 13: mergeUpdatesV2 of the live writes';
const DOCUMENT_CHARS_MAX = 196_608; // below the size limit of a stored record
const EVENTS_CHARS_MAX = 163_840; // below the size limit of a stored record
const EVENTS_BESIDE_DOCUMENT_CHARS_MAX = 24_576;
const RECORD_CHARS_MAX = 250_000; // for a whole entry, below the size limit of a stored record
const VALUES_MAX = 16; // competing values in an entry; a conflict lists no more than this

/**
 * The fields of a memory and their CRDT kinds: `lww` is last writer wins, `mvr` is a multi-value
 * register, and `aw-set` is an add-wins set. Append only, because operations refer to a field by
 * its index.
 */
export const ENTRY_FIELDS: readonly FieldTerms[] = [
  { name: 'type', kind: 'lww' },
  { name: 'author', kind: 'lww' },
  { name: 'text', kind: 'mvr' },
  { name: 'subject', kind: 'lww' },
  { name: 'relation', kind: 'lww' },
  { name: 'object', kind: 'mvr' },
  { name: 'status', kind: 'lww' },
  { name: 'confidence', kind: 'lww' },
  { name: 'authority', kind: 'lww' },
  { name: 'validFrom', kind: 'lww' },
  { name: 'validTo', kind: 'lww' },
  { name: 'tags', kind: 'aw-set' },
  /** `[kind, id]` pairs. */
  { name: 'links', kind: 'aw-set' },
  { name: 'sources', kind: 'aw-set' },
  /**
   * `[id, at, text, author]` tuples. Two authors may give different accounts of one event without a
   * conflict.
   */
  { name: 'events', kind: 'aw-set' },
  { name: 'succeeded', kind: 'counter' },
  { name: 'failed', kind: 'counter' },
  { name: 'origin', kind: 'lww' },
  { name: 'expires', kind: 'lww' },
  /**
   * `[improved, first]`, for a new version of a skill (a procedural memory): the ids of the version
   * that it improves and of the first version.
   */
  { name: 'refines', kind: 'lww' },
  /** Ids of conflicts that were resolved by keeping all sides. */
  { name: 'kept', kind: 'aw-set' },
  /** `[key, signature]` pairs of the voters that certified a universal memory. */
  { name: 'votes', kind: 'aw-set' },
  /** `read` means that the memory was shared read-only. */
  { name: 'permission', kind: 'lww' },
  { name: 'document', kind: { custom: YJS } },
  /**
   * `[key, at, author, ...holders]` of an imported entry: its identifying key, its time and author
   * according to the imported file, and the further notes that have it.
   */
  { name: 'imported', kind: 'lww' },
  /**
   * The id of the end user who owns the memory, as JSON text, which can hold any string. It is
   * erased with the memory.
   */
  { name: 'user', kind: 'lww' },
  /** Which earlier values a fact may end: a `Succession`, with a timestamp as `[ms, count]`. */
  { name: 'succession', kind: 'lww' },
  /** JSON text. A replica that does not know a field stores and forwards it. */
  { name: 'metadata', kind: 'lww' },
];

export function fieldMask(...names: readonly string[]): number {
  return ENTRY_FIELDS.reduce(
    (mask, { name }, field) => (names.includes(name) ? mask | (1 << field) : mask),
    0,
  );
}

/** The fields to write to a memory. A null value clears the field. */
export interface EntryDraft {
  readonly type?: memory.MemoryType;
  readonly author: string;
  readonly text?: string;
  readonly subject?: string | null;
  readonly relation?: string | null;
  readonly object?: string | null;
  readonly status?: memory.EpistemicStatus;
  readonly confidence?: number;
  readonly authority?: number;
  readonly validFrom?: number | null;
  readonly validTo?: number | null;
  readonly origin?: string;
  readonly expires?: number;
  readonly permission?: 'read' | 'write';
  readonly refines?: readonly [improved: string, first: string];
  readonly tags?: readonly string[];
  readonly links?: readonly memory.Link[];
  readonly sources?: readonly string[];
  readonly events?: readonly memory.EpisodeEvent[];
  readonly document?: Uint8Array;
  readonly metadata?: memoryMetadata.Metadata;
  readonly imported?: readonly [
    key: string,
    at: number | null,
    author: string | null,
    ...holders: string[],
  ];
  readonly succession?: boolean | readonly [ms: number, count: number];
  readonly user?: string;
}

const MAIN_FIELDS = [
  'type',
  'author',
  'text',
  'subject',
  'relation',
  'object',
  'status',
  'confidence',
  'authority',
] as const;
const EXTRA_FIELDS = [
  'validFrom',
  'validTo',
  'origin',
  'expires',
  'refines',
  'permission',
  'document',
  'imported',
  'user',
  'succession',
] as const;
// An operation can hold at most 32 changes; further changes go into further operations.
export const CHANGES_PER_WRITE = 28;

/**
 * Converts a draft to field changes, in batches of one operation each. If the draft `creates` a new
 * memory, null values are left out.
 */
export function draftToChanges(draft: EntryDraft, creates = false): readonly (readonly Change[])[] {
  const changes: Change[] = [];
  for (const field of [...MAIN_FIELDS, ...EXTRA_FIELDS]) {
    const value = draft[field];
    if (value !== undefined && !(creates && value === null)) changes.push({ field, set: value });
  }
  if (draft.metadata !== undefined) {
    changes.push({ field: 'metadata', set: JSON.stringify(draft.metadata) });
  }
  for (const tag of draft.tags ?? []) changes.push({ field: 'tags', add: tag });
  for (const { kind, to } of draft.links ?? []) changes.push({ field: 'links', add: [kind, to] });
  for (const source of draft.sources ?? []) changes.push({ field: 'sources', add: source });
  for (const { id, at, text, author = draft.author } of draft.events ?? []) {
    changes.push({ field: 'events', add: [id, at, text, author] });
  }
  const parts: Change[][] = [];
  for (let i = 0; i < changes.length; i += CHANGES_PER_WRITE) {
    parts.push(changes.slice(i, i + CHANGES_PER_WRITE));
  }
  return parts;
}

/**
 * Formats an operation's id as `<log tag>.<sequence in base 36>`. A memory's id is that of the
 * operation that created it.
 */
export function formatEntryId(scope: Scope, dot: LocalDot): string {
  const log = scope.logs[Math.floor(dot / DOTS_PER_LOG)]!;
  return `${log.tag}.${(dot % DOTS_PER_LOG).toString(36)}`;
}

/** Parses an id. Returns null if it is malformed or this replica does not know its log. */
export function parseEntryId(scope: Scope, id: string): LocalDot | null {
  const point = id.indexOf('.');
  const log = point === -1 ? null : scope.logByTag(id.slice(0, point));
  const at = Number.parseInt(id.slice(point + 1), 36);
  return log === null || !Number.isSafeInteger(at) ? null : log.index * DOTS_PER_LOG + at;
}

/** One live value of a memory, from one write. */
export interface LiveAnswer {
  /** The id of the operation, as `<log>.<sequence>`. */
  readonly dot: string;
  readonly key: Uint8Array;
  readonly author: string;
  readonly text: string;
  readonly object: string | null;
  readonly confidence: number;
  readonly at: number;
}

/**
 * How to show several live values. `fork` shows the newest and marks the entry as contested. A
 * `custom` function must be pure and the same on every replica.
 */
export type ConflictChoice =
  | 'newest'
  | 'highest-confidence'
  | 'merge'
  | 'fork'
  | { readonly custom: (answers: readonly LiveAnswer[]) => string };

/** The host's rules for deriving entries. */
export interface DerivationRules {
  /**
   * Whether a quorum of voters has signed this statement. `votes` are the record's unverified
   * votes.
   */
  readonly certified: (scope: Scope, statement: Uint8Array, votes: readonly Value[]) => boolean;
  /** Set in a consensus group. Returns the hash that its members sign for a memory. */
  readonly groupStatement?: ((entry: memory.EngramRecord) => Uint8Array) | undefined;
  /**
   * Returns the agent name `named` if this signing key may write under that name, otherwise null.
   */
  readonly speaker: (key: Uint8Array, named: string) => string | null;
  /**
   * Returns an author's maximum authority. It must be the same on every replica, or they would
   * choose different values.
   */
  readonly ceiling: (author: string) => number;
}

/**
 * Returns a record's distinct live values, newest first. There are several if concurrent writes
 * disagree.
 */
export function liveAnswers(
  scope: Scope,
  view: RecordView,
  rules: DerivationRules,
): readonly LiveAnswer[] {
  const texts = view.fields.get('text')?.items ?? [];
  const objects = view.fields.get('object')?.items ?? [];
  const answers = new Map<string, LiveAnswer>();
  for (const item of [...texts, ...objects].toSorted((a, b) => byTime(b, a))) {
    const dot = dotText(item);
    if (answers.has(dot)) continue;
    const writtenWith = (field: string): Value | undefined =>
      siblingValue(view.fields.get(field), item);
    const thousandths = (field: string): number =>
      clampInteger(writtenWith(field) ?? fieldValue(view, field), 1000);
    const named = asText(writtenWith('author') ?? fieldValue(view, 'author'));
    const isName = named !== '' && named.length <= memory.WHO_CHARS_MAX;
    const speaker = isName ? rules.speaker(item.log.name.author, named) : null;
    const author = speaker ?? `key/${hex(item.log.name.author.subarray(0, 8))}`;
    const object = writtenWith('object') ?? fieldValue(view, 'object');
    answers.set(dot, {
      dot,
      key: item.log.name.author,
      author,
      text: asText(writtenWith('text') ?? fieldValue(view, 'text')),
      object: object === null ? null : asText(object),
      // Confidence is capped by the authority inherited from the sources, and by the author's
      // ceiling.
      confidence: Math.min(
        thousandths('confidence'),
        thousandths('authority'),
        rules.ceiling(author),
      ),
      at: item.log.stamp(item.sequence).ms,
    });
  }
  const distinct: LiveAnswer[] = [];
  for (const each of answers.values()) {
    if (!distinct.some(({ text, object }) => text === each.text && object === each.object)) {
      distinct.push(each);
    }
  }
  return distinct;
}

export interface DerivedEntry {
  readonly view: RecordView;
  /** Newest first. */
  readonly answers: readonly LiveAnswer[];
  /** The entry that readers see. */
  readonly engram: memory.EngramRecord;
}

/**
 * Returns the conflict rule for a memory, given its type and whether it is a fact (has a subject
 * and a relation).
 */
type Choices = (type: memory.MemoryType, fact: boolean) => ConflictChoice;

/**
 * Selects the value to show, and returns it with the alternatives. Returns null if the record is
 * deleted or unreadable.
 */
function selectAnswer(
  scope: Scope,
  view: RecordView | null,
  choice: Choices,
  rules: DerivationRules,
) {
  if (view === null) return null;
  const type = memoryType(fieldValue(view, 'type'));
  const answers = liveAnswers(scope, view, rules);
  if (answers.length === 0) return null; // erased, or not a memory
  const subject = stringOrNull(fieldValue(view, 'subject'));
  const relation = stringOrNull(fieldValue(view, 'relation'));
  const chosen = choice(type, subject !== null && relation !== null);
  const best =
    chosen === 'highest-confidence'
      ? answers.toSorted((a, b) => b.confidence - a.confidence || b.at - a.at)[0]!
      : answers[0]!;
  const authority = Math.min(
    clampInteger(fieldValue(view, 'authority'), 1000),
    rules.ceiling(best.author),
  );
  return { view, type, answers, subject, relation, chosen, best, authority };
}

/** The mask of the fields needed to determine a memory's author, authority and sources. */
const PROVENANCE_FIELDS =
  fieldMask(
    'type',
    'author',
    'text',
    'subject',
    'relation',
    'object',
    'confidence',
    'authority',
    'sources',
  ) |
  (1 << FIELD_DELETED);

/**
 * Returns a memory's author, own authority and sources, or null if it is unreadable. Much cheaper
 * than `deriveEntry`.
 */
export function readProvenance(
  scope: Scope,
  record: LocalDot,
  choice: Choices,
  rules: DerivationRules,
): {
  readonly author: string;
  readonly authority: number;
  readonly sources: readonly string[];
} | null {
  const selection = selectAnswer(scope, scope.read(record, PROVENANCE_FIELDS), choice, rules);
  if (selection === null) return null;
  const { view: read, best, authority } = selection;
  return { author: best.author, authority, sources: fieldElements(read, 'sources').map(asText) };
}

/** Derives a record's entry. Returns null if the record is deleted or unreadable. */
export function deriveEntry(
  scope: Scope,
  record: LocalDot,
  choice: Choices,
  rules: DerivationRules,
): DerivedEntry | null {
  const selection = selectAnswer(scope, scope.read(record), choice, rules);
  if (selection === null) return null;
  const { view, type, answers, subject, relation, chosen, best, authority } = selection;
  const others = answers.filter((each) => each !== best);
  const combined = others.length === 0 ? best.text : combinedText(chosen, answers, best);
  const text = combined ?? best.text;
  let oldest = Infinity;
  let newest = 0;
  for (const { items } of view.fields.values()) {
    for (const { log, sequence } of items) {
      const { ms } = log.stamp(sequence);
      oldest = Math.min(oldest, ms);
      newest = Math.max(newest, ms);
    }
  }
  const document = readDocument(view);
  const imported = readImportInfo(view);
  const metadata = parseMetadata(fieldValue(view, 'metadata'));
  const entry: memory.EngramRecord = {
    id: formatEntryId(scope, record),
    scope: scope.terms.name,
    type,
    text,
    subject,
    relation,
    object: best.object,
    tags: fieldElements(view, 'tags').map(asText),
    author: best.author,
    status: readStatus(view, { text, subject, relation, object: best.object }),
    confidence: best.confidence,
    authority,
    at: Math.min(imported?.at ?? Infinity, createdAt(scope, record) ?? oldest),
    changed: newest,
    validFrom: timeOrNull(fieldValue(view, 'validFrom')),
    validTo: timeOrNull(fieldValue(view, 'validTo')),
    links: fieldElements(view, 'links').flatMap((each) =>
      Array.isArray(each) ? [{ kind: asText(each[0] ?? ''), to: asText(each[1] ?? '') }] : [],
    ),
    sources: fieldElements(view, 'sources').map(asText),
    contested: combined === null,
    values: others.length === 0 ? [] : [best, ...others].map((each) => formatAnswer(each)),
    archived: view.archived,
    proposed:
      scope.terms.name === 'universal' &&
      !isGoverned(scope, rules) &&
      !rules.certified(scope, voteStatement(scope, record, best), fieldElements(view, 'votes')),
    origin: stringOrNull(fieldValue(view, 'origin')),
    events: latestEvents(
      readEvents(view),
      document === null ? EVENTS_CHARS_MAX : EVENTS_BESIDE_DOCUMENT_CHARS_MAX,
    ),
    succeeded: clampInteger(fieldValue(view, 'succeeded'), Number.MAX_SAFE_INTEGER),
    failed: clampInteger(fieldValue(view, 'failed'), Number.MAX_SAFE_INTEGER),
    expires: timeOrNull(fieldValue(view, 'expires')),
    document,
    ...(metadata === null ? {} : { metadata }),
    ...(imported === null
      ? {}
      : {
          imported: {
            key: imported.key,
            author: imported.author,
            ...(imported.holders.length > 0 && { holders: imported.holders }),
          },
        }),
    ...readUser(view),
  };
  // A consensus group signs a hash of the whole entry, so `proposed` can only be computed once the
  // entry exists.
  if (!isGoverned(scope, rules)) return { view, answers, engram: entry };
  const proposed = !rules.certified(
    scope,
    rules.groupStatement!(entry),
    fieldElements(view, 'votes'),
  );
  return { view, answers, engram: { ...entry, proposed } };
}

/** Whether a consensus group decides which memories of this scope are agreed. */
export function isGoverned(scope: Scope, { groupStatement }: DerivationRules): boolean {
  return groupStatement !== undefined && baseScopeName(scope.terms.name) === 'universal';
}

/**
 * Applies a conflict rule to several values and returns the text to show, or null if the conflict
 * stays open.
 */
function combinedText(
  rule: ConflictChoice,
  answers: readonly LiveAnswer[],
  best: LiveAnswer,
): string | null {
  if (typeof rule === 'object') return customText(rule, answers);
  if (rule === 'fork') return null;
  return rule === 'merge' ? concatenateAnswers(answers) : best.text;
}

/** Runs a custom rule. Returns null if it throws or does not return valid memory text. */
export function customText(
  { custom }: Extract<ConflictChoice, object>,
  answers: readonly LiveAnswer[],
): string | null {
  try {
    const text: unknown = custom(
      answers.map((each) => ({ ...each, key: Uint8Array.from(each.key) })),
    );
    return typeof text === 'string' && text.trim() !== '' && text.length <= memory.TEXT_CHARS_MAX
      ? text
      : null;
  } catch {
    return null;
  }
}

/** Returns null if the metadata is missing or empty, or if a peer has written something invalid. */
export function parseMetadata(value: Value): memoryMetadata.Metadata | null {
  if (typeof value !== 'string' || value === '{}' || value.length > memoryMetadata.JSON_CHARS_MAX) {
    return null;
  }
  try {
    const parsed: unknown = JSON.parse(value);
    return memoryMetadata.metadataProblem(parsed) === null
      ? (parsed as memoryMetadata.Metadata)
      : null;
  } catch {
    return null;
  }
}

function readImportInfo(view: RecordView): {
  readonly key: string;
  readonly at: number | null;
  readonly author: string | null;
  readonly holders: readonly string[];
} | null {
  const [key, at = null, author = null, ...holders] = fieldElements(view, 'imported');
  return typeof key === 'string'
    ? { key, at: timeOrNull(at), author: stringOrNull(author), holders: holders.map(asText) }
    : null;
}

export function readSuccession(view: RecordView): Succession {
  const value = fieldValue(view, 'succession');
  if (value === null || typeof value === 'boolean') return value;
  const [ms = 0, count = 0] = fieldElements(view, 'succession').map((each) =>
    clampInteger(each, Number.MAX_SAFE_INTEGER),
  );
  return { ms, count };
}

/**
 * Shrinks an entry to fit in a stored record, giving up other fields before its text. This is
 * needed only after many concurrent writes, or when a peer ignores the contract's limits.
 */
export function fitToRecord(entry: memory.EngramRecord): memory.EngramRecord {
  if (fitsInRecord(entry)) return entry;
  const values = entry.values.slice(0, VALUES_MAX).map((each) => each.slice(0, 2048));
  const reduced = { ...entry, values };
  const { scope, author, text, metadata } = reduced;
  const kept = { scope, author, text, ...(metadata && { metadata }) };
  return fitsInRecord(reduced)
    ? reduced
    : { ...truncateDeep(reduced, 64), ...kept, events: [], document: null };
}

function fitsInRecord(entry: memory.EngramRecord): boolean {
  // JSON escaping turns one character into at most six, so most entries need not be serialized.
  return (
    estimateChars(entry) * 6 <= RECORD_CHARS_MAX || canonicalJson(entry).length <= RECORD_CHARS_MAX
  );
}

function estimateChars(value: unknown): number {
  if (typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null) return 4;
  return Object.entries(value).reduce<number>(
    (sum, [name, each]) => sum + 4 + name.length + estimateChars(each),
    0,
  );
}

/** Recursively truncates every string and array to `limit` elements. */
function truncateDeep<T>(value: T, limit: number): T {
  if (typeof value === 'string') return value.slice(0, limit) as T;
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) {
    return value.slice(0, limit).map((each) => truncateDeep(each as unknown, limit)) as T;
  }
  return Object.fromEntries(
    Object.entries(value).map(([name, each]) => [name, truncateDeep(each as unknown, limit)]),
  ) as T;
}

/**
 * Returns the hash that voters sign for a universal memory. It covers the memory's id, and the id
 * and content of one write.
 */
export function voteStatement(
  scope: Scope,
  record: LocalDot,
  { dot, text, object }: LiveAnswer,
): Uint8Array {
  const json = canonicalJson([
    'skein memory universal 1',
    formatEntryId(scope, record),
    dot,
    text,
    object,
  ]);
  return scope.options.crypto.hash(utf8(json));
}

export function formatAnswer({ text, object }: Pick<LiveAnswer, 'text' | 'object'>): string {
  return object === null ? text : `${object}: ${text}`;
}

export function readRefinement(
  view: RecordView,
): { readonly improved: string; readonly first: string } | null {
  const [improved, first] = fieldElements(view, 'refines');
  return typeof improved === 'string' && typeof first === 'string' ? { improved, first } : null;
}

export function fieldValue(view: RecordView, field: string): Value {
  return view.fields.get(field)?.value ?? null;
}

export function fieldElements(view: RecordView, field: string): readonly Value[] {
  const value = fieldValue(view, field);
  return Array.isArray(value) ? (value as readonly Value[]) : [];
}

/**
 * Returns an episode's events in order of their reported times. Different authors' accounts of the
 * same event are all kept.
 */
function readEvents(view: RecordView): readonly memory.EpisodeEvent[] {
  return fieldElements(view, 'events')
    .flatMap((each) => (Array.isArray(each) ? [each as readonly Value[]] : []))
    .map(([id, at, text, author]) => ({
      id: asText(id ?? ''),
      at: clampInteger(at ?? 0, Number.MAX_SAFE_INTEGER),
      text: asText(text ?? ''),
      author: asText(author ?? ''),
    }))
    .toSorted(
      (a, b) => a.at - b.at || (a.id < b.id ? -1 : a.id > b.id ? 1 : a.author < b.author ? -1 : 1),
    );
}

/** Returns as many of the latest events as fit. The log keeps all of them. */
function latestEvents(
  events: readonly memory.EpisodeEvent[],
  charsMax: number,
): readonly memory.EpisodeEvent[] {
  let from = events.length;
  let left = charsMax;
  while (from > 0 && (left -= canonicalJson({ ...events[from - 1]! }).length + 1) >= 0) from -= 1;
  return events.slice(from);
}

/**
 * Returns the document in base64, or null if there is none, it is too large for a record, or this
 * host cannot merge concurrent edits.
 */
function readDocument(view: RecordView): string | null {
  const bytes = fieldValue(view, 'document');
  const text =
    bytes instanceof Uint8Array && view.fields.get('document')?.contested !== true
      ? base64(bytes)
      : null;
  return text === null || text.length > DOCUMENT_CHARS_MAX ? null : text;
}

function concatenateAnswers(answers: readonly LiveAnswer[]): string {
  return answers
    .toReversed()
    .map(({ text }) => text)
    .join('\n')
    .slice(0, memory.TEXT_CHARS_MAX);
}

/**
 * Returns the value that one operation wrote to `field`, or undefined if it wrote none that is
 * still live. The operation is given by one of its other writes.
 */
function siblingValue(
  field: FieldView | undefined,
  { log, sequence }: LiveItem,
): Value | undefined {
  return field?.items.find((each) => each.log === log && each.sequence === sequence)?.value;
}

function dotText({ log, sequence }: LiveItem): string {
  return `${log.tag}.${sequence.toString(36)}`;
}

export function createdAt(scope: Scope, record: LocalDot): number | null {
  const log = scope.logs[Math.floor(record / DOTS_PER_LOG)]!;
  const sequence = record % DOTS_PER_LOG;
  return sequence < log.length ? log.stamp(sequence).ms : null;
}

const TYPES = new Set<unknown>(['instant', 'episodic', 'semantic', 'procedural']);
const STATUSES = new Set<unknown>(['verified', 'observed', 'inferred', 'reported', 'assumed']);

// Peers can write any value, so an unknown type is read as `semantic`.
function memoryType(value: Value): memory.MemoryType {
  return TYPES.has(value) ? (value as memory.MemoryType) : 'semantic';
}

/**
 * Returns how the memory is known, such as observed or inferred.
 * - A `[status, hash]` pair comes from another agent's verification. It applies only while the
 *   content still has that hash.
 * - A plain status applies as it is, except `verified`, which needs a hash.
 * - If the stored status does not apply, the memory counts as inferred if it has sources, and
 *   otherwise as observed.
 */
function readStatus(view: RecordView, content: EntryContent): memory.EpistemicStatus {
  const value = fieldValue(view, 'status');
  const [found, checkedHash] = Array.isArray(value) ? (value as readonly Value[]) : [value, null];
  if (!STATUSES.has(found!)) return 'assumed';
  if (checkedHash === null ? found !== 'verified' : checkedHash === contentHash(content)) {
    return found as memory.EpistemicStatus;
  }
  return fieldElements(view, 'sources').length > 0 ? 'inferred' : 'observed';
}

type EntryContent = Pick<memory.EngramRecord, 'text' | 'subject' | 'relation' | 'object'>;

/**
 * Returns a key that is equal for memories with the same content and validity period, ignoring the
 * text's case and spacing.
 */
export function contentKey({
  text,
  subject,
  relation,
  object,
  validFrom,
  validTo,
}: memory.EngramRecord): string {
  const normalized = text.toLowerCase().replaceAll(/\s+/g, ' ').trim();
  return JSON.stringify([normalized, subject, relation, object, validFrom, validTo]);
}

/** Returns a key that is equal for memories with the same tags. */
export function tagsKey({ tags }: Pick<memory.EngramRecord, 'tags'>): string {
  return JSON.stringify(tags.toSorted());
}

/** Hashes the content that a verification applies to. */
export function contentHash({ text, subject, relation, object }: EntryContent): string {
  return sha256Hex(canonicalJson([text, subject, relation, object]));
}

function asText(value: Value): string {
  const text = typeof value === 'string' ? value : value === null ? '' : JSON.stringify(value);
  return text.slice(0, memory.TEXT_CHARS_MAX);
}

function stringOrNull(value: Value): string | null {
  return typeof value === 'string' && value !== '' ? value : null;
}

/** Clamps a value to an integer from 0 to `limit`. Anything but a number becomes 0. */
function clampInteger(value: Value, limit: number): number {
  return typeof value === 'number' ? Math.min(limit, Math.max(0, Math.trunc(value))) : 0;
}

function timeOrNull(value: Value): number | null {
  return typeof value === 'number' && value >= 0 ? Math.trunc(value) : null;
}

function readUser(view: RecordView): Pick<memory.EngramRecord, 'user'> {
  const stored = stringOrNull(fieldValue(view, 'user'));
  try {
    const user: unknown = JSON.parse(stored ?? 'null');
    return typeof user === 'string' && user.length <= memory.USER_CHARS_MAX ? { user } : {};
  } catch {
    return {}; // other replicas can write any value
  }
}
