/**
 * The inputs of a host, and the names by which it recognises them after it has reloaded its actors
 * from the store.
 */
import { canonicalJson, hex, type Id, sha256, utf8 } from '../kernel/index.ts';
import type { Envelope, KeyFact, Refusal } from '../protocol/index.ts';
import type { AuditEntry, HaltRecord, ActivityOutcome, StoredWrite } from '../ports/index.ts';
import type { ReadOrder } from './batch.ts';
import type { OnRecords } from './dedupe.ts';
import { flightKey, type InFlight } from './in-flight.ts';
import type { Message, Submission, Submitted } from './message.ts';
import type { RefusedInput } from './options.ts';

export type Input =
  | Message
  | Submitted
  | { readonly kind: 'timer'; readonly key: string }
  | { readonly kind: 'outcome'; readonly flight: InFlight; readonly outcome: ActivityOutcome }
  | { readonly kind: 'records'; readonly read: ReadOrder; readonly records: readonly StoredWrite[] }
  | {
      readonly kind: 'host-records';
      readonly onRecords: OnRecords;
      readonly records: readonly StoredWrite[];
    }
  | { readonly kind: 'halt'; readonly record: HaltRecord }
  | { readonly kind: 'audit'; readonly entry: AuditEntry }
  | { readonly kind: 'key'; readonly fact: KeyFact }
  /**
   * A message to another host that the bus has rejected as invalid, so that resending it cannot
   * succeed.
   */
  | { readonly kind: 'unsendable'; readonly id: Id; readonly refusal: Refusal }
  /** The wall clock was stepped by this many milliseconds. */
  | { readonly kind: 'clock'; readonly by: number };

export function inputName(input: Input): string {
  switch (input.kind) {
    case 'message':
      return messageName(input.envelope);
    case 'local':
      return submissionName(input);
    case 'timer':
      return `timer ${input.key.replace('\u0000', '/')}`;
    case 'outcome': {
      const { actor, key, fence } = input.flight.request;
      return `outcome ${flightKey(actor, key)} fence ${fence}`;
    }
    case 'records':
      return `records ${input.read.query.actor}/${input.read.key}`;
    case 'host-records':
      return 'records host';
    case 'unsendable':
      return `unsendable ${input.id}`;
    case 'clock':
      return `clock.stepped ${input.by}`;
    case 'audit':
      return `audit ${input.entry.kind}`;
    case 'key':
      return `key ${canonicalJson(input.fact)}`;
    case 'halt':
      return `halt ${input.record.scope} epoch ${input.record.epoch}`;
  }
}

/** The id of the message that the input is or stems from, or null. */
export function inputCausation(input: Input): Id | null {
  if (input.kind === 'message') return input.envelope.id;
  if (input.kind === 'records') return input.read.causation;
  return input.kind === 'outcome' ? input.flight.request.causation : null;
}

/**
 * Identifies the message or activity behind an input, to report that the store refused its effects.
 * Null for other inputs.
 */
export function toRefusedInput(input: Input): RefusedInput | null {
  if (input.kind === 'message') return { envelope: input.envelope };
  if (input.kind === 'local') {
    const key = input.requests[0]?.key;
    return key !== undefined && input.requests.every((request) => request.key === key)
      ? { actor: input.actor, key }
      : null;
  }
  return input.kind === 'outcome'
    ? { actor: input.flight.request.actor, key: input.flight.request.key }
    : null;
}

export function messageName({ id }: Pick<Envelope, 'id'>): string {
  return `message ${id}`;
}

export function submissionName({ actor, number }: Submission): string {
  return `requests ${number} to ${actor}`;
}

export function keyFactHash(fact: KeyFact): string {
  return hex(sha256(utf8(canonicalJson(fact)))).slice(0, 32);
}
