/**
 * Converts a memory (`record`) to the tokens that the full-text index stores: its terms, and
 * synthetic tokens for filtering and weighting. The filter tokens are called marks.
 */
import { hash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type { memory } from '../../../../core/contracts/index.ts';
import { extractTerms } from './terms.ts';

type MemoryRecord = memory.EngramRecord;

/**
 * Term frequency thresholds. The index stores no exact counts, but ranking needs an estimate. So
 * for each threshold that a term reaches in a memory, the index stores a `frequencyToken`.
 */
export const FREQUENCIES: readonly number[] = [2, 3, 4, 6, 10];
/**
 * The prefix that marks a term as a topic: one that comes from the memory's author, subject or
 * `LABEL`.
 */
export const TOPIC = '^';
/** The speaker of a transcript line or the heading of a note: `Ann: ...`, `postgres: ...`. */
const LABEL = /^[^\s:]{1,32}(?: [^\s:]{1,32}){0,2}(?=: |：)/u;

export interface Document {
  readonly tokens: ReadonlySet<string>;
  /** The number of terms, with repetitions. */
  readonly length: number;
}

/**
 * All text of a memory that can be searched. `values` are the competing texts of a memory with a
 * conflict.
 */
export function searchableText({
  text,
  subject,
  relation,
  object,
  tags,
  events,
  values,
}: MemoryRecord): string {
  const others = values.filter((value) => value !== text);
  return [text, subject, relation, object, ...tags, ...events.map((each) => each.text), ...others]
    .filter(Boolean)
    .join('\n');
}

export function toSearchDocument(record: MemoryRecord): Document {
  const terms = extractTerms(searchableText(record));
  const counts = new Map<string, number>();
  for (const term of terms) counts.set(term, (counts.get(term) ?? 0) + 1);
  const tokens = new Set([...counts.keys(), ...filterMarks(record)]);
  for (const [term, count] of counts) {
    for (const least of FREQUENCIES) if (count >= least) tokens.add(frequencyToken(term, least));
  }
  const author = record.author.slice(record.author.indexOf('/') + 1);
  for (const term of extractTerms(
    `${author}\n${record.subject ?? ''}\n${LABEL.exec(record.text)?.[0] ?? ''}`,
  )) {
    tokens.add(TOPIC + term);
  }
  return { tokens, length: terms.length };
}

/** The token of the memories that have a term at least `count` times. */
export function frequencyToken(term: string, count: number): string {
  return `=${count}=${term}`;
}

/**
 * Returns a key that is equal for the memories of one conversation, or null if the memory belongs
 * to none.
 * - A `conversation:` tag is the key.
 * - Without one, an episode or a text that starts with a speaker's name is grouped with the
 *   memories that have the same tags.
 */
export function conversationKey({ text, type, tags }: MemoryRecord): string | null {
  const declared = tags.find((tag) => tag.startsWith('conversation:'));
  return (
    declared ?? (type === 'episodic' || LABEL.test(text) ? JSON.stringify(tags.toSorted()) : null)
  );
}

/** Returns a checksum that changes whenever the memory has to be indexed again. */
export function indexFingerprint(record: MemoryRecord): number {
  const metadata = record.metadata === undefined ? [] : [JSON.stringify(record.metadata)];
  return (
    crc32(
      [
        searchableText(record),
        record.author,
        record.changed,
        ...filterMarks(record),
        ...metadata,
      ].join('\n'),
    ) | 0
  );
}

/**
 * Returns a hash that is equal for duplicates: memories that differ at most in case, spacing, tags,
 * author and time.
 */
export function duplicateHash({
  text,
  subject,
  relation,
  object,
  events,
  values,
  metadata,
}: MemoryRecord): number {
  const wording = text.toLowerCase().replaceAll(/\s+/g, ' ').trim();
  const parts = [
    wording,
    subject,
    relation,
    object,
    ...events.map((each) => each.text),
    ...values.filter((each) => each !== text),
    ...(metadata === undefined ? [] : [JSON.stringify(metadata)]),
  ];
  return hash('sha256', parts.join('\n').normalize('NFC'), 'buffer').readIntBE(0, 6);
}

/**
 * Returns the filter token for a scope, tag or link target. Tokens can collide, so the caller must
 * check each match against its record. Those of `instance/` scopes, which include all end users',
 * cannot: a search's `gaps` and term statistics are computed from the index alone, and would reveal
 * the other scope's words.
 */
export function filterMark(kind: 'scope' | 'tag' | 'link', name: string): string {
  if (kind === 'scope' && name.startsWith('instance/')) {
    return `@i${hash('sha256', name).slice(0, 32)}`;
  }
  return `@${kind[0]}${crc32(name).toString(36)}`;
}

/**
 * Returns the filter token for an hour, counted from the Unix epoch. Hours, unlike days, have the
 * same boundaries in most time zones.
 */
export function hourMark(hour: number): string {
  return `@h${hour}`;
}

function filterMarks({ scope, tags, links, at }: MemoryRecord): readonly string[] {
  return [
    filterMark('scope', scope),
    hourMark(Math.floor(at / 3_600_000)),
    ...tags.map((tag) => filterMark('tag', tag)),
    ...links.map(({ to }) => filterMark('link', to)),
  ];
}
