/**
 * Lists, retries and drops the dead letters of a host: the messages that it could not process.
 *
 * The list is read from the host's store, whether or not the host is running. A retry or a drop
 * goes to a running host over its command socket. If the host is stopped, a drop is written
 * directly to the store, and a retry is marked there so that the host redelivers the message when
 * it next opens. This module never delivers a message itself.
 */
import * as host from '../core/contracts/host.ts';
import {
  canonicalJson,
  errorMessage,
  type Json,
  MessageFailedError,
} from '../core/kernel/index.ts';
import type { RecordQuery } from '../core/ports/cold-records.ts';
import { StoreError, type StoredWrite } from '../core/ports/store.ts';
import { findRemovedReceiver } from '../migrations/platform/shard-letters.ts';
import type { ControlAnswer, ControlRequest } from '../runtime/embedded/index.ts';
import { countLettersByAudience } from '../runtime/embedded/store/letter-order.ts';
import { queryStore, readStore, withSnapshot } from '../runtime/embedded/store/reading.ts';
import { isSealed } from '../runtime/embedded/store/sealed-store.ts';
import {
  askHost,
  changeStoredRecords,
  type HostCommands,
  type StoredChange,
} from './host-commands.ts';
import type { OpenHost } from './host-handle.ts';
import { nextStep } from './next-step.ts';
import { refuse } from './problem.ts';
import type { DeadLetterOutcome } from './types.ts';
import { saysLetterIsGone } from '../migrations/platform/missing-letters.ts';

/**
 * The most letters in one command to a running host, and the most characters of their keys, which
 * keeps it below 64 kB.
 */
const COMMAND_KEYS_MAX = 200;
const COMMAND_CHARS_MAX = 8000;
const COMMAND_TIMEOUT_MS = 30_000;

type Action = 'retry' | 'drop';

export interface LetterCommand {
  readonly action: Action;
  /** The author, for the ledger. */
  readonly person?: string | undefined;
  /** The step from which a retried handler runs again. */
  readonly from?: string | undefined;
}

/**
 * Returns the dead letters in a store, oldest first. Throws `StoreError` if the store is unreadable
 * or encrypted.
 */
export function readDeadLetterRecords(store: string): readonly host.DeadLetter[] {
  const { records } = readStore(store, [[host.HOST_ACTOR, host.DEAD_TABLE]]);
  return records
    .map((record) => parseStored(record) as unknown as host.DeadLetter)
    .toSorted((a, b) => a.at - b.at);
}

/**
 * Reads the values of some of the host's own records, such as dead letters. Throws like
 * `readDeadLetterRecords`.
 */
export function queryHostRecords(store: string, query: RecordQuery): readonly Json[] {
  return queryStore(store, [{ actor: host.HOST_ACTOR, ...query }])[0]!.map(parseStored);
}

/**
 * Counts the dead letters in a store by `audience`, without loading them. Throws like
 * `readDeadLetterRecords`.
 */
export function countByAudience(store: string): ReadonlyMap<string, number> {
  if (queryHostRecords(store, { table: host.DEAD_TABLE, prefix: '', limit: 1 }).length === 0) {
    return new Map();
  }
  return withSnapshot(store, countLettersByAudience);
}

function parseStored({ value }: StoredWrite): Json {
  if (isSealed(value)) {
    throw new StoreError(
      'failed',
      'the dead letters are encrypted: only the program that opens this host has the passphrase',
    );
  }
  return JSON.parse(value) as Json;
}

/**
 * The host's side of `retryOrDropLetter`: a handler for its command socket that passes the retry or
 * drop to the host.
 */
export function deadLetterCommands(send: OpenHost['say']): HostCommands {
  const settle = async (
    { action, person, from }: ControlRequest,
    key: unknown,
  ): Promise<ControlAnswer> => {
    if (typeof key !== 'string' || (action !== 'retry' && action !== 'drop')) {
      return { ok: false, detail: 'dead-letter takes an action, retry or drop, and a key' };
    }
    const subject = typeof person === 'string' ? person : '';
    if (action === 'retry' && typeof from === 'string') {
      await send(host.RestartDead, { key, from }, { priority: 0, subject });
    } else {
      await send(
        action === 'retry' ? host.RetryDead : host.DropDead,
        { key },
        { priority: 0, subject },
      );
    }
    return { ok: true };
  };
  return {
    // During a rolling upgrade, the other nodes of a cluster may send a single letter in this form.
    'dead-letter': (request) => settle(request, request['key']),
    // `errors` has null for each letter that was settled. `halted` is true for each that a halt has
    // refused, and `gone` for each that does not exist.
    async 'dead-letters'(request) {
      const { keys } = request;
      if (!Array.isArray(keys)) return { ok: false, detail: 'dead-letters takes a list of keys' };
      const findFailure = (key: unknown): Promise<unknown> =>
        settle(request, key).then(
          (answer) => (answer.ok ? null : answer.detail),
          (error: unknown) => error,
        );
      const failures = await Promise.all(keys.map(findFailure));
      const reasons = failures.map((failure) =>
        failure instanceof MessageFailedError ? failure.reason : null,
      );
      return {
        ok: true,
        errors: failures.map((failure) => (failure === null ? null : errorMessage(failure))),
        halted: reasons.map((reason) => reason === 'halted'),
        gone: reasons.map((reason) => reason === 'not-found'),
      };
    },
  };
}

/**
 * Sends a command for these letters to a running host, many at a time and in order. `ask` returns a
 * string if no host answers. The result has an outcome for each key up to that point, so it is
 * shorter than `keys` in that case.
 */
export async function commandLetters(
  ask: (request: ControlRequest) => Promise<ControlAnswer | string>,
  keys: readonly string[],
  { action, person, from }: LetterCommand,
  next: (key: string) => string,
): Promise<DeadLetterOutcome[]> {
  const outcomes: DeadLetterOutcome[] = [];
  const done = { ok: true, value: action === 'retry' ? 'handed-in' : 'dropped' } as const;
  const common = { action, person: person ?? null, from: from ?? null };
  while (outcomes.length < keys.length) {
    let chars = 0;
    const some = keys
      .slice(outcomes.length, outcomes.length + COMMAND_KEYS_MAX)
      .filter(({ length }, i) => (chars += length) <= COMMAND_CHARS_MAX || i === 0);
    const answer = await ask({ verb: 'dead-letters', keys: some, ...common });
    if (typeof answer === 'string') break;
    for (const [i, key] of some.entries()) {
      const error = answer.ok
        ? ((answer['errors'] as readonly (string | null)[] | undefined)?.[i] ?? null)
        : answer.detail;
      if (error === null) {
        outcomes.push(done);
        continue;
      }

      const gone = answer.ok ? (answer['gone'] as readonly boolean[] | undefined) : [];
      const isGone = gone === undefined ? saysLetterIsGone(error, key) : gone[i] === true;
      const isHalted =
        answer.ok && (answer['halted'] as readonly boolean[] | undefined)?.[i] === true;
      const advice = isHalted
        ? { next: 'skein halt --list', step: { action: 'lift-halt' } as const }
        : { next: next(key), step: { action: 'show-dead-letters' } as const };
      outcomes.push({ ...refuse({ kind: 'refused', what: error, ...advice }), isGone });
    }
  }
  return outcomes;
}

/**
 * Retries or drops one dead letter. The ledger records `person` as the author, if given. `from`
 * names the step from which a retried handler runs again.
 *
 * The result is one of:
 * - `dropped`.
 * - `handed-in`: a running host took the retry.
 * - `noted`: the host is stopped, and the retry is marked in its store.
 */
export async function retryOrDropLetter(
  location: { readonly run: string; readonly store: string },
  key: string,
  action: 'retry' | 'drop',
  person?: string,
  from?: string,
): Promise<DeadLetterOutcome> {
  return (await retryOrDropLetters(location, [key], { action, person, from }))[0]!;
}

/** Like `retryOrDropLetter`, for up to 1,000 different letters. Returns an outcome for each. */
export async function retryOrDropLetters(
  { run, store }: { readonly run: string; readonly store: string },
  keys: readonly string[],
  command: LetterCommand,
): Promise<DeadLetterOutcome[]> {
  const next = (key: string): string => `skein dlq show ${key} --run ${run}`;
  const timeoutMs = keys.length > 1 ? COMMAND_TIMEOUT_MS : undefined;
  const answered = await commandLetters(
    (request) => askHost(store, request, timeoutMs),
    keys,
    command,
    next,
  );
  const rest = keys.slice(answered.length);
  if (rest.length === 0) return answered;
  // The host did not answer, so change its store directly. If the host hangs and still locks the
  // store, the error names its process.
  const outcomes = new Map<string, DeadLetterOutcome>();
  const done = command.action === 'drop' ? 'dropped' : 'noted';
  try {
    await changeStoredRecords(
      store,
      { actor: host.HOST_ACTOR, table: host.DEAD_TABLE, keys: rest },
      (records) =>
        records.flatMap((record) => {
          const letter = parseStored(record) as unknown as host.DeadLetter;
          const futile =
            command.action === 'drop'
              ? null
              : (findRemovedReceiver(letter) ?? host.findFutileRetry(letter, command.from));
          outcomes.set(
            record.key,
            futile === null
              ? { ok: true, value: done }
              : refuse({
                  kind: 'refused',
                  what: futile,
                  next: next(record.key),
                  step: { action: 'show-dead-letters' },
                }),
          );
          return futile === null ? [storedChange(record, letter, command)] : [];
        }),
    );
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    for (const key of rest) {
      outcomes.set(key, refuse({ kind: 'refused', what: error.message, next: next(key) }));
    }
  }
  const missing = (key: string): DeadLetterOutcome => ({
    ...refuse({
      kind: 'refused',
      what: `dead letter ${key} does not exist: it may already have been retried or dropped`,
      ...nextStep('show-dead-letters'),
    }),
    isGone: true,
  });
  return [...answered, ...rest.map((key) => outcomes.get(key) ?? missing(key))];
}

/**
 * The host does not load its letters, so a mark tells it which ones have changed when it next
 * opens.
 */
function storedChange(
  record: StoredWrite,
  stored: host.DeadLetter,
  { action, person, from }: LetterCommand,
): StoredChange {
  const { retryFrom: _from, retryBy: _by, ...letter } = stored;
  const isDrop = action === 'drop';
  const message = host.letterRoute(letter);
  const mark: host.DeadMark | null = isDrop ? message && { room: letter.room, message } : 'retry';
  const value = isDrop
    ? null
    : canonicalJson({
        ...letter,
        retry: true,
        ...(from === undefined ? {} : { retryFrom: from }),
        ...(person === undefined ? {} : { retryBy: person }),
      });
  return {
    write: { ...record, value },
    more: [
      { ...record, table: host.DEAD_MARK_TABLE, value: mark === null ? null : canonicalJson(mark) },
      ...(isDrop ? [{ ...record, table: host.DEAD_INDEX_TABLE, value: null }] : []),
    ],
    body: { letter: record.key, done: isDrop ? 'dropped' : 'noted', by: person ?? 'operator' },
    causation: host.letterMessageId(letter),
  };
}
