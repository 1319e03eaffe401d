/**
 * An entry of the message search index, which describes one message at one agent, and the terms
 * under which it is found. Terms are stored only as hashes, under a secret key. Does no I/O.
 */
import { parseJsonObject } from '../../../core/kernel/parse-json.ts';
import { type DeadLetter, letterMessageId } from '../../../core/contracts/host.ts';
import type { Envelope } from '../../../core/protocol/index.ts';
import { hashKey } from '../../../core/structures/index.ts';
import { type Attributes, FLOW_ACTOR } from '../engine/core/index.ts';
import { userFromSession } from '../engine/core/users.ts';
import { isListed, type MessageState } from '../inspect/rows.ts';

export interface Entry {
  readonly agent: string;
  readonly type: string;
  readonly state: MessageState;
  /** The id of the input that caused it, unless it is an input itself. */
  readonly correlation?: string | undefined;
  /** The id that its sender chose. */
  readonly name?: string | undefined;
  /** The ordering key: a string as it is, and any other value as JSON. */
  readonly key?: string | undefined;
  readonly idempotencyKey?: string | undefined;
  readonly user?: string | undefined;
  readonly attributes?: Attributes | undefined;
  readonly error?: string | undefined;
  readonly errorClass?: string | undefined;
  /** The step that failed. */
  readonly step?: string | undefined;
  /**
   * Set if it was cancelled, and its handler is still stopping or running its undo steps
   * (`ctx.onAbort`).
   */
  readonly isCancelled?: true | undefined;
  /**
   * Set if another partition handles the message. The entry only keeps the idempotency key, which
   * that partition does not know.
   */
  readonly isForwarded?: true | undefined;
}

/** The key with which terms are hashed. */
export type Secret = readonly [number, number];

/**
 * Builds the search terms. Each kind of term has its own one-letter prefix. The values of all
 * fields share the prefix `v`, so that a free-text search needs only one lookup.
 */
export const TERMS = {
  value: (value: string | number | boolean): string => `v${normalizeTerm(String(value))}`,
  word: (word: string): string => `w${word}`,
  state: (state: MessageState): string => `s${state}`,
  forwarded: (idempotencyKey: string): string => `f${normalizeTerm(idempotencyKey)}`,
};

/** A reused buffer for the two 32-bit halves of a hash. */
const hash = new Int32Array(2);

/**
 * The terms under which an entry is indexed. The internal work of system agents (not `isListed`)
 * has none.
 */
export function indexTerms(entry: Entry): string[] {
  if (entry.isForwarded === true) return [TERMS.forwarded(entry.idempotencyKey!)];
  if (!isListed(entry)) return [];
  return [
    TERMS.state(entry.state),
    ...searchableValues(entry).map(TERMS.value),
    ...errorWords(entry).map(TERMS.word),
  ];
}

/** Hashes a term to 48 bits. Hashes can collide, so a search checks the rows that it finds. */
export function hashTerm(secret: Secret, term: string): number {
  hashKey(secret, term, hash);
  return (hash[1]! & 0xffff) * 2 ** 32 + (hash[0]! >>> 0);
}

export function searchableValues({
  agent,
  type,
  correlation,
  name,
  key,
  idempotencyKey,
  user,
  attributes = {},
}: Entry): string[] {
  const values = [
    agent,
    ...typeNames(type),
    correlation,
    name,
    key,
    idempotencyKey,
    user,
    ...Object.values(attributes),
  ];
  return values.filter((value) => value !== undefined).map(String);
}

/**
 * The names by which a contract is found: its type, such as `shop.event.order.v1`, and its short
 * name, `order`.
 */
export function typeNames(type: string): string[] {
  return [type, ...type.split('.').slice(2, 3)];
}

export function errorWords({ error, errorClass = '', step = '' }: Entry): string[] {
  return error === undefined ? [] : splitWords(`${errorClass} ${step} ${error}`);
}

/** Splits text into words. In scripts that are written without spaces, each character is a word. */
export function splitWords(text: string): string[] {
  const spaced = normalizeTerm(text).replaceAll(
    /[\p{sc=Han}\p{sc=Hiragana}\p{sc=Katakana}\p{sc=Thai}]/gu,
    ' $& ',
  );
  return spaced.match(/[\p{L}\p{M}\p{N}]+/gu) ?? [];
}

export function normalizeTerm(text: string): string {
  return text.trim().normalize().toLowerCase();
}

/**
 * Parses the envelope in a dead letter. It is empty for a timer, and for a message that was
 * malformed or too large to keep.
 */
export function letterEnvelope({ bytes }: DeadLetter): Partial<Envelope> {
  return parseJsonObject(bytes ?? '') ?? {};
}

/**
 * The agent of a fleet or flow that a dead letter was addressed to, if any. The kind `own` marks a
 * message that a host sent to itself.
 */
export function letterAgent({ kind, audience }: DeadLetter): string | undefined {
  return kind === 'own' ? audience.split(`/${FLOW_ACTOR}/`)[1] : undefined;
}

/** Builds an entry from a dead letter alone. */
export function letterEntry(letter: DeadLetter): { readonly id: string; readonly entry: Entry } {
  const { correlation, session = '' } = letterEnvelope(letter);
  const { type, detail, error, resume } = letter;
  const id = resume?.message ?? letterMessageId(letter) ?? letter.key;
  const about = {
    correlation: correlation === id ? undefined : correlation,
    // In a message that the host sent to itself, the envelope's `session` field carries the end
    // user.
    ...(letter.kind === 'own' && userFromSession({ session })),
  };
  const failure = { error: detail, errorClass: error?.name, step: resume?.step };
  return {
    id,
    entry: {
      agent: letterAgent(letter) ?? letter.room,
      type,
      state: 'failed',
      ...about,
      ...failure,
    },
  };
}
