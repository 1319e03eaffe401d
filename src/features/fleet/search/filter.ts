/**
 * The filter of a message search: whether an index entry matches it, and which index terms find the
 * candidates. Does no I/O.
 */
import { boundedKey, type Json } from '../../../core/kernel/index.ts';
import { userKey } from '../../../core/protocol/user-key.ts';
import type { Attributes } from '../engine/core/index.ts';
import { isFinal, MESSAGE_STATES, type MessageState } from '../inspect/rows.ts';
import { withoutEncrypted } from '../inspect/values.ts';
import {
  type Entry,
  errorWords,
  normalizeTerm,
  splitWords,
  TERMS,
  typeNames,
  searchableValues,
} from './entry.ts';

/** A message must match every field that is given. */
export interface MessageFilter {
  /**
   * Free text: any whole value, a state, `name=value` of an attribute, or words of the error.
   * Ignores case.
   */
  readonly q?: string;
  /** The message's id, the id that its sender chose, or the id of the input that caused it. */
  readonly id?: string;
  /** The ordering key or the idempotency key. */
  readonly key?: string;
  readonly user?: string;
  /** Values are compared as text. */
  readonly attributes?: readonly (readonly [name: string, value: string])[];
  /** Consecutive words of the error, its class or its step. Ignores case. */
  readonly error?: string;
  /** `open` matches any unfinished state. */
  readonly state?: MessageState | 'open';
  readonly agent?: string;
  readonly type?: string;
  /** In milliseconds since the epoch. `until` is excluded. */
  readonly since?: number;
  readonly until?: number;
}

/**
 * Whether an entry matches. Pass it through `maskEncrypted` first, so that a filter cannot be used
 * to guess an encrypted value.
 */
export function matches(filter: MessageFilter, id: string, at: number, entry: Entry): boolean {
  const {
    q,
    key,
    user,
    error,
    state = entry.state,
    attributes = [],
    since = 0,
    until = Infinity,
  } = filter;
  const own = new Map(
    Object.entries(entry.attributes ?? {}).map(([name, value]) => [name, String(value)]),
  );
  return (
    at >= since &&
    at < until &&
    (state === 'open' ? !isFinal(entry.state) : state === entry.state) &&
    (filter.agent ?? entry.agent) === entry.agent &&
    typeNames(entry.type).includes(filter.type ?? entry.type) &&
    [id, entry.name, entry.correlation].includes(filter.id ?? id) &&
    (key === undefined || key === entry.key || boundedKey(key) === entry.idempotencyKey) &&
    (user === undefined || user === entry.user || userKey(user) === entry.user) &&
    attributes.every(([name, value]) => own.get(name) === value) &&
    (error === undefined || hasPhrase(entry, error)) &&
    (q === undefined ||
      hasPhrase(entry, q) ||
      hasValue(
        [id, entry.state, ...searchableValues(entry), ...Array.from(own, (pair) => pair.join('='))],
        q,
      ))
  );
}

/**
 * Hides the values of encrypted fields in an entry. `encrypted` lists the names of those fields.
 */
export function maskEncrypted(entry: Entry, encrypted: readonly string[]): Entry {
  if (encrypted.length === 0) return entry;
  // `withoutEncrypted` masks fields by name. Pass a list and not an object, because an encrypted
  // field may itself be called `key` or `error`.
  const parts: Json = [entry.attributes ?? null, entry.key ?? null, entry.error ?? null];
  const [attributes, key, error] = withoutEncrypted(parts, encrypted) as [
    Attributes | null,
    string | null,
    string | null,
  ];
  return {
    ...entry,
    attributes: attributes ?? undefined,
    key: key ?? undefined,
    error: error ?? undefined,
  };
}

/**
 * Converts a filter to index lookups. The result is an OR of ANDs: a matching message has all terms
 * of at least one list.
 *
 * The terms do not cover two kinds of match, which the caller must look up separately:
 * - by the message's own id
 * - by the idempotency key of a forwarded message, which only the forwarding partition has indexed
 */
export function termLists({
  q,
  id,
  key,
  user,
  attributes = [],
  error,
  state,
  agent,
  type,
}: MessageFilter): string[][] {
  const anyForm = (text: string): string[][] =>
    storedForms(text).map((form) => [TERMS.value(form)]);
  const phrase = (text: string): string[][] =>
    [splitWords(text).map(TERMS.word)].filter(({ length }) => length > 0);
  const conditions = [id, agent, type, ...attributes.map(([, value]) => value)].flatMap((value) =>
    value === undefined ? [] : [[[TERMS.value(value)]]],
  );
  for (const text of [key, user]) if (text !== undefined) conditions.push(anyForm(text));
  // Nearly all finished messages are completed. If the filter also has a selective field, that
  // state's term would only slow the query down.
  const isImplied = state === 'completed' && (id ?? key ?? user) !== undefined;
  if (state !== undefined && state !== 'open' && !isImplied) {
    conditions.push([[TERMS.state(state)]]);
  }
  if (error !== undefined) conditions.push(phrase(error));
  if (q !== undefined) {
    const asAttribute = q.includes('=') ? anyForm(q.slice(q.indexOf('=') + 1)) : [];
    const asState = MESSAGE_STATES.filter((one) => one === normalizeTerm(q)).map((one) => [
      TERMS.state(one),
    ]);
    conditions.push([...anyForm(q), ...phrase(q), ...asAttribute, ...asState]);
  }
  // Each condition is a list of alternatives. Return every combination of one alternative from each
  // condition.
  return conditions.reduce(
    (lists, options) => lists.flatMap((list) => options.map((terms) => list.concat(terms))),
    [[]],
  );
}

/**
 * The forms in which a text may be stored. Long user ids and idempotency keys are stored as hashes.
 */
export function storedForms(text: string): string[] {
  return [...new Set([text, userKey(text), boundedKey(text)])];
}

function hasValue(values: readonly string[], text: string): boolean {
  const wanted = new Set(storedForms(text).map(normalizeTerm));
  return values.some((value) => wanted.has(normalizeTerm(value)));
}

function hasPhrase(entry: Entry, text: string): boolean {
  const words = splitWords(text);
  return words.length > 0 && ` ${errorWords(entry).join(' ')} `.includes(` ${words.join(' ')} `);
}
