/**
 * Lists, retries and drops the dead letters of a host: the messages that it could not process.
 *
 * The list is read from the host's store, whether or not the host is running. A retry or a drop goes to a running host over its
 * command socket. If the host is stopped, a drop is written directly to the store, and a retry is marked there so that the host
 * redelivers the message when it next opens. This module never delivers a message itself.
 */
import * as host from '../core/contracts/host.ts';
import { canonicalJson } from '../core/kernel/index.ts';
import { StoreError } from '../core/ports/store.ts';
import { readStore } from '../runtime/embedded/store/reading.ts';
import { isSealed } from '../runtime/embedded/store/sealed-store.ts';
import { askHost, changeStored, type HostCommands } from './host-commands.ts';
import type { OpenHost } from './host-handle.ts';
import { refuse } from './problem.ts';
import type { DeadLetterDone, Outcome } from './types.ts';

/** Returns the dead letters in a store, oldest first. Throws `StoreError` if the store is unreadable or encrypted. */
export function readDeadLetterRecords(store: string): readonly host.DeadLetter[] {
  const letters = readStore(store, [[host.HOST_ACTOR, host.DEAD_TABLE]]).records;
  if (letters.some(({ value }) => isSealed(value)))
    throw new StoreError('failed', 'the dead letters are encrypted: only the program that opens this host has the passphrase');
  return letters.map(({ value }) => JSON.parse(value) as host.DeadLetter).toSorted((a, b) => a.at - b.at);
}

/** The host's side of `retryOrDropLetter`: a handler for its command socket that passes the retry or drop to the host. */
export function deadLetterCommands(send: OpenHost['say']): HostCommands {
  return {
    'dead-letter': async ({ action, key, person, from }) => {
      if (typeof key !== 'string' || (action !== 'retry' && action !== 'drop'))
        return { ok: false, detail: 'dead-letter takes an action, retry or drop, and a key' };
      const subject = typeof person === 'string' ? person : '';
      if (action === 'retry' && typeof from === 'string') await send(host.RestartDead, { key, from }, { priority: 0, subject });
      else await send(action === 'retry' ? host.RetryDead : host.DropDead, { key }, { priority: 0, subject });
      return { ok: true };
    },
  };
}

/**
 * Retries or drops one dead letter. The ledger records `person` as the author, if given. `from` names the step from which a
 * retried handler runs again.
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
): Promise<Outcome<DeadLetterDone>> {
  const next = `skein dlq show ${key} --run ${location.run}`;
  const answer = await askHost(location.store, { verb: 'dead-letter', action, key, person: person ?? null, from: from ?? null });
  // `askHost` returns a string if there was no answer.
  if (typeof answer !== 'string') {
    if (answer.ok) return { ok: true, value: action === 'retry' ? 'handed-in' : 'dropped' };
    return refuse('refused', answer.detail, [], next);
  }
  const done: DeadLetterDone = action === 'drop' ? 'dropped' : 'noted';
  // The host did not answer, so change its store directly. If the host hangs and still locks the store, the error names its
  // process.
  try {
    let futile = null as string | null;
    const isDone = await changeStored(location.store, (records) => {
      const record = records.find((one) => one.room === host.HOST_ACTOR && one.table === host.DEAD_TABLE && one.key === key);
      if (record === undefined) return null;
      const { retryFrom: _, ...letter } = JSON.parse(record.value) as host.DeadLetter;
      futile = action === 'drop' ? null : host.findFutileRetry(letter, from);
      if (futile !== null) return null;
      const value =
        action === 'drop' ? null : canonicalJson({ ...letter, retry: true, ...(from === undefined ? {} : { retryFrom: from }) });
      return {
        write: { ...record, value },
        body: { letter: key, done, by: person ?? 'operator' },
        causation: host.letterMessageId(letter),
      };
    });
    if (isDone) return { ok: true, value: done };
    if (futile !== null) return refuse('refused', futile, [], next);
    return refuse('refused', `dead letter ${key} does not exist: it may already have been retried or dropped`, [], 'skein dlq');
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return refuse('refused', error.message, [], next);
  }
}
