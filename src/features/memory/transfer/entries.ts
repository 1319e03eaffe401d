/**
 * The entry format that `Memory.import` reads and `Memory.export` writes: its fields, their
 * validation, and the conversion from a stored memory.
 */
import { memory, memoryMetadata } from '../../../core/contracts/index.ts';
import {
  canonicalJson,
  describeValue,
  is,
  nearest,
  type OptionRule,
  type OptionRules,
  sha256Hex,
} from '../../../core/kernel/index.ts';

/**
 * One memory in an export, and one line of its JSON Lines. Only `text` is required. Times are ISO
 * 8601, or milliseconds.
 */
export interface MemoryEntry {
  /** The id in the exporting memory. `links` and `sources` refer to it. */
  readonly id?: string;
  /** At most 16,384 characters. */
  readonly text: string;
  /**
   * The scope to import into. `agent` (the default) and `instance` mean the scopes of the importing
   * agent.
   */
  readonly scope?: string;
  /** If `scope` is `instance`, the name of that instance of the agent. Default: `main`. */
  readonly instance?: string;
  /** Default: `semantic`. */
  readonly type?: 'semantic' | 'procedural' | 'episodic';
  /** The subject of a fact. */
  readonly subject?: string;
  /** The relation of a fact, such as `is`. */
  readonly relation?: string;
  /** The value of a fact. */
  readonly object?: string;
  /** Labels that `recall` can filter by. */
  readonly tags?: readonly string[];
  /** The application's own data about the memory. */
  readonly metadata?: memoryMetadata.Metadata;
  /** The original author. It is kept only as metadata, because the importer signs the memory. */
  readonly author?: string;
  /** How the author knows it, such as `observed` (the default) or `inferred`. */
  readonly status?: memory.EpistemicStatus;
  /** The author's confidence, from 0 to 1000 (the default). */
  readonly confidence?: number;
  /**
   * An upper limit on `confidence` that comes from the reliability of its sources, from 0 to 1000
   * (the default).
   */
  readonly authority?: number;
  /** When it was learned. Default: the time of the import. */
  readonly at?: string | number;
  /** The start of the period in which it is true. */
  readonly validFrom?: string | number;
  /** The end of that period. */
  readonly validTo?: string | number;
  /** Related memories. */
  readonly links?: readonly memory.Link[];
  /** The ids of the memories that it was derived from. */
  readonly sources?: readonly string[];
  /** Where it was copied from. */
  readonly origin?: string;
  /** Hidden from `recall`. */
  readonly archived?: boolean;
  /** The events of an episode. Their times are milliseconds. */
  readonly events?: readonly memory.EpisodeEvent[];
  /** For a procedural memory, how often the procedure worked. */
  readonly succeeded?: number;
  /** For a procedural memory, how often the procedure failed. */
  readonly failed?: number;
  /** A Yjs update, in base 64. */
  readonly document?: string;
  /**
   * The other concurrent revisions, if a conflict is open. Each is imported as a memory of its own.
   */
  readonly otherVersions?: readonly string[];
  /**
   * Set if the exporting memory had itself imported this entry: the deduplication key of that
   * import. It lets a later import of the original source be recognized as a duplicate.
   */
  readonly importKey?: string;
}

/** An entry that passed validation. */
export interface CheckedEntry {
  /** Its id in the file, if that is a memory id. */
  readonly id: string | null;
  readonly request: memory.ImportRequest;
  /**
   * For the paragraph `request.into`: the keys of the notes that now have it, and of those that no
   * longer do.
   */
  readonly holders?: { readonly added: readonly string[]; readonly removed: readonly string[] };
}

const MEMORY_ID = /^[0-9a-f]{16}\.[0-9a-z]{1,7}$/;
const ISO_TIME =
  /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d(?::?\d\d)?)?)?$/i;
const TIME_MAX = 253_402_300_799_999; // the end of the year 9999

const text =
  (max: number): OptionRule =>
  (value, name) => {
    if (typeof value !== 'string' || value === '') return is.text(value, name);
    if (value.length > max) return `"${name}" has ${value.length} characters; the limit is ${max}`;
    return value.isWellFormed() ? null : `"${name}" contains half of a surrogate pair`;
  };
const anId = is.matching(MEMORY_ID, 'a memory id');
const aTime = is.rule(
  'a time since 1970, such as "2026-03-01" or "2026-03-01T12:00:00Z"',
  (value) => parseEntryTime(value) !== null,
);
export const aTag: OptionRule = text(128);
/** Validates a scope's name with the schema of a learn request, using a dummy text. */
export const aScope: OptionRule = is.rule(
  'agent, instance, universal or the full name of a scope',
  (scope) => memory.LearnIntent.check({ text: 'x', scope }),
);

const FIELDS: OptionRules<MemoryEntry> = {
  id: is.anything,
  text: is.required(text(memory.TEXT_CHARS_MAX)),
  scope: aScope,
  instance: text(128),
  type: is.oneOf('semantic', 'procedural', 'episodic'),
  subject: text(200),
  relation: aTag,
  object: text(200),
  tags: is.listOf(aTag, 0, 1000),
  metadata: memoryMetadata.metadataProblem,
  author: text(memory.WHO_CHARS_MAX),
  status: is.oneOf('verified', 'observed', 'inferred', 'reported', 'assumed'),
  confidence: is.integer(0, 1000),
  authority: is.integer(0, 1000),
  at: aTime,
  validFrom: aTime,
  validTo: aTime,
  links: is.listOf(is.shape({ kind: is.required(aTag), to: is.required(anId) }), 0, 1024),
  sources: is.listOf(anId, 0, 1024),
  origin: text(4096),
  archived: is.boolean,
  events: is.listOf(
    is.shape({
      id: is.required(text(128)),
      at: is.required(is.integer(0, TIME_MAX)),
      text: is.required(text(4096)),
      author: text(memory.WHO_CHARS_MAX),
    }),
    0,
    4096,
  ),
  succeeded: is.integer(0),
  failed: is.integer(0),
  document: is.matching(/^[A-Za-z0-9+/]{0,196608}={0,2}$/, 'base 64 of at most 196,608 characters'),
  otherVersions: is.listOf(text(memory.TEXT_CHARS_MAX), 0, 64),
  importKey: text(128),
};
const anEntry = is.shape<MemoryEntry>(FIELDS);

/**
 * Validates `value` and returns the entries to store, or an error message. The first entry is
 * `value` itself, followed by one for each of its `otherVersions`. `warn` is called for anything
 * that is not stored as given.
 */
export function checkEntry(
  value: unknown,
  warn: (message: string) => void,
): readonly CheckedEntry[] | string {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    return `an entry must be an object such as {"text": "..."}, got ${describeValue(value)}`;
  }
  const given = Object.entries(value).filter(([, each]) => each !== null && each !== undefined);
  const entry = Object.fromEntries(
    given.filter(([name]) => Object.hasOwn(FIELDS, name)),
  ) as unknown as MemoryEntry;
  const unknown = given.flatMap(([name]) => (Object.hasOwn(FIELDS, name) ? [] : [name]));
  const problem = anEntry(entry, '');
  if (problem !== null) {
    return 'text' in entry || unknown.length === 0
      ? problem
      : `${problem}; the entry has ${unknown.map(describeValue).join(', ')}`;
  }
  if (entry.text.trim() === '') return '"text" is blank';
  // These relations record that an agent verified another memory, which is valid only with that
  // agent's signature.
  if (entry.relation === 'trust:holds' || entry.relation === 'trust:fails') {
    return 'a verification cannot be imported';
  }
  for (const name of unknown) {
    const suggestion = nearest(name, Object.keys(FIELDS));
    warn(
      `the unknown field ${describeValue(name)} is ignored${suggestion === null ? '' : `; did you mean "${suggestion}"?`}`,
    );
  }
  const {
    id: givenId,
    importKey,
    otherVersions = [],
    at,
    validFrom,
    validTo,
    status,
    ...fields
  } = entry;
  const id = typeof givenId === 'string' && MEMORY_ID.test(givenId) ? givenId : null;
  if (givenId !== undefined && id === null) warn('an "id" that Skein did not assign is ignored');
  if (status === 'verified') {
    warn(
      'a verified memory is imported as reported, because the verification was signed elsewhere',
    );
  }
  if (otherVersions.length > 0) warn('concurrent revisions are imported as separate memories');
  const times = Object.entries({ at, validFrom, validTo }).flatMap(([name, time]) =>
    time === undefined ? [] : [[name, parseEntryTime(time)]],
  );
  const content = {
    ...structuredClone(fields),
    ...Object.fromEntries(times),
    ...(status === undefined ? {} : { status: status === 'verified' ? 'reported' : status }),
  } as Omit<memory.ImportRequest, 'key'>;
  // The other versions are plain text, without the subject, relation and object of a fact.
  const { subject: _subject, relation: _relation, object: _object, ...plain } = content;
  const others = otherVersions.map((other) => ({ ...plain, text: other }));
  return [
    { id, request: { ...content, key: importKey ?? id ?? deriveImportKey(content) } },
    ...others.map((other) => ({ id: null, request: { ...other, key: deriveImportKey(other) } })),
  ];
}

type Content = Partial<
  Pick<
    memory.EngramRecord,
    'type' | 'text' | 'subject' | 'relation' | 'object' | 'validFrom' | 'validTo' | 'metadata'
  >
>;

/** Returns a hash that is equal for memories with the same content. */
export function contentKey({
  type = 'semantic',
  text: entryText,
  subject,
  relation,
  object,
  validFrom,
  validTo,
  metadata = {},
}: Content): string {
  const more = Object.keys(metadata).length === 0 ? [] : [canonicalJson(metadata)];
  return sha256Hex(
    JSON.stringify([type, entryText, subject, relation, object, validFrom, validTo, ...more]),
  ).slice(0, 32);
}

/**
 * Returns the deduplication key of an entry without an id. It includes the time and author, because
 * a conversation log can repeat the same words.
 */
function deriveImportKey(content: Omit<memory.ImportRequest, 'key'>): string {
  const { at, author } = content;
  const key = contentKey(content);
  return at === undefined && author === undefined
    ? key
    : sha256Hex(JSON.stringify([key, at, author])).slice(0, 32);
}

/**
 * Converts a stored memory to an export entry, without the fields that have default values. `place`
 * is the scope's name in the export. `record.values` lists the concurrent values in an open
 * conflict. If `hasRevisions` is true, all but the first are exported as `otherVersions`.
 */
export function toExportEntry(
  record: memory.EngramRecord,
  place: Pick<MemoryEntry, 'scope' | 'instance'>,
  hasRevisions: boolean,
): MemoryEntry {
  const {
    id,
    type,
    subject,
    relation,
    object,
    tags,
    status,
    confidence,
    authority,
    links,
    sources,
    origin,
    imported,
  } = record;
  const iso = (time: number | null): string | number | null =>
    time === null || time > TIME_MAX ? time : new Date(time).toISOString();
  const fields = {
    id,
    text: record.text,
    ...place,
    type: type === 'semantic' ? null : type,
    subject,
    relation,
    object,
    tags,
    metadata: record.metadata ?? null,
    author: imported?.author ?? record.author,
    status: status === 'observed' ? null : status,
    confidence: confidence === 1000 ? null : confidence,
    authority: authority === 1000 ? null : authority,
    at: iso(record.at),
    validFrom: iso(record.validFrom),
    validTo: iso(record.validTo),
    links,
    sources,
    origin,
    archived: record.archived || null,
    events: record.events,
    succeeded: record.succeeded || null,
    failed: record.failed || null,
    document: record.document,
    otherVersions: hasRevisions
      ? record.values.slice(1).map((each) => each.slice(0, memory.TEXT_CHARS_MAX))
      : null,
    importKey: imported?.key ?? null,
  };
  const entry: Record<string, unknown> = {};
  for (const name in fields) {
    const value = fields[name as keyof typeof fields];
    if (value !== null && !(Array.isArray(value) && value.length === 0)) entry[name] = value;
  }
  return entry as unknown as MemoryEntry;
}

/**
 * Parses a time to milliseconds since 1970, or returns null if it is invalid. A time without an
 * offset is UTC.
 */
export function parseEntryTime(value: unknown): number | null {
  if (typeof value === 'number') return Number.isSafeInteger(value) && value >= 0 ? value : null;
  const [, day, clock = '00:00', zone = 'Z'] =
    typeof value === 'string' ? (ISO_TIME.exec(value.trim()) ?? []) : [];
  const midnight = Date.parse(day ?? '');
  // Rejects dates such as 30 February.
  if (Number.isNaN(midnight) || !new Date(midnight).toISOString().startsWith(day!)) return null;
  const time = Date.parse(
    `${day}T${clock}${zone.length === 3 ? `${zone}:00` : zone.toUpperCase()}`,
  );
  return time >= 0 ? time : null;
}
