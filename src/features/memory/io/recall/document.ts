/**
 * Converts a memory (`engram`) to the tokens that the full-text index stores: its terms, and synthetic tokens for filtering and
 * weighting. The filter tokens are called marks.
 */
import { hash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type { memory } from '../../../../core/contracts/index.ts';
import { termsOf } from './terms.ts';

type Engram = memory.EngramRecord;

/** Term frequency thresholds. The index stores only which of these a term reaches in a memory. */
export const FREQUENCIES: readonly number[] = [2, 3, 4, 6, 10];
/** The prefix of a term from the memory's author, subject or label. */
export const TOPIC = '^';
/** The speaker of a transcript line or the heading of a note: `Ann: ...`, `postgres: ...`. */
const LABEL = /^[^\s:]{1,32}(?: [^\s:]{1,32}){0,2}(?=: |：)/u;

export interface Document {
  readonly tokens: ReadonlySet<string>;
  /** The number of terms, with repetitions. */
  readonly length: number;
}

export function searchableText({ text, subject, relation, object, tags, events, values }: Engram): string {
  const others = values.filter((value) => value !== text);
  return [text, subject, relation, object, ...tags, ...events.map((each) => each.text), ...others].filter(Boolean).join('\n');
}

export function documentOf(engram: Engram): Document {
  const terms = termsOf(searchableText(engram));
  const counts = new Map<string, number>();
  for (const term of terms) counts.set(term, (counts.get(term) ?? 0) + 1);
  const tokens = new Set([...counts.keys(), ...marksOf(engram)]);
  for (const [term, count] of counts) for (const least of FREQUENCIES) if (count >= least) tokens.add(repeated(term, least));
  const author = engram.author.slice(engram.author.indexOf('/') + 1);
  for (const term of termsOf(`${author}\n${engram.subject ?? ''}\n${LABEL.exec(engram.text)?.[0] ?? ''}`))
    tokens.add(TOPIC + term);
  return { tokens, length: terms.length };
}

/** The token of the memories that have a term at least `count` times. */
export function repeated(term: string, count: number): string {
  return `=${count}=${term}`;
}

/**
 * Returns a key that is equal for the memories of one conversation, or null if the memory is not part of one. It is if it has a
 * `conversation:` tag, is an episode, or starts with a speaker's name.
 */
export function conversationOf({ text, type, tags }: Engram): string | null {
  const declared = tags.find((tag) => tag.startsWith('conversation:'));
  return declared ?? (type === 'episodic' || LABEL.test(text) ? JSON.stringify(tags.toSorted()) : null);
}

/** Returns a checksum that changes whenever the memory has to be indexed again. */
export function fingerprintOf(engram: Engram): number {
  return crc32([searchableText(engram), engram.author, engram.changed, ...marksOf(engram)].join('\n')) | 0;
}

/** Returns a hash that is equal for duplicates: memories that differ at most in case, spacing, tags, author and time. */
export function contentOf({ text, subject, relation, object, events, values }: Engram): number {
  const wording = text.toLowerCase().replaceAll(/\s+/g, ' ').trim();
  const said = [
    wording,
    subject,
    relation,
    object,
    ...events.map((each) => each.text),
    ...values.filter((each) => each !== text),
  ];
  return hash('sha256', said.join('\n').normalize('NFC'), 'buffer').readIntBE(0, 6);
}

/**
 * Returns the filter token for a scope, tag or link target. Tokens can collide, so the caller must check each match against its
 * record.
 */
export function markOf(kind: 'scope' | 'tag' | 'link', name: string): string {
  return `@${kind[0]}${crc32(name).toString(36)}`;
}

/**
 * Returns the filter token for an hour, counted from the Unix epoch. Hours, unlike days, have the same boundaries in most time
 * zones.
 */
export function hourMark(hour: number): string {
  return `@h${hour}`;
}

function marksOf({ scope, tags, links, at }: Engram): readonly string[] {
  return [
    markOf('scope', scope),
    hourMark(Math.floor(at / 3_600_000)),
    ...tags.map((tag) => markOf('tag', tag)),
    ...links.map(({ to }) => markOf('link', to)),
  ];
}
