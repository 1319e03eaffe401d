/** What the message index knows about one message at one agent, and the terms under which it is found. Pure. */
import { type DeadLetter, messageIn } from '../../../core/contracts/host.ts';
import type { Envelope } from '../../../core/protocol/index.ts';
import { hashKey } from '../../../core/structures/index.ts';
import { type Attributes, FLOW_ROOM } from '../../flow/core/index.ts';
import { userIn } from '../../flow/core/users.ts';
import { isListed, type MessageState } from '../inspect/rows.ts';

export interface Entry {
  readonly agent: string;
  readonly type: string;
  readonly state: MessageState;
  /** The input that caused it, if it is none itself. */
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
  /** It is still stopping or compensating. */
  readonly isCancelled?: true | undefined;
  /** Another partition handles the message, and does not know its idempotency key. */
  readonly isForwarded?: true | undefined;
}

export type Secret = readonly [number, number];

/** Each kind of term has its own prefix. Values of all fields share one, so that free text needs a single lookup. */
export const TERMS = {
  value: (value: string | number | boolean): string => `v${fold(String(value))}`,
  word: (word: string): string => `w${word}`,
  state: (state: MessageState): string => `s${state}`,
  forwarded: (idempotencyKey: string): string => `f${fold(idempotencyKey)}`,
};

const hash = new Int32Array(2);

export function termsOf(entry: Entry): string[] {
  if (entry.isForwarded === true) return [TERMS.forwarded(entry.idempotencyKey!)];
  if (!isListed(entry)) return [];
  return [TERMS.state(entry.state), ...valuesOf(entry).map(TERMS.value), ...errorWords(entry).map(TERMS.word)];
}

/** 48 bits. Hashes collide, so a search checks the rows that it finds. */
export function hashTerm(secret: Secret, term: string): number {
  hashKey(secret, term, hash);
  return (hash[1]! & 0xffff) * 2 ** 32 + (hash[0]! >>> 0);
}

export function valuesOf({ agent, type, correlation, name, key, idempotencyKey, user, attributes = {} }: Entry): string[] {
  const values = [agent, ...typeNames(type), correlation, name, key, idempotencyKey, user, ...Object.values(attributes)];
  return values.filter((value) => value !== undefined).map(String);
}

/** A contract is known by its type, such as `shop.event.order.v1`, and by the name in that. */
export function typeNames(type: string): string[] {
  return [type, ...type.split('.').slice(2, 3)];
}

export function errorWords({ error, errorClass = '', step = '' }: Entry): string[] {
  return error === undefined ? [] : splitWords(`${errorClass} ${step} ${error}`);
}

/** In scripts that are written without spaces, each character is a word. */
export function splitWords(text: string): string[] {
  const spaced = fold(text).replaceAll(/[\p{sc=Han}\p{sc=Hiragana}\p{sc=Katakana}\p{sc=Thai}]/gu, ' $& ');
  return spaced.match(/[\p{L}\p{M}\p{N}]+/gu) ?? [];
}

export function fold(text: string): string {
  return text.trim().normalize().toLowerCase();
}

/** Empty for a timer, and for a message that was too large to keep or was malformed. */
export function letterEnvelope({ bytes }: DeadLetter): Partial<Envelope> {
  try {
    return Object(JSON.parse(bytes ?? '{}')) as Partial<Envelope>;
  } catch {
    return {};
  }
}

/** The agent of a fleet or flow that a dead letter is for, if it is for one. */
export function letterAgent({ kind, audience }: DeadLetter): string | undefined {
  return kind === 'own' ? audience.split(`/${FLOW_ROOM}/`)[1] : undefined;
}

/** What a dead letter says about its message by itself. */
export function letterEntry(letter: DeadLetter): { readonly id: string; readonly entry: Entry } {
  const { correlation, session = '' } = letterEnvelope(letter);
  const { type, detail, error, resume } = letter;
  const id = resume?.message ?? messageIn(letter) ?? letter.key;
  const about = { correlation: correlation === id ? undefined : correlation, ...(letter.kind === 'own' && userIn({ session })) };
  const failure = { error: detail, errorClass: error?.name, step: resume?.step };
  return { id, entry: { agent: letterAgent(letter) ?? letter.room, type, state: 'failed', ...about, ...failure } };
}
