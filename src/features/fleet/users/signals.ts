/**
 * Recognises a user's signals in stored data. A signal is stored with the message that it is sent
 * to, which may be someone else's. It is the user's if its contract names them, or if one of their
 * messages sent it. Every copy of a signal has its name and its data.
 */
import { flow as contracts } from '../../../core/contracts/index.ts';
import { canonicalJson, getField, isPlainObject, type Json } from '../../../core/kernel/index.ts';
import { referencedBlob } from '../../../core/protocol/stored-payload.ts';
import { userHash, userKey } from '../../../core/protocol/user-key.ts';
import type { JournalPartContent } from '../../../runtime/embedded/store/history/journal-parts.ts';
import { FLOW_ACTOR } from '../engine/core/index.ts';
import { sentSignalName } from '../engine/core/retention/user-index.ts';
import { matchesSignal } from '../engine/core/handlers/waits.ts';
import { readableValue } from '../engine/storage/values.ts';
import { findEnvelope } from './ownership.ts';
import type { Subject, Traces } from './types.ts';

export const NO_TRACES: Traces = {
  sent: [],
  reader: [],
  spreader: [],
  called: [],
  caller: [],
  database: [],
  field: [],
  target: [],
  sender: [],
  blob: [],
  unclear: [],
};

const SIGNAL_TABLES: ReadonlySet<string> = new Set(['signal', 'step', 'wait', 'outbound']);

/** One stored copy of a signal. */
export interface SignalCopy {
  readonly name: string;
  readonly data: Json;
  /** The message that the copy is stored with. */
  readonly message: string;
  /**
   * `arrived`: from outside the fleet. `sending`: from the handler of `message`. `kept`: for
   * `message`. `read`: by its handler.
   */
  readonly stage: 'arrived' | 'sending' | 'kept' | 'read';
}

type Fields = Readonly<Record<string, unknown>>;

export function mergeTraces(all: readonly Traces[]): Traces {
  const kinds = Object.keys(NO_TRACES) as (keyof Traces)[];
  return {
    ...NO_TRACES,
    ...Object.fromEntries(
      kinds.map((kind) => [kind, [...new Set(all.flatMap((one) => one[kind]))]]),
    ),
  };
}

/** The signal in a record or in a part of a journaled commit, if it has one. */
export function findSignal(content: JournalPartContent): SignalCopy | null {
  const envelope = findEnvelope(content);
  if (envelope !== null) {
    return envelope.type === contracts.SignalIntent.type
      ? addressed(envelope.data as Fields, 'arrived')
      : null;
  }
  if ('input' in content) return null;
  if ('element' in content) {
    const { table, key, value } = content.element;
    if (table === undefined) return signalIn(content.element, String(key));
    return typeof table === 'string' && SIGNAL_TABLES.has(table)
      ? signalInRecord(table, String(key), value as Fields)
      : null;
  }
  const { actor, table, key, value } = content.write;
  if (value === null || actor !== FLOW_ACTOR || !SIGNAL_TABLES.has(table)) return null;
  return table === 'signal' || value.includes('"signal')
    ? signalInRecord(table, key, JSON.parse(value) as Fields)
    : null;
}

export class SignalOwners {
  readonly #user: string;
  /**
   * The known contracts, each with the field that names the user. The field is empty if it has
   * none.
   */
  readonly #contracts: readonly (readonly [type: string, field: string])[];
  readonly #sent: ReadonlySet<string>;
  readonly #blobs: ReadonlySet<string>;

  /** `fields` has the contracts of the fleet's messages, which may be used for signals too. */
  constructor({ user, traces = NO_TRACES }: Subject, fields: Readonly<Record<string, string>>) {
    const split = (one: string): [string, string] => [
      one.slice(0, one.indexOf('/')),
      one.slice(one.indexOf('/') + 1),
    ];
    this.#user = user;
    this.#contracts = [...Object.entries(fields), ...traces.field.map(split)];
    this.#sent = new Set(traces.sent);
    this.#blobs = new Set(traces.blob);
  }

  isOwn(signal: SignalCopy): boolean {
    const { data, message, stage } = signal;
    if (
      this.#blobs.has(referencedBlob(data)?.sha256 ?? '') ||
      this.namedUsers(signal).includes(this.#user)
    ) {
      return true;
    }
    return (
      stage !== 'sending' &&
      stage !== 'arrived' &&
      this.#sent.size > 0 &&
      this.#sent.has(sentSignalName(message, data))
    );
  }

  /** Whether the signal's contract names a user, and not this one. */
  isOfOther(signal: SignalCopy): boolean {
    const users = this.namedUsers(signal);
    return users.length > 0 && !users.includes(this.#user);
  }

  /**
   * The hashes of the users that the signal's contract names. A large signal's data has to be
   * loaded first.
   */
  namedUsers({ name, data }: SignalCopy): string[] {
    return this.#fieldsOf(name).flatMap((field) => {
      const given = field === '' ? '' : (getField(readableValue(data), field) ?? '');
      return given === ''
        ? []
        : [userHash(userKey(typeof given === 'string' ? given : canonicalJson(given)))];
    });
  }

  /**
   * Whether a field of the signal has the user's id, although no known contract says what the field
   * means.
   */
  isUnclear({ name, data }: SignalCopy): boolean {
    const value = readableValue(data);
    if (this.#fieldsOf(name).length > 0 || !isPlainObject(value)) return false;
    return Object.values(value).some(
      (one) => typeof one === 'string' && userHash(userKey(one)) === this.#user,
    );
  }

  #fieldsOf(name: string): string[] {
    return this.#contracts.flatMap(([type, field]) => (matchesSignal(name, type) ? [field] : []));
  }
}

function signalInRecord(table: string, key: string, value: Fields): SignalCopy | null {
  return table === 'signal' ? addressed(value, 'kept') : signalIn(value, key);
}

/**
 * Reads a transfer between partitions, or an operation of the item `key`: its request, its wait or
 * its entry in the step log.
 */
function signalIn(fields: Fields, key: string): SignalCopy | null {
  if (String(fields['is']).startsWith('signal')) return addressed(fields, 'kept');
  const message = key.split('/')[1] ?? '';
  const request = fields['request'] as Fields | undefined;
  if (request?.['is'] === 'signal') return addressed({ ...request, id: message }, 'sending');
  if (fields['kind'] !== 'signal' || fields['value'] === undefined) return null;
  return { name: String(fields['name']), data: fields['value'] as Json, message, stage: 'read' };
}

function addressed({ id, name, data }: Fields, stage: SignalCopy['stage']): SignalCopy {
  return { name: String(name), data: (data ?? null) as Json, message: String(id), stage };
}
